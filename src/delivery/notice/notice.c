/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/notice/notice.h"

#include <stdlib.h>

#include "account/address.h"
#include "account/domain_settings.h"
#include "auth/auth.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "base/text/idna.h"
#include "base/utf8.h"
#include "delivery/intake/from.h"
#include "delivery/intake/sender.h"
#include "delivery/language/choice.h"
#include "delivery/notice/letter.h"
#include "delivery/notice/original.h"
#include "delivery/policy/rules.h"
#include "mime/encoded_word.h"
#include "mime/field_writer.h"
#include "mime/newline.h"

enum { BASE64_LINE_BYTES = 57, NOTICE_BYTES_MAX = 4 * 1024 * 1024, NAME_BYTES_MAX = 200, NO_TARGET = -1 };

/* ---- Parts of a message ---- */

/* The caller calls ph_buf_fini. */
static struct ph_buf decoded(struct ph_bytes text)
{
    struct ph_buf out = PH_BUF((4 * text.len) + 1);
    ph_encoded_words_decode(text, &out);
    return out;
}

static void put_display_name(struct ph_buf *out, struct ph_bytes encoded)
{
    PH_LOCAL(ph_buf_fini) struct ph_buf text = decoded(encoded);
    const struct ph_bytes name = ph_buf_view(&text);
    if (!ph_header_text_is_plain(name) || name.len > NAME_BYTES_MAX) {
        ph_header_put_encoded(out, name);
    } else {
        ph_buf_byte(out, '"');
        for (size_t i = 0; i < name.len; i++) {
            ph_buf_str(out, name.ptr[i] == '"' || name.ptr[i] == '\\' ? "\\" : "");
            ph_buf_byte(out, name.ptr[i]);
        }
        ph_buf_byte(out, '"');
    }
    ph_buf_byte(out, ' ');
}

void ph_notice_put_author(struct ph_buf *out, struct ph_bytes name, struct ph_bytes address)
{
    ph_buf_str(out, "From: ");
    if (name.len > 0) {
        put_display_name(out, name);
    }
    ph_buf_byte(out, '<');
    ph_idna_put_address(out, address);
    ph_buf_str(out, ">\r\n");
}

void ph_notice_put_daemon(struct ph_buf *out, const struct ph_wording *wording, const char *domain)
{
    static const char english[] = PH_TEXT("Mail Delivery System");
    PH_LOCAL_ARENA(arena);
    const char *name = ph_say(wording, &arena, english, NULL);
    const char *address = ph_arena_printf(&arena, "MAILER-DAEMON@%s", domain);
    if (strcmp(name, english) == 0) {
        ph_buf_printf(out, "From: %s <%s>\r\n", name, address);
    } else {
        ph_notice_put_author(out, ph_bytes_str(name), ph_bytes_str(address));
    }
}

/* What a script writes passes the check of a submission. A part that fails is left out. */
void ph_notice_put_from(struct ph_buf *out, struct ph_deliveries *deliveries, struct ph_id user,
                        struct ph_bytes wanted, struct ph_bytes fallback, struct ph_arena *arena)
{
    struct ph_mime_address_reader reader = ph_mime_addresses(wanted);
    struct ph_mime_address from;
    struct ph_error ignored = {0};
    const size_t start = out->len;
    if (wanted.len > 0 && ph_mime_address_next(&reader, arena, &from) &&
        from.kind == PH_MIME_ADDRESS_MAILBOX) {
        const struct ph_author author = {deliveries, user, arena, &ignored};
        const struct ph_bytes given = ph_mime_address_text(&from, arena);
        fallback =
            ph_deliveries_check_sender(deliveries, user, given, arena, &ignored) == PH_OK ? given : fallback;
        ph_notice_put_author(out, from.name, fallback);
        if (ph_sender_check_header(&author, ph_bytes_from(ph_buf_view(out), start)) == PH_OK) {
            return;
        }
        out->len = start;
    }
    ph_notice_put_author(out, PH_BYTES(""), fallback);
}

void ph_notice_put_base64(struct ph_buf *out, const char *type, struct ph_bytes text)
{
    ph_buf_printf(out, "Content-Type: %s; charset=utf-8\r\nContent-Transfer-Encoding: base64\r\n\r\n", type);
    while (text.len > 0) {
        const struct ph_bytes line = ph_bytes_first(text, BASE64_LINE_BYTES);
        ph_base64_encode(line, out);
        ph_buf_str(out, "\r\n");
        text = ph_bytes_from(text, line.len);
    }
}

/* Returns TEXT with CRLF line endings. The caller calls ph_buf_fini. */
static struct ph_buf normalized(struct ph_bytes text)
{
    struct ph_buf lines = PH_BUF(ph_line_normalize_room(text.len));
    struct ph_line_normalizer normalizer = {0};
    if (text.len > 0) {
        ph_line_normalize(&normalizer, text, true, &lines);
    }
    return lines;
}

void ph_notice_put_text(struct ph_buf *out, struct ph_bytes text)
{
    PH_LOCAL(ph_buf_fini) struct ph_buf lines = normalized(text);
    struct ph_line_scan scan = {0};
    if (lines.len > 0) {
        ph_line_scan_feed(&scan, ph_buf_view(&lines));
    }
    if (scan.is_8bit || scan.has_long_line) {
        ph_notice_put_base64(out, "text/plain", ph_buf_view(&lines));
    } else {
        ph_buf_str(out, "Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 7bit\r\n\r\n");
        ph_buf_bytes(out, ph_buf_view(&lines));
    }
}

void ph_notice_put_entity(struct ph_buf *out, struct ph_bytes entity)
{
    PH_LOCAL(ph_buf_fini) struct ph_buf lines = normalized(entity);
    struct ph_bytes body = ph_buf_view(&lines);
    struct ph_bytes rest = body;
    struct ph_header_field field;
    while (ph_header_next(&rest, &field) && field.name.len > 0) {
        if (ph_bytes_istarts(field.name, PH_BYTES("Content-"))) {
            ph_buf_bytes(out, field.whole);
        }
        body = rest;
    }
    ph_buf_str(out, ph_bytes_starts(body, PH_BYTES("\r\n")) ? "" : "\r\n");
    ph_buf_bytes(out, body);
}

void ph_notice_put_subject(struct ph_buf *out, struct ph_bytes text)
{
    PH_LOCAL(ph_buf_fini) struct ph_buf subject = decoded(text);
    ph_buf_str(out, "Subject: ");
    ph_header_put_text(out, ph_buf_view(&subject), sizeof "Subject: " - 1);
    ph_buf_str(out, "\r\n");
}

/* ---- Sending ---- */

static void free_notice(struct ph_notice *notice)
{
    ph_buf_fini(&notice->text);
    ph_arena_fini(&notice->arena);
    free(notice);
}

static int submit_notice(struct ph_notice *notice, struct ph_error *err)
{
    struct ph_delivery *delivery = ph_delivery_new(notice->deliveries, &notice->origin, notice->sender);
    int result = notice->text.has_overflowed ? ph_fail(err, PH_ELIMIT, "the message is too long") : PH_OK;
    for (size_t i = 0; result == PH_OK && i < notice->recipient_count; i++) {
        unsigned index;
        result = ph_delivery_add_recipient(delivery, notice->recipients[i], &index, err);
    }
    if (result == PH_OK) {
        result = ph_letter_send(&delivery, ph_buf_view(&notice->text), err);
    }
    ph_delivery_free(&delivery);
    return result;
}

static void log_notice(const struct ph_notice *notice, int result, const struct ph_error *err)
{
    struct ph_log_line line;
    ph_log_begin(&line, notice->deliveries->options.log,
                 ph_error_is_trouble(result) ? PH_LOG_ERROR : PH_LOG_INFO, notice->event);
    if (notice->kind != NULL) {
        ph_log_str(&line, "kind", notice->kind);
    }
    ph_log_bytes(&line, "to", notice->recipients[0]);
    if (result != PH_OK) {
        ph_log_error(&line, err);
    } else {
        ph_problem_clear(notice->deliveries->options.log, PH_PROBLEM_NOTICES, NULL);
    }
    ph_log_end(&line);
}

static void send_notice(struct ph_job *job)
{
    struct ph_notice *notice = (struct ph_notice *)job;
    struct ph_error err = {0};
    if (!ph_letters_are_ending(notice->deliveries)) {
        log_notice(notice, submit_notice(notice, &err), &err);
    }
    free_notice(notice);
}

struct ph_notice *ph_notice_new(struct ph_deliveries *deliveries, const char *trace, const char *event,
                                size_t recipients_max)
{
    struct ph_notice *notice = ph_zalloc(sizeof *notice);
    ph_arena_init(&notice->arena, 0);
    notice->job.run = send_notice;
    notice->deliveries = deliveries;
    notice->origin = (struct ph_origin){.entry = PH_ENTRY_REPORT,
                                        .by.trace = ph_arena_strdup(&notice->arena, ph_bytes_str(trace)),
                                        .has_proven_recipient = true};
    notice->event = event;
    notice->target = NO_TARGET;
    notice->recipients = ph_arena_zalloc(&notice->arena, recipients_max * sizeof *notice->recipients);
    notice->text = PH_BUF(NOTICE_BYTES_MAX);
    return notice;
}

void ph_notice_send_later(struct ph_notice *notice)
{
    if (ph_letters_submit(notice->deliveries, &notice->job,
                          ph_id_is_set(notice->origin.owner) ? notice->origin.owner : notice->origin.account,
                          true) != PH_OK) {
        free_notice(notice);
    }
}

struct ph_notice *ph_notice_add(struct ph_delivery *delivery, const char *event, size_t recipients_max)
{
    struct ph_notice *notice =
        ph_notice_new(delivery->shared, delivery->origin.by.trace, event, recipients_max);
    notice->origin.has_proven_recipient = false;
    notice->next = delivery->notices;
    delivery->notices = notice;
    return notice;
}

struct ph_notice *ph_notice_add_report(struct ph_delivery *delivery, const char *event,
                                       const struct ph_delivery_recipient *about)
{
    struct ph_notice *notice = ph_notice_add(delivery, event, 1);
    notice->origin.owner = ph_id_copy(&notice->arena, ph_owner_of_domain(about->local));
    notice->about = about;
    notice->origin.has_proven_recipient =
        ph_origin_proves_sender(delivery->origin.entry, delivery->verdict.is_sender_verified);
    notice->recipients[notice->recipient_count++] = ph_arena_bytes(&notice->arena, delivery->sender);
    return notice;
}

void ph_notices_end(struct ph_delivery *delivery, bool is_stored)
{
    while (delivery->notices != NULL) {
        struct ph_notice *notice = delivery->notices;
        delivery->notices = notice->next;
        if (is_stored && !notice->has_joined &&
            (notice->target == NO_TARGET || !delivery->targets.list[notice->target].is_full)) {
            ph_notice_send_later(notice);
            continue;
        }
        if (notice->has_joined && (is_stored || ph_error_is_trouble(notice->refusal.code))) {
            log_notice(notice, notice->refusal.code, &notice->refusal);
        }
        free_notice(notice);
    }
}

/* ---- Notifications ---- */

/* A notification can carry the text of the message, so the forwarding rules apply to it. PH_ECONFLICT: it is spam. */
static int check_recipient(struct ph_delivery *delivery, struct ph_id user, struct ph_bytes address)
{
    struct ph_resolved resolved;
    enum ph_forwarding decision = PH_FORWARDING_ALLOWED;
    const struct ph_bytes name = ph_delivery_name(delivery, user);
    PH_TRY(ph_delivery_resolve_for_user(delivery, address, false, &resolved));
    if (!ph_id_is_set(user)) {
        return PH_OK;
    }
    if (resolved.direct.len > 0) {
        decision = ph_forwarding_decide(delivery, user, name, resolved.direct, true);
    } else if (ph_address_is_of_other_customer(delivery->shared->options.accounts, name, resolved.local)) {
        decision = ph_forwarding_decide(delivery, user, name, resolved.local, true);
    }
    for (const struct ph_crossing *one = resolved.targets.crossings;
         one != NULL && decision == PH_FORWARDING_ALLOWED; one = one->next) {
        decision = ph_forwarding_decide(delivery, user, name, one->target.address, true);
    }
    for (unsigned i = 0; i < resolved.targets.outside_count && decision == PH_FORWARDING_ALLOWED; i++) {
        const struct ph_outside_target *outside = &resolved.targets.outside[i];
        decision = outside->is_routed ? decision
                                      : ph_forwarding_decide(delivery, user, name, outside->address, true);
    }
    if (decision == PH_FORWARDING_ALLOWED) {
        return PH_OK;
    }
    ph_outcome_add(delivery, (struct ph_outcome){"withheld", .user = user,
                                                 .recipient = ph_arena_strdup(&delivery->arena, address),
                                                 .reason = ph_forwarding_reason(decision), .owner = user});
    return ph_fail(&delivery->error, decision == PH_FORWARDING_SPAM ? PH_ECONFLICT : PH_EDENIED, "%s",
                   ph_forwarding_reason(decision));
}

static int check_recipients(struct ph_delivery *delivery, struct ph_id user,
                            struct ph_sieve_strings addresses)
{
    for (size_t i = 0; i < addresses.count; i++) {
        const int result = check_recipient(delivery, user, addresses.items[i]);
        ph_arena_reset(&delivery->lookup);
        if (result != PH_OK) {
            return ph_fail(&delivery->error, result, "%.100s: %s", (const char *)addresses.items[i].ptr,
                           delivery->error.text);
        }
    }
    return PH_OK;
}

/* Adds ADDRESSES to the envelope, and to the field NAME unless that is NULL. */
static void add_recipients(struct ph_notice *notice, const char *name, struct ph_sieve_strings addresses)
{
    for (size_t i = 0; i < addresses.count; i++) {
        notice->recipients[notice->recipient_count++] = ph_arena_bytes(&notice->arena, addresses.items[i]);
        if (name != NULL) {
            ph_buf_printf(&notice->text, "%s%s <%s>%s\r\n", i == 0 ? name : "", i == 0 ? ":" : "",
                          (const char *)addresses.items[i].ptr, i + 1 < addresses.count ? "," : "");
        }
    }
}

/* Appends the Received fields of the triggering message, so that hop counting stops a loop (RFC 5436 section 2.7.1). */
static void put_received(struct ph_buf *out, struct ph_bytes header)
{
    struct ph_header_field field;
    while (ph_header_next(&header, &field)) {
        if (ph_header_is(&field, PH_BYTES("Received")) && ph_utf8_is_ascii(field.whole) &&
            ph_bytes_find(field.whole, '\n') < field.whole.len) {
            struct ph_line_scan scan = {0};
            ph_line_scan_feed(&scan, field.whole);
            ph_buf_bytes(out, ph_line_scan_is_normal(&scan) ? field.whole : PH_BYTES(""));
        }
    }
}

int ph_notice_add_notification(struct ph_delivery *delivery, unsigned index,
                               const struct ph_sieve_action *action, struct ph_bytes header)
{
    static const char *const importance[] = {"Importance: High\r\nX-Priority: 1\r\n",
                                             "Importance: Normal\r\n",
                                             "Importance: Low\r\nX-Priority: 5\r\n"};
    const struct ph_id user = delivery->targets.list[index].target.user;
    const struct ph_bytes name = ph_delivery_name(delivery, user);
    const struct ph_id checked = action->is_trusted ? PH_NO_ID : user;
    int result = check_recipients(delivery, checked, action->notify.to);
    result = result == PH_OK ? check_recipients(delivery, checked, action->notify.cc) : result;
    result = result == PH_OK ? check_recipients(delivery, checked, action->notify.bcc) : result;
    if (result != PH_OK) {
        return result == PH_ECONFLICT ? PH_OK : result;
    }
    struct ph_notice *notice =
        ph_notice_add(delivery, "sieve-notice",
                      action->notify.to.count + action->notify.cc.count + action->notify.bcc.count);
    struct ph_buf *out = &notice->text;
    notice->kind = "notify";
    notice->target = (int)index;
    notice->origin.entry = PH_ENTRY_NOTIFY;
    notice->origin.account = ph_id_copy(&notice->arena, user);
    notice->sender = delivery->sender.len == 0 ? PH_BYTES("") : ph_arena_bytes(&notice->arena, name);
    ph_buf_printf(out, "Auto-Submitted: auto-notified; owner-email=\"%.*s\"\r\n", (int)name.len,
                  (const char *)name.ptr);
    put_received(out, header);
    ph_notice_put_from(out, delivery->shared, user, action->notify.from, name, &notice->arena);
    add_recipients(notice, "To", action->notify.to);
    add_recipients(notice, "Cc", action->notify.cc);
    add_recipients(notice, NULL, action->notify.bcc);
    ph_notice_put_subject(out, action->notify.subject);
    ph_buf_bytes(out, action->notify.fields);
    ph_buf_str(out, importance[action->notify.importance == 1 ? 0 : action->notify.importance == 3 ? 2 : 1]);
    ph_buf_str(out, "MIME-Version: 1.0\r\n");
    const struct ph_wording wording = ph_wording_for(delivery->shared, name, PH_BYTES(""));
    const char *usual = ph_say(&wording, &notice->arena, PH_TEXT("A new message has arrived."), NULL);
    ph_notice_put_text(out, action->notify.body.ptr != NULL ? action->notify.body : ph_bytes_str(usual));
    return PH_OK;
}

/* ---- Rejections ---- */

void ph_notice_add_rejection(struct ph_delivery *delivery, unsigned index, const char *reason)
{
    const bool is_verified =
        ph_delivery_has(delivery, PH_ORIGIN_RELAYS) || delivery->verdict.is_sender_verified;
    if (delivery->sender.len == 0 || !is_verified || !ph_delivery_may_report(delivery)) {
        return;
    }
    struct ph_notice *notice = ph_notice_add_report(delivery, "sieve-notice", &delivery->recipients[index]);
    notice->kind = "reject";
    struct ph_arena *arena = &notice->arena;
    struct ph_buf *out = &notice->text;
    struct ph_original original;
    const struct ph_wording wording = ph_report_wording(delivery, &delivery->recipients[index]);
    const char *help = ph_say_help_desk(&wording, arena);
    const struct ph_bytes recipient = ph_idna_address(delivery->recipients[index].address, arena);
    const char *address = ph_arena_strdup(arena, recipient);
    const char *id = delivery->id_text;
    ph_original_read(delivery->header, arena, &original);
    ph_notice_put_daemon(out, &wording, ph_report_domain(delivery, &delivery->recipients[index], arena));
    ph_buf_printf(out, "To: <%s>\r\n", ph_arena_strdup(arena, ph_idna_address(delivery->sender, arena)));
    ph_notice_put_subject(out,
                          ph_bytes_str(ph_say(&wording, arena, PH_TEXT("Rejected: {{subject}}"), "subject",
                                              ph_arena_strdup(arena, original.subject), NULL)));
    ph_buf_printf(out,
                  "Auto-Submitted: auto-replied (rejected)\r\nMIME-Version: 1.0\r\n"
                  "Content-Type: multipart/report; report-type=disposition-notification;\r\n"
                  "\tboundary=\"=_%s\"\r\n\r\n--=_%s\r\n",
                  id, id);
    const char *start = ph_say(
        &wording, arena, PH_TEXT("Your message to <{{address}}> was rejected by the recipient's filter:"),
        "address", address, NULL);
    ph_notice_put_text(out,
                       ph_bytes_str(ph_arena_printf(arena, "%s\n\n%s%s%s", start, reason,
                                                    help == NULL ? "" : "\n\n", help == NULL ? "" : help)));
    ph_buf_printf(out,
                  "\r\n--=_%s\r\nContent-Type: message/disposition-notification\r\n\r\n"
                  "Reporting-UA: %s; Posthouse\r\nFinal-Recipient: %s; %s\r\n",
                  id, delivery->shared->options.hostname, ph_utf8_is_ascii(recipient) ? "rfc822" : "utf-8",
                  address);
    if (original.message_id.len > 0) {
        ph_buf_printf(out, "Original-Message-ID: %s\r\n", ph_arena_strdup(arena, original.message_id));
    }
    ph_buf_printf(out, "Disposition: automatic-action/MDN-sent-automatically; deleted\r\n\r\n--=_%s--\r\n",
                  id);
}
