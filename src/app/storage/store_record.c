/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file has three lines: the identity by which backups and mirrors know the store, in hexadecimal; the mark; and data_dir.
 * The mark is a number that only rises. It is committed to the store first, so a store with a lower one is an older copy.
 * The server holds a read lock on the file while it has the store open.
 */
#include "app/storage/store_record.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/config/config.h"
#include "base/future.h"
#include "base/local.h"
#include "base/mem.h"
#include "db/restored.h"
#include "migrate/store/standby.h"
#include "store/task_progress.h"

#define SYSTEM_DIRECTORY "/var/lib/posthouse-site"

enum { IDENTITY_BYTES = (2 * PH_STANDBY_IDENTITY_BYTES) + 1, FILE_BYTES = PATH_MAX + 128 };

struct content {
    char text[FILE_BYTES];
    struct ph_bytes identity; /* empty: any store is accepted, and a missing one too unless data_dir is set */
    uint64_t mark;
    struct ph_bytes data_dir;
};

struct ph_store_record {
    char *path;
    int fd;
    bool is_of_server;
    bool accepts_any; /* a write may name another store */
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
    **out_record = (struct ph_store_record){ph_strdup(path), fd, true, true};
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

static struct ph_bytes next_line(struct ph_bytes *rest)
{
    const struct ph_bytes line = ph_bytes_first(*rest, ph_bytes_find(*rest, '\n'));
    const size_t taken = line.len < rest->len ? line.len + 1 : line.len;
    *rest = ph_bytes_of(rest->ptr + taken, rest->len - taken);
    return line;
}

static int read_content(const struct ph_store_record *record, struct content *out, struct ph_error *err)
{
    const ssize_t length = pread(record->fd, out->text, sizeof out->text, 0);
    struct ph_bytes rest = ph_bytes_of(out->text, length < 0 ? 0 : (size_t)length);
    out->identity = next_line(&rest);
    if (!ph_bytes_to_u64(next_line(&rest), &out->mark)) {
        out->mark = 0;
    }
    out->data_dir = next_line(&rest);
    return length < 0 ? ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.200s", record->path) : PH_OK;
}

struct ph_store_record *ph_store_record_find(const struct ph_config *config)
{
    if (config->root->store.engine != PH_CONFIG_ENGINE_SQLITE || config->is_side_store ||
        config->file == NULL) {
        return NULL;
    }
    PH_LOCAL_HEAP char *path = choose_path(config->file);
    int fd = open_file(path, O_RDWR);
    fd = fd >= 0 ? fd : open_file(path, O_RDONLY);
    if (fd < 0) {
        return NULL;
    }
    struct content content;
    struct ph_store_record *record = ph_alloc(sizeof *record);
    *record = (struct ph_store_record){ph_strdup(path), fd};
    if (read_content(record, &content, NULL) != PH_OK ||
        !ph_bytes_eq(content.data_dir, ph_bytes_str(config->root->data_dir))) {
        ph_store_record_close(&record);
    }
    return record;
}

static int format_identity(struct ph_db *db, char out_text[IDENTITY_BYTES], struct ph_error *err)
{
    uint8_t identity[PH_STANDBY_IDENTITY_BYTES];
    PH_TRY(ph_standby_identity(db, identity, err));
    sodium_bin2hex(out_text, IDENTITY_BYTES, identity, sizeof identity);
    return PH_OK;
}

/* A store without a mark was prepared by a restore. An unreadable mark is reported as damage, and proves nothing. */
static bool is_older(struct ph_db *db, uint64_t recorded)
{
    PH_LOCAL_ARENA(arena);
    struct ph_task_progress row = {0};
    struct ph_error ignored = {0};
    uint64_t mark = 0;
    return ph_store_task_progress_get(db, PH_BYTES(PH_RESTORED_SITE_MARK), &arena, &row, &ignored) == PH_OK &&
           ph_bytes_to_u64(row.state, &mark) && mark < recorded;
}

/* A backup has the first half of the digest. */
bool ph_store_record_names(const struct ph_store_record *record, const char *identity)
{
    struct content content;
    return record != NULL && identity[0] != '\0' && read_content(record, &content, NULL) == PH_OK &&
           ph_bytes_starts(content.identity, ph_bytes_str(identity));
}

bool ph_store_record_is_ahead(const struct ph_store_record *record, struct ph_db *db)
{
    struct content content;
    char found[IDENTITY_BYTES] = "";
    struct ph_error ignored = {0};
    return record != NULL && read_content(record, &content, &ignored) == PH_OK &&
           format_identity(db, found, &ignored) == PH_OK &&
           ph_bytes_eq(content.identity, ph_bytes_str(found)) && is_older(db, content.mark);
}

int ph_store_record_check_unused(const struct ph_store_record *record, const char *data_dir,
                                 struct ph_error *err)
{
    struct flock lock = {.l_type = F_WRLCK};
    if (record == NULL || fcntl(record->fd, F_GETLK, &lock) != 0 || lock.l_type == F_UNLCK) {
        return PH_OK;
    }
    return ph_fail(err, PH_EUNAVAILABLE,
                   "this site's server (process %d) is running, but does not answer in %.100s: "
                   "if that directory was replaced or hidden by a mount, undo that",
                   (int)lock.l_pid, data_dir);
}

static int fail_older(const char *data_dir, struct ph_error *err)
{
    return ph_fail(err, PH_EUNAVAILABLE,
                   "%.90s has an older state of the store: put back the current volume, database or "
                   "write-ahead log; to accept this state, run `posthouse schema restored`",
                   data_dir);
}

int ph_store_record_check_mark(const struct ph_store_record *record, uint64_t mark, const char *data_dir,
                               struct ph_error *err)
{
    struct content content;
    if (record == NULL || mark == 0) {
        return PH_OK;
    }
    PH_TRY(read_content(record, &content, err));
    PH_TRY(ph_store_record_check_unused(record, data_dir, err));
    return content.identity.len > 0 && mark < content.mark ? fail_older(data_dir, err) : PH_OK;
}

int ph_store_record_check(const struct ph_store_record *record, struct ph_db *db, const char *data_dir,
                          struct ph_error *err)
{
    struct content content;
    char found[IDENTITY_BYTES] = "";
    if (record == NULL) {
        return PH_OK;
    }
    PH_TRY(read_content(record, &content, err));
    if (content.identity.len == 0 && (db != NULL || content.data_dir.len == 0)) {
        return PH_OK;
    }
    PH_TRY(ph_store_record_check_unused(record, data_dir, err));
    PH_TRY(db != NULL ? format_identity(db, found, err) : PH_OK);
    if (db == NULL || !ph_bytes_eq(content.identity, ph_bytes_str(found))) {
        return ph_fail(
            err, PH_EUNAVAILABLE,
            "%.60s has %s: mount the site's volume or restore a backup; to start anyway, remove %.90s",
            data_dir, db == NULL ? "lost its store" : "another store", record->path);
    }
    return is_older(db, content.mark) ? fail_older(data_dir, err) : PH_OK;
}

/* Returns the new mark. If the store refuses it, as on a full disk, the recorded one is still true. */
static uint64_t raise_mark(struct ph_db *db, uint64_t recorded)
{
    const int64_t now_ms = ph_real_ms(&ph_clock_system);
    const uint64_t mark = (uint64_t)now_ms > recorded ? (uint64_t)now_ms : recorded + 1;
    PH_LOCAL_ARENA(arena);
    const struct ph_task_progress row = {
        PH_BYTES(""), ph_bytes_str(ph_arena_printf(&arena, "%llu", (unsigned long long)mark))};
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_store_task_progress_put(&plan, PH_BYTES(PH_RESTORED_SITE_MARK), &row, now_ms);
    return ph_db_apply(db, &plan, &(struct ph_error){0}) == PH_OK ? mark : recorded;
}

int ph_store_record_write(struct ph_store_record *record, struct ph_db *db, const char *data_dir,
                          struct ph_error *err)
{
    struct content content;
    char identity[IDENTITY_BYTES];
    if (record->is_of_server) {
        (void)fcntl(record->fd, F_SETLK, &(struct flock){.l_type = F_RDLCK});
    }
    PH_TRY(read_content(record, &content, err));
    PH_TRY(format_identity(db, identity, err));
    if (!record->accepts_any && !ph_bytes_eq(content.identity, ph_bytes_str(identity))) {
        return PH_OK; /* the command has cleared the identity, or given the store another identity */
    }
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_printf(&text, "%s\n%llu\n%s\n", identity, (unsigned long long)raise_mark(db, content.mark),
                  data_dir);
    if (pwrite(record->fd, ph_buf_cstr(&text), text.len, 0) != (ssize_t)text.len ||
        fdatasync(record->fd) != 0) {
        const int cause = errno == EBADF ? EACCES : errno; /* it could be opened only for reading */
        return ph_fail_errno(err, PH_EUNAVAILABLE, cause, "cannot record the store's identity in %.160s",
                             record->path);
    }
    return PH_OK;
}

int ph_store_record_replace(struct ph_store_record *record, struct ph_db *db, const char *data_dir,
                            struct ph_error *err)
{
    record->accepts_any = true;
    return ph_store_record_write(record, db, data_dir, err);
}

/* The mark stays, so that the next one is higher even if the clock has gone back. */
void ph_store_record_forget(const char *config_path, const char *data_dir)
{
    PH_LOCAL_HEAP char *path = choose_path(config_path);
    const int fd = open_file(path, O_RDWR);
    struct content content;
    if (fd >= 0 && read_content(&(struct ph_store_record){path, fd}, &content, NULL) == PH_OK) {
        (void)(ftruncate(fd, 0) == 0 &&
               dprintf(fd, "\n%llu\n%s\n", (unsigned long long)content.mark, data_dir) > 0 && fsync(fd) == 0);
    }
    if (fd >= 0) {
        close(fd);
    }
}
