/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Storing a DSN. It goes through the delivery layer like any message: into a local mailbox, or into the queue. Its
 * sender is empty, so it never causes another DSN (RFC 5321 section 4.5.5).
 */
#include "account/address.h"
#include "account/domain_settings.h"
#include "delivery/expand/queued_names.h"
#include "delivery/language/choice.h"
#include "delivery/outgoing/sending.h"
#include "delivery/outgoing/srs.h"
#include "delivery/policy/rules.h"
#include "outbound/runner/runner-private.h"

enum { ENTRIES_MAX = 1000 }; /* per DSN, which keeps it under the message size limit */
static const uint64_t ORIGINAL_GRACE_US = UINT64_C(3600) * 1000 * 1000; /* after the message has expired */

bool ph_notice_is_wanted(const struct ph_queue_message *message, unsigned recipient,
                         enum ph_dsn_action action)
{
    return (message->sender[0] != '\0' || action <= PH_DSN_EXPIRED) &&
           ph_dsn_is_requested(message->recipients[recipient].notify, action);
}

/* Leaves OUT empty after a failure. */
static int read_original(const struct ph_attempt *attempt, struct ph_buf *out, struct ph_error *err)
{
    const struct ph_runner_options *options = &attempt->runner->options;
    struct ph_queue_reader *reader = NULL;
    int result = ph_queue_reader_open(options->queue, attempt->item, &reader, err);
    while (result == PH_OK && out->len < options->limits.bounce_bytes) {
        const size_t before = out->len;
        result = ph_queue_read(reader, options->limits.bounce_bytes - before, out, err);
        if (out->len == before) {
            break;
        }
    }
    if (reader != NULL) {
        ph_queue_reader_close(&reader);
    }
    if (result != PH_OK) {
        ph_buf_clear(out);
    }
    return result;
}

/* Reports whether DSN should wait for the next attempt, after reading the original has failed with RESULT. Content that stays
 * unreadable must not prevent the DSN, which may be reporting exactly that. A report of success has no next attempt. */
static bool awaits_original(const struct ph_dsn *dsn, int result)
{
    return (result == PH_EUNAVAILABLE || result == PH_EBUSY) && ph_dsn_most_serious(dsn) != PH_DSN_RELAYED &&
           dsn->now_us < dsn->expiry_us + ORIGINAL_GRACE_US;
}

static int submit(struct ph_delivery *delivery, const struct ph_dsn *dsn, struct ph_error *err)
{
    static const struct ph_trace trace = {.protocol = "local", .tls = "", .is_utf8 = true};
    struct ph_buf text = PH_BUF(SIZE_MAX / 2);
    ph_dsn_write(dsn, &text);
    int result = ph_delivery_write(delivery, ph_buf_view(&text), err);
    ph_buf_fini(&text);
    if (result == PH_OK) {
        result = ph_delivery_finish(delivery, &trace);
        *err = *ph_delivery_error(delivery);
    }
    return result;
}

static struct ph_origin origin_of_report(const struct ph_queue_message *message)
{
    const struct ph_queue_origin *cause = &message->origin;
    return (struct ph_origin){.entry = PH_ENTRY_REPORT,
                              .by.trace = cause->trace[0] == '\0' ? NULL : cause->trace,
                              .owner = ph_owner_of_domain(ph_bytes_str(ph_queue_owner(message))),
                              .has_proven_recipient = ph_origin_proves_sender(
                                  cause->entry, (message->marks & PH_QUEUE_SENDER_VERIFIED) != 0)};
}

static int deliver(struct ph_undeliverable *mail, struct ph_error *err)
{
    static const enum ph_runner_notice notices[] = {
        [PH_DSN_FAILED] = PH_RUNNER_NOTICE_FAILURE,
        [PH_DSN_EXPIRED] = PH_RUNNER_NOTICE_FAILURE,
        [PH_DSN_DELAYED] = PH_RUNNER_NOTICE_DELAY,
        [PH_DSN_RELAYED] = PH_RUNNER_NOTICE_RELAYED,
    };
    struct ph_attempt *attempt = mail->attempt;
    const struct ph_dsn *dsn = mail->dsn;
    const struct ph_origin origin = origin_of_report(dsn->message);
    struct ph_delivery *delivery =
        ph_delivery_new(attempt->runner->options.deliveries, &origin, PH_BYTES(""));
    ph_delivery_set_hold_copy(delivery, ph_undeliverable_add, mail);
    unsigned index;
    int result = ph_delivery_add_queued_sender(delivery, dsn->message, &index, err);
    if (result == PH_OK) {
        result = submit(delivery, dsn, err);
    }
    if (result == PH_OK && ph_delivery_recipient_result(delivery, index) == PH_EDENIED) {
        result = ph_fail(err, PH_EDENIED, "the sender's filter rejected the report");
    }
    if (result == PH_OK) {
        ph_report_notice(attempt, notices[ph_dsn_most_serious(dsn)], ph_delivery_id(delivery), NULL);
    }
    ph_delivery_free(&delivery);
    return result;
}

static bool is_permanent(int result)
{
    return result == PH_ENOTFOUND || result == PH_EINVALID || result == PH_EDENIED ||
           result == PH_ECONFLICT || result == PH_ELIMIT;
}

static int deliver_or_hold(struct ph_undeliverable *mail, struct ph_dsn *dsn, struct ph_error *err)
{
    if (dsn->message->sender[0] == '\0') {
        return ph_undeliverable_hold(mail, "the sender is empty, so no bounce is sent", err);
    }
    struct ph_error refusal = {0};
    int result = deliver(mail, &refusal);
    if (result == PH_ELIMIT && dsn->original.len > 0) {
        dsn->original.len = 0;
        result = deliver(mail, &refusal);
    }
    if (!is_permanent(result)) {
        *err = refusal;
        return result;
    }
    ph_report_notice(mail->attempt, PH_RUNNER_NOTICE_DROPPED, NULL, refusal.text);
    return ph_undeliverable_hold(mail, refusal.text, err);
}

static bool send_one(struct ph_attempt *attempt, struct ph_dsn dsn)
{
    struct ph_error err = {0};
    struct ph_undeliverable mail;
    dsn.id = ph_uuid_gen_next(attempt->runner->options.ids);
    ph_undeliverable_init(&mail, attempt, &dsn);
    const int result = deliver_or_hold(&mail, &dsn, &err);
    ph_undeliverable_fini(&mail);
    if (result != PH_OK) {
        ph_report_error(attempt, "dsn-deferred", &err);
    }
    return result == PH_OK;
}

/* Reports whether an isolated owner has forwarded the message of another customer or of a stranger. */
static bool is_confidential(const struct ph_runner_options *options, const struct ph_queue_message *message)
{
    const struct ph_bytes owner = ph_bytes_str(ph_queue_owner(message));
    const struct ph_bytes sender = ph_bytes_str(message->sender);
    struct ph_error ignored = {0};
    if (ph_srs_is_address(sender)) {
        return ph_domain_of(owner).len > 0 && ph_domain_is_isolated(options->accounts, ph_domain_of(owner));
    }
    return ph_domains_are_apart(options->accounts, owner, sender) &&
           ph_deliveries_check_local(options->deliveries, message->sender, &ignored) != PH_ENOTFOUND;
}

/* The user of a local program's mail has no domain. */
static struct ph_bytes reader_of(struct ph_accounts *accounts, const struct ph_queue_message *message)
{
    return message->user[0] != '\0' && message->origin.entry != PH_ENTRY_SENDMAIL
               ? ph_user_name(accounts, ph_queue_user_id(message))
               : ph_bytes_str(message->sender);
}

bool ph_notice_send(struct ph_attempt *attempt, const struct ph_dsn_entry *entries, size_t count)
{
    const struct ph_runner_options *options = &attempt->runner->options;
    struct ph_buf original = PH_BUF(SIZE_MAX / 2);
    struct ph_error err = {0};
    const int result = read_original(attempt, &original, &err);
    struct ph_dsn dsn = {
        .hostname = options->hostname,
        .now_us = ph_real_us(options->clock),
        .expiry_us = ph_retry_expiry_us(&options->schedule, attempt->message),
        .message = attempt->message,
        .original = ph_buf_view(&original),
        .entries = entries,
        .entry_count = count,
        .wording = ph_wording_for(options->deliveries, reader_of(options->accounts, attempt->message),
                                  ph_term_domain(ph_bytes_str(ph_queue_owner(attempt->message)))),
        .is_confidential = is_confidential(options, attempt->message),
    };
    bool is_done = !awaits_original(&dsn, result);
    if (!is_done) {
        ph_report_error(attempt, "dsn-deferred", &err);
    }
    for (size_t at = 0; is_done && at < count; at += ENTRIES_MAX) {
        dsn.entries = entries + at;
        dsn.entry_count = count - at < ENTRIES_MAX ? count - at : ENTRIES_MAX;
        is_done = send_one(attempt, dsn);
    }
    ph_buf_fini(&original);
    return is_done;
}
