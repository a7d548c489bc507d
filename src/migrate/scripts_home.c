/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pigeonhole keeps scripts in ~/sieve/NAME.sieve, and ~/.dovecot.sieve is a link to the active one or a script itself.
 * The link is never followed, because the user controls it and the import often runs as root. Only its last component is used.
 */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/local.h"
#include "migrate/files.h"
#include "migrate/scripts.h"

static const char ACTIVE_FILE[] = ".dovecot.sieve";
static const char EXTENSION[] = ".sieve";
/* The name that Pigeonhole gives to an active script that is a plain file. */
static const char PLAIN_ACTIVE_NAME[] = "dovecot.orig";

struct reading {
    const struct ph_script_receiver *receiver;
    struct ph_error *err;
    int directory;
    const char *directory_name;
    char active[NAME_MAX + 1]; /* the file that the link names; empty: none */
    struct ph_buf index;       /* of the directory; empty: none */
    bool has_active;
    unsigned count;
};

static int read_script(struct reading *reading, int directory, const char *file, const char *name,
                       bool is_active)
{
    const struct ph_script_receiver *receiver = reading->receiver;
    PH_LOCAL_BUF(text, PH_SOURCE_SCRIPT_BYTES_MAX);
    struct ph_error problem = {0};
    reading->count++;
    reading->has_active |= is_active;
    if (ph_files_read(directory, file, &text, &problem) == PH_OK) {
        PH_TRY(receiver->script(receiver->ctx, name, ph_buf_view(&text), is_active, reading->err));
    } else {
        receiver->problem(receiver->ctx, file, problem.text);
    }
    return PH_OK;
}

/* Finds FILE in the script index. */
static bool find_in_index(const struct reading *reading, const char *file, struct ph_bytes *out_name,
                          bool *out_is_active)
{
    for (struct ph_bytes rest = ph_buf_view(&reading->index); rest.len > 0;) {
        const struct ph_bytes line = ph_bytes_first(rest, ph_bytes_find(rest, '\n'));
        const size_t slash = ph_bytes_find(line, '/');
        if (slash < line.len &&
            ph_bytes_eq(ph_bytes_from(ph_bytes_first(line, slash), 1), ph_bytes_str(file))) {
            *out_name = ph_bytes_from(line, slash + 1);
            *out_is_active = line.ptr[0] == '*';
            return true;
        }
        rest = ph_bytes_from(rest, line.len + 1);
    }
    return false;
}

static int visit(void *ctx, const char *file)
{
    struct reading *reading = ctx;
    const char *extension = strrchr(file, '.');
    if (extension == NULL || extension == file || strcmp(extension, EXTENSION) != 0 ||
        strcmp(file, ACTIVE_FILE) == 0) {
        return PH_OK;
    }
    if (reading->count >= PH_SOURCE_SCRIPTS_MAX) {
        return ph_fail(reading->err, PH_EINVALID, "%s: more than %d Sieve scripts", reading->directory_name,
                       PH_SOURCE_SCRIPTS_MAX);
    }
    struct ph_bytes name = ph_bytes_of(file, (size_t)(extension - file));
    bool is_active = false;
    (void)find_in_index(reading, file, &name, &is_active);
    if (reading->active[0] != '\0') {
        is_active = strcmp(file, reading->active) == 0; /* Dovecot has used the directory since the export */
    }
    PH_LOCAL_HEAP char *text = ph_bytes_dup(name);
    return read_script(reading, reading->directory, file, text, is_active);
}

static void read_link(struct reading *reading, int directory)
{
    char target[PATH_MAX];
    ssize_t len = readlinkat(directory, ACTIVE_FILE, target, sizeof target - 1);
    if (len > 0 && reading->active[0] == '\0') {
        target[len] = '\0';
        const char *slash = strrchr(target, '/');
        (void)snprintf(reading->active, sizeof reading->active, "%.*s", NAME_MAX,
                       slash == NULL ? target : slash + 1);
    }
}

static int read_directory(struct reading *reading, int home, const char *name)
{
    struct stat info;
    struct ph_error problem = {0};
    if (fstatat(home, name, &info, 0) != 0 || !S_ISDIR(info.st_mode)) {
        return PH_OK;
    }
    if (ph_files_open_directory(home, name, &reading->directory, &problem) != PH_OK) {
        reading->receiver->problem(reading->receiver->ctx, name, problem.text);
        return PH_OK;
    }
    reading->directory_name = name;
    read_link(reading, reading->directory);
    reading->index = PH_BUF(PH_SOURCE_SCRIPT_BYTES_MAX);
    int result = ph_files_read(reading->directory, PH_SCRIPT_INDEX_FILE, &reading->index, &problem);
    if (result != PH_OK && result != PH_ENOTFOUND) {
        reading->receiver->problem(reading->receiver->ctx, PH_SCRIPT_INDEX_FILE, problem.text);
    }
    result = ph_files_list(reading->directory, visit, reading, reading->err);
    ph_buf_fini(&reading->index);
    close(reading->directory);
    return result;
}

static int read_home(struct reading *reading, int home)
{
    read_link(reading, home);
    PH_TRY(read_directory(reading, home, "sieve"));
    if (reading->count == 0) {
        PH_TRY(read_directory(reading, home, ".sieve"));
    }
    struct stat info;
    if (reading->has_active || fstatat(home, ACTIVE_FILE, &info, 0) != 0) {
        return PH_OK;
    }
    if (reading->active[0] == '\0') {
        return read_script(reading, home, ACTIVE_FILE, PLAIN_ACTIVE_NAME, true);
    }
    reading->receiver->problem(reading->receiver->ctx, ACTIVE_FILE,
                               "not imported: the active Sieve script is outside the sieve directory; "
                               "store it with `posthouse sieve put --activate`");
    return PH_OK;
}

/* Reports whether the parent of PATH is a home directory. Any other parent may be shared by many users. */
static bool is_inside_home(const char *path)
{
    PH_LOCAL_HEAP char *real = realpath(path, NULL);
    const char *slash = real == NULL ? NULL : strrchr(real, '/');
    return slash != NULL && (ph_bytes_ieq(ph_bytes_str(slash), PH_BYTES("/Maildir")) ||
                             ph_bytes_ieq(ph_bytes_str(slash), PH_BYTES("/.maildir")) ||
                             ph_bytes_ieq(ph_bytes_str(slash), PH_BYTES("/mail")));
}

int ph_source_scripts_read(const char *path, const struct ph_script_receiver *receiver, bool *out_is_off,
                           struct ph_error *err)
{
    *out_is_off = false;
    const int mail = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (mail < 0) {
        return PH_OK; /* a single file has no scripts */
    }
    const char *const homes[] = {".", "home", is_inside_home(path) ? ".." : NULL};
    struct reading reading = {.receiver = receiver, .err = err};
    int result = PH_OK;
    bool has_link = false;
    for (size_t i = 0; result == PH_OK && reading.count == 0 && i < 3 && homes[i] != NULL; i++) {
        const int home = openat(mail, homes[i], O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (home >= 0) {
            reading.active[0] = '\0';
            result = read_home(&reading, home);
            close(home);
            has_link |= reading.active[0] != '\0';
        }
    }
    close(mail);
    *out_is_off = result == PH_OK && reading.directory_name != NULL && !reading.has_active && !has_link;
    return result;
}
