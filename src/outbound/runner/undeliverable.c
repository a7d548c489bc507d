/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Failed mail stays in the queue until its sender has the bounce. It is held as a copy with only the failed recipients, so that
 * the others are still retried.
 *
 * The copy is stored with the bounce, and before the failures are recorded. Only the success of the bounce deletes it. So whatever
 * else happens to the bounce (a refusal, its expiry, its deletion, a crash), the mail stays held.
 *
 * Accepted mail is always held. The limit on its total size defers new mail instead (delivery/outgoing/owner.h).
 */
#include "base/local.h"
#include "base/mem.h"
#include "delivery/outgoing/sending.h"
#include "delivery/resume.h"
#include "outbound/runner/runner-private.h"

enum { PIECE_BYTES = 65536, MEMORY_BYTES = 256 * 1024 };

void ph_undeliverable_init(struct ph_undeliverable *mail, struct ph_attempt *attempt,
                           const struct ph_dsn *dsn)
{
    *mail = (struct ph_undeliverable){.attempt = attempt, .dsn = dsn};
    ph_spool_init(&mail->content, attempt->runner->options.spool_directory, MEMORY_BYTES,
                  attempt->message->size);
}

void ph_undeliverable_fini(struct ph_undeliverable *mail)
{
    ph_spool_fini(&mail->content);
}

bool ph_runner_is_hold_full(const struct ph_runner *runner)
{
    const uint64_t max_bytes = runner->options.limits.undeliverable_bytes;
    struct ph_queue_stats stats;
    ph_queue_get_stats(runner->options.queue, &stats);
    return max_bytes > 0 && stats.undeliverable_bytes >= max_bytes;
}

/* ---- Holding ---- */

static int read_content(struct ph_undeliverable *mail, struct ph_error *err)
{
    struct ph_queue_reader *reader = NULL;
    struct ph_buf piece = PH_BUF(PIECE_BYTES);
    ph_spool_clear(&mail->content);
    int result =
        ph_queue_reader_open(mail->attempt->runner->options.queue, mail->attempt->item, &reader, err);
    while (result == PH_OK) {
        ph_buf_clear(&piece);
        result = ph_queue_read(reader, PIECE_BYTES, &piece, err);
        if (result != PH_OK || piece.len == 0) {
            break;
        }
        result = ph_spool_write(&mail->content, ph_buf_view(&piece), err);
    }
    ph_queue_reader_close(&reader);
    ph_buf_fini(&piece);
    return result;
}

/* Returns the envelope of the copy, without its id and hold. Its recipients are in ARENA. */
static struct ph_queue_message describe_copy(const struct ph_dsn *dsn, struct ph_arena *arena)
{
    struct ph_queue_message copy = *dsn->message;
    copy.origin.hold_text = NULL;
    copy.attempts++;
    copy.recipients = ph_arena_alloc(arena, dsn->entry_count * sizeof *copy.recipients);
    copy.recipient_count = 0;
    for (size_t i = 0; i < dsn->entry_count; i++) {
        if (dsn->entries[i].action <= PH_DSN_EXPIRED) {
            copy.recipients[copy.recipient_count++] = dsn->message->recipients[dsn->entries[i].recipient];
        }
    }
    return copy;
}

/* Sets *OUT_IS_ADDED, which stays false if the mail need not or cannot be held. */
static int add_copy(struct ph_undeliverable *mail, struct ph_plan *plan, struct ph_queue_message *copy,
                    bool *out_is_added, struct ph_error *err)
{
    struct ph_attempt *attempt = mail->attempt;
    const struct ph_runner_options *options = &attempt->runner->options;
    struct ph_error reason = {0};
    if (copy->recipient_count == 0 || options->limits.undeliverable_bytes == 0) {
        return PH_OK;
    }
    int result = read_content(mail, &reason);
    if (result == PH_ECORRUPT) {
        ph_report_notice(attempt, PH_RUNNER_NOTICE_UNHELD, NULL, reason.text);
        return PH_OK;
    }
    if (result == PH_OK) {
        const struct ph_blob_content content = {.spool = &mail->content, .length = mail->content.size};
        result = ph_enqueue_undeliverable(options->deliveries, plan, copy, &content, &reason);
    }
    *out_is_added = result == PH_OK;
    return result == PH_OK
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE, "cannot hold the failed message: %.200s", reason.text);
}

int ph_undeliverable_add(void *ctx, struct ph_plan *plan, struct ph_queue_origin *bounce,
                         struct ph_error *err)
{
    struct ph_undeliverable *mail = ctx;
    struct ph_queue_message copy = describe_copy(mail->dsn, plan->arena);
    const int result = add_copy(mail, plan, &copy, &bounce->has_held_copy, err);
    bounce->held_copy = copy.id;
    return result;
}

int ph_undeliverable_hold(struct ph_undeliverable *mail, const char *reason, struct ph_error *err)
{
    const struct ph_runner_options *options = &mail->attempt->runner->options;
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    bool is_added = false;
    ph_plan_init(&plan, &arena);
    struct ph_queue_message copy = describe_copy(mail->dsn, &arena);
    copy.origin.hold_text = reason;
    int result = add_copy(mail, &plan, &copy, &is_added, err);
    if (is_added) {
        result = ph_db_apply(ph_mailboxes_db(options->mailboxes), &plan, err);
        result = result == PH_OK ? ph_queue_confirm(options->queue, err) : result;
    }
    if (is_added && result == PH_OK) {
        ph_deliveries_report_hold(options->deliveries, &copy);
    }
    return result;
}

/* ---- The fate of the bounce ---- */

static int check_is_held(const struct ph_queue_message *message, const char *owner, void *ctx,
                         struct ph_error *err)
{
    (void)owner;
    (void)ctx;
    return message->hold == PH_HOLD_UNDELIVERABLE ? PH_OK
                                                  : ph_fail(err, PH_ENOTFOUND, "the copy was released");
}

void ph_undeliverable_end(struct ph_attempt *attempt)
{
    struct ph_queue *queue = attempt->runner->options.queue;
    const struct ph_uuid *id = &attempt->message->origin.held_copy;
    struct ph_error err = {0};
    int result = ph_queue_get(queue, id, check_is_held, NULL, &err);
    result = result == PH_OK ? ph_queue_act(queue, id, PH_QUEUE_DELETE, &err) : result;
    if (result != PH_OK && result != PH_ENOTFOUND) {
        ph_report_error(attempt, "undeliverable-not-deleted", &err);
    }
}

void ph_undeliverable_report(const struct ph_attempt *attempt, const struct ph_queue_outcome *outcome)
{
    const struct ph_queue_message *bounce = attempt->message;
    struct ph_queue_message held = {.id = bounce->origin.held_copy,
                                    .sender = bounce->recipients[outcome->recipient].address,
                                    .user = "",
                                    .hold = PH_HOLD_UNDELIVERABLE,
                                    .origin = bounce->origin};
    held.origin.hold_text = outcome->result.reply;
    ph_deliveries_report_hold(attempt->runner->options.deliveries, &held);
}
