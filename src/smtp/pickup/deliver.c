/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The steps of MAIL, RCPT and BDAT for a spool file. They use the parsers and replies of the SMTP session, and record each reply as
 * the result of the recipients that it concerns.
 */
#include <stdio.h>

#include "base/metric_ids.h"
#include "delivery/filter/edit.h"
#include "delivery/outgoing/sending.h"
#include "mime/date.h"
#include "mime/header.h"
#include "smtp/local.h"
#include "smtp/path.h"
#include "smtp/pickup/pickup-private.h"
#include "smtp/session.h"

enum { PERMANENT = 500, STORED = 250 };

/* ---- Results ---- */

/* IS_OF_ONE: as in ph_smtp_reply_here, only then can a full mailbox be permanent. */
static struct ph_queue_result result_of(const struct ph_pickup_attempt *attempt, enum ph_smtp_reply reply,
                                        bool is_of_one)
{
    if (reply == PH_SMTP_REPLY_MAILBOX_FULL && is_of_one &&
        attempt->options->context->refuses_full_for_good) {
        reply = PH_SMTP_REPLY_MAILBOX_FULL_FOR_GOOD;
    }
    if (reply == PH_SMTP_REPLY_TOO_MANY_RECIPIENTS) { /* a retry would not help */
        return (struct ph_queue_result){
            PH_QUEUE_FAILED, "5.5.3", "",
            "Too many recipients; split the list, or raise limits.known_recipients", false};
    }
    struct ph_queue_result result = {ph_smtp_reply_code(reply) < PERMANENT ? PH_QUEUE_PENDING
                                                                           : PH_QUEUE_FAILED,
                                     "", "", ph_smtp_reply_text(reply), false};
    (void)snprintf(result.status, sizeof result.status, "%s", ph_smtp_reply_status(reply));
    return result;
}

/* Gives RESULT to each recipient that has no failure of its own. */
static void fail_all(struct ph_pickup_attempt *attempt, struct ph_queue_result result)
{
    for (size_t i = 0; i < attempt->submission.envelope.recipients.list.count; i++) {
        if (attempt->results[i].status[0] == '\0') {
            attempt->results[i] = result;
        }
    }
}

/* ---- The envelope ---- */

static bool parse_path(int (*parse)(struct ph_bytes *, struct ph_smtp_path *), const char *address,
                       struct ph_arena *arena, struct ph_smtp_path *out_path)
{
    struct ph_bytes rest = ph_bytes_str(ph_arena_printf(arena, "<%s>", address));
    return parse(&rest, out_path) == PH_OK && rest.len == 0;
}

static struct ph_bytes claimed(struct ph_pickup_attempt *attempt, const char *address)
{
    struct ph_arena *arena = &attempt->submission.arena;
    return ph_smtp_claimed_address(ph_bytes_str(ph_arena_printf(arena, "<%s>", address)), arena);
}

/* Refuses the message for all recipients, before its content. */
static void refuse_envelope(struct ph_pickup_attempt *attempt, struct ph_delivery *delivery,
                            enum ph_smtp_reply reply)
{
    struct ph_log_line line;
    fail_all(attempt, result_of(attempt, reply, false));
    ph_delivery_note(delivery, "refused", PH_BYTES(""), ph_smtp_reply_text(reply));
    ph_pickup_log(attempt, &line, PH_LOG_INFO, "sender");
    ph_log_bytes(&line, "sender", claimed(attempt, attempt->submission.sender));
    ph_log_u64(&line, "reply", ph_smtp_reply_code(reply));
    ph_log_str(&line, "result", ph_smtp_reply_text(reply));
    ph_log_end(&line);
}

static enum ph_smtp_reply check_envelope(struct ph_pickup_attempt *attempt, struct ph_smtp_path *out_sender)
{
    struct ph_local_submission *submission = &attempt->submission;
    const struct ph_local_envelope *envelope = &submission->envelope;
    if (ph_smtp_parse_mail_parameters(ph_bytes_str(envelope->mail_parameters), false, &attempt->mail) !=
            PH_OK ||
        ph_smtp_parse_rcpt_parameters(ph_bytes_str(envelope->rcpt_parameters), submission->needs_utf8,
                                      &attempt->rcpt) != PH_OK) {
        attempt->mail = (struct ph_smtp_mail_parameters){0};
        attempt->rcpt = (struct ph_smtp_rcpt_parameters){0};
        return PH_SMTP_REPLY_BAD_PARAMETER;
    }
    if (!parse_path(ph_smtp_parse_reverse_path, submission->sender, &submission->arena, out_sender)) {
        return PH_SMTP_REPLY_BAD_SENDER;
    }
    return submission->size > attempt->options->context->message_max_bytes ? PH_SMTP_REPLY_TOO_LARGE
                                                                           : PH_SMTP_NO_REPLY;
}

int ph_pickup_add_address(struct ph_pickup_attempt *attempt, struct ph_delivery *delivery,
                          const char *address, unsigned *out_index, struct ph_error *err)
{
    struct ph_smtp_path path;
    if (!parse_path(ph_smtp_parse_forward_path, address, &attempt->submission.arena, &path)) {
        ph_delivery_note(delivery, "refused", claimed(attempt, address),
                         ph_smtp_reply_text(PH_SMTP_REPLY_BAD_RECIPIENT));
        return ph_fail(err, PH_EINVALID, "not an address");
    }
    return ph_delivery_add_recipient(delivery, ph_smtp_path_address(&path), out_index, err);
}

/* Returns the refusal, if any. */
static enum ph_smtp_reply add_recipient(struct ph_pickup_attempt *attempt, struct ph_delivery *delivery,
                                        size_t number)
{
    struct ph_local_submission *submission = &attempt->submission;
    const struct ph_local_address recipient = ph_local_submission_recipient(submission, number);
    const char *candidates[PH_LOCAL_CANDIDATES_MAX];
    const size_t count = ph_local_candidates(&recipient, &submission->names, &submission->arena, candidates);
    enum ph_smtp_reply reply = PH_SMTP_REPLY_NO_SUCH_USER;
    for (size_t i = 0; i < count && ph_smtp_reply_code(reply) == 550; i++) {
        struct ph_error err = {0};
        unsigned index = 0;
        const int result = ph_pickup_add_address(attempt, delivery, candidates[i], &index, &err);
        if (result == PH_OK) {
            ph_delivery_set_recipient_dsn(delivery, index, attempt->rcpt.notify, PH_BYTES(""));
            return PH_SMTP_NO_REPLY;
        }
        attempt->trouble = ph_error_is_trouble(result) ? err : attempt->trouble;
        reply =
            result == PH_EINVALID ? PH_SMTP_REPLY_BAD_RECIPIENT : ph_smtp_recipient_reply(delivery, result);
    }
    return reply;
}

/* Returns the refusal of the whole message, if any. */
static enum ph_smtp_reply add_recipients(struct ph_pickup_attempt *attempt, struct ph_delivery *delivery)
{
    const size_t count = attempt->submission.envelope.recipients.list.count;
    if (count > attempt->options->context->limits[PH_SMTP_KNOWN].recipients_max) {
        return PH_SMTP_REPLY_TOO_MANY_RECIPIENTS;
    }
    for (size_t i = 0; i < count; i++) {
        const enum ph_smtp_reply reply = add_recipient(attempt, delivery, i);
        if (reply == PH_SMTP_REPLY_LOOKUP_TROUBLE || reply == PH_SMTP_REPLY_TOO_MANY_RECIPIENTS) {
            return reply;
        }
        if (reply == PH_SMTP_NO_REPLY) {
            attempt->results[i].state = PH_QUEUE_SENT;
            continue;
        }
        attempt->results[i] = result_of(attempt, reply, true);
        struct ph_log_line line;
        ph_pickup_log(attempt, &line, PH_LOG_INFO, "recipient");
        ph_log_str(&line, "sender", attempt->submission.sender);
        ph_log_str(&line, "recipient", ph_local_submission_recipient(&attempt->submission, i).text);
        ph_log_u64(&line, "reply", ph_smtp_reply_code(reply));
        ph_log_str(&line, "result", ph_smtp_reply_text(reply));
        ph_log_end(&line);
    }
    return PH_SMTP_NO_REPLY;
}

/* ---- The content ---- */

static int write_piece(void *ctx, struct ph_bytes piece, struct ph_error *err)
{
    return ph_delivery_write(ctx, piece, err);
}

/* Returns the code of the reply that the socket would have given. */
static unsigned fail_content(struct ph_pickup_attempt *attempt, const struct ph_delivery *delivery,
                             const struct ph_error *err)
{
    enum ph_smtp_reply reply = ph_smtp_reply_of(PH_SMTP_AT_MESSAGE, err->code);
    struct ph_queue_result result = result_of(attempt, reply, ph_delivery_recipient_count(delivery) == 1);
    const char *reason = NULL;
    for (unsigned i = 0; reason == NULL && i < ph_delivery_recipient_count(delivery); i++) {
        reason = ph_delivery_is_rejected(delivery) ? ph_delivery_rejection(delivery, i) : NULL;
    }
    attempt->is_body_withheld = err->code == PH_EDENIED;
    if (attempt->is_body_withheld) {
        result.reply =
            ph_arena_strdup(&attempt->submission.arena, ph_bytes_str(reason != NULL ? reason : err->text));
    } else if (result.state == PH_QUEUE_PENDING) {
        attempt->trouble = *err;
    }
    fail_all(attempt, result);
    return ph_smtp_reply_code(reply);
}

static void count_message(const struct ph_pickup_attempt *attempt, const struct ph_delivery *delivery,
                          unsigned code)
{
    struct ph_metrics *metrics = attempt->options->metrics;
    const char *protocol = ph_sendmail_service.name;
    if (code != STORED) {
        ph_metrics_count(
            metrics, protocol,
            PH_COUNT_DELIVERIES + (code < PERMANENT ? PH_DELIVERY_DEFERRED : PH_DELIVERY_REFUSED), 1);
        return;
    }
    ph_metrics_count(metrics, protocol, PH_COUNT_DELIVERIES + PH_DELIVERY_STORED, 1);
    ph_metrics_count(metrics, protocol, PH_COUNT_DELIVERED, attempt->submission.size);
    ph_metrics_count(metrics, protocol, PH_COUNT_RECIPIENTS, ph_delivery_recipient_count(delivery));
}

static void send_content(struct ph_pickup_attempt *attempt, struct ph_delivery *delivery)
{
    struct ph_local_submission *submission = &attempt->submission;
    const uint64_t begun_us = ph_mono_us(attempt->options->clock);
    struct ph_error err = {0};
    int result = ph_local_submission_copy(submission, write_piece, delivery, &err);
    if (result == PH_OK) {
        struct ph_trace trace = {.tls = "", .is_utf8 = submission->needs_utf8};
        ph_smtp_local_trace(attempt->uid, &submission->arena, &trace);
        result = ph_delivery_finish(delivery, &trace);
        err = *ph_delivery_error(delivery);
    } else {
        ph_delivery_note(delivery, "refused", PH_BYTES(""), err.text);
    }
    err.code = result;
    const char *success = ph_delivery_has_recipients(delivery) ? "stored" : "discarded";
    const char *failure = ph_delivery_is_rejected(delivery) ? "rejected" : ph_error_name(result);
    const struct ph_smtp_message_summary summary = {
        .sender = submission->sender,
        .size = submission->size,
        .reply = result == PH_OK ? STORED : fail_content(attempt, delivery, &err),
        .result = result == PH_OK ? success : failure,
        .duration_us = ph_mono_us(attempt->options->clock) - begun_us,
    };
    count_message(attempt, delivery, summary.reply);
    struct ph_log_line line;
    ph_pickup_log(attempt, &line, PH_LOG_INFO, "message");
    ph_smtp_describe_message(&line, delivery, &summary);
    ph_log_end(&line);
}

/* ---- The attempt ---- */

/* PH_ELIMIT: the message is too large. Its start is then complete enough to be returned. */
static int read_message(struct ph_pickup_attempt *attempt, int fd, struct ph_error *err)
{
    struct ph_local_submission *submission = &attempt->submission;
    struct ph_local_names names;
    struct ph_bytes date;
    if (ph_smtp_local_names(attempt->options->context, &submission->arena, &names, err) != PH_OK) {
        return PH_EUNAVAILABLE;
    }
    const int result = ph_local_submission_read(submission, fd, false, err);
    if (result != PH_OK && result != PH_ELIMIT) {
        return result;
    }
    /* The delivery would add the time of the pickup. */
    if (!ph_header_find(submission->found.fields, PH_BYTES("Date"), &date)) {
        ph_buf_str(&submission->header, "Date: ");
        ph_date_put(&submission->header, attempt->submitted_us);
        ph_buf_str(&submission->header, "\r\n");
    }
    const int completed = ph_local_submission_complete(submission, &names, err);
    if (result == PH_ELIMIT || completed == PH_ELIMIT) {
        attempt->is_body_withheld = true;
        return PH_ELIMIT;
    }
    return PH_OK;
}

int ph_pickup_deliver(struct ph_pickup_attempt *attempt, int fd, struct ph_error *err)
{
    struct ph_local_submission *submission = &attempt->submission;
    struct ph_arena *arena = &submission->arena;
    const int result = read_message(attempt, fd, err);
    if (result != PH_OK && result != PH_ELIMIT) {
        return result;
    }
    attempt->results =
        ph_arena_zalloc(arena, submission->envelope.recipients.list.count * sizeof *attempt->results);
    struct ph_smtp_path sender;
    enum ph_smtp_reply reply = check_envelope(attempt, &sender);
    reply = result == PH_ELIMIT ? PH_SMTP_REPLY_TOO_LARGE : reply;
    const struct ph_origin origin = {.entry = PH_ENTRY_SENDMAIL,
                                     .account = ph_smtp_local_account(attempt->uid, arena)};
    struct ph_delivery *delivery = ph_delivery_new(
        attempt->options->context->deliveries, &origin,
        reply == PH_SMTP_NO_REPLY ? ph_smtp_path_address(&sender) : claimed(attempt, submission->sender));
    attempt->trace = ph_arena_strdup(arena, ph_bytes_str(ph_delivery_id(delivery)));
    if (reply == PH_SMTP_NO_REPLY) {
        ph_delivery_expect(delivery, submission->size);
        ph_delivery_set_dsn(delivery, attempt->mail.ret,
                            ph_smtp_xtext_decode(attempt->mail.envelope_id, arena));
        reply = add_recipients(attempt, delivery);
    }
    if (reply != PH_SMTP_NO_REPLY) {
        refuse_envelope(attempt, delivery, reply);
    } else if (ph_delivery_recipient_count(delivery) > 0) {
        send_content(attempt, delivery);
    }
    ph_delivery_free(&delivery);
    return PH_OK;
}
