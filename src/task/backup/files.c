/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <linux/fs.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/pace.h"
#include "base/path_error.h"
#include "base/write_all.h"
#include "blob/segment/bad_blocks.h"
#include "task/backup/backup-private.h"

enum { PIECE_BYTES = 1 << 20 };
/* A delivery's sync waits behind whatever the disk has been given, so a copy is synced in steps. */
enum { UNSYNCED_BYTES_MAX = 2 << 20 };

static int fail_path(struct ph_error *err, int errnum, const char *path)
{
    return ph_fail_errno(err, ph_error_class_of_errno(errnum), errnum, "%.180s", ph_backup_path_end(path));
}

int ph_backup_join_parts(struct ph_backup_path *out_path, struct ph_error *err, const char *const *parts,
                         size_t count)
{
    size_t len = 0;
    for (size_t i = 0; i < count; i++) {
        int wrote =
            snprintf(out_path->text + len, sizeof out_path->text - len, "%s%s", i == 0 ? "" : "/", parts[i]);
        if (wrote < 0 || (size_t)wrote >= sizeof out_path->text - len) {
            return ph_fail(err, PH_EINVALID, "%.100s: the path is too long", parts[0]);
        }
        len += (size_t)wrote;
    }
    return PH_OK;
}

/* ---- Octets ---- */

struct pump {
    const char *source;
    const char *target; /* NULL: nothing is written */
    int from;
    int to;
    bool skips_bad_blocks;
    uint64_t bytes_per_second;
    EVP_MD_CTX *digest;
    uint8_t *piece;
};

/* What FROM has now, to TO and into the digest. */
static int pump_all(const struct pump *pump, uint64_t *out_octets, struct ph_error *err)
{
    struct stat info;
    if (fstat(pump->from, &info) != 0) {
        return fail_path(err, errno, pump->source);
    }
    uint64_t left = (uint64_t)info.st_size;
    uint64_t unsynced = 0;
    struct ph_pace pace = {.per_second = pump->bytes_per_second};
    *out_octets = left;
    while (left > 0) {
        size_t want = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        ssize_t got = (pump->skips_bad_blocks ? ph_read_past_bad_blocks : pread)(
            pump->from, pump->piece, want, info.st_size - (off_t)left);
        if (got < 0 && errno == EINTR) {
            continue;
        }
        if (got <= 0) {
            return got < 0
                       ? fail_path(err, errno, pump->source)
                       : ph_fail(err, PH_ECORRUPT, "%.180s was truncated while it was read", pump->source);
        }
        if (EVP_DigestUpdate(pump->digest, pump->piece, (size_t)got) != 1) {
            return ph_fail(err, PH_EUNAVAILABLE, "cannot compute the SHA-256 of %.180s", pump->source);
        }
        if (pump->target != NULL && !ph_write_all(pump->to, ph_bytes_of(pump->piece, (size_t)got))) {
            return fail_path(err, errno, pump->target);
        }
        unsynced += (uint64_t)got;
        if (pump->target != NULL && unsynced >= UNSYNCED_BYTES_MAX) {
            if (fdatasync(pump->to) != 0) {
                return fail_path(err, errno, pump->target);
            }
            unsynced = 0;
        }
        left -= (uint64_t)got;
        ph_pace_sleep(&pace, (uint64_t)got);
    }
    if (pump->target != NULL && fsync(pump->to) != 0) {
        return fail_path(err, errno, pump->target);
    }
    return PH_OK;
}

static void put_digest(const unsigned char *digest, struct ph_backup_file *out_file)
{
    for (size_t i = 0; i < PH_BACKUP_DIGEST_TEXT / 2; i++) {
        snprintf(out_file->digest + i * 2, 3, "%02x", digest[i]);
    }
}

void ph_backup_digest_bytes(struct ph_bytes bytes, struct ph_backup_file *out_file)
{
    unsigned char digest[EVP_MAX_MD_SIZE];
    if (EVP_Digest(bytes.ptr, bytes.len, digest, NULL, EVP_sha256(), NULL) != 1) {
        ph_out_of_memory();
    }
    out_file->octets = bytes.len;
    put_digest(digest, out_file);
}

static int finish_digest(const struct pump *pump, struct ph_backup_file *out_file, struct ph_error *err)
{
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    if (EVP_DigestFinal_ex(pump->digest, digest, &len) != 1 || len * 2 + 1 != PH_BACKUP_DIGEST_TEXT) {
        return ph_fail(err, PH_EUNAVAILABLE, "cannot compute the SHA-256 of %.180s", pump->source);
    }
    put_digest(digest, out_file);
    return PH_OK;
}

static int run(struct pump *pump, struct ph_backup_file *out_file, struct ph_error *err)
{
    *out_file = (struct ph_backup_file){0};
    pump->digest = EVP_MD_CTX_new();
    pump->piece = ph_alloc(PIECE_BYTES);
    int result = pump->digest != NULL && EVP_DigestInit_ex(pump->digest, EVP_sha256(), NULL) == 1
                     ? PH_OK
                     : ph_fail(err, PH_EUNAVAILABLE, "cannot compute the SHA-256 of %.180s", pump->source);
    if (result == PH_OK) {
        result = pump_all(pump, &out_file->octets, err);
    }
    if (result == PH_OK) {
        result = finish_digest(pump, out_file, err);
    }
    free(pump->piece);
    EVP_MD_CTX_free(pump->digest);
    return result;
}

int ph_backup_digest(const char *path, uint64_t bytes_per_second, struct ph_backup_file *out_file,
                     struct ph_error *err)
{
    struct pump pump = {.source = path, .bytes_per_second = bytes_per_second};
    pump.from = open(path, O_RDONLY | O_CLOEXEC);
    if (pump.from < 0) {
        return fail_path(err, errno, path);
    }
    int result = run(&pump, out_file, err);
    close(pump.from);
    return result;
}

static int create(const char *path)
{
    return open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
}

int ph_backup_copy_from(int fd, const char *source, const char *target, uint64_t bytes_per_second,
                        bool skips_bad_blocks, struct ph_backup_file *out_file, struct ph_error *err)
{
    struct pump pump = {.source = source,
                        .target = target,
                        .from = fd,
                        .skips_bad_blocks = skips_bad_blocks,
                        .bytes_per_second = bytes_per_second};
    pump.to = create(target);
    if (pump.to < 0) {
        return fail_path(err, errno, target);
    }
    const int result = run(&pump, out_file, err);
    close(pump.to);
    return result;
}

int ph_backup_copy(const char *source, const char *target, uint64_t bytes_per_second,
                   struct ph_backup_file *out_file, struct ph_error *err)
{
    const int fd = open(source, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return fail_path(err, errno, source);
    }
    const int result = ph_backup_copy_from(fd, source, target, bytes_per_second, false, out_file, err);
    close(fd);
    return result;
}

bool ph_backup_clone(int fd, const char *target)
{
    const int to = create(target);
    if (to < 0) {
        return false;
    }
    const bool is_cloned = ioctl(to, FICLONE, fd) == 0 && fsync(to) == 0;
    close(to);
    if (!is_cloned) {
        (void)unlink(target);
    }
    return is_cloned;
}

/* ---- Directories ---- */

int ph_backup_make_directory(const char *path, struct ph_error *err)
{
    return mkdir(path, 0700) == 0 || errno == EEXIST
               ? PH_OK
               : ph_fail_path(err, ph_error_class_of_errno(errno), errno, PH_PATH_WRITE_REQUESTED, path, "%s",
                              path);
}

int ph_backup_sync_directory(const char *path, struct ph_error *err)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = fd < 0 ? -1 : fsync(fd);
    int errnum = errno;
    if (fd >= 0) {
        close(fd);
    }
    return rc == 0 ? PH_OK : fail_path(err, errnum, path);
}

int ph_backup_remove_tree(const char *path, struct ph_error *err)
{
    char *root = ph_strdup(path);
    char *roots[] = {root, NULL};
    FTS *tree = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    int result = PH_OK;
    for (FTSENT *entry = tree == NULL ? NULL : fts_read(tree); entry != NULL && result == PH_OK;
         entry = fts_read(tree)) {
        bool is_directory = entry->fts_info == FTS_DP;
        if (entry->fts_info == FTS_D || entry->fts_info == FTS_NS) {
            continue;
        }
        if ((is_directory ? rmdir(entry->fts_accpath) : unlink(entry->fts_accpath)) != 0 && errno != ENOENT) {
            result = fail_path(err, errno, entry->fts_path);
        }
    }
    if (tree != NULL) {
        fts_close(tree);
    }
    free(root);
    return result;
}
