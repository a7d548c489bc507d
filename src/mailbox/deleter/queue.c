/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The backlog of one server, and its thread. The queue only says when to work on which record, so losing it loses nothing: every
 * server scans the table when it starts, and periodically for the records of servers that did not come back.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/deleter/deleter-private.h"

enum {
    SECOND_US = 1000 * 1000,
    RETRY_MS = 5000,
    CLOSING_MS = 5000,
    QUIET_SECONDS = 5,      /* the thread waits this long after a client's last large deletion */
    YIELD_SECONDS_MAX = 60, /* but no entry is delayed by more */
    SCAN_SECONDS = 15 * 60, /* also the age from which another server's record counts as abandoned */
    SCAN_RETRY_SECONDS = 60,
    TAKEOVER_MIN = 200000, /* messages that a scan may queue, however low backlog_max is */
};

uint64_t ph_deleter_start_us(uint64_t due_us, uint64_t deleted_us)
{
    const uint64_t quiet_us = deleted_us + ((uint64_t)QUIET_SECONDS * SECOND_US);
    const uint64_t latest_us = due_us + ((uint64_t)YIELD_SECONDS_MAX * SECOND_US);
    if (deleted_us == 0 || quiet_us <= due_us) {
        return due_us;
    }
    return quiet_us < latest_us ? quiet_us : latest_us;
}

/* ---- The queue. These are called with the lock ---- */

static uint64_t first_due_us(const struct ph_deleter *deleter)
{
    return deleter->queue.count == 0
               ? PH_NEVER
               : ph_deleter_start_us(deleter->queue.items[0].due_us, deleter->deleted_us);
}

static void insert(struct ph_deleter *deleter, struct ph_deleter_entry entry)
{
    size_t at = deleter->queue.count;
    while (at > 0 && deleter->queue.items[at - 1].due_us > entry.due_us) {
        at--;
    }
    ph_array_insert(&deleter->queue, at, entry);
    deleter->backlog += entry.count;
    ph_periodic_wake_at(deleter->job, first_due_us(deleter));
}

static size_t find(const struct ph_deleter *deleter, const struct ph_uuid *id)
{
    size_t at = 0;
    while (at < deleter->queue.count && !ph_uuid_eq(&deleter->queue.items[at].id, id)) {
        at++;
    }
    return at;
}

static void add(struct ph_deleter *deleter, const struct ph_deletion *deletion, unsigned delay_ms)
{
    if (find(deleter, &deletion->id) < deleter->queue.count) {
        return;
    }
    const uint64_t paced_us = ph_pace_add(&deleter->pace, deletion->count, ph_now_us());
    insert(deleter, (struct ph_deleter_entry){.mailbox = deletion->mailbox,
                                              .id = deletion->id,
                                              .count = deletion->count,
                                              .due_us = paced_us + (delay_ms * UINT64_C(1000))});
}

/* ---- The job ---- */

static void log_wait(const struct ph_deleter *deleter, const struct ph_error *err)
{
    struct ph_log_line line;
    ph_log_begin(&line, deleter->mailboxes->log, PH_LOG_WARNING, "deletion-waits");
    ph_log_error(&line, err);
    ph_log_end(&line);
}

/* Queues the unfinished records that are old enough, until the backlog is full. Scans again soon if some may be left. */
static int scan(struct ph_deleter *deleter, struct ph_error *err)
{
    const uint64_t age_us = deleter->scan_age_us;
    struct ph_deletions found = {0};
    const int result = ph_store_deletion_walk(deleter->mailboxes->db, &found, err);
    if (result != PH_OK) {
        log_wait(deleter, err);
    }
    const uint64_t real_us = ph_real_us(deleter->mailboxes->clock);
    size_t at = 0;
    pthread_mutex_lock(&deleter->lock);
    for (; at < found.list.count &&
           (deleter->backlog < deleter->backlog_max || deleter->backlog < TAKEOVER_MIN);
         at++) {
        if (age_us == 0 || ph_uuid_unix_us(&found.list.items[at].id) + age_us <= real_us) {
            add(deleter, &found.list.items[at], 0);
        }
    }
    pthread_mutex_unlock(&deleter->lock);
    const bool is_complete = result == PH_OK && at == found.list.count;
    ph_deletions_fini(&found);
    deleter->scan_age_us = is_complete ? (uint64_t)SCAN_SECONDS * SECOND_US : age_us;
    deleter->scan_us =
        ph_now_us() + ((uint64_t)(is_complete ? SCAN_SECONDS : SCAN_RETRY_SECONDS) * SECOND_US);
    return result;
}

/* Called with the lock, which is released in the meantime. */
static int run_first(struct ph_deleter *deleter, struct ph_error *err)
{
    struct ph_deleter_entry entry = deleter->queue.items[0];
    pthread_mutex_unlock(&deleter->lock);
    const int result = ph_deleter_finish(deleter->mailboxes, &entry.mailbox, &entry.id, err);
    if (result != PH_OK && result != PH_EBUSY && !entry.has_failed) {
        log_wait(deleter, err);
    }
    pthread_mutex_lock(&deleter->lock);
    const size_t at = find(deleter, &entry.id);
    ph_array_remove(&deleter->queue, at, at + 1);
    deleter->backlog -= entry.count;
    if (result == PH_OK) {
        deleter->finished += entry.count;
        return PH_OK;
    }
    /* The pause grows with the queue, so that a long outage does not keep the thread busy. */
    entry.has_failed = entry.has_failed || result != PH_EBUSY;
    entry.due_us = ph_after_ms(RETRY_MS) + (deleter->queue.count * SECOND_US / 10);
    insert(deleter, entry);
    return result;
}

/* Scans the table or finishes one record. */
static int run(void *ctx, struct ph_error *err)
{
    struct ph_deleter *deleter = ctx;
    (void)ph_db_set_bulk(true);
    int result = ph_now_us() >= deleter->scan_us ? scan(deleter, err) : PH_PERIODIC_IDLE;
    pthread_mutex_lock(&deleter->lock);
    if (result == PH_PERIODIC_IDLE && ph_now_us() >= first_due_us(deleter)) {
        result = run_first(deleter, err);
        result = result == PH_EBUSY ? PH_PERIODIC_IDLE : result;
    }
    const uint64_t due_us = first_due_us(deleter);
    ph_periodic_set_next(deleter->job, due_us < deleter->scan_us ? due_us : deleter->scan_us);
    pthread_mutex_unlock(&deleter->lock);
    return result;
}

static void drain(void *ctx)
{
    struct ph_deleter *deleter = ctx;
    const uint64_t end_us = ph_after_ms(CLOSING_MS);
    (void)ph_db_set_bulk(true);
    pthread_mutex_lock(&deleter->lock);
    while (deleter->queue.count > 0 && ph_now_us() < end_us && !ph_periodic_is_overdue(deleter->job) &&
           run_first(deleter, &(struct ph_error){0}) == PH_OK) {
    }
    pthread_mutex_unlock(&deleter->lock);
}

/* ---- For other threads ---- */

void ph_deleter_queue(struct ph_deleter *deleter, const struct ph_deletion *deletion, unsigned delay_ms)
{
    pthread_mutex_lock(&deleter->lock);
    deleter->deleted_us = ph_now_us();
    add(deleter, deletion, delay_ms);
    pthread_mutex_unlock(&deleter->lock);
}

bool ph_deleter_wants(struct ph_mailboxes *mailboxes, size_t count)
{
    struct ph_deleter *deleter = mailboxes->deleter;
    if (count < PH_DELETER_MESSAGES_MIN || !ph_periodic_is_started(deleter->job) ||
        !ph_store_has_deletions(mailboxes->db)) {
        return false;
    }
    pthread_mutex_lock(&deleter->lock);
    const bool has_room = deleter->backlog < deleter->backlog_max;
    if (has_room) {
        deleter->deleted_us = ph_now_us();
    }
    pthread_mutex_unlock(&deleter->lock);
    return has_room;
}

struct ph_deleter_stats ph_deleter_stats(struct ph_mailboxes *mailboxes)
{
    struct ph_deleter *deleter = mailboxes->deleter;
    const uint64_t real_us = ph_real_us(mailboxes->clock);
    uint64_t oldest_us = real_us;
    pthread_mutex_lock(&deleter->lock);
    for (size_t i = 0; i < deleter->queue.count; i++) {
        const uint64_t made_us = ph_uuid_unix_us(&deleter->queue.items[i].id);
        oldest_us = made_us < oldest_us ? made_us : oldest_us;
    }
    const struct ph_deleter_stats stats = {deleter->backlog, real_us - oldest_us, deleter->finished};
    pthread_mutex_unlock(&deleter->lock);
    return stats;
}

/* ---- Life cycle ---- */

struct ph_deleter *ph_deleter_new(struct ph_mailboxes *mailboxes)
{
    struct ph_deleter *deleter = ph_zalloc(sizeof *deleter);
    deleter->mailboxes = mailboxes;
    pthread_mutex_init(&deleter->vault_lock, NULL);
    pthread_mutex_init(&deleter->lock, NULL);
    deleter->job = ph_periodic_new(&(struct ph_periodic_options){.name = "deleter",
                                                                 .interval_ms = SCAN_SECONDS * 1000,
                                                                 .runs_at_start = true,
                                                                 .run = run,
                                                                 .finish = drain,
                                                                 .ctx = deleter,
                                                                 .log = mailboxes->log});
    return deleter;
}

int ph_deleter_start(struct ph_mailboxes *mailboxes, unsigned messages_per_second, size_t backlog_max,
                     struct ph_error *err)
{
    struct ph_deleter *deleter = mailboxes->deleter;
    if (!mailboxes->caps.has_floors || mailboxes->caps.assigns_uids_on_write) {
        return PH_OK;
    }
    deleter->pace.per_second = messages_per_second;
    deleter->backlog_max = backlog_max;
    return ph_periodic_start(deleter->job, err);
}

void ph_deleter_free(struct ph_deleter **deleter_ptr)
{
    struct ph_deleter *deleter = *deleter_ptr;
    if (deleter == NULL) {
        return;
    }
    ph_periodic_free(&deleter->job);
    ph_array_fini(&deleter->queue);
    pthread_mutex_destroy(&deleter->lock);
    pthread_mutex_destroy(&deleter->vault_lock);
    free(deleter);
    *deleter_ptr = NULL;
}
