/* SPDX-License-Identifier: Apache-2.0 */
/* Another server's bounce names only an address. The date of the mail that it returns shows whether that had another holder then. */
#include "base/local.h"
#include "delivery/expand/holders.h"
#include "delivery/intake/intake.h"
#include "delivery/policy/policy.h"
#include "mime/mail_date.h"

enum { BOUNCE_BYTES_MAX = 128 * 1024, BOUNCE_DAYS = 30 };
static const uint64_t SECOND_US = 1000000;

/* Finds the first Date field in the body. That is the returned message's, in a report (RFC 3464) and in a plain text. *OUT_MS is 0 if
 * there is none. */
static int find_returned_date(struct ph_delivery *delivery, int64_t *out_ms)
{
    const struct ph_bytes field = PH_BYTES("Date:");
    const uint64_t start = ph_delivery_header_bytes(delivery);
    const uint64_t left = delivery->spool.size - start;
    const size_t len = left < BOUNCE_BYTES_MAX ? (size_t)left : BOUNCE_BYTES_MAX;
    uint8_t *text = ph_arena_alloc(&delivery->arena, len + 1);
    const int result = len == 0 ? PH_OK : ph_spool_read(&delivery->spool, start, text, len, &delivery->error);
    *out_ms = 0;
    for (struct ph_bytes rest = ph_bytes_of(text, len); result == PH_OK && rest.len > 0;) {
        const struct ph_bytes line = ph_bytes_first(rest, ph_bytes_find(rest, '\n'));
        if (ph_bytes_ieq(ph_bytes_first(line, field.len), field)) {
            *out_ms = ph_mail_date_parse(ph_bytes_from(line, field.len), out_ms) ? *out_ms : 0;
            break;
        }
        rest = ph_bytes_from(rest, line.len + 1);
    }
    return result;
}

/* Returns the Unix time that ID has after its first address: when that was last given up before. It is 0 for a first holder. */
static uint64_t created_us(struct ph_id id)
{
    uint64_t time_us = 0;
    return ph_bytes_to_u64(ph_bytes_from(id.text, ph_id_first_address(id.text).len + 1), &time_us) ? time_us
                                                                                                   : 0;
}

/* Reports whether NAME, which has ROW, was another's at AT_US. */
static bool was_anothers(struct ph_accounts *accounts, struct ph_bytes name, const struct ph_address_row *row,
                         uint64_t at_us)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    if (at_us >= row->since_us) {
        return false;
    }
    /* An account that came by a rename has replaced its own alias, or nothing. It may also have returned to its first address. */
    if (ph_account_state_get(states, PH_ACCOUNT_NAME, row->id.text, NULL, NULL)) {
        const bool has_returned = ph_bytes_eq(ph_id_first_address(row->id.text), name);
        return at_us < created_us(has_returned ? row->id : row->previous);
    }
    /* A renamed account still gets its bounces through the alias that the rename left. */
    return !ph_id_survives(states, row->previous, at_us) ||
           ph_user_check(accounts, row->id, NULL) != PH_ENOTFOUND ||
           (ph_bytes_eq(ph_id_first_address(row->previous.text), name) && at_us < created_us(row->previous));
}

/* The time limit keeps a sender's wrong clock, or an old message that is sent again, from costing the present holder bounces forever. */
int ph_intake_check_bounce(struct ph_delivery *delivery)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_account_states *states = ph_accounts_states(options->accounts);
    struct ph_delivery_recipient *recipient = &delivery->recipients[0];
    const enum ph_entry entry = delivery->origin.entry;
    int64_t date_ms = 0;
    if (delivery->sender.len > 0 || delivery->recipient_count > 1 ||
        (entry != PH_ENTRY_SMTP && entry != PH_ENTRY_LMTP && entry != PH_ENTRY_NETWORK) ||
        !ph_holders_have_changed(options->accounts)) {
        return PH_OK;
    }
    struct ph_bytes name = recipient->local;
    if (ph_address_row(states, name).since_us == 0) {
        name = ph_policy_base_address(name, options->subaddress_separator, &delivery->arena);
    }
    const struct ph_address_row row = ph_address_row(states, name);
    if (ph_account_states_now_us(states) > row.since_us + (SECOND_US * 86400 * BOUNCE_DAYS)) {
        return PH_OK;
    }
    PH_TRY(find_returned_date(delivery, &date_ms));
    if (date_ms <= 0 || !was_anothers(options->accounts, name, &row, (uint64_t)date_ms * 1000)) {
        return PH_OK;
    }
    recipient->rejection = "The user who sent the returned message no longer has this address";
    delivery->is_rejected = true;
    ph_outcome_refuse(delivery, recipient->address, PH_NO_ID, "a bounce for the address's former holder");
    return ph_fail(&delivery->error, PH_EDENIED, "%s", recipient->rejection);
}
