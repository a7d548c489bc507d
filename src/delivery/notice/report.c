/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The success report for local recipients (RFC 3461 sections 5.2.3 and 5.2.7.3, in the format of RFC 3464 and RFC 6533). It is sent
 * like a vacation reply, so a crash or an overload can lose it. The outbound runner writes all other reports.
 */
#include "base/text/idna.h"
#include "base/utf8.h"
#include "delivery/notice/notice.h"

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

static void put_status(struct ph_buf *out, const struct ph_delivery *delivery, struct ph_arena *arena)
{
    ph_buf_printf(out, "Reporting-MTA: dns; %s\r\n", delivery->shared->options.hostname);
    if (delivery->outgoing.envelope_id != NULL) {
        ph_buf_printf(out, "Original-Envelope-Id: %s\r\n", delivery->outgoing.envelope_id);
    }
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (!wants_report(delivery, i)) {
            continue;
        }
        ph_buf_str(out, "\r\n");
        if (recipient->original != NULL) {
            ph_buf_printf(out, "Original-Recipient: %s\r\n", recipient->original);
        }
        const struct ph_bytes address = ph_idna_address(recipient->address, arena);
        ph_buf_printf(out, "Final-Recipient: %s; ", ph_utf8_is_ascii(address) ? "rfc822" : "utf-8");
        ph_buf_bytes(out, address);
        ph_buf_printf(out, "\r\nAction: %s\r\nStatus: 2.0.0\r\n",
                      recipient->remote_count == 0 ? "delivered" : "expanded");
    }
}

static void put_part(struct ph_buf *out, const struct ph_delivery *delivery, const char *type,
                     struct ph_bytes content)
{
    ph_buf_printf(out, "\r\n--=_%s\r\nContent-Type: %s\r\n%s\r\n", delivery->id_text, type,
                  ph_utf8_is_ascii(content) ? "" : "Content-Transfer-Encoding: 8bit\r\n");
    ph_buf_bytes(out, content);
}

/* Returns the whole fields at the start of HEADER that fit into a report. */
static struct ph_bytes returned_fields(struct ph_bytes header)
{
    struct ph_header_field field;
    struct ph_bytes rest = header;
    size_t len = 0;
    while (ph_header_next(&rest, &field) && len + field.whole.len <= RETURNED_BYTES_MAX) {
        len += field.whole.len;
    }
    return ph_bytes_first(header, len);
}

static void put_report(struct ph_buf *out, const struct ph_delivery *delivery, unsigned first,
                       struct ph_bytes header)
{
    struct ph_buf status = PH_BUF(out->max);
    struct ph_bytes local;
    struct ph_bytes domain;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const struct ph_bytes sender = ph_idna_address(delivery->sender, &arena);
    /* The recipient's domain is the one that has a DKIM key. */
    if (!ph_address_split(delivery->recipients[first].address, &local, &domain) ||
        ph_idna_to_ascii(domain, &arena, &domain, NULL) != PH_OK) {
        domain = ph_bytes_str(delivery->shared->options.hostname);
    }
    put_status(&status, delivery, &arena);
    const char *type = ph_utf8_is_ascii(ph_buf_view(&status)) ? "delivery-status" : "global-delivery-status";
    ph_buf_printf(
        out,
        "From: Mail Delivery System <MAILER-DAEMON@%.*s>\r\nTo: <%.*s>\r\n"
        "Subject: Successful delivery report\r\nAuto-Submitted: auto-replied\r\nMIME-Version: 1.0\r\n"
        "Content-Type: multipart/report; report-type=%s;\r\n\tboundary=\"=_%s\"\r\n",
        (int)domain.len, (const char *)domain.ptr, (int)sender.len, (const char *)sender.ptr, type,
        delivery->id_text);
    put_part(out, delivery, "text/plain; charset=us-ascii",
             PH_BYTES("Your message was delivered to the recipients listed in the attached report.\r\n"
                      "This does not mean that it has been read.\r\n"));
    put_part(out, delivery, type[0] == 'd' ? "message/delivery-status" : "message/global-delivery-status",
             ph_buf_view(&status));
    header = returned_fields(header);
    put_part(out, delivery, ph_utf8_is_ascii(header) ? "text/rfc822-headers" : "message/global-headers",
             header);
    ph_buf_printf(out, "\r\n--=_%s--\r\n", delivery->id_text);
    ph_buf_fini(&status);
    ph_arena_fini(&arena);
}

void ph_report_prepare(struct ph_delivery *delivery)
{
    unsigned first = 0;
    if (!ph_deliveries_can_send(delivery->shared) || delivery->sender.len == 0 ||
        !ph_delivery_may_report(delivery)) {
        return;
    }
    while (first < delivery->recipient_count && !wants_report(delivery, first)) {
        first++;
    }
    if (first < delivery->recipient_count) {
        struct ph_notice *notice =
            ph_notice_add_report(delivery, "success-report", &delivery->recipients[first]);
        put_report(&notice->text, delivery, first, delivery->header);
    }
}
