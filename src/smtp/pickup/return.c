/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The DSN for a spooled message. It takes the place of the error that `sendmail` would have printed, so it never goes to an outside
 * sender. Otherwise any local user could send mail past the sending limits, by naming its target as the sender.
 */
#include "delivery/filter/milters.h"
#include "delivery/language/choice.h"
#include "delivery/notice/dsn.h"
#include "delivery/outgoing/sending.h"
#include "smtp/pickup/pickup-private.h"
#include "smtp/reply.h"

enum { ENTRIES_MAX = 1000 }; /* keeps the DSN under the size limit */

struct original {
    struct ph_buf text;
    size_t max;
};

static int keep_piece(void *ctx, struct ph_bytes piece, struct ph_error *err)
{
    struct original *original = ctx;
    ph_buf_bytes(&original->text, ph_bytes_first(piece, original->max - original->text.len));
    return original->text.len < original->max ? PH_OK : ph_fail(err, PH_ELIMIT, "enough was read");
}

/* No milter sees a DSN, so it carries no body if milters check the mail of sendmail. */
static bool has_milters(const struct ph_pickup_attempt *attempt)
{
    struct ph_milters *milters = ph_deliveries_milters(attempt->options->context->deliveries);
    bool has_milter = false;
    for (size_t i = 0; milters != NULL && i < milters->count; i++) {
        has_milter = has_milter || (milters->list[i].entries & (1U << PH_ENTRY_SENDMAIL)) != 0;
    }
    ph_milters_unref(&milters);
    return has_milter;
}

/* Lists the recipients that have failed. */
static void add_entries(struct ph_pickup_attempt *attempt, struct ph_queue_message *message,
                        struct ph_dsn *dsn)
{
    struct ph_local_submission *submission = &attempt->submission;
    struct ph_dsn_entry *entries = ph_arena_alloc(&submission->arena, ENTRIES_MAX * sizeof *entries);
    message->recipients = ph_arena_alloc(&submission->arena, ENTRIES_MAX * sizeof *message->recipients);
    for (size_t i = 0;
         i < submission->envelope.recipients.list.count && message->recipient_count < ENTRIES_MAX; i++) {
        const struct ph_queue_result *result = &attempt->results[i];
        if (ph_pickup_has_failed(attempt, i)) {
            const unsigned at = message->recipient_count++;
            const bool is_expired = result->state == PH_QUEUE_PENDING;
            message->recipients[at] = (struct ph_queue_recipient){
                .address = ph_local_submission_recipient(submission, i).text, .original = ""};
            entries[at] = (struct ph_dsn_entry){at, is_expired ? PH_DSN_EXPIRED : PH_DSN_FAILED, result};
        }
    }
    dsn->entries = entries;
    dsn->entry_count = message->recipient_count;
}

static int send_to(struct ph_pickup_attempt *attempt, const char *address, struct ph_dsn *dsn,
                   struct ph_error *err)
{
    static const struct ph_trace trace = {.protocol = "local", .tls = "", .is_utf8 = true};
    const struct ph_origin origin = {
        .entry = PH_ENTRY_REPORT, .by = {.trace = attempt->trace}, .has_proven_recipient = true};
    struct ph_delivery *delivery =
        ph_delivery_new(attempt->options->context->deliveries, &origin, PH_BYTES(""));
    struct ph_buf text = PH_BUF(SIZE_MAX / 2);
    unsigned index = 0;
    int result = ph_pickup_add_address(attempt, delivery, address, &index, err);
    if (result == PH_OK) {
        ph_dsn_write(dsn, &text);
        result = ph_delivery_write(delivery, ph_buf_view(&text), err);
    }
    if (result == PH_OK) {
        result = ph_delivery_finish(delivery, &trace);
        *err = *ph_delivery_error(delivery);
    }
    if (result == PH_OK) {
        struct ph_log_line line;
        ph_pickup_log(attempt, &line, PH_LOG_INFO, "spool-returned");
        ph_log_str(&line, "to", address);
        ph_log_str(&line, "dsn_id", ph_delivery_id(delivery));
        ph_log_str(&line, "reason", dsn->entries[0].result->reply);
        ph_log_end(&line);
    }
    ph_buf_fini(&text);
    ph_delivery_free(&delivery);
    return result;
}

static bool is_permanent(int result)
{
    return ph_smtp_reply_code(ph_smtp_reply_of(PH_SMTP_AT_RECIPIENT, result)) >= 500;
}

/* Tries the sender if that is local, and then the addresses of root's mail. */
static int send_to_first(struct ph_pickup_attempt *attempt, struct ph_dsn *dsn, struct ph_error *err)
{
    struct ph_local_submission *submission = &attempt->submission;
    const struct ph_local_address root =
        ph_local_address_complete((struct ph_local_address){.text = "root@localhost", .is_account = true},
                                  &submission->names, &submission->arena);
    const char *addresses[1 + PH_LOCAL_CANDIDATES_MAX] = {submission->sender};
    const size_t count =
        1 + ph_local_candidates(&root, &submission->names, &submission->arena, addresses + 1);
    int result = ph_deliveries_check_local(attempt->options->context->deliveries, submission->sender, err);
    if (result != PH_OK && result != PH_ENOTFOUND) {
        return result;
    }
    for (size_t i = result == PH_OK ? 0 : 1; i < count; i++) {
        result = send_to(attempt, addresses[i], dsn, err);
        if (result == PH_ELIMIT && dsn->original.len > 0) {
            dsn->original.len = 0;
            result = send_to(attempt, addresses[i], dsn, err);
        }
        if (result == PH_OK || !is_permanent(result)) {
            return result;
        }
    }
    return ph_fail(err, PH_ENOTFOUND,
                   "%.120s; neither the sender nor root nor the postmaster takes the report",
                   dsn->entries[0].result->reply);
}

int ph_pickup_return(struct ph_pickup_attempt *attempt, struct ph_error *err)
{
    const struct ph_pickup_options *options = attempt->options;
    struct ph_local_submission *submission = &attempt->submission;
    struct ph_queue_message message = {
        .sender = submission->sender[0] != '\0' ? submission->sender : "postmaster",
        .envelope_id = ph_arena_strdup(&submission->arena,
                                       ph_smtp_xtext_decode(attempt->mail.envelope_id, &submission->arena)),
        .ret = attempt->is_body_withheld || has_milters(attempt) ? PH_RETURN_HEADERS : attempt->mail.ret,
        .needs_utf8 = submission->needs_utf8,
        .size = submission->size,
        .queued_us = attempt->submitted_us,
    };
    if (!ph_dsn_is_requested(attempt->rcpt.notify, PH_DSN_FAILED)) {
        return PH_OK;
    }
    if (ph_uuid_parse(ph_bytes_str(attempt->trace), &message.id) != PH_OK) {
        return ph_fail(err, PH_EBUG, "a delivery id is not a UUID");
    }
    struct original original = {PH_BUF(options->bounce_bytes), options->bounce_bytes};
    int result = ph_local_submission_copy(submission, keep_piece, &original, err);
    if (result == PH_OK || result == PH_ELIMIT) {
        struct ph_dsn dsn = {.id = ph_uuid_gen_next(options->ids),
                             .hostname = options->context->hostname,
                             .now_us = ph_real_us(options->clock),
                             .message = &message,
                             .original = ph_buf_view(&original.text),
                             .wording = ph_wording_for(options->context->deliveries,
                                                       ph_bytes_str(message.sender), PH_BYTES(""))};
        add_entries(attempt, &message, &dsn);
        result = send_to_first(attempt, &dsn, err);
    }
    ph_buf_fini(&original.text);
    return result;
}
