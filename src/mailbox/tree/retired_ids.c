/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/retired_ids.h"

#include "account/records.h"
#include "base/local.h"
#include "mailbox/hidden.h"
#include "mailbox/name.h"
#include "mailbox/tree/uid_validity.h"

/* The time of a successor becomes a UIDVALIDITY, so it must exceed that of ROW. The rest is a hash of the name. Servers that give up
 * a name in the same second thus choose one successor, and not two mailboxes with the same name and UIDVALIDITY. */
static struct ph_uuid new_successor(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                                    struct ph_plan *plan)
{
    enum { SECOND_US = 1000000, SKEW_SECONDS = 3600, TIME_BYTES = 8 };
    if (!ph_mailbox_has_agreed_uid_validity(mailboxes, row->user)) {
        return ph_uuid_gen_next(mailboxes->ids);
    }
    struct ph_mailbox_row next = *row;
    ph_uid_validity_give(mailboxes, &next, plan);
    const bool is_behind =
        next.uid_validity <= row->uid_validity && row->uid_validity - next.uid_validity < SKEW_SECONDS;
    const uint64_t seconds = is_behind ? row->uid_validity + 1 : next.uid_validity;
    const struct ph_uuid dated = ph_uuid_first_of_us(seconds * SECOND_US);
    struct ph_uuid id = ph_mailbox_derive_id(mailboxes, PH_BYTES("#successor"), row->user, row->name);
    memcpy(id.b, dated.b, TIME_BYTES);
    return id;
}

static void put(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, const struct ph_uuid *id,
                struct ph_plan *plan)
{
    const struct ph_uuid successor = new_successor(mailboxes, row, plan);
    char key[PH_UUID_TEXT_LEN + 1];
    char value[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, key);
    ph_uuid_format(&successor, value);
    ph_record_put(plan, PH_RECORD_RETIRED_IDS, row->user, ph_bytes_str(key), ph_bytes_str(value));
}

void ph_retired_ids_add(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, bool is_deleted,
                        struct ph_plan *plan)
{
    if (ph_mailbox_name_is_inbox(row->name) || ph_hidden_is(row->user)) {
        return;
    }
    struct ph_mailbox_row first;
    ph_mailbox_row_new(mailboxes, row->user, row->name, &first);
    put(mailboxes, row, &first.id, plan);
    if (is_deleted && !ph_uuid_eq(&first.id, &row->id)) {
        put(mailboxes, row, &row->id, plan);
    }
}

int ph_retired_ids_follow(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row, struct ph_error *err)
{
    if (ph_hidden_is(row->user)) {
        return 0;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_bytes value;
    struct ph_uuid successor;
    char key[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&row->id, key);
    PH_TRY(ph_record_get(mailboxes->db, PH_RECORD_RETIRED_IDS, row->user, ph_bytes_str(key), &arena, &value,
                         err));
    if (ph_uuid_parse(value, &successor) == PH_OK) {
        row->id = successor;
        return 1;
    }
    return PH_OK;
}
