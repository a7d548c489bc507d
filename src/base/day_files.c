/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two buffers: lines go into one while the thread writes the other.
 */
#include "base/day_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "base/write_all.h"

enum { BUFFER_BYTES_MAX = 4 << 20, DAY_SECONDS = 86400 };
static const char SUFFIX[] = ".jsonl";

struct ph_day_files {
    char *directory;
    _Atomic unsigned days;
    const struct ph_clock *clock;
    const struct ph_clock *expiry_clock;
    const struct ph_log *log;
    struct ph_periodic *job;
    pthread_mutex_t lock;
    struct ph_cond changed; /* `flushed` has grown */
    uint64_t written;       /* octets that came in */
    uint64_t flushed;       /* octets that left the buffers */
    uint64_t lost;          /* lines */
    struct ph_buf buffers[2];
    unsigned filling; /* which of them lines go into */
    /* The thread's own. */
    int fd;
    char name[PH_DAY_FILE_NAME_MAX];
};

void ph_day_file_name(const struct ph_clock *clock, unsigned days_ago, char out_name[PH_DAY_FILE_NAME_MAX])
{
    time_t seconds = (time_t)(ph_real_us(clock) / 1000000U) - (time_t)days_ago * DAY_SECONDS;
    struct tm parts;
    gmtime_r(&seconds, &parts);
    size_t len = strftime(out_name, PH_DAY_FILE_NAME_MAX, "%Y-%m-%d", &parts);
    memcpy(out_name + len, SUFFIX, sizeof SUFFIX);
}

/* ---- Files ---- */

static bool is_day_file(const char *name)
{
    return strlen(name) == 10 + sizeof SUFFIX - 1 && strcmp(name + 10, SUFFIX) == 0 && name[4] == '-' &&
           name[7] == '-';
}

/* Names are dates, so that older ones are smaller. */
static void remove_old(const struct ph_day_files *files)
{
    char oldest[PH_DAY_FILE_NAME_MAX];
    ph_day_file_name(files->expiry_clock, files->days - 1, oldest);
    DIR *directory = opendir(files->directory);
    for (struct dirent *entry = directory == NULL ? NULL : readdir(directory); entry != NULL;
         entry = readdir(directory)) {
        if (is_day_file(entry->d_name) && strcmp(entry->d_name, oldest) < 0) {
            (void)unlinkat(dirfd(directory), entry->d_name, 0);
        }
    }
    if (directory != NULL) {
        closedir(directory);
    }
}

static void open_today(struct ph_day_files *files)
{
    char name[PH_DAY_FILE_NAME_MAX];
    ph_day_file_name(files->clock, 0, name);
    struct stat info;
    if (files->fd >= 0 && strcmp(name, files->name) == 0 && fstat(files->fd, &info) == 0 &&
        info.st_nlink > 0) {
        return;
    }
    if (files->fd >= 0) {
        close(files->fd);
    }
    memcpy(files->name, name, sizeof name);
    size_t size = strlen(files->directory) + sizeof name + 1;
    char *path = ph_alloc(size);
    snprintf(path, size, "%s/%s", files->directory, name);
    remove_old(files);
    files->fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    free(path); /* keeps errno */
}

/* ---- The thread ---- */

static void complain(const struct ph_day_files *files, uint64_t lost)
{
    ph_log_event(files->log, PH_LOG_WARNING, "history-incomplete", "%.160s: %llu lines were dropped",
                 files->directory, (unsigned long long)lost);
}

static int write_filled(void *ctx, struct ph_error *err)
{
    struct ph_day_files *files = ctx;
    int result = PH_PERIODIC_IDLE;
    pthread_mutex_lock(&files->lock);
    struct ph_buf *full = &files->buffers[files->filling];
    uint64_t lost = files->lost;
    uint64_t written = files->written;
    files->filling = 1 - files->filling;
    files->lost = 0;
    pthread_mutex_unlock(&files->lock);
    if (full->len > 0) {
        /* Another process may replace the file while it has the directory locked. */
        const int directory = open(files->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        (void)flock(directory, LOCK_SH);
        open_today(files);
        result = files->fd >= 0 && ph_write_all(files->fd, ph_buf_view(full))
                     ? PH_OK
                     : ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.160s/%s",
                                     files->directory, files->name);
        lost += result == PH_OK ? 0 : 1;
        if (directory >= 0) {
            close(directory);
        }
        ph_buf_clear(full);
    }
    if (lost > 0) {
        complain(files, lost);
        result = result < PH_OK
                     ? result
                     : ph_fail(err, PH_ELIMIT, "%.160s: the disk is too slow, and lines were dropped",
                               files->directory);
    }
    pthread_mutex_lock(&files->lock);
    files->flushed = written;
    ph_cond_broadcast(&files->changed);
    pthread_mutex_unlock(&files->lock);
    return result;
}

static void write_rest(void *ctx)
{
    (void)write_filled(ctx, &(struct ph_error){0});
}

/* ---- For everybody ---- */

int ph_day_files_new(const struct ph_day_files_options *options, struct ph_day_files **out_files,
                     struct ph_error *err)
{
    *out_files = NULL;
    if (mkdir(options->directory, 0700) != 0 && errno != EEXIST) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", options->directory);
    }
    struct ph_day_files *files = ph_zalloc(sizeof *files);
    files->directory = ph_strdup(options->directory);
    files->days = options->days;
    files->clock = options->clock;
    files->expiry_clock = options->expiry_clock != NULL ? options->expiry_clock : options->clock;
    files->log = options->log;
    files->fd = -1;
    ph_buf_init(&files->buffers[0], BUFFER_BYTES_MAX);
    ph_buf_init(&files->buffers[1], BUFFER_BYTES_MAX);
    pthread_mutex_init(&files->lock, NULL);
    ph_cond_init(&files->changed);
    remove_old(files);
    files->job = ph_periodic_new(&(struct ph_periodic_options){.name = "history",
                                                               .interval_ms = 1000,
                                                               .run = write_filled,
                                                               .finish = write_rest,
                                                               .ctx = files,
                                                               .log = files->log});
    const int result = ph_periodic_start(files->job, err);
    if (result != PH_OK) {
        ph_day_files_free(&files);
    }
    *out_files = files;
    return result;
}

void ph_day_files_set_days(struct ph_day_files *files, unsigned days)
{
    if (atomic_exchange(&files->days, days) > days) {
        remove_old(files);
    }
}

void ph_day_files_write(struct ph_day_files *files, struct ph_bytes text)
{
    pthread_mutex_lock(&files->lock);
    struct ph_buf *buffer = &files->buffers[files->filling];
    if (buffer->len + text.len > BUFFER_BYTES_MAX) {
        files->lost++;
    } else {
        ph_buf_bytes(buffer, text);
        files->written += text.len;
    }
    if (buffer->len > BUFFER_BYTES_MAX / 8) { /* a second may bring more than fits */
        ph_periodic_wake(files->job);
    }
    pthread_mutex_unlock(&files->lock);
}

void ph_day_files_flush(struct ph_day_files *files)
{
    pthread_mutex_lock(&files->lock);
    uint64_t wanted = files->written;
    while (files->flushed < wanted) {
        ph_periodic_wake(files->job);
        ph_cond_wait(&files->changed, &files->lock);
    }
    pthread_mutex_unlock(&files->lock);
}

void ph_day_files_free(struct ph_day_files **files_ptr)
{
    struct ph_day_files *files = *files_ptr;
    *files_ptr = NULL;
    if (files == NULL) {
        return;
    }
    ph_periodic_free(&files->job);
    if (files->fd >= 0) {
        close(files->fd);
    }
    ph_buf_fini(&files->buffers[0]);
    ph_buf_fini(&files->buffers[1]);
    ph_cond_fini(&files->changed);
    pthread_mutex_destroy(&files->lock);
    free(files->directory);
    free(files);
}
