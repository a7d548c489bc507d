/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inotify names each new file. The whole directory is read only at the start, after lost events, and when a file was left for later.
 * So the thread keeps no state for a file, and does not wake while the spool is empty.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/problems.h"
#include "base/thread.h"
#include "db/trusted_date.h"
#include "smtp/local.h"
#include "smtp/pickup/pickup-private.h"

enum {
    RETRY_FIRST_MS = 1000,
    RETRY_MAX_MS = 300 * 1000,
    POLL_MS = 10 * 1000,
    ABANDONED_MS = 3600 * 1000,
    BATCH_NAMES = 4096, /* sorted at a time */
    MEMORY_BYTES = 1 << 20,
};

static const uint64_t NEVER = UINT64_MAX;

struct ph_pickup {
    struct ph_pickup_options options;
    struct ph_thread thread;
    int stop_fd;
    atomic_bool is_stopping;
    uint64_t scan_at_ms; /* monotonic */
    unsigned retry_ms;
    bool has_deferred; /* since the last scan began */
};

static void scan_within(struct ph_pickup *pickup, uint64_t delay_ms)
{
    const uint64_t at_ms = ph_mono_ms(pickup->options.clock) + delay_ms;
    pickup->scan_at_ms = at_ms < pickup->scan_at_ms ? at_ms : pickup->scan_at_ms;
}

/* ---- One file ---- */

void ph_pickup_log(const struct ph_pickup_attempt *attempt, struct ph_log_line *line, enum ph_log_level level,
                   const char *event)
{
    ph_log_begin(line, attempt->options->log, level, event);
    ph_log_str(line, "protocol", "sendmail");
    ph_log_str(line, "file", attempt->name);
    ph_log_u64(line, "uid", attempt->uid);
}

static void log_error(const struct ph_pickup_attempt *attempt, enum ph_log_level level, const char *event,
                      const struct ph_error *err)
{
    struct ph_log_line line;
    ph_pickup_log(attempt, &line, level, event);
    ph_log_error(&line, err);
    ph_log_end(&line);
}

static void log_stuck(const struct ph_pickup_attempt *attempt, const char *action)
{
    struct ph_error err = {0};
    (void)ph_fail_errno(&err, PH_EUNAVAILABLE, errno, "cannot %s the file", action);
    log_error(attempt, PH_LOG_ERROR, "spool-stuck", &err);
}

static void remove_file(const struct ph_pickup_attempt *attempt)
{
    const int fd = attempt->options->directory_fd;
    if (unlinkat(fd, attempt->name, 0) != 0 && errno != ENOENT &&
        (errno != EISDIR || unlinkat(fd, attempt->name, AT_REMOVEDIR) != 0)) {
        log_stuck(attempt, "remove");
    }
}

static void discard(const struct ph_pickup_attempt *attempt, const struct ph_error *reason)
{
    log_error(attempt, PH_LOG_WARNING, "spool-invalid", reason);
    remove_file(attempt);
}

/* The file is removed if its author has blocked the new name. Otherwise its other recipients would get it again and again. */
static void set_aside(struct ph_pickup_attempt *attempt, const struct ph_error *reason)
{
    const int fd = attempt->options->directory_fd;
    log_error(attempt, PH_LOG_ERROR, "spool-set-aside", reason);
    const char *name =
        ph_arena_printf(&attempt->submission.arena, "%s" PH_PICKUP_SET_ASIDE_SUFFIX, attempt->name);
    if (renameat(fd, attempt->name, fd, name) != 0) {
        const bool is_blocked = errno == EISDIR;
        log_stuck(attempt, "rename");
        if (is_blocked) {
            remove_file(attempt);
        }
    }
}

static void defer(struct ph_pickup *pickup, const struct ph_pickup_attempt *attempt,
                  const struct ph_error *reason)
{
    log_error(attempt, PH_LOG_WARNING, "spool-deferred", reason);
    pickup->has_deferred = true;
    scan_within(pickup, pickup->retry_ms);
}

static uint64_t age_ms(const struct ph_pickup_attempt *attempt)
{
    const uint64_t now_us =
        ph_trusted_us_since(attempt->options->db, ph_real_us(attempt->options->clock), attempt->submitted_us);
    return now_us > attempt->submitted_us ? (now_us - attempt->submitted_us) / 1000 : 0;
}

/* Returns the message for the recipients that have failed, if there are any. */
static int return_failed(struct ph_pickup_attempt *attempt, struct ph_error *err)
{
    for (size_t i = 0; i < attempt->submission.envelope.recipients.list.count; i++) {
        if (ph_pickup_has_failed(attempt, i)) {
            return ph_pickup_return(attempt, err);
        }
    }
    return PH_OK;
}

/* Leaves in the envelope the recipients that still need the file. Returns the result of one that waits, or NULL. */
static const struct ph_queue_result *drop_finished(struct ph_pickup_attempt *attempt, bool is_returned)
{
    struct ph_local_addresses *recipients = &attempt->submission.envelope.recipients;
    const struct ph_queue_result *waiting = NULL;
    size_t kept = 0;
    for (size_t i = 0; i < recipients->list.count; i++) {
        const bool has_failed = ph_pickup_has_failed(attempt, i);
        if (attempt->results[i].state != PH_QUEUE_SENT && !(has_failed && is_returned)) {
            recipients->list.items[kept++] = recipients->list.items[i];
            waiting = has_failed ? waiting : &attempt->results[i];
        }
    }
    recipients->list.count = kept;
    return waiting;
}

static int record_progress(struct ph_pickup_attempt *attempt, struct ph_error *err)
{
    struct ph_local_envelope *envelope = &attempt->submission.envelope;
    envelope->is_rewritten = true;
    envelope->caller_uid = attempt->uid;
    envelope->submitted_us = attempt->submitted_us;
    return ph_pickup_file_replace(attempt->options->directory_fd, attempt->name, &attempt->submission, err);
}

/* A file whose progress cannot be recorded is set aside, because each retry would repeat the message. */
static void settle(struct ph_pickup *pickup, struct ph_pickup_attempt *attempt)
{
    const struct ph_local_addresses *recipients = &attempt->submission.envelope.recipients;
    const size_t count = recipients->list.count;
    struct ph_error err = {0};
    attempt->is_expired = age_ms(attempt) / 1000 >= pickup->options.lifetime_seconds;
    const int returned = return_failed(attempt, &err);
    const struct ph_queue_result *waiting = drop_finished(attempt, returned == PH_OK);
    const bool may_retry = waiting != NULL || (returned != PH_ENOTFOUND && !attempt->is_expired);
    if (recipients->list.count == 0) {
        ph_problem_clear(pickup->options.log, PH_PROBLEM_SPOOL, attempt->name);
        remove_file(attempt);
    } else if ((recipients->list.count == count || record_progress(attempt, &err) == PH_OK) && may_retry) {
        if (waiting != NULL) {
            (void)ph_fail(&err, PH_EUNAVAILABLE, "%s", waiting->reply);
        }
        defer(pickup, attempt, waiting == NULL || attempt->trouble.code == PH_OK ? &err : &attempt->trouble);
        return;
    } else {
        set_aside(attempt, &err);
    }
    (void)fsync(pickup->options.directory_fd);
}

static void set_origin(struct ph_pickup_attempt *attempt, const struct stat *info)
{
    attempt->uid = info->st_uid;
    attempt->submitted_us = info->st_mtime < 0 ? 0 : (uint64_t)info->st_mtime * 1000000;
}

static void take_message(struct ph_pickup *pickup, struct ph_pickup_attempt *attempt)
{
    const struct ph_pickup_options *options = &pickup->options;
    struct ph_error err = {0};
    struct stat info;
    int fd = -1;
    const int result =
        ph_pickup_file_open(options->directory_fd, attempt->name, &attempt->submission, &fd, &info, &err);
    if (result == PH_EINVALID) {
        discard(attempt, &err);
    } else if (result != PH_OK && result != PH_ENOTFOUND) {
        defer(pickup, attempt, &err);
    }
    if (result != PH_OK) {
        return;
    }
    set_origin(attempt, &info);
    if (attempt->submission.envelope.is_rewritten) {
        attempt->uid = (uid_t)attempt->submission.envelope.caller_uid;
        attempt->submitted_us = attempt->submission.envelope.submitted_us;
    }
    if (!ph_smtp_local_allows(options->context->local, attempt->uid)) {
        struct ph_log_line line;
        ph_pickup_log(attempt, &line, PH_LOG_WARNING, "sendmail-denied");
        ph_log_end(&line);
        remove_file(attempt);
    } else if (ph_pickup_deliver(attempt, fd, &err) == PH_OK) {
        settle(pickup, attempt);
    } else {
        defer(pickup, attempt, &err);
    }
    close(fd);
}

static void take(struct ph_pickup *pickup, const char *name)
{
    const struct ph_pickup_options *options = &pickup->options;
    const enum ph_pickup_kind kind = ph_pickup_kind_of(name);
    struct ph_pickup_attempt attempt = {.options = options, .name = name};
    struct ph_error reason = {0};
    struct stat info;
    if (atomic_load(&pickup->is_stopping) || kind == PH_PICKUP_SET_ASIDE ||
        fstatat(options->directory_fd, name, &info, AT_SYMLINK_NOFOLLOW) != 0) {
        return;
    }
    set_origin(&attempt, &info);
    if (kind == PH_PICKUP_MESSAGE) {
        /* The limit applies to the completed message, which may have lost header fields. */
        ph_local_submission_init(&attempt.submission, options->temporary_directory, MEMORY_BYTES,
                                 options->context->message_max_bytes + PH_LOCAL_HEADER_BYTES_MAX);
        take_message(pickup, &attempt);
        ph_local_submission_fini(&attempt.submission);
    } else if (kind == PH_PICKUP_TEMPORARY && age_ms(&attempt) < ABANDONED_MS) {
        scan_within(pickup, ABANDONED_MS);
    } else {
        (void)ph_fail(&reason, PH_EINVALID, "%s",
                      kind == PH_PICKUP_TEMPORARY ? "sendmail did not finish the file"
                                                  : "not a name that sendmail uses");
        discard(&attempt, &reason);
    }
}

/* ---- Finding files ---- */

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Returns false at the end of the directory. */
static bool take_batch(struct ph_pickup *pickup, DIR *directory)
{
    PH_ARRAY(char *) names = {0};
    const struct dirent *entry = NULL;
    while (names.count < BATCH_NAMES && (entry = readdir(directory)) != NULL) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            ph_array_push(&names, ph_strdup(entry->d_name));
        }
    }
    if (names.count > 1) {
        qsort((void *)names.items, names.count, sizeof names.items[0], compare_names);
    }
    for (size_t i = 0; i < names.count; i++) {
        take(pickup, names.items[i]);
        free(names.items[i]);
    }
    ph_array_fini(&names);
    return entry != NULL;
}

static void scan(struct ph_pickup *pickup)
{
    const unsigned doubled_ms = 2 * pickup->retry_ms < RETRY_MAX_MS ? 2 * pickup->retry_ms : RETRY_MAX_MS;
    pickup->retry_ms = pickup->has_deferred ? doubled_ms : RETRY_FIRST_MS;
    pickup->has_deferred = false;
    pickup->scan_at_ms = NEVER;
    const int fd = openat(pickup->options.directory_fd, ".", O_RDONLY | O_CLOEXEC);
    DIR *directory = fd < 0 ? NULL : fdopendir(fd);
    if (directory == NULL) {
        ph_log_event(pickup->options.log, PH_LOG_ERROR, "spool-stuck", "cannot read the directory: %s",
                     strerrordesc_np(errno));
        scan_within(pickup, POLL_MS);
        if (fd >= 0) {
            close(fd);
        }
        return;
    }
    ph_problem_clear(pickup->options.log, PH_PROBLEM_SPOOL, ""); /* that of the directory */
    while (!atomic_load(&pickup->is_stopping) && take_batch(pickup, directory)) {
    }
    closedir(directory);
    pickup->retry_ms = pickup->has_deferred ? pickup->retry_ms : RETRY_FIRST_MS;
    if (pickup->options.watch_fd < 0) {
        scan_within(pickup, POLL_MS);
    }
}

static void take_events(struct ph_pickup *pickup)
{
    char events[4096];
    struct inotify_event event;
    const ssize_t len = read(pickup->options.watch_fd, events, sizeof events);
    for (size_t at = 0; len > 0 && at < (size_t)len; at += sizeof event + event.len) {
        memcpy(&event, events + at, sizeof event);
        if (event.len > 0) {
            take(pickup, events + at + sizeof event);
        } else if ((event.mask & IN_Q_OVERFLOW) != 0) {
            scan_within(pickup, 0);
        }
    }
}

static void run(void *ctx)
{
    struct ph_pickup *pickup = ctx;
    while (!atomic_load(&pickup->is_stopping)) {
        if (ph_mono_ms(pickup->options.clock) >= pickup->scan_at_ms) {
            scan(pickup);
        }
        const uint64_t now_ms = ph_mono_ms(pickup->options.clock);
        const uint64_t wait_ms = pickup->scan_at_ms > now_ms ? pickup->scan_at_ms - now_ms : 0;
        struct pollfd fds[] = {{.fd = pickup->options.watch_fd, .events = POLLIN},
                               {.fd = pickup->stop_fd, .events = POLLIN}};
        if (poll(fds, 2, pickup->scan_at_ms == NEVER ? -1 : (int)wait_ms) > 0 && fds[0].revents != 0) {
            take_events(pickup);
        }
    }
}

/* ---- Life ---- */

/* A message appears by a rename. A temporary file is closed when its writer dies. */
int ph_pickup_watch(const char *path)
{
    const int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (fd >= 0 && inotify_add_watch(fd, path, IN_MOVED_TO | IN_CLOSE_WRITE) < 0) {
        close(fd);
        return -1;
    }
    return fd;
}

int ph_pickup_start(const struct ph_pickup_options *options, struct ph_pickup **out_pickup,
                    struct ph_error *err)
{
    struct ph_pickup *pickup = ph_zalloc(sizeof *pickup);
    pickup->options = *options;
    pickup->stop_fd = eventfd(0, EFD_CLOEXEC);
    const int result = pickup->stop_fd < 0 ? ph_fail_errno(err, PH_EUNAVAILABLE, errno,
                                                           "cannot start the thread that reads the spool")
                                           : ph_thread_start(&pickup->thread, "ph-pickup", run, pickup, err);
    if (result != PH_OK) {
        if (pickup->stop_fd >= 0) {
            close(pickup->stop_fd);
        }
        free(pickup);
        return result;
    }
    *out_pickup = pickup;
    return PH_OK;
}

void ph_pickup_stop(struct ph_pickup *pickup)
{
    if (pickup != NULL) {
        atomic_store(&pickup->is_stopping, true);
        (void)eventfd_write(pickup->stop_fd, 1);
    }
}

void ph_pickup_free(struct ph_pickup **pickup)
{
    if (*pickup != NULL) {
        ph_pickup_stop(*pickup);
        ph_thread_join(&(*pickup)->thread);
        close((*pickup)->stop_fd);
        free(*pickup);
        *pickup = NULL;
    }
}
