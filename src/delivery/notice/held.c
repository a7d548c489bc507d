/* SPDX-License-Identifier: Apache-2.0 */
/* The notice that tells the postmaster of held mail. A stolen account or a wave of viruses causes one an hour, not one for each message. */
#include "base/hash.h"
#include "base/local.h"
#include "delivery/notice/notice.h"
#include "delivery/policy/policy.h"

static const uint64_t INTERVAL_US = UINT64_C(3600) * 1000 * 1000;

/* Accounts share their slots by hash, and the other reasons have one each. */
static bool is_due(struct ph_deliveries *deliveries, const struct ph_queue_message *message)
{
    enum { SHARED_SLOTS = PH_HOLD_UNDELIVERABLE + 1 };
    const uint32_t slot = message->hold == PH_HOLD_LIMIT
                              ? SHARED_SLOTS + (ph_hash_bytes(ph_queue_user_id(message).text) %
                                                (PH_HOLD_NOTICE_SLOTS - SHARED_SLOTS))
                              : (uint32_t)message->hold;
    const uint64_t now_us = ph_mono_us(deliveries->options.clock);
    uint64_t next_us = atomic_load(&deliveries->hold_notices_us[slot]);
    return now_us >= next_us &&
           atomic_compare_exchange_strong(&deliveries->hold_notices_us[slot], &next_us, now_us + INTERVAL_US);
}

static bool is_wanted(const struct ph_deliveries *deliveries, struct ph_id user)
{
    PH_LOCAL_ARENA(arena);
    const bool is_off = ph_bytes_eq(ph_policy_get(deliveries->options.accounts, PH_SETTING_HOLD_NOTICE, user,
                                                  ph_user_name(deliveries->options.accounts, user), &arena),
                                    PH_BYTES("off"));
    return !is_off;
}

void ph_deliveries_report_hold(struct ph_deliveries *deliveries, const struct ph_queue_message *message)
{
    static const char *const reasons[] = {[PH_HOLD_LIMIT] = "a sending limit is reached",
                                          [PH_HOLD_QUARANTINE] = "a filter quarantined it",
                                          [PH_HOLD_JOURNAL] = "a journal copy cannot be delivered",
                                          [PH_HOLD_UNDELIVERABLE] =
                                              "it can be neither delivered nor returned"};
    const char *hostname = deliveries->options.hostname;
    const char *detail = message->origin.hold_text;
    char id[PH_UUID_TEXT_LEN + 1];
    if (!is_wanted(deliveries, ph_queue_user_id(message)) || !is_due(deliveries, message)) {
        return;
    }
    struct ph_notice *notice = ph_notice_new(deliveries, message->origin.trace, "hold-notice", 1);
    ph_uuid_format(&message->id, id);
    notice->recipients[notice->recipient_count++] = PH_BYTES("postmaster");
    ph_buf_printf(&notice->text,
                  "From: Mail Delivery System <MAILER-DAEMON@%s>\r\nTo: <postmaster@%s>\r\n"
                  "Subject: Mail is held: %s\r\nAuto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n",
                  hostname, hostname, reasons[message->hold]);
    const char *text = ph_arena_printf(
        &notice->arena,
        "A message is held on %s, because %s.\n\nQueue id: %s\nSender: <%s>\nAccount: %s\nDetail: %.500s\n\n"
        "Further holds of this kind are not reported for an hour.\n\n"
        "    posthouse queue list --state held\n    posthouse queue show %s\n"
        "    posthouse queue release %s\n    posthouse queue delete %s\n",
        hostname, reasons[message->hold], id, message->sender,
        message->user[0] == '\0' ? "none" : message->user, detail == NULL ? "none" : detail, id, id, id);
    ph_notice_put_text(&notice->text, ph_bytes_str(text));
    ph_notice_send_later(notice);
}
