/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The WAL index (sqlite.org/walformat.html) says what the log must contain, whichever process has written it. Its commit counter
 * never decreases.
 *
 * The database file changes only in a checkpoint or a wipe. The watch notes its state after each of ours, and again when the index
 * shows another program's checkpoint. A new mtime alone is no finding, because `touch` causes that too: the size or the first pages
 * must differ as well. They hold the page count, the head of the freelist and the root of each table.
 */
#include "db/sqlite/overwrite_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/local.h"
#include "base/mem.h"

enum { HEAD_BYTES = 512 << 10, PIECE_BYTES = 64 << 10 };
enum { LOG_HEADER_BYTES = 32, LOG_SALT_AT = 16, FRAME_HEADER_BYTES = 24, FRAME_SALT_AT = 8 };

/* The start of the WAL index. */
struct index_header {
    uint32_t version[2];
    uint32_t commits;
    uint8_t flags[2];
    uint16_t page_bytes; /* 1 means 65536 */
    uint32_t frames;
    uint32_t pages;
    uint32_t frame_checksum[2];
    uint64_t salt; /* every reset of the log changes it */
    uint32_t checksum[2];
};

struct index {
    struct index_header header;
    struct index_header copy; /* differs while a commit writes them */
    uint32_t copied;          /* frames that are in the database file */
    uint32_t locks[7];
    uint32_t attempted; /* what `copied` becomes when the running checkpoint ends */
    uint32_t unused;
};

_Static_assert(sizeof(struct index) == 136, "the layout of the WAL index");

struct database_state {
    struct index index;
    struct stat file;
    uint32_t head_hash;
};

struct ph_overwrite_watch {
    const char *path;
    const volatile uint32_t *index;
    struct index_header locked;    /* when the write lock was taken; only its holder uses this */
    _Atomic uint32_t commits;      /* when the write lock was last released */
    _Atomic(const char *) finding; /* the suffix of the file's name; NULL: none */
    pthread_mutex_t lock;          /* of the rest */
    int database_fd;               /* -1 until the start */
    int log_fd;
    unsigned writers;
    struct database_state noted;
    struct index_header verified; /* at the last check of the log */
};

static struct index read_index(const struct ph_overwrite_watch *w)
{
    uint32_t words[sizeof(struct index) / sizeof(uint32_t)];
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        words[i] = __atomic_load_n(&w->index[i], __ATOMIC_ACQUIRE);
    }
    struct index index;
    memcpy(&index, words, sizeof index);
    return index;
}

/* ---- The log and its index ---- */

static bool has_index_gone_back(const struct ph_overwrite_watch *w)
{
    const uint32_t known = w->commits;
    return read_index(w).header.commits - known > UINT32_MAX / 2;
}

/* Returns whether one of COUNT places in the log lacks SALT. The first is at OFFSET, and they are STRIDE bytes apart. */
static bool lacks_salt(const struct ph_overwrite_watch *w, uint64_t salt, uint64_t offset, size_t stride,
                       size_t count)
{
    PH_LOCAL_HEAP char *piece = ph_alloc(PIECE_BYTES + sizeof salt);
    while (count > 0) {
        const size_t step = count <= PIECE_BYTES / stride ? count : 1 + (PIECE_BYTES / stride);
        const size_t len = ((step - 1) * stride) + sizeof salt;
        const ssize_t got = pread(w->log_fd, piece, len, (off_t)offset);
        if (got != (ssize_t)len) {
            struct stat info; /* a bad block shortens a read too */
            return got >= 0 && fstat(w->log_fd, &info) == 0 && (uint64_t)info.st_size < offset + len;
        }
        for (size_t i = 0; i < step; i++) {
            if (memcmp(piece + (i * stride), &salt, sizeof salt) != 0) {
                return true;
            }
        }
        offset += step * stride;
        count -= step;
    }
    return false;
}

/* Commits after a truncation leave a hole, so this reads the last frame that was verified and each newer one. */
static bool is_log_overwritten(struct ph_overwrite_watch *w)
{
    const struct index index = read_index(w);
    const struct index_header *now = &index.header;
    if (now->frames == 0 || memcmp(now, &index.copy, sizeof *now) != 0) {
        return false;
    }
    const size_t frame_bytes = FRAME_HEADER_BYTES + (now->page_bytes == 1 ? 65536U : now->page_bytes);
    const uint32_t known = w->verified.salt == now->salt ? w->verified.frames : 0;
    const uint64_t skipped = known >= 1 && known <= now->frames ? known - 1 : 0;
    const bool is_wrong = lacks_salt(w, now->salt, LOG_SALT_AT, frame_bytes, 1) ||
                          lacks_salt(w, now->salt, LOG_HEADER_BYTES + (skipped * frame_bytes) + FRAME_SALT_AT,
                                     frame_bytes, now->frames - skipped);
    w->verified = *now;
    return is_wrong && read_index(w).header.salt == now->salt; /* a reset changes the index first */
}

/* ---- The database ---- */

static uint32_t hash_head(const struct ph_overwrite_watch *w)
{
    PH_LOCAL_HEAP char *head = ph_alloc(HEAD_BYTES);
    const ssize_t got = pread(w->database_fd, head, HEAD_BYTES, 0);
    return ph_hash_bytes(ph_bytes_of(head, got < 0 ? 0 : (size_t)got));
}

static void note_database(struct ph_overwrite_watch *w, const struct index *index)
{
    w->noted.index = *index;
    (void)fstat(w->database_fd, &w->noted.file);
    w->noted.head_hash = hash_head(w);
}

static bool has_database_changed(struct ph_overwrite_watch *w)
{
    const struct stat *noted = &w->noted.file;
    struct stat now;
    if (fstat(w->database_fd, &now) != 0) {
        return false;
    }
    const bool is_touched =
        now.st_mtim.tv_sec != noted->st_mtim.tv_sec || now.st_mtim.tv_nsec != noted->st_mtim.tv_nsec;
    if (now.st_size != noted->st_size || (is_touched && hash_head(w) != w->noted.head_hash)) {
        return true;
    }
    w->noted.file = now;
    return false;
}

static bool is_database_overwritten(struct ph_overwrite_watch *w)
{
    const bool has_changed = has_database_changed(w);
    const struct index now = read_index(w); /* afterwards: a checkpoint sets `attempted` before it writes */
    const struct index *noted = &w->noted.index;
    if (now.attempted == noted->attempted && now.copied == noted->copied &&
        now.header.salt == noted->header.salt) {
        return has_changed;
    }
    if (now.attempted <= now.copied) {
        note_database(w, &now);
    }
    return false;
}

/* ---- Checks ---- */

/* The caller holds the lock. */
static int check(struct ph_overwrite_watch *w, struct ph_error *err)
{
    if (w->finding == NULL && w->database_fd >= 0) {
        w->finding = has_index_gone_back(w)                          ? "-shm"
                     : is_log_overwritten(w)                         ? "-wal or its -shm"
                     : w->writers == 0 && is_database_overwritten(w) ? ""
                                                                     : NULL;
    }
    const char *finding = w->finding;
    return finding == NULL ? PH_OK
                           : ph_fail(err, PH_ECONFLICT, "%.160s%s is open, but was truncated or overwritten",
                                     w->path, finding);
}

int ph_overwrite_watch_check(struct ph_overwrite_watch *watch, struct ph_error *err)
{
    pthread_mutex_lock(&watch->lock);
    const int result = check(watch, err);
    pthread_mutex_unlock(&watch->lock);
    return result;
}

int ph_overwrite_watch_begin(struct ph_overwrite_watch *watch, struct ph_error *err)
{
    pthread_mutex_lock(&watch->lock);
    const int result = check(watch, err);
    watch->writers += result == PH_OK ? 1U : 0U;
    pthread_mutex_unlock(&watch->lock);
    return result;
}

void ph_overwrite_watch_end(struct ph_overwrite_watch *watch)
{
    pthread_mutex_lock(&watch->lock);
    if (--watch->writers == 0 && watch->database_fd >= 0) {
        const struct index index = read_index(watch);
        note_database(watch, &index);
    }
    pthread_mutex_unlock(&watch->lock);
}

bool ph_overwrite_watch_may_commit(struct ph_overwrite_watch *watch)
{
    watch->locked = read_index(watch).header;
    return watch->locked.commits == watch->commits ? watch->finding == NULL
                                                   : ph_overwrite_watch_check(watch, NULL) == PH_OK;
}

void ph_overwrite_watch_note_commit(struct ph_overwrite_watch *watch)
{
    const struct index_header now = read_index(watch).header;
    watch->commits = now.commits;
    /* The first commit to an empty log changes the salt, which must not pass for another program's checkpoint. */
    if (watch->locked.frames == 0 && now.salt != watch->locked.salt) {
        pthread_mutex_lock(&watch->lock);
        uint64_t *noted = &watch->noted.index.header.salt;
        *noted = *noted == watch->locked.salt ? now.salt : *noted;
        pthread_mutex_unlock(&watch->lock);
    }
}

/* ---- Life ---- */

struct ph_overwrite_watch *ph_overwrite_watch_new(const char *path, const volatile uint32_t *index)
{
    struct ph_overwrite_watch *watch = ph_zalloc(sizeof *watch);
    watch->path = path;
    watch->index = index;
    watch->database_fd = -1;
    watch->log_fd = -1;
    pthread_mutex_init(&watch->lock, NULL);
    watch->commits = read_index(watch).header.commits;
    return watch;
}

int ph_overwrite_watch_start(struct ph_overwrite_watch *watch, const char *wal_path, struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&watch->lock);
    watch->log_fd = open(wal_path, O_RDONLY | O_CLOEXEC);
    watch->database_fd = watch->log_fd < 0 ? -1 : open(watch->path, O_RDONLY | O_CLOEXEC);
    if (watch->database_fd < 0) {
        result = ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.160s or its write-ahead log", watch->path);
    } else {
        const struct index index = read_index(watch);
        note_database(watch, &index);
        watch->verified = index.header;
    }
    pthread_mutex_unlock(&watch->lock);
    return result;
}

void ph_overwrite_watch_free(struct ph_overwrite_watch **watch)
{
    struct ph_overwrite_watch *w = *watch;
    if (w == NULL) {
        return;
    }
    if (w->database_fd >= 0) {
        close(w->database_fd);
    }
    if (w->log_fd >= 0) {
        close(w->log_fd);
    }
    pthread_mutex_destroy(&w->lock);
    free(w);
    *watch = NULL;
}
