/* SPDX-License-Identifier: Apache-2.0 */
#include "blob/segment/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "base/array.h"
#include "base/buf.h"
#include "base/local.h"
#include "base/mem.h"
#include "blob/format/record.h"
#include "blob/segment/bad_blocks.h"
#include "blob/segment/borrowed.h"
#include "db/sqlite/open_files.h"

enum { BUCKETS = 64, NAME_MAX_BYTES = 24, ZEROS_AT_ONCE = 64 * 1024 };

struct ph_segment_files {
    char *directory;
    int directory_fd;
    struct ph_file_ops ops;
    unsigned open_max;
    _Atomic uint32_t overwritten; /* the number of a segment that has lost what was written to it; 0: none */
    pthread_mutex_t lock;         /* of what follows, and of the fields of the files that are ours */
    struct ph_map open;           /* by number, which is its own hash */
    uint64_t uses;
};

static ssize_t system_pwritev(void *ctx, int fd, const struct iovec *parts, int count, off_t offset)
{
    (void)ctx;
    return pwritev(fd, parts, count, offset);
}

static int system_fdatasync(void *ctx, int fd)
{
    (void)ctx;
    return fdatasync(fd);
}

const struct ph_file_ops ph_file_ops_system = {system_pwritev, system_fdatasync, NULL};

static void format_name(uint32_t number, char out[NAME_MAX_BYTES])
{
    snprintf(out, NAME_MAX_BYTES, "%08u.seg", number);
}

/* A full disk is FULL; anything else that befalls a file of our own is not the caller's fault. */
static int fail_file(struct ph_error *err, int errnum, const char *what, uint32_t number)
{
    int class = ph_error_class_of_errno(errnum) == PH_EFULL ? PH_EFULL : PH_EUNAVAILABLE;
    return ph_fail_errno(err, class, errnum, "cannot %s segment %u", what, number);
}

/* ---- Life ---- */

int ph_segment_files_open(const char *directory, const struct ph_file_ops *ops, unsigned open_max,
                          struct ph_segment_files **out_files, struct ph_error *err)
{
    if (mkdir(directory, 0700) != 0 && errno != EEXIST) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%s", directory);
    }
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%s", directory);
    }
    struct ph_segment_files *files = ph_zalloc(sizeof *files);
    files->directory = ph_strdup(directory);
    files->directory_fd = fd;
    files->ops = ops == NULL ? ph_file_ops_system : *ops;
    files->open_max = open_max == 0 ? PH_SEGMENT_FILES_OPEN_MAX : open_max;
    pthread_mutex_init(&files->lock, NULL);
    ph_map_init(&files->open, BUCKETS);
    *out_files = files;
    return PH_OK;
}

static void free_file(void *item)
{
    struct ph_segment_file *file = item;
    close(file->fd);
    free(file);
}

void ph_segment_files_close(struct ph_segment_files **files)
{
    if (*files == NULL) {
        return;
    }
    struct ph_segment_files *f = *files;
    ph_map_fini(&f->open, free_file);
    close(f->directory_fd);
    pthread_mutex_destroy(&f->lock);
    free(f->directory);
    free(f);
    *files = NULL;
}

/* ---- The directory ---- */

bool ph_segment_files_overwrite_in_place(const struct ph_segment_files *files)
{
    struct statfs system;
    return fstatfs(files->directory_fd, &system) == 0 &&
           (system.f_type == EXT4_SUPER_MAGIC || system.f_type == XFS_SUPER_MAGIC);
}

/* The number in a name of ours; 0 for other names. */
static uint32_t number_of_name(const char *name)
{
    struct ph_bytes text = ph_bytes_str(name);
    struct ph_bytes suffix = PH_BYTES(".seg");
    uint64_t number = 0;
    if (text.len <= suffix.len || !ph_bytes_eq(ph_bytes_from(text, text.len - suffix.len), suffix) ||
        !ph_bytes_to_u64(ph_bytes_first(text, text.len - suffix.len), &number) || number > UINT32_MAX) {
        return 0;
    }
    return (uint32_t)number;
}

static int compare_numbers(const void *a, const void *b)
{
    uint32_t one = *(const uint32_t *)a;
    uint32_t other = *(const uint32_t *)b;
    return one < other ? -1 : one > other;
}

int ph_segment_files_list(struct ph_segment_files *files, uint32_t **out_numbers, size_t *out_count,
                          struct ph_error *err)
{
    *out_numbers = NULL;
    *out_count = 0;
    DIR *stream = opendir(files->directory);
    if (stream == NULL) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%s", files->directory);
    }
    size_t room = 0;
    errno = 0;
    for (const struct dirent *entry; (entry = readdir(stream)) != NULL;) {
        uint32_t number = number_of_name(entry->d_name);
        if (number == 0) {
            continue;
        }
        *out_numbers = ph_array_grow(*out_numbers, &room, *out_count + 1, sizeof **out_numbers);
        (*out_numbers)[(*out_count)++] = number;
    }
    int errnum = errno;
    closedir(stream);
    if (errnum != 0) {
        free(*out_numbers);
        *out_numbers = NULL;
        *out_count = 0;
        return ph_fail_errno(err, PH_EUNAVAILABLE, errnum, "%s", files->directory);
    }
    if (*out_count > 0) {
        qsort(*out_numbers, *out_count, sizeof **out_numbers, compare_numbers);
    }
    return PH_OK;
}

static int write_header(struct ph_segment_files *files, int fd, uint32_t number, uint64_t made_us)
{
    uint8_t header[PH_SEGMENT_HEADER_BYTES];
    ph_segment_header_encode(number, made_us, header);
    struct iovec part = {header, sizeof header};
    ssize_t written = files->ops.pwritev(files->ops.ctx, fd, &part, 1, 0);
    if (written >= 0 && written < (ssize_t)sizeof header) {
        errno = ENOSPC;
    }
    if (written != (ssize_t)sizeof header || files->ops.fdatasync(files->ops.ctx, fd) != 0 ||
        fsync(files->directory_fd) != 0) {
        return -1;
    }
    return 0;
}

int ph_segment_create(struct ph_segment_files *files, uint32_t number, uint64_t made_us, struct ph_error *err)
{
    char name[NAME_MAX_BYTES];
    format_name(number, name);
    int fd = openat(files->directory_fd, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno == EEXIST ? ph_fail(err, PH_ECONFLICT, "segment %u already exists", number)
                               : fail_file(err, errno, "create", number);
    }
    int result = PH_OK;
    if (write_header(files, fd, number, made_us) != 0) {
        result = fail_file(err, errno, "create", number);
        unlinkat(files->directory_fd, name, 0);
    }
    close(fd);
    return result;
}

/* ---- Changes by other programs ---- */

static int check_not_overwritten(const struct ph_segment_files *files, int class, struct ph_error *err)
{
    const uint32_t number = files->overwritten;
    return number == 0 ? PH_OK
                       : ph_fail(err, class, "%.160s/%08u.seg is open, but was truncated or overwritten",
                                 files->directory, number);
}

/* Drops the samples that a write replaces. The place of a failed write is used again. */
static void drop_samples(struct ph_segment_files *files, struct ph_segment_file *file, uint64_t offset,
                         uint64_t len)
{
    pthread_mutex_lock(&files->lock);
    for (unsigned i = 0; i < PH_SAMPLE_COUNT; i++) {
        struct ph_segment_sample *sample = &file->samples[i];
        if (sample->offset < offset + len && offset < sample->offset + sample->len) {
            sample->len = 0;
        }
    }
    pthread_mutex_unlock(&files->lock);
}

/* Keeps the start of BYTES, which FILE now has at OFFSET. Zeros prove nothing, because a hole has them too. */
static void add_sample(struct ph_segment_files *files, struct ph_segment_file *file, uint64_t offset,
                       struct ph_bytes bytes)
{
    struct ph_segment_sample sample = {.offset = offset};
    static const uint8_t zeros[sizeof sample.bytes];
    sample.len = bytes.len < sizeof sample.bytes ? bytes.len : sizeof sample.bytes;
    memcpy(sample.bytes, bytes.ptr, sample.len);
    if (memcmp(sample.bytes, zeros, sizeof zeros) != 0) {
        pthread_mutex_lock(&files->lock);
        file->samples[PH_SAMPLE_LAST] = sample;
        if (file->samples[PH_SAMPLE_FIRST].len == 0) {
            file->samples[PH_SAMPLE_FIRST] = sample;
        }
        pthread_mutex_unlock(&files->lock);
    }
}

/* A read error or a few changed bytes are damage, which concerns one record only. */
static bool is_lost(struct ph_segment_file *file, const struct ph_segment_sample *sample)
{
    uint8_t found[sizeof sample->bytes] = {0};
    size_t len = 0;
    int balance = 0;
    if (ph_segment_read_some(file, sample->offset, found, sample->len, &len, NULL) != PH_OK) {
        return false;
    }
    for (size_t i = 0; i < sample->len; i++) {
        balance += sample->bytes[i] == 0 ? 0 : found[i] == sample->bytes[i] ? 1 : -1;
    }
    return balance < 0;
}

/* Writes after a truncation leave a hole, which includes the last sample that was checked or the one after it. */
static void check_samples(struct ph_segment_files *files, struct ph_segment_file *file)
{
    struct ph_segment_sample *samples = file->samples;
    pthread_mutex_lock(&files->lock); /* no write may replace a sample while it is read */
    for (unsigned i = 0; i < PH_SAMPLE_COUNT; i++) {
        if (is_lost(file, &samples[i])) {
            files->overwritten = file->number;
        }
    }
    if (samples[PH_SAMPLE_LAST].len > 0) {
        samples[PH_SAMPLE_CHECKED] = samples[PH_SAMPLE_LAST];
    }
    samples[PH_SAMPLE_FIRST].len = 0;
    samples[PH_SAMPLE_LAST].len = 0;
    pthread_mutex_unlock(&files->lock);
}

void ph_segment_note_end(struct ph_segment_files *files, struct ph_segment_file *file, uint64_t end)
{
    uint8_t bytes[sizeof file->samples[0].bytes];
    const size_t len = end < sizeof bytes ? (size_t)end : sizeof bytes;
    if (ph_segment_read(file, end - len, bytes, len, NULL) == PH_OK) {
        add_sample(files, file, end - len, ph_bytes_of(bytes, len));
        check_samples(files, file); /* makes it the checked sample */
    }
}

int ph_segment_check_path(struct ph_segment_files *files, struct ph_segment_file *file, struct ph_error *err)
{
    char name[NAME_MAX_BYTES] = "";
    struct stat opened;
    PH_LOCAL_BUF(path, SIZE_MAX);
    if (file != NULL) {
        format_name(file->number, name);
        check_samples(files, file);
    }
    PH_TRY(check_not_overwritten(files, PH_ECONFLICT, err));
    ph_buf_printf(&path, "%s/%s", files->directory, name);
    return fstat(file != NULL ? file->fd : files->directory_fd, &opened) == 0
               ? ph_open_file_check(ph_buf_cstr(&path), &opened, err)
               : ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.160s", ph_buf_cstr(&path));
}

int ph_segment_check_name(const struct ph_segment_files *files, struct ph_segment_file *file,
                          struct ph_error *err)
{
    char name[NAME_MAX_BYTES];
    PH_LOCAL_BUF(path, SIZE_MAX);
    format_name(file->number, name);
    ph_buf_printf(&path, "%s/%s", files->directory, name);
    return file->opened.st_mode != 0 || fstat(file->fd, &file->opened) == 0
               ? ph_open_file_check(ph_buf_cstr(&path), &file->opened, err)
               : ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.160s", ph_buf_cstr(&path));
}

/* ---- Descriptors ---- */

static bool has_number(const void *item, const void *key)
{
    const struct ph_segment_file *file = item;
    return file->number == *(const uint32_t *)key;
}

static struct ph_segment_file *find(const struct ph_segment_files *files, uint32_t number)
{
    return ph_map_find(&files->open, number, has_number, &number);
}

static void drop(struct ph_segment_files *files, struct ph_segment_file *file)
{
    ph_map_remove(&files->open, &file->node);
    free_file(file);
}

/* Closes the descriptor that nobody holds and nobody used for longest. False: there is none. */
static bool close_oldest(struct ph_segment_files *files)
{
    struct ph_segment_file *oldest = NULL;
    for (struct ph_segment_file *file = ph_map_first(&files->open); file != NULL;
         file = ph_map_next(&files->open, &file->node)) {
        if (file->holders == 0 && (oldest == NULL || file->used_at < oldest->used_at)) {
            oldest = file;
        }
    }
    if (oldest == NULL) {
        return false;
    }
    drop(files, oldest);
    return true;
}

static int open_borrowed(const struct ph_segment_files *files, const char *name)
{
    char link[NAME_MAX_BYTES + sizeof PH_SEGMENT_BORROWED_SUFFIX];
    (void)snprintf(link, sizeof link, "%s" PH_SEGMENT_BORROWED_SUFFIX, name);
    return openat(files->directory_fd, link, O_RDONLY | O_CLOEXEC);
}

static int open_file(struct ph_segment_files *files, uint32_t number, struct ph_segment_file **out_file,
                     struct ph_error *err)
{
    char name[NAME_MAX_BYTES];
    format_name(number, name);
    if (files->open.count >= files->open_max) {
        close_oldest(files);
    }
    int fd;
    do {
        fd = openat(files->directory_fd, name, O_RDWR | O_CLOEXEC);
        fd = fd < 0 && errno == ENOENT ? open_borrowed(files, name) : fd;
    } while (fd < 0 && (errno == EMFILE || errno == ENFILE) && close_oldest(files));
    if (fd < 0) {
        return errno == ENOENT ? ph_fail(err, PH_ENOTFOUND, "segment %u is missing", number)
                               : fail_file(err, errno, "open", number);
    }
    struct ph_segment_file *file = ph_zalloc(sizeof *file);
    file->number = number;
    file->fd = fd;
    ph_map_add(&files->open, &file->node, number);
    *out_file = file;
    return PH_OK;
}

int ph_segment_hold(struct ph_segment_files *files, uint32_t number, struct ph_segment_file **out_file,
                    struct ph_error *err)
{
    pthread_mutex_lock(&files->lock);
    int result = PH_OK;
    struct ph_segment_file *file = find(files, number);
    if (file == NULL) {
        result = open_file(files, number, &file, err);
    }
    if (file != NULL) {
        file->holders++;
        file->used_at = ++files->uses;
        *out_file = file;
    }
    pthread_mutex_unlock(&files->lock);
    return result;
}

void ph_segment_release(struct ph_segment_files *files, struct ph_segment_file **file)
{
    if (*file == NULL) {
        return;
    }
    pthread_mutex_lock(&files->lock);
    bool is_last = --(*file)->holders == 0 && (*file)->is_removed;
    pthread_mutex_unlock(&files->lock);
    if (is_last) {
        free_file(*file);
    }
    *file = NULL;
}

/* With the lock. */
static void forget(struct ph_segment_files *files, uint32_t number)
{
    struct ph_segment_file *file = find(files, number);
    if (file != NULL && file->holders == 0) {
        drop(files, file);
    } else if (file != NULL) {
        /* Its last holder frees it. */
        file->is_removed = true;
        ph_map_remove(&files->open, &file->node);
    }
}

void ph_segment_forget(struct ph_segment_files *files, uint32_t number)
{
    pthread_mutex_lock(&files->lock);
    forget(files, number);
    pthread_mutex_unlock(&files->lock);
}

int ph_segment_remove(struct ph_segment_files *files, uint32_t number, struct ph_error *err)
{
    char name[NAME_MAX_BYTES];
    format_name(number, name);
    pthread_mutex_lock(&files->lock);
    int rc = unlinkat(files->directory_fd, name, 0);
    int errnum = errno;
    if (rc == 0 || errnum == ENOENT) {
        forget(files, number);
    }
    pthread_mutex_unlock(&files->lock);
    if (rc == 0 && fsync(files->directory_fd) != 0) {
        return fail_file(err, errno, "remove", number);
    }
    return rc == 0 || errnum == ENOENT ? PH_OK : fail_file(err, errnum, "remove", number);
}

/* ---- Octets ---- */

int ph_segment_read_some(struct ph_segment_file *file, uint64_t offset, void *out, size_t len,
                         size_t *out_len, struct ph_error *err)
{
    uint8_t *at = out;
    size_t left = len;
    while (left > 0) {
        ssize_t got = pread(file->fd, at, left, (off_t)offset);
        if (got < 0 && errno == EINTR) {
            continue;
        }
        if (got < 0) {
            return fail_file(err, errno, "read", file->number);
        }
        if (got == 0) {
            break;
        }
        at += got;
        left -= (size_t)got;
        offset += (uint64_t)got;
    }
    *out_len = len - left;
    return PH_OK;
}

ssize_t ph_read_past_bad_blocks(int fd, void *out, size_t len, off_t offset)
{
    enum { BLOCK_BYTES = 4096 };
    bool is_by_block = false;
    size_t done = 0;
    while (done < len) {
        const off_t at = offset + (off_t)done;
        const size_t in_block = BLOCK_BYTES - (size_t)(at % BLOCK_BYTES);
        const size_t want = is_by_block && in_block < len - done ? in_block : len - done;
        const ssize_t got = pread(fd, (uint8_t *)out + done, want, at);
        if (got == 0) {
            break;
        }
        if (got > 0) {
            done += (size_t)got;
        } else if (errno == EIO && is_by_block) {
            memset((uint8_t *)out + done, 0, want);
            done += want;
        } else if (errno == EIO) {
            is_by_block = true;
        } else if (errno != EINTR) {
            return -1;
        }
    }
    return (ssize_t)done;
}

int ph_segment_read(struct ph_segment_file *file, uint64_t offset, void *out, size_t len,
                    struct ph_error *err)
{
    size_t got = 0;
    int result = ph_segment_read_some(file, offset, out, len, &got, err);
    if (result == PH_OK && got < len) {
        result =
            ph_fail(err, PH_ECORRUPT, "segment %u is truncated: it ends at byte %llu, expected at least %llu",
                    file->number, (unsigned long long)offset + got, (unsigned long long)offset + len);
    }
    return result;
}

int ph_segment_write(struct ph_segment_files *files, struct ph_segment_file *file, struct iovec *parts,
                     int count, uint64_t offset, struct ph_error *err)
{
    PH_TRY(check_not_overwritten(files, PH_EUNAVAILABLE, err));
    uint64_t len = 0;
    for (int i = 0; i < count; i++) {
        len += parts[i].iov_len;
    }
    drop_samples(files, file, offset, len);
    while (count > 0) {
        if (parts->iov_len == 0) {
            parts++;
            count--;
            continue;
        }
        ssize_t written = files->ops.pwritev(files->ops.ctx, file->fd, parts, count, (off_t)offset);
        if (written < 0 && errno == EINTR) {
            continue;
        }
        if (written <= 0) {
            return fail_file(err, written == 0 ? ENOSPC : errno, "write", file->number);
        }
        add_sample(files, file, offset,
                   ph_bytes_of(parts->iov_base,
                               (size_t)written < parts->iov_len ? (size_t)written : parts->iov_len));
        offset += (uint64_t)written;
        for (size_t left = (size_t)written; left > 0;) {
            size_t step = left < parts->iov_len ? left : parts->iov_len;
            parts->iov_base = (uint8_t *)parts->iov_base + step;
            parts->iov_len -= step;
            left -= step;
            if (parts->iov_len == 0) {
                parts++;
                count--;
            }
        }
    }
    return PH_OK;
}

int ph_segment_write_zeros(struct ph_segment_files *files, struct ph_segment_file *file, uint64_t offset,
                           size_t len, struct ph_error *err)
{
    void *zeros = ph_zalloc(ZEROS_AT_ONCE);
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < len; at += ZEROS_AT_ONCE) {
        struct iovec part = {zeros, len - at < ZEROS_AT_ONCE ? len - at : ZEROS_AT_ONCE};
        result = ph_segment_write(files, file, &part, 1, offset + at, err);
    }
    free(zeros);
    return result;
}

int ph_segment_sync(struct ph_segment_files *files, struct ph_segment_file *file, struct ph_error *err)
{
    return files->ops.fdatasync(files->ops.ctx, file->fd) == 0 ? PH_OK
                                                               : fail_file(err, errno, "sync", file->number);
}

int ph_segment_size(struct ph_segment_file *file, uint64_t *out_size, struct ph_error *err)
{
    struct stat st;
    if (fstat(file->fd, &st) != 0) {
        return fail_file(err, errno, "stat", file->number);
    }
    *out_size = (uint64_t)st.st_size;
    return PH_OK;
}

int ph_segment_truncate(struct ph_segment_file *file, uint64_t size, struct ph_error *err)
{
    return ftruncate(file->fd, (off_t)size) == 0 ? PH_OK : fail_file(err, errno, "truncate", file->number);
}
