/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/retired_ids.h"

#include "mailbox/hidden.h"
#include "mailbox/name.h"
#include "store/mailbox/annotation.h"

static struct ph_uuid records_of(struct ph_bytes user)
{
    return ph_uuid_from_name(PH_BYTES("#retired"), user, PH_BYTES(""));
}

static void put(struct ph_mailboxes *mailboxes, struct ph_bytes user, const struct ph_uuid *id,
                struct ph_plan *plan)
{
    const struct ph_uuid successor = ph_uuid_gen_next(mailboxes->ids);
    const struct ph_uuid records = records_of(user);
    char key[PH_UUID_TEXT_LEN + 1];
    char value[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, key);
    ph_uuid_format(&successor, value);
    ph_store_annotation_put(plan, &records, &(struct ph_annotation){ph_bytes_str(key), ph_bytes_str(value)});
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

struct following {
    struct ph_uuid *id;
    bool is_retired;
};

static int take_successor(const struct ph_annotation *annotation, void *ctx)
{
    struct following *following = ctx;
    struct ph_uuid successor;
    if (ph_uuid_parse(annotation->value, &successor) == PH_OK) {
        *following->id = successor;
        following->is_retired = true;
    }
    return 1;
}

int ph_retired_ids_follow(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row, struct ph_error *err)
{
    if (ph_hidden_is(row->user)) {
        return 0;
    }
    const struct ph_uuid records = records_of(row->user);
    struct following following = {&row->id, false};
    char key[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&row->id, key);
    int result =
        ph_store_annotation_list(mailboxes->db, &records, ph_bytes_str(key), take_successor, &following, err);
    return result != PH_OK ? result : following.is_retired ? 1 : 0;
}

void ph_retired_ids_forget_user(struct ph_bytes user, struct ph_plan *plan)
{
    const struct ph_uuid records = records_of(user);
    ph_store_annotation_remove_all(plan, &records);
}
