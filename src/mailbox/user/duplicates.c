/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/user/duplicates.h"

#include "account/records.h"
#include "mailbox/mailbox-private.h"

int ph_duplicates_find(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes key,
                       struct ph_error *err)
{
    const struct ph_record_mark mark = {PH_RECORD_DUPLICATES, user, key};
    const int result = ph_record_is_marked(mailboxes->db, mailboxes->clock, mark, err);
    if (result == 0) {
        return PH_ENOTFOUND;
    }
    return result < 0 ? result : PH_OK;
}

void ph_duplicates_add(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes key,
                       uint64_t seconds, struct ph_plan *plan)
{
    ph_record_mark(mailboxes->db, mailboxes->clock, plan,
                   (struct ph_record_mark){PH_RECORD_DUPLICATES, user, key}, seconds);
}
