/* SPDX-License-Identifier: Apache-2.0 */
/* The index of texts: how much there is of it, and making it anew. */
#include <unistd.h>

#include "admin/operations/functions.h"
#include "base/thread.h"
#include "mailbox/fts/text_index.h"

enum { LOOK_MS = 250 };

static int progress_of(struct ph_operation *op, struct ph_text_index_stats *out_stats)
{
    return ph_text_index_progress(op->admin->mailboxes, out_stats, op->err);
}

static json_t *figures(const struct ph_text_index_stats *stats)
{
    return json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I}", "state",
                     !stats->is_on        ? "off"
                     : stats->waiting > 0 ? "working"
                                          : "ready",
                     "mailboxes", (json_int_t)stats->mailboxes, "messages", (json_int_t)stats->messages,
                     "bytes", (json_int_t)stats->octets, "waiting", (json_int_t)stats->waiting, "made",
                     (json_int_t)stats->made, "cpu_ms", (json_int_t)(stats->cpu_us / 1000));
}

int ph_op_index_status(struct ph_operation *op)
{
    struct ph_text_index_stats stats;
    int result = ph_text_index_stats(op->admin->mailboxes, &stats, op->err);
    if (result == PH_OK) {
        json_object_update_new(op->result, figures(&stats));
    }
    return result;
}

static int want(const struct ph_mailbox *mailbox, void *ctx)
{
    struct ph_operation *op = ctx;
    ph_text_index_want(op->admin->mailboxes, &mailbox->id, PH_KINDS_ALL);
    return PH_OK;
}

/* USER not set: all of it. */
static int begin(struct ph_operation *op, struct ph_id user)
{
    static const struct ph_access access = {.is_administrator = true};
    return !ph_id_is_set(user) ? ph_text_index_rebuild(op->admin->mailboxes, op->err)
                               : ph_mailbox_list(op->admin->mailboxes, &access, user, want, op, op->err);
}

int ph_op_index_rebuild(struct ph_operation *op)
{
    struct ph_text_index_stats stats;
    uint64_t most = 0; /* mailboxes that waited */
    struct ph_id user = {0};
    int result = progress_of(op, &stats);
    if (result == PH_OK && !stats.is_on) {
        result = ph_fail(
            op->err, PH_EINVALID,
            "the full-text index is not available: enable `store.text_index`, run `posthouse schema upgrade` on Cassandra, or see the log for the cause");
    }
    if (result == PH_OK && json_object_get(op->request->arguments, "user") != NULL) {
        result = ph_op_user(op, &user);
    }
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    const uint64_t made_before = stats.made;
    result = begin(op, user);
    /* Whoever asked may leave: it is made all the same. */
    while (result == PH_OK && (result = progress_of(op, &stats)) == PH_OK && stats.waiting > 0) {
        most = stats.waiting > most ? stats.waiting : most;
        const struct ph_op_progress progress = {
            .done = most - stats.waiting,
            .of = most,
            .figures =
                json_pack("{s:I, s:I}", "waiting", (json_int_t)stats.waiting, "messages",
                          (json_int_t)(stats.messages > 0 ? stats.messages : stats.made - made_before)),
        };
        result = ph_op_went_on(op, &progress);
        ph_sleep_ms(LOOK_MS);
    }
    return result == PH_OK ? ph_op_index_status(op) : result;
}
