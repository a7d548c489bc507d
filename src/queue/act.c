/* SPDX-License-Identifier: Apache-2.0 */
/* Requests of an administrator or a sender. All changes of one request are made before it waits, so they share their syncs. */
#include <semaphore.h>

#include "base/local.h"
#include "base/mem.h"
#include "queue/queue-private.h"

/* A result that no caller sees: the message is not in memory. */
enum { ELSEWHERE = 1 };

static bool has_sent(const struct ph_queue_message *message)
{
    for (unsigned i = 0; i < message->recipient_count; i++) {
        if (message->recipients[i].result.state == PH_QUEUE_SENT) {
            return true;
        }
    }
    return false;
}

static void hold(struct ph_queue_message *message, enum ph_queue_action action)
{
    static const enum ph_hold reasons[PH_QUEUE_ACTION_COUNT] = {[PH_QUEUE_HOLD_ACCOUNT] = PH_HOLD_ACCOUNT,
                                                                [PH_QUEUE_HOLD_RECOVERY] = PH_HOLD_RECOVERY,
                                                                [PH_QUEUE_HOLD_ACCOUNT_DELEGATED] =
                                                                    PH_HOLD_ACCOUNT};
    if (action == PH_QUEUE_HOLD || action == PH_QUEUE_HOLD_ACCOUNT) {
        message->marks &= ~(unsigned)PH_QUEUE_DELEGATED;
    } else if (!message->is_held && action >= PH_QUEUE_HOLD_DELEGATED) {
        message->marks |= PH_QUEUE_DELEGATED;
    }
    /* The site's hold outlasts the release of the mail that a recovery holds. */
    const bool replaces =
        message->hold == PH_HOLD_RECOVERY && (action == PH_QUEUE_HOLD || action == PH_QUEUE_HOLD_ACCOUNT);
    message->hold = message->is_held && !replaces ? message->hold : reasons[action];
    message->is_held = true;
}

bool ph_queue_recipient_is_selected(const struct ph_queue_recipient *recipient, struct ph_bytes pattern)
{
    const char *text =
        ph_bytes_starts(pattern, PH_BYTES("@")) ? strrchr(recipient->address, '@') : recipient->address;
    return recipient->result.state == PH_QUEUE_PENDING && text != NULL &&
           ph_bytes_ieq(pattern, ph_bytes_str(text));
}

/* Returns how many recipients it has canceled. */
static unsigned cancel_recipients(struct ph_queue_message *message, struct ph_bytes pattern)
{
    unsigned count = 0;
    for (unsigned i = 0; i < message->recipient_count; i++) {
        if (ph_queue_recipient_is_selected(&message->recipients[i], pattern)) {
            message->recipients[i].result = ph_queue_result_deleted();
            count++;
        }
    }
    return count;
}

int ph_queue_record_act(struct ph_queue_message *message, struct ph_queue_change change, uint64_t now_us,
                        struct ph_error *err)
{
    const enum ph_queue_action action = change.action;
    if (action == PH_QUEUE_CANCEL && has_sent(message)) {
        return ph_fail(err, PH_ECONFLICT, "the message has already been sent to a recipient");
    }
    if (action == PH_QUEUE_RETRY && message->is_held) {
        return ph_fail(err, PH_ECONFLICT, "the message is held; release it to send it");
    }
    message->origin.epoch = change.epoch > message->origin.epoch ? change.epoch : message->origin.epoch;
    if (action == PH_QUEUE_RETRY) {
        message->not_before_us = message->not_before_us > now_us ? now_us : message->not_before_us;
        message->next_attempt_us = now_us;
    } else if (action == PH_QUEUE_RELEASE && message->is_held) {
        message->is_held = false;
        message->hold = PH_HOLD_NONE;
        message->marks &= ~(unsigned)PH_QUEUE_DELEGATED;
        message->not_before_us = message->not_before_us > now_us ? message->not_before_us : now_us;
        message->next_attempt_us = message->not_before_us;
    } else if (action == PH_QUEUE_DELETE_RECIPIENTS) {
        (void)cancel_recipients(message, change.pattern);
    } else if (action == PH_QUEUE_HOLD || action > PH_QUEUE_CANCEL) {
        hold(message, action);
    }
    return PH_OK;
}

/* Needs the lock. The runner reads the recipients of a taken message without it. */
static int delete_recipients(struct ph_queue *queue, struct ph_queue_item *item, struct ph_bytes pattern,
                             struct ph_error *err)
{
    if (item->is_removed) {
        return ph_queue_fail_not_found(&item->message.id, err);
    }
    if (item->is_taken) {
        return ph_fail(err, PH_EBUSY, "the message is being sent; try again");
    }
    item->pending -= cancel_recipients(&item->message, pattern);
    if (item->pending == 0) {
        item->is_deleted = true;
        ph_queue_remove(queue, item);
    } else {
        ph_queue_changed(queue, item, true);
    }
    return PH_OK;
}

/* Needs the lock. */
static int apply(struct ph_queue *queue, struct ph_queue_item *item, struct ph_queue_change change,
                 struct ph_error *err)
{
    const enum ph_queue_action action = change.action;
    if (action == PH_QUEUE_DELETE_RECIPIENTS) {
        return delete_recipients(queue, item, change.pattern, err);
    }
    if (item->is_deleted && (action == PH_QUEUE_DELETE || action == PH_QUEUE_CANCEL) &&
        !has_sent(&item->message)) {
        return PH_OK; /* repeated while the removal is being written */
    }
    struct ph_queue_message message = ph_queue_item_state(item);
    PH_TRY(ph_queue_record_act(&message, change, ph_real_us(queue->options.clock), err));
    if (item->is_removed) {
        return ph_queue_fail_not_found(&message.id, err);
    }
    if (action != PH_QUEUE_RETRY && action != PH_QUEUE_RELEASE && item->commits > 0) {
        return ph_fail(err, PH_EBUSY, "the message is being handed to a remote server; try again");
    }
    if (action == PH_QUEUE_DELETE || action == PH_QUEUE_CANCEL) {
        item->is_deleted = true;
        ph_queue_remove(queue, item);
        return PH_OK;
    }
    if (action == PH_QUEUE_RETRY || (action == PH_QUEUE_RELEASE && item->is_held)) {
        item->is_due_again = item->is_taken;
        item->is_forced = true;
    }
    ph_queue_set_hold(queue, item, message.is_held, message.hold);
    item->marks = message.marks;
    item->epoch = message.origin.epoch;
    item->not_before_us = message.not_before_us;
    item->next_attempt_us = message.next_attempt_us;
    ph_queue_reschedule(queue, item);
    ph_queue_changed(queue, item, true);
    return PH_OK;
}

struct pending {
    sem_t *written;
    int result;
};

static void end_pending(void *ctx, int result)
{
    struct pending *pending = ctx;
    pending->result = result;
    sem_post(pending->written);
}

static void act_in_memory(struct ph_queue *queue, const struct ph_uuid *ids, size_t count,
                          struct ph_queue_change change, int *out_results, struct ph_error *err)
{
    const bool is_owner = queue->journal->ops->is_owner(queue->journal);
    struct pending *pendings = ph_alloc((count + 1) * sizeof *pendings);
    size_t awaited = 0;
    sem_t written;
    sem_init(&written, 0, 0);
    pthread_mutex_lock(&queue->lock);
    for (size_t i = 0; i < count; i++) {
        struct ph_queue_item *item = ph_queue_find(queue, &ids[i]);
        pendings[i] = (struct pending){&written, PH_OK};
        if (item == NULL) {
            out_results[i] = ELSEWHERE;
        } else if (!is_owner) {
            out_results[i] =
                ph_fail(err, PH_EUNAVAILABLE, "this server cannot confirm that it still owns the message");
        } else {
            out_results[i] = apply(queue, item, change, err);
            awaited += out_results[i] == PH_OK && ph_queue_await(item, true, end_pending, &pendings[i]);
        }
    }
    ph_queue_unlock(queue);
    while (awaited > 0) {
        awaited -= sem_wait(&written) == 0;
    }
    for (size_t i = 0; i < count; i++) {
        if (pendings[i].result != PH_OK) {
            out_results[i] =
                ph_fail(err, PH_EUNKNOWN_OUTCOME,
                        "the change could not be stored (%s), so a restart may undo it; repeat it",
                        ph_error_name(pendings[i].result));
        }
    }
    sem_destroy(&written);
    free(pendings);
}

void ph_queue_act_each_owned(struct ph_queue *queue, const struct ph_uuid *ids, size_t count,
                             struct ph_queue_change change, int *out_results, struct ph_error *err)
{
    act_in_memory(queue, ids, count, change, out_results, err);
    for (size_t i = 0; i < count; i++) {
        if (out_results[i] == ELSEWHERE) {
            out_results[i] = ph_queue_fail_not_found(&ids[i], err);
        }
    }
}

int ph_queue_act_owned(struct ph_queue *queue, const struct ph_uuid *id, struct ph_queue_change change,
                       struct ph_error *err)
{
    int result = PH_OK;
    ph_queue_act_each_owned(queue, id, 1, change, &result, err);
    return result;
}

/* Passes the messages that are not in memory to the journal. */
static void act_elsewhere(struct ph_journal *journal, const struct ph_uuid *ids, size_t count,
                          struct ph_queue_change change, int *results, struct ph_error *err)
{
    PH_LOCAL_HEAP PH_ARRAY(struct ph_uuid) others = {0};
    for (size_t i = 0; i < count; i++) {
        if (results[i] == ELSEWHERE && journal->ops->act_each == NULL) {
            results[i] = journal->ops->act(journal, &ids[i], change, err);
        } else if (results[i] == ELSEWHERE) {
            ph_array_push(&others, ids[i]);
        }
    }
    if (others.count > 0) {
        PH_LOCAL_HEAP int *other_results = ph_zalloc(others.count * sizeof *other_results);
        journal->ops->act_each(journal, others.items, others.count, change, other_results, err);
        for (size_t i = 0, next = 0; i < count; i++) {
            if (results[i] == ELSEWHERE) {
                results[i] = other_results[next++];
            }
        }
    }
}

static void change_each(struct ph_queue *queue, const struct ph_uuid *ids, size_t count,
                        struct ph_queue_change change, int *out_results, struct ph_error *err)
{
    if (count > 1) {
        ph_queue_load_on_demand(queue);
    }
    act_in_memory(queue, ids, count, change, out_results, err);
    act_elsewhere(queue->journal, ids, count, change, out_results, err);
}

void ph_queue_act_each(struct ph_queue *queue, const struct ph_uuid *ids, size_t count,
                       enum ph_queue_action action, int *out_results, struct ph_error *err)
{
    change_each(queue, ids, count, (struct ph_queue_change){.action = action}, out_results, err);
}

void ph_queue_release_each(struct ph_queue *queue, const struct ph_uuid *ids, size_t count, uint64_t epoch,
                           int *out_results, struct ph_error *err)
{
    change_each(queue, ids, count, (struct ph_queue_change){.action = PH_QUEUE_RELEASE, .epoch = epoch},
                out_results, err);
}

int ph_queue_delete_recipients(struct ph_queue *queue, const struct ph_uuid *id, struct ph_bytes pattern,
                               struct ph_error *err)
{
    int result = PH_OK;
    change_each(queue, id, 1, (struct ph_queue_change){PH_QUEUE_DELETE_RECIPIENTS, pattern}, &result, err);
    return result;
}

int ph_queue_act(struct ph_queue *queue, const struct ph_uuid *id, enum ph_queue_action action,
                 struct ph_error *err)
{
    int result = PH_OK;
    ph_queue_act_each(queue, id, 1, action, &result, err);
    return result;
}
