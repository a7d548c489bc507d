/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The job that keeps this process in the list of nodes, and reads the list.
 *
 * A command writes its row only when it changes mail. The row outlives the command's last change by at least two renewal intervals,
 * so every server sees it and polls.
 */
#include <sys/eventfd.h>

#include "mailbox/notify/notifier-private.h"

enum {
    COMMAND_TTL_SECONDS = 3 * PH_NODE_RENEW_SECONDS,
    STOPPED_TTL_SECONDS = 2 * PH_NODE_READ_SECONDS,
    EARLY_READ_US = 500000, /* between reads that datagrams ask for; those need not be authentic */
};
static const uint64_t SECOND_US = 1000000;

/* Replaces *LAST by ERR, and logs the first of a series of failures. */
static void note_result(const struct ph_notifier *notifier, struct ph_error *last, const struct ph_error *err)
{
    if (err->code != PH_OK && last->code == PH_OK) {
        struct ph_log_line line;
        ph_log_begin(&line, notifier->mailboxes->log, PH_LOG_WARNING, "node-list-failed");
        ph_log_error(&line, err);
        ph_log_end(&line);
    }
    *last = *err;
}

static void write_row(struct ph_notifier *notifier, unsigned ttl_seconds)
{
    struct ph_notifier_members *members = &notifier->members;
    struct ph_error err = {0};
    members->write_us = ph_now_us() + (PH_NODE_RENEW_SECONDS * SECOND_US);
    members->row.heartbeat++;
    err.code = ph_store_node_put(notifier->mailboxes->db, &members->row, ttl_seconds, &err);
    note_result(notifier, &members->write_error, &err);
}

static void read_list(struct ph_notifier *notifier)
{
    struct ph_error err = {0};
    ph_node_rows rows = {0};
    notifier->members.read_us = ph_now_us();
    err.code = ph_store_node_list(notifier->mailboxes->db, &rows, &err);
    note_result(notifier, &notifier->members.read_error, &err);
    if (err.code == PH_OK) {
        pthread_mutex_lock(&notifier->lock);
        ph_notifier_update_peers(notifier, &rows, ph_now_us());
        pthread_mutex_unlock(&notifier->lock);
        (void)eventfd_write(notifier->wake_fd, 1);
    }
    ph_array_fini(&rows);
}

/* The next two need the outbox's lock. */

static uint64_t write_due_us(const struct ph_notifier *notifier)
{
    return notifier->self.is_server || notifier->has_unlisted_change ? notifier->members.write_us : PH_NEVER;
}

static uint64_t read_due_us(const struct ph_notifier *notifier)
{
    if (notifier->fd < 0) {
        return PH_NEVER;
    }
    return notifier->members.read_us +
           (notifier->wants_list ? EARLY_READ_US : PH_NODE_READ_SECONDS * SECOND_US);
}

static int run(void *ctx, struct ph_error *err)
{
    struct ph_notifier *notifier = ctx;
    struct ph_notifier_members *members = &notifier->members;
    pthread_mutex_lock(&notifier->outbox_lock);
    if (write_due_us(notifier) <= ph_now_us()) {
        notifier->has_unlisted_change = false;
        pthread_mutex_unlock(&notifier->outbox_lock);
        write_row(notifier, members->row.is_server ? PH_NODE_TTL_SECONDS : COMMAND_TTL_SECONDS);
        pthread_mutex_lock(&notifier->outbox_lock);
    } else if (read_due_us(notifier) <= ph_now_us()) {
        notifier->wants_list = false;
        pthread_mutex_unlock(&notifier->outbox_lock);
        read_list(notifier);
        pthread_mutex_lock(&notifier->outbox_lock);
    }
    const uint64_t write_us = write_due_us(notifier);
    const uint64_t read_us = read_due_us(notifier);
    pthread_mutex_unlock(&notifier->outbox_lock);
    ph_periodic_set_next(members->job, write_us < read_us ? write_us : read_us);
    *err = members->write_error.code != PH_OK ? members->write_error : members->read_error;
    return err->code;
}

static void leave(void *ctx)
{
    struct ph_notifier *notifier = ctx;
    struct ph_notifier_members *members = &notifier->members;
    pthread_mutex_lock(&notifier->outbox_lock);
    const bool owes_row = write_due_us(notifier) <= ph_now_us();
    pthread_mutex_unlock(&notifier->outbox_lock);
    if (members->row.is_server && members->row.heartbeat > 0 && members->write_error.code == PH_OK) {
        /* Not a deletion: the others must also notice a server that ran for less than their read interval. */
        members->row.is_server = false;
        write_row(notifier, STOPPED_TTL_SECONDS);
    } else if (!members->row.is_server && owes_row) {
        write_row(notifier, COMMAND_TTL_SECONDS);
    }
}

struct ph_periodic *ph_notifier_members_new(struct ph_notifier *notifier)
{
    return ph_periodic_new(&(struct ph_periodic_options){.name = "node-list",
                                                         .interval_ms = PH_NODE_RENEW_SECONDS * 1000,
                                                         .runs_at_start = true,
                                                         .run = run,
                                                         .finish = leave,
                                                         .ctx = notifier,
                                                         .log = notifier->mailboxes->log});
}
