/* SPDX-License-Identifier: Apache-2.0 */
/* The file has one line: the identity by which backups and mirrors know the store, in hexadecimal. */
#include "app/storage/store_record.h"

#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/config/config.h"
#include "base/local.h"
#include "base/mem.h"
#include "migrate/store/standby.h"

#define SYSTEM_DIRECTORY "/var/lib/posthouse-site"

enum { LINE_BYTES = (2 * PH_STANDBY_IDENTITY_BYTES) + 1 };

struct ph_store_record {
    char *path;
    int fd;
};

/* Under systemd, /etc is read-only. A container has no SYSTEM_DIRECTORY, and its configuration is on the volume. */
static char *choose_path(const char *config_path)
{
    PH_LOCAL_HEAP char *config = realpath(config_path, NULL);
    PH_LOCAL_HEAP char *system_config = realpath(PH_CLI_DEFAULT_CONFIG, NULL);
    if (config != NULL && system_config != NULL && strcmp(config, system_config) == 0 &&
        access(SYSTEM_DIRECTORY, F_OK) == 0) {
        return ph_strdup(SYSTEM_DIRECTORY "/store-id");
    }
    PH_LOCAL_BUF(path, SIZE_MAX);
    ph_buf_printf(&path, "%s.store-id", config != NULL ? config : config_path);
    return ph_strdup(ph_buf_cstr(&path));
}

/* Refuses links, because root may open the file in a directory of the server's user. */
static int open_file(const char *path, int flags)
{
    struct stat info;
    const int fd = open(path, flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    if (fd >= 0 && (fstat(fd, &info) != 0 || !S_ISREG(info.st_mode) || info.st_nlink != 1)) {
        close(fd);
        errno = EINVAL;
        return -1;
    }
    return fd;
}

int ph_store_record_open(const char *config_path, uid_t owner, struct ph_store_record **out_record,
                         struct ph_error *err)
{
    PH_LOCAL_HEAP char *path = choose_path(config_path);
    int fd = open_file(path, O_RDWR | O_CREAT);
    const int cause = errno;
    fd = fd >= 0 ? fd : open_file(path, O_RDONLY);
    if (fd < 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, cause, "cannot record the store's identity in %.160s",
                             path);
    }
    if (geteuid() == 0) {
        (void)!fchown(fd, owner, (gid_t)-1);
    }
    *out_record = ph_alloc(sizeof **out_record);
    **out_record = (struct ph_store_record){ph_strdup(path), fd};
    return PH_OK;
}

void ph_store_record_close(struct ph_store_record **record)
{
    if (*record != NULL) {
        close((*record)->fd);
        free((*record)->path);
        free(*record);
        *record = NULL;
    }
}

static int format_identity(struct ph_db *db, char out_line[LINE_BYTES], struct ph_error *err)
{
    uint8_t identity[PH_STANDBY_IDENTITY_BYTES];
    PH_TRY(ph_standby_identity(db, identity, err));
    sodium_bin2hex(out_line, LINE_BYTES, identity, sizeof identity);
    out_line[LINE_BYTES - 1] = '\n';
    return PH_OK;
}

int ph_store_record_check(const struct ph_store_record *record, struct ph_db *db, const char *data_dir,
                          struct ph_error *err)
{
    char recorded[LINE_BYTES] = {0};
    char found[LINE_BYTES];
    const ssize_t length = record == NULL ? 0 : pread(record->fd, recorded, sizeof recorded, 0);
    if (length <= 0) {
        return length == 0 ? PH_OK : ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.200s", record->path);
    }
    if (db != NULL) {
        PH_TRY(format_identity(db, found, err));
        if (memcmp(recorded, found, sizeof found) == 0) {
            return PH_OK;
        }
    }
    return ph_fail(err, PH_EUNAVAILABLE,
                   "%.60s has %s: mount the site's volume or restore a backup; to start anyway, remove %.90s",
                   data_dir, db == NULL ? "lost its store" : "another store", record->path);
}

int ph_store_record_write(struct ph_store_record *record, struct ph_db *db, struct ph_error *err)
{
    char line[LINE_BYTES];
    if (pread(record->fd, line, sizeof line, 0) > 0) {
        return PH_OK;
    }
    PH_TRY(format_identity(db, line, err));
    if (pwrite(record->fd, line, sizeof line, 0) != (ssize_t)sizeof line || fsync(record->fd) != 0) {
        const int cause = errno == EBADF ? EACCES : errno; /* it could be opened only for reading */
        return ph_fail_errno(err, PH_EUNAVAILABLE, cause, "cannot record the store's identity in %.160s",
                             record->path);
    }
    return PH_OK;
}

void ph_store_record_forget(const char *config_path)
{
    PH_LOCAL_HEAP char *path = choose_path(config_path);
    const int fd = open_file(path, O_WRONLY);
    if (fd >= 0) {
        (void)(ftruncate(fd, 0) == 0 && fsync(fd) == 0);
        close(fd);
    }
}
