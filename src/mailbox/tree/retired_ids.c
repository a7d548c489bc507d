/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/retired_ids.h"

#include "account/records.h"
#include "mailbox/hidden.h"
#include "mailbox/name.h"

static void put(struct ph_mailboxes *mailboxes, struct ph_bytes user, const struct ph_uuid *id,
                struct ph_plan *plan)
{
    const struct ph_uuid successor = ph_uuid_gen_next(mailboxes->ids);
    char key[PH_UUID_TEXT_LEN + 1];
    char value[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, key);
    ph_uuid_format(&successor, value);
    ph_record_put(plan, PH_RECORD_RETIRED_IDS, user, ph_bytes_str(key), ph_bytes_str(value));
}

void ph_retired_ids_add(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                        struct ph_plan *plan)
{
    if (ph_mailbox_name_is_inbox(row->name) || ph_hidden_is(row->user)) {
        return;
    }
    struct ph_mailbox_row first;
    ph_mailbox_row_new(mailboxes, row->user, row->name, &first);
    put(mailboxes, row->user, &first.id, plan);
    if (!ph_uuid_eq(&first.id, &row->id)) {
        put(mailboxes, row->user, &row->id, plan);
    }
}

int ph_retired_ids_follow(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row, struct ph_error *err)
{
    if (ph_hidden_is(row->user)) {
        return 0;
    }
    struct ph_arena arena;
    struct ph_bytes value;
    struct ph_uuid successor;
    char key[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&row->id, key);
    ph_arena_init(&arena, 0);
    int result = ph_record_get(mailboxes->db, PH_RECORD_RETIRED_IDS, row->user, ph_bytes_str(key), &arena,
                               &value, err);
    if (result == PH_OK && ph_uuid_parse(value, &successor) == PH_OK) {
        row->id = successor;
        result = 1;
    }
    ph_arena_fini(&arena);
    return result;
}
