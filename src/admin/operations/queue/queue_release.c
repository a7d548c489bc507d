/* SPDX-License-Identifier: Apache-2.0 */
/* The release of a quarantined message with sending off. No queue runner exists then, so it is delivered here. */
#include <pthread.h>
#include <stdlib.h>

#include "admin/operations/queue/queue-private.h"
#include "delivery/resume.h"
#include "jmap/account/submission_track.h"
#include "queue/record.h"

/* Two releases of one message would both deliver it. */
static pthread_mutex_t release_lock = PTHREAD_MUTEX_INITIALIZER;

static int encode(const struct ph_queue_message *message, const char *owner, void *ctx, struct ph_error *err)
{
    (void)owner;
    (void)err;
    ph_queue_record_encode(&(struct ph_queue_snapshot){.message = *message}, ctx);
    return PH_OK;
}

static int release(struct ph_operation *op, const struct ph_queue_message *message, struct ph_arena *arena,
                   struct ph_error *err)
{
    const struct ph_admin *admin = op->admin;
    struct ph_submission_store store = {admin->db, ph_mailboxes_ids(admin->mailboxes), admin->accounts};
    struct ph_resumption done = {.arena = arena};
    /* Holding changes nothing, but fails before the delivery if the message's server could not delete it afterwards. */
    int result = ph_queue_act(admin->queue, &message->id, PH_QUEUE_HOLD, err);
    result = result == PH_OK ? ph_delivery_release(admin->deliveries, message, &done, err) : result;
    for (unsigned i = 0; result == PH_OK && i < done.count; i++) {
        if (done.outcomes[i].result.state == PH_QUEUE_FAILED) {
            ph_op_warn(op, ph_arena_printf(&op->arena, "%s did not get the message: %s",
                                           message->recipients[done.outcomes[i].recipient].address,
                                           done.outcomes[i].result.reply));
        }
    }
    if (result == PH_OK && ph_queue_act(admin->queue, &message->id, PH_QUEUE_DELETE, err) != PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE,
                       "it was delivered, but is still held: run `queue delete` (%.100s)", err->text);
    }
    return result == PH_OK ? ph_submission_track(&store, message, done.outcomes, done.count, err) : result;
}

int ph_op_queue_release_quarantined(struct ph_operation *op, const struct ph_uuid *id, struct ph_error *err)
{
    struct ph_buf record = PH_BUF(PH_QUEUE_RECORD_BYTES_MAX);
    struct ph_queue_snapshot copy = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    ph_pool_blocking_begin();
    pthread_mutex_lock(&release_lock);
    ph_pool_blocking_end();
    int result = ph_queue_get(op->admin->queue, id, encode, &record, err);
    result = result == PH_OK ? ph_queue_record_decode(ph_buf_view(&record), &copy, err) : result;
    result = result == PH_OK ? release(op, &copy.message, &arena, err) : result;
    pthread_mutex_unlock(&release_lock);
    free(copy.message.recipients);
    ph_arena_fini(&arena);
    ph_buf_fini(&record);
    return result;
}
