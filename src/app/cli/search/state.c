/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The progress of a search: DATA_DIR/search-DIGEST.state, with one JSON record on each line. The digest is that of the query,
 * so the same command finds the file again. It has names of users and mailboxes, and ids, but no text of a message or a query.
 *
 * The file is never synced. A crash loses only its end, and the search repeats that part.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/cli/search/search.h"
#include "base/local.h"
#include "base/mem.h"

enum { KEEP_SECONDS = 7 * 86400, NAME_BYTES = 64, RECORD_BYTES_MAX = 16 << 20 };

struct ph_search_state {
    DIR *directory;
    char name[NAME_BYTES];
    int fd;
    off_t end; /* of the last valid record */
};

/* Removes the files of searches that were abandoned. */
static void remove_old(DIR *directory)
{
    const int64_t now_s = (int64_t)(ph_real_us(&ph_clock_system) / 1000000);
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        struct stat info;
        if (fnmatch("search-*.state", entry->d_name, 0) == 0 &&
            fstatat(dirfd(directory), entry->d_name, &info, AT_SYMLINK_NOFOLLOW) == 0 &&
            info.st_mtime + KEEP_SECONDS < now_s) {
            (void)unlinkat(dirfd(directory), entry->d_name, 0);
        }
    }
}

/* Root opens this file in a directory of the server's user, so it must not be a link to another one. */
static int open_file(struct ph_search_state *state, const char *data_dir, struct ph_error *err)
{
    struct stat info;
    struct stat owner;
    state->fd = openat(dirfd(state->directory), state->name, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (state->fd < 0 || fstat(state->fd, &info) != 0 || fstat(dirfd(state->directory), &owner) != 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot open %.120s/%s", data_dir, state->name);
    }
    if (!S_ISREG(info.st_mode) || info.st_nlink != 1) {
        return ph_fail(err, PH_EUNAVAILABLE, "%.120s/%s is not a plain file", data_dir, state->name);
    }
    if (geteuid() == 0 && fchown(state->fd, owner.st_uid, owner.st_gid) != 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot set the owner of %.100s/%s", data_dir,
                             state->name);
    }
    if (flock(state->fd, LOCK_EX | LOCK_NB) == 0) {
        return PH_OK;
    }
    return errno == EWOULDBLOCK
               ? ph_fail(err, PH_EBUSY, "the same search is already running")
               : ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot lock %.120s/%s", data_dir, state->name);
}

static void release(struct ph_search_state *state)
{
    if (state->fd >= 0) {
        close(state->fd);
    }
    closedir(state->directory);
    free(state);
}

int ph_search_state_open(const char *data_dir, const json_t *query, bool restarts,
                         struct ph_search_state **out_state, struct ph_error *err)
{
    DIR *directory = opendir(data_dir);
    if (directory == NULL) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot open %.160s", data_dir);
    }
    remove_old(directory);
    struct ph_search_state *state = ph_zalloc(sizeof *state);
    char digest[PH_SEARCH_DIGEST_LEN + 1];
    char *text = json_dumps(query, JSON_COMPACT | JSON_SORT_KEYS);
    ph_search_digest(text == NULL ? "" : text, digest);
    free(text);
    state->directory = directory;
    (void)snprintf(state->name, sizeof state->name, "search-%.32s.state", digest);
    int result = open_file(state, data_dir, err);
    if (result == PH_OK && restarts && ftruncate(state->fd, 0) != 0) {
        result = ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot empty %.120s/%s", data_dir, state->name);
    }
    if (result != PH_OK) {
        release(state);
        return result;
    }
    *out_state = state;
    return PH_OK;
}

json_t *ph_search_state_next(struct ph_search_state *state)
{
    enum { READ_BYTES = 4096 };
    PH_LOCAL_BUF(line, RECORD_BYTES_MAX);
    json_t *record = NULL;
    for (uint8_t *piece; (piece = ph_buf_reserve(&line, READ_BYTES)) != NULL;) {
        const ssize_t len = pread(state->fd, piece, READ_BYTES, state->end + (off_t)line.len);
        if (len <= 0) {
            break;
        }
        const size_t end = ph_bytes_find(ph_bytes_of(piece, (size_t)len), '\n');
        line.len += end;
        if (end < (size_t)len) {
            record = json_loadb((const char *)line.ptr, line.len, 0, NULL);
            break;
        }
    }
    state->end += record == NULL ? 0 : (off_t)line.len + 1;
    return record;
}

int ph_search_state_add(struct ph_search_state *state, const json_t *record, struct ph_error *err)
{
    PH_LOCAL_HEAP char *text = json_dumps(record, JSON_COMPACT);
    /* The truncation removes a record that a crash has left incomplete. */
    const int len = text != NULL && ftruncate(state->fd, state->end) == 0 &&
                            lseek(state->fd, state->end, SEEK_SET) == state->end
                        ? dprintf(state->fd, "%s\n", text)
                        : -1;
    const int result =
        len < 0 ? ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot write %s", state->name) : PH_OK;
    state->end += len < 0 ? 0 : len;
    return result;
}

bool ph_search_state_close(struct ph_search_state **state, bool is_unfinished)
{
    if (*state == NULL) {
        return false;
    }
    const bool is_kept = is_unfinished && (*state)->end > 0;
    if (!is_kept) {
        (void)unlinkat(dirfd((*state)->directory), (*state)->name, 0);
    }
    release(*state);
    *state = NULL;
    return is_kept;
}
