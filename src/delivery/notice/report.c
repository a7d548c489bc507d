/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The reports that a delivery owes its sender: of success (RFC 3461 sections 5.2.3 and 5.2.7.3), and of a recipient's rejection. They
 * join the plan of the message as queued mail, so they are as durable as the message, and leave only after it is stored.
 *
 * A report for a local address is queued as it was named, and delivered when it is resumed. The scripts of its reader thus cannot delay
 * or fail the message that it is about.
 */
#include "base/local.h"
#include "base/text/idna.h"
#include "delivery/filing/filing.h"
#include "delivery/language/choice.h"
#include "delivery/notice/dsn.h"
#include "delivery/notice/notice.h"
#include "delivery/policy/rules.h"

enum { RETURNED_BYTES_MAX = 32 * 1024 };

bool ph_report_is_passed_on(const struct ph_delivery_recipient *recipient)
{
    return recipient->target_count == 0 && recipient->remote_count == 1;
}

static bool wants_report(const struct ph_delivery *delivery, unsigned index)
{
    const struct ph_delivery_recipient *recipient = &delivery->recipients[index];
    return (recipient->notify & PH_NOTIFY_SUCCESS) != 0 && !ph_report_is_passed_on(recipient) &&
           ph_delivery_recipient_result(delivery, index) == PH_OK;
}

/* The recipient's domain is the one that has a DKIM key. */
const char *ph_report_domain(const struct ph_delivery *delivery, const struct ph_delivery_recipient *about,
                             struct ph_arena *arena)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(about->address, &local, &domain) &&
                   ph_idna_to_ascii(domain, arena, &domain, NULL) == PH_OK
               ? ph_arena_strdup(arena, domain)
               : delivery->shared->options.hostname;
}

static bool is_only_redirected(const struct ph_delivery *delivery,
                               const struct ph_delivery_recipient *recipient)
{
    for (unsigned i = 0; i < recipient->target_count; i++) {
        const struct ph_filing *filing = delivery->targets.list[recipient->targets[i]].filing;
        if (filing != NULL && filing->redirects != NULL && filing->copy_count == 0) {
            return true;
        }
    }
    return false;
}

static bool share_report(const struct ph_delivery_recipient *one, const struct ph_delivery_recipient *other)
{
    return ph_bytes_eq(ph_term_domain(one->local), ph_term_domain(other->local));
}

/* Writes the report for the recipients from FIRST on that are in its domain, and marks them in IS_REPORTED. */
static void put_report(struct ph_notice *notice, const struct ph_delivery *delivery, unsigned first,
                       bool *is_reported)
{
    static const struct ph_queue_result success = {PH_QUEUE_SENT, "", "", "", false};
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_arena *arena = &notice->arena;
    const struct ph_delivery_recipient *about = &delivery->recipients[first];
    struct ph_dsn_entry *entries = ph_arena_alloc(arena, delivery->recipient_count * sizeof *entries);
    struct ph_queue_message message = {
        .id = delivery->id,
        .sender = ph_arena_strdup(arena, delivery->sender),
        .envelope_id = ph_arena_strdup(arena, ph_bytes_str(delivery->outgoing.envelope_id)),
        .size = delivery->spool.size,
        .queued_us = delivery->outgoing.resumed != NULL ? delivery->outgoing.resumed->queued_us
                                                        : ph_uuid_unix_us(&delivery->id),
        .recipients = ph_arena_alloc(arena, delivery->recipient_count * sizeof *message.recipients),
        .origin.message_id = delivery->origin.by.message_id,
    };
    for (unsigned i = first; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (share_report(about, recipient) && wants_report(delivery, i)) {
            const bool is_passed_on = recipient->remote_count > 0 || is_only_redirected(delivery, recipient);
            is_reported[i] = true;
            const unsigned at = message.recipient_count++;
            message.recipients[at] =
                (struct ph_queue_recipient){ph_arena_strdup(arena, recipient->address),
                                            ph_arena_strdup(arena, ph_bytes_str(recipient->original))};
            entries[at] =
                (struct ph_dsn_entry){at, is_passed_on ? PH_DSN_EXPANDED : PH_DSN_DELIVERED, &success};
        }
    }
    const struct ph_dsn dsn = {
        .id = ph_uuid_gen_next(options->ids),
        .hostname = options->hostname,
        .from_domain = ph_report_domain(delivery, about, arena),
        .now_us = ph_real_us(options->clock),
        .message = &message,
        .original = ph_bytes_first(delivery->header, RETURNED_BYTES_MAX),
        .entries = entries,
        .entry_count = message.recipient_count,
        .wording = ph_report_wording(delivery, about),
    };
    ph_dsn_write(&dsn, &notice->text);
}

struct ph_wording ph_report_wording(const struct ph_delivery *delivery,
                                    const struct ph_delivery_recipient *about)
{
    const struct ph_bytes reader = ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN)
                                       ? ph_delivery_name(delivery, delivery->origin.account)
                                       : delivery->sender;
    return ph_wording_for(delivery->shared, reader, ph_term_domain(about->local));
}

/* Each domain makes its own report, which has its language and signature, and goes to its journal. */
void ph_report_prepare(struct ph_delivery *delivery)
{
    bool *is_reported = NULL;
    if (!ph_deliveries_can_send(delivery->shared) || delivery->sender.len == 0 ||
        !ph_delivery_may_report(delivery)) {
        return;
    }
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        if (wants_report(delivery, i) && (is_reported == NULL || !is_reported[i])) {
            is_reported = is_reported != NULL ? is_reported
                                              : ph_arena_zalloc(&delivery->arena, delivery->recipient_count);
            put_report(ph_notice_add_report(delivery, "success-report", &delivery->recipients[i]), delivery,
                       i, is_reported);
        }
    }
}

/* ---- Joining the plan ---- */

static bool is_permanent(int result)
{
    return result == PH_ENOTFOUND || result == PH_EINVALID || result == PH_EDENIED ||
           result == PH_ECONFLICT || result == PH_ELIMIT;
}

/* The queue also retries an address that cannot be looked up now. */
static int address_report(struct ph_delivery *report, struct ph_bytes address, struct ph_error *err)
{
    unsigned index = 0;
    int result = ph_delivery_add_recipient(report, address, &index, err);
    if (result == PH_OK ? !report->recipients[index].is_direct : !is_permanent(result)) {
        ph_delivery_set_not_before(report, ph_real_us(report->shared->options.clock));
        report->verdict.is_sender_verified = report->origin.has_proven_recipient; /* for resume.c */
        result = result == PH_OK ? PH_OK : ph_delivery_add_unresolved(report, address, err);
    }
    return result;
}

static int join(struct ph_delivery *delivery, struct ph_notice *notice)
{
    struct ph_delivery *report = ph_pipeline_add(delivery, &notice->origin);
    struct ph_error *err = &notice->refusal;
    report->outgoing.about = notice->about;
    int result = notice->text.has_overflowed ? ph_fail(err, PH_ELIMIT, "the report is too long")
                                             : address_report(report, notice->recipients[0], err);
    result = result == PH_OK ? ph_delivery_write(report, ph_buf_view(&notice->text), err) : result;
    if (result == PH_OK) {
        result = ph_pipeline_join(delivery, report);
        *err = result == PH_OK ? (struct ph_error){0} : report->error;
    }
    notice->has_joined = true;
    return result == PH_OK || is_permanent(result)
               ? PH_OK
               : ph_fail(&delivery->error, PH_EUNAVAILABLE, "cannot store the report for the sender: %.200s",
                         err->text);
}

int ph_reports_join(struct ph_delivery *delivery)
{
    if (delivery->is_dry_run || !ph_deliveries_can_send(delivery->shared)) {
        return PH_OK;
    }
    for (struct ph_notice *notice = delivery->notices; notice != NULL; notice = notice->next) {
        PH_TRY(notice->origin.entry == PH_ENTRY_REPORT ? join(delivery, notice) : PH_OK);
    }
    return PH_OK;
}
