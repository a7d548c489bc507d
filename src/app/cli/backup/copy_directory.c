/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/backup/copy_directory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/command/terminal.h"
#include "base/local.h"
#include "base/path_error.h"
#include "blob/segment/store.h"

static int fail_write(const char *path, struct ph_error *err)
{
    return ph_fail_path(err, ph_error_class_of_errno(errno), errno, PH_PATH_WRITE_REQUESTED, path, "%.180s",
                        path);
}

static int lock(struct ph_copy_directory *copy, const char *directory, const char *file, struct ph_error *err)
{
    if (mkdir(directory, 0700) != 0 && errno != EEXIST) {
        return fail_write(directory, err);
    }
    copy->fd = open(file, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (copy->fd >= 0 && flock(copy->fd, LOCK_EX | LOCK_NB) == 0) {
        return PH_OK;
    }
    return errno == EWOULDBLOCK ? ph_fail(err, PH_EBUSY, "another backup to %.180s is running", directory)
                                : fail_write(file, err);
}

/* The database goes first, so that the next run does not use what an interrupted removal left. */
static int create(struct ph_copy_directory *copy, struct ph_error *err)
{
    const size_t len = strlen(copy->description);
    const int directory = open(copy->path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (directory >= 0) {
        (void)unlinkat(directory, "posthouse.db", 0);
        close(directory);
    }
    const int result = ph_side_store_remove(copy->path, err);
    if (result != PH_OK) {
        return result;
    }
    if (pwrite(copy->fd, copy->description, len, 0) != (ssize_t)len || ftruncate(copy->fd, (off_t)len) != 0 ||
        fsync(copy->fd) != 0 || mkdir(copy->path, 0700) != 0) {
        return fail_write(copy->path, err);
    }
    copy->is_new = true;
    return ph_side_store_open(&copy->store, copy->config, copy->path, copy->separator, err);
}

int ph_copy_directory_renew(struct ph_copy_directory *copy, const char *reason, struct ph_error *err)
{
    ph_terminal_printf(stderr, "posthouse: warning: starting a new copy in %s: %s\n", copy->path, reason);
    ph_side_store_close(&copy->store);
    return create(copy, err);
}

/* A pass skips unchanged mailboxes, and would not notice that the copy has lost their content. */
static int check_segments(struct ph_copy_directory *copy, struct ph_error *err)
{
    struct ph_blob_store *blobs = ph_channel_admin(copy->store.channel)->blobs;
    struct ph_segment_stats stats = {0};
    PH_TRY(ph_segment_store_look_for_away(blobs, err));
    PH_TRY(ph_segment_store_stats(blobs, &stats, err));
    return stats.away_segments + stats.kept_segments + stats.removed_lost > 0
               ? ph_fail(err, PH_ECORRUPT, "some of its segments are missing or damaged")
               : PH_OK;
}

static int reopen(struct ph_copy_directory *copy, struct ph_error *err)
{
    struct ph_error cause = {0};
    int result = ph_side_store_open(&copy->store, copy->config, copy->path, '\0', &cause);
    if (result == PH_OK && ph_side_store_key(copy->config) != NULL &&
        ph_channel_admin(copy->store.channel)->master_key == NULL) {
        return ph_copy_directory_renew(copy, "it is not encrypted", err);
    }
    result = result == PH_OK ? check_segments(copy, &cause) : result;
    if (result == PH_ECORRUPT || result == PH_ENOTFOUND) {
        return ph_copy_directory_renew(copy, cause.text, err);
    }
    return result == PH_OK ? PH_OK : ph_fail(err, result, "cannot open the copy: %.220s", cause.text);
}

int ph_copy_directory_open(struct ph_copy_directory *copy, const struct ph_config *config,
                           const char *directory, const char *description, char separator,
                           struct ph_arena *arena, struct ph_error *err)
{
    *copy = (struct ph_copy_directory){.config = config,
                                       .path = ph_arena_printf(arena, "%s/copy", directory),
                                       .description = description,
                                       .separator = separator,
                                       .fd = -1};
    const char *file = ph_arena_printf(arena, "%s/copy.json", directory);
    PH_TRY(lock(copy, directory, file, err));
    const size_t size = strlen(description) + 1;
    char *recorded = ph_arena_alloc(arena, size);
    const ssize_t len = pread(copy->fd, recorded, size, 0);
    if (len < 0) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "cannot read %.180s", file);
    }
    if (access(copy->path, F_OK) != 0) {
        return create(copy, err);
    }
    if (len == 0) {
        return ph_fail(err, PH_ECONFLICT, "%.160s is not known as a backup's copy: move it away or remove it",
                       copy->path);
    }
    return ph_bytes_eq(ph_bytes_of(recorded, (size_t)len), ph_bytes_str(description))
               ? reopen(copy, err)
               : ph_copy_directory_renew(copy, "it was begun for another store, selection or key", err);
}

void ph_copy_directory_close(struct ph_copy_directory *copy)
{
    ph_side_store_close(&copy->store);
    if (copy->fd >= 0) {
        close(copy->fd);
    }
    copy->fd = -1;
}
