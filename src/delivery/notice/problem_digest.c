/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/notice/problem_digest.h"

#include "base/text/idna.h"
#include "delivery/notice/letter.h"
#include "delivery/notice/notice.h"

static const struct ph_origin origin = {.entry = PH_ENTRY_PROBLEM, .has_proven_recipient = true};

static int add_recipient(struct ph_delivery *delivery, const char *to, struct ph_error *err)
{
    unsigned index = 0;
    const int result = ph_delivery_add_recipient(delivery, ph_bytes_str(to), &index, err);
    const bool is_outside = delivery->refusal == PH_REFUSAL_SENDING_OFF ||
                            (result == PH_EDENIED && !ph_deliveries_can_send(delivery->shared));
    return is_outside
               ? ph_fail(err, PH_EDENIED, "it is or leads to an outside address, and outbound.mode is off")
               : result;
}

int ph_problem_digest_check(struct ph_deliveries *deliveries, const char *to, struct ph_error *err)
{
    struct ph_delivery *delivery = ph_delivery_new(deliveries, &origin, PH_BYTES(""));
    ph_delivery_set_dry_run(delivery);
    const int result = add_recipient(delivery, to, err);
    ph_delivery_free(&delivery);
    return result;
}

int ph_problem_digest_send(struct ph_deliveries *deliveries, const char *to, const char *subject,
                           struct ph_bytes text, struct ph_error *err)
{
    const char *hostname = deliveries->options.hostname;
    const bool is_bare = strchr(to, '@') == NULL;
    struct ph_delivery *delivery = ph_delivery_new(deliveries, &origin, PH_BYTES(""));
    struct ph_buf message = PH_BUF(SIZE_MAX / 2);
    ph_buf_printf(&message, "From: Mail Delivery System <MAILER-DAEMON@%s>\r\nTo: <", hostname);
    ph_idna_put_address(&message, ph_bytes_str(to));
    ph_buf_printf(&message, "%s%s>\r\n", is_bare ? "@" : "", is_bare ? hostname : "");
    ph_notice_put_subject(&message, ph_bytes_str(subject));
    ph_buf_str(&message,
               "Auto-Submitted: auto-generated\r\nX-Auto-Response-Suppress: All\r\nMIME-Version: 1.0\r\n");
    ph_notice_put_text(&message, text);
    int result = add_recipient(delivery, to, err);
    result = result == PH_OK ? ph_letter_send(&delivery, ph_buf_view(&message), err) : result;
    ph_delivery_free(&delivery);
    ph_buf_fini(&message);
    return result;
}
