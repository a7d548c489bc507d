/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/core/queue_rights.h"

#include "account/ids.h"
#include "delivery/expand/queued_names.h"

bool ph_op_queue_is_of_own_domain(const struct ph_grant *grant, struct ph_accounts *accounts,
                                  const struct ph_queue_message *message)
{
    const char *owner = ph_queue_owner(message);
    return owner[0] == '@' && ph_grant_covers_at(grant, accounts, ph_bytes_str(owner), message->queued_us);
}

bool ph_op_queue_shows_recipient(const struct ph_grant *grant, struct ph_accounts *accounts,
                                 const struct ph_queue_message *message, unsigned index)
{
    return ph_queue_account(message)[0] != '\0' || ph_op_queue_is_of_own_domain(grant, accounts, message) ||
           ph_grant_covers_at(grant, accounts, ph_bytes_str(message->recipients[index].address),
                              message->queued_us);
}

unsigned ph_op_queue_count_own_recipients(const struct ph_grant *grant, struct ph_accounts *accounts,
                                          const struct ph_queue_message *message)
{
    unsigned count = 0;
    for (unsigned i = 0; i < message->recipient_count; i++) {
        count += ph_op_queue_shows_recipient(grant, accounts, message, i) ? 1 : 0;
    }
    return count;
}

/* The owner decides, not the sender: anyone can claim to be one. A journal copy belongs to the site, unless a customer's journal was full. */
bool ph_op_queue_is_visible(const struct ph_grant *grant, struct ph_accounts *accounts,
                            const struct ph_queue_message *message)
{
    if (!ph_grant_is_limited(grant)) {
        return true;
    }
    if (message->origin.entry == PH_ENTRY_JOURNAL) {
        return message->hold == PH_HOLD_JOURNAL && ph_op_queue_is_of_own_domain(grant, accounts, message);
    }
    if (ph_queue_account(message)[0] == '\0') {
        return ph_op_queue_count_own_recipients(grant, accounts, message) > 0;
    }
    struct ph_id user = {0};
    return ph_queued_owner(accounts, message, &user)
               ? ph_grant_covers(grant, ph_user_name(accounts, user))
               : ph_grant_covers_at(grant, accounts, ph_bytes_str(ph_queue_account(message)),
                                    message->queued_us);
}
