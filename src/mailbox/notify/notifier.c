/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/notify/notifier.h"

#include <errno.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/mem.h"
#include "mailbox/notify/notifier-private.h"

enum { OUTBOX_MAX = 16384 };

_Static_assert((int)PH_NODE_SECRET_BYTES == (int)PH_DATAGRAM_SECRET_BYTES, "the row holds the key");
_Static_assert((int)PH_NODE_TEXT_MAX >= (int)PH_ADDRESS_TEXT_MAX, "the row holds the address");

/* ---- Starting and stopping ---- */

static struct ph_notifier *create(struct ph_mailboxes *mailboxes, const struct ph_notifier_options *options)
{
    struct ph_notifier *notifier = ph_zalloc(sizeof *notifier);
    notifier->mailboxes = mailboxes;
    notifier->fd = -1;
    notifier->wake_fd = -1;
    notifier->safety_poll_us = options->safety_poll_seconds * UINT64_C(1000000);
    notifier->self.id = mailboxes->node.id;
    notifier->self.is_server = options->is_server;
    snprintf(notifier->self.hostname, sizeof notifier->self.hostname, "%s", options->hostname);
    snprintf(notifier->self.datacenter, sizeof notifier->self.datacenter, "%s", options->datacenter);
    pthread_mutex_init(&notifier->lock, NULL);
    pthread_mutex_init(&notifier->outbox_lock, NULL);
    notifier->members.job = ph_notifier_members_new(notifier);
    return notifier;
}

static int start_exchange(struct ph_notifier *notifier, const struct ph_notifier_options *options,
                          struct ph_error *err)
{
    int result = ph_udp_open(options, &notifier->fd, notifier->self.address, err);
    if (result != PH_OK) {
        return result;
    }
    ph_rand_fill(&ph_rand_system, notifier->self.secret, sizeof notifier->self.secret);
    notifier->backlog = ph_zalloc(sizeof *notifier->backlog);
    notifier->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    result = notifier->wake_fd < 0
                 ? ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot start the thread for notifications")
                 : ph_thread_start(&notifier->exchange_thread, "ph-notifier", ph_notifier_run_exchange,
                                   notifier, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_log_line line;
    ph_log_begin(&line, notifier->mailboxes->log, PH_LOG_INFO, "notifications");
    ph_log_str(&line, "address", notifier->self.address);
    ph_log_end(&line);
    return PH_OK;
}

int ph_notifier_start(struct ph_mailboxes *mailboxes, const struct ph_notifier_options *options,
                      struct ph_error *err)
{
    struct ph_notifier *notifier = create(mailboxes, options);
    int result = options->is_server && options->is_enabled ? start_exchange(notifier, options, err) : PH_OK;
    notifier->members.row = notifier->self;
    result = result == PH_OK ? ph_periodic_start(notifier->members.job, err) : result;
    if (result != PH_OK) {
        ph_notifier_free(&notifier);
    }
    mailboxes->notifier = notifier;
    return result;
}

void ph_notifier_free(struct ph_notifier **notifier_ptr)
{
    struct ph_notifier *notifier = *notifier_ptr;
    if (notifier == NULL) {
        return;
    }
    ph_periodic_join(notifier->members.job);
    /* The row now says that this server has stopped, so the last datagram makes the peers read it. */
    if (notifier->exchange_thread.is_started) {
        pthread_mutex_lock(&notifier->outbox_lock);
        notifier->is_leaving = true;
        pthread_mutex_unlock(&notifier->outbox_lock);
        (void)eventfd_write(notifier->wake_fd, 1);
        ph_thread_join(&notifier->exchange_thread);
    }
    *notifier_ptr = NULL;
    if (notifier->fd >= 0) {
        close(notifier->fd);
    }
    if (notifier->wake_fd >= 0) {
        close(notifier->wake_fd);
    }
    ph_array_fini(&notifier->outbox);
    ph_array_fini(&notifier->peers);
    ph_rechecks_fini(&notifier->rechecks);
    free(notifier->backlog);
    ph_periodic_free(&notifier->members.job);
    pthread_mutex_destroy(&notifier->outbox_lock);
    pthread_mutex_destroy(&notifier->lock);
    free(notifier);
}

/* ---- Publishing ---- */

/* The caller holds the outbox's lock. */
static void enqueue(struct ph_notifier *notifier, const struct ph_hint *change)
{
    ph_hint_array *outbox = &notifier->outbox;
    if (outbox->count > 0 && ph_uuid_eq(&outbox->items[outbox->count - 1].id, &change->id)) {
        outbox->items[outbox->count - 1].kinds |= change->kinds;
    } else if (outbox->count == OUTBOX_MAX) {
        outbox->items[outbox->count - 1].kinds |= PH_HINT_EVERYTHING | PH_HINT_RECHECK;
    } else {
        ph_array_push(outbox, *change);
    }
}

void ph_notifier_publish(struct ph_mailboxes *mailboxes, const struct ph_uuid *id, unsigned kinds)
{
    struct ph_notifier *notifier = mailboxes->notifier;
    if (notifier == NULL || (notifier->self.is_server && notifier->fd < 0)) {
        return;
    }
    pthread_mutex_lock(&notifier->outbox_lock);
    const bool must_wake = notifier->fd >= 0 && notifier->outbox.count == 0;
    if (notifier->fd >= 0) {
        enqueue(notifier, &(struct ph_hint){*id, (uint8_t)kinds});
    } else if (!notifier->has_unlisted_change) {
        notifier->has_unlisted_change = true;
        ph_periodic_wake(notifier->members.job);
    }
    pthread_mutex_unlock(&notifier->outbox_lock);
    if (must_wake) {
        (void)eventfd_write(notifier->wake_fd, 1);
    }
}

/* ---- For readers ---- */

uint64_t ph_notifier_epoch(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->notifier == NULL ? 0 : atomic_load(&mailboxes->notifier->epoch);
}

bool ph_notifier_covers(const struct ph_mailboxes *mailboxes, uint64_t epoch, uint64_t age_us, uint32_t hash)
{
    if (epoch == 0 || epoch != ph_notifier_epoch(mailboxes)) {
        return false;
    }
    const uint64_t half_us = mailboxes->notifier->safety_poll_us / 2;
    return age_us < half_us + (half_us * (hash % 1024) / 1024);
}
