/* SPDX-License-Identifier: Apache-2.0 */
/* Key files, and `posthouse key generate`. */
#include "app/setup/key_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <pwd.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "app/command/terminal.h"
#include "app/setup/init.h"
#include "base/local.h"
#include "base/mem.h"

/* Root keeps the file, so that the server cannot replace it. */
static bool set_access(int fd)
{
    struct passwd entry;
    struct passwd *server = NULL;
    char space[4096];
    if (geteuid() == 0) {
        (void)getpwnam_r(PH_INIT_SERVER_USER, &entry, space, sizeof space, &server);
    }
    return server == NULL ? fchmod(fd, 0600) == 0
                          : fchown(fd, 0, server->pw_gid) == 0 && fchmod(fd, 0640) == 0;
}

/* Sets errno if it fails. */
static bool fill(int fd, const char *path, const struct ph_master_key *key)
{
    char text[PH_MASTER_KEY_TEXT_BYTES];
    char *copy = ph_strdup(path);
    const int directory =
        open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC); /* NOLINT(concurrency-mt-unsafe) */
    ph_master_key_format(key, text);
    const bool is_written = directory >= 0 && set_access(fd) &&
                            dprintf(fd, "%s", text) == (int)strlen(text) && fsync(fd) == 0 &&
                            fsync(directory) == 0;
    const int errnum = errno;
    explicit_bzero(text, sizeof text);
    free(copy);
    if (directory >= 0) {
        close(directory);
    }
    errno = errnum;
    return is_written;
}

int ph_key_file_write(const char *path, const struct ph_master_key *key, struct ph_error *err)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0 && errno == EEXIST) {
        return ph_fail(err, PH_ECONFLICT, "%.160s exists, and a key file is never replaced", path);
    }
    const int result = fd >= 0 && fill(fd, path, key) ? PH_OK
                                                      : ph_fail_errno(err, ph_error_class_of_errno(errno),
                                                                      errno, "cannot write %.160s", path);
    if (fd >= 0) {
        close(fd);
    }
    if (fd >= 0 && result != PH_OK) {
        (void)unlink(path);
    }
    return result;
}

int ph_key_file_install(const char *path, const struct ph_master_key *key, struct ph_error *err)
{
    if (access(path, F_OK) == 0) {
        return PH_OK;
    }
    PH_LOCAL_HEAP char *copy = ph_strdup(path);
    PH_TRY(ph_init_directories(dirname(copy), err)); /* NOLINT(concurrency-mt-unsafe) */
    return ph_key_file_write(path, key, err);
}

int ph_cli_key_generate(const struct ph_cli_call *call)
{
    struct ph_error err = {0};
    PH_LOCAL(ph_master_key_free) struct ph_master_key *key = ph_master_key_generate(call->words[0]);
    const int code = ph_key_file_write(key->path, key, &err) == PH_OK ? EX_OK : ph_cli_report(call, &err);
    if (code == EX_OK && ph_cli_has(call, PH_CLI_JSON)) {
        printf("{\"fingerprint\": \"%s\"}\n", key->fingerprint);
    } else if (code == EX_OK) {
        printf("%s\n", key->fingerprint);
        ph_terminal_printf(
            stderr,
            "posthouse: note: no backup contains %s. Keep a copy on another machine: without it, the mail is lost\n",
            key->path);
    }
    return code;
}
