/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resolves a mailbox name to its row, through the path cache. No rights are checked here.
 */
#include "base/local.h"
#include "mailbox/changes/log.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/uid_validity.h"

void ph_mailbox_row_new(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                        struct ph_mailbox_row *out_row)
{
    *out_row = (struct ph_mailbox_row){
        .id = ph_mailbox_derive_id(mailboxes, PH_BYTES("#private"), user, name),
        .user = user,
        .name = name,
        .uid_validity = ph_uid_validity_look(mailboxes),
    };
}

/* Fails with an error that has NAME as the user wrote it. */
static int not_found(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                     struct ph_error *err)
{
    const struct ph_bytes address = ph_owner_address(mailboxes, user);
    PH_LOCAL_BUF(shown, SIZE_MAX);
    ph_mailbox_name_format(name, ph_mailboxes_separator(mailboxes), &shown);
    return ph_fail(err, PH_ENOTFOUND, "mailbox %s of %.*s does not exist", ph_buf_cstr(&shown),
                   (int)address.len, (const char *)address.ptr);
}

static int resolve(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name, bool is_now,
                   struct ph_mailbox_row *out_row, bool *out_exists, struct ph_error *err)
{
    *out_row = (struct ph_mailbox_row){.user = user, .name = name};
    *out_exists = true;
    if (!ph_id_is_set(user)) {
        return ph_fail(err, PH_EINVALID, "a mailbox must have an owner");
    }
    uint64_t ticket;
    bool is_known = ph_path_cache_get(mailboxes->paths, out_row, &ticket);
    if (is_known && !is_now) {
        return PH_OK;
    }
    const struct ph_mailbox_row known = *out_row;
    int result = ph_store_mailbox_get(mailboxes->db, out_row, err);
    if (is_known && (result != PH_OK || !ph_uuid_eq(&known.id, &out_row->id))) {
        ph_path_cache_drop(mailboxes->paths, &known);
    } else if (result == PH_OK && !is_known) {
        ph_path_cache_put(mailboxes->paths, out_row, ticket);
    }
    if (result == PH_ENOTFOUND && ph_mailbox_name_is_inbox(name)) {
        ph_mailbox_row_new(mailboxes, user, name, out_row);
        *out_exists = false;
        result = PH_OK;
    }
    return result == PH_ENOTFOUND ? not_found(mailboxes, user, name, err) : result;
}

static int find(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name, bool is_now,
                struct ph_mailbox_row *out_row, bool *out_exists, struct ph_error *err)
{
    PH_TRY(resolve(mailboxes, user, name, is_now, out_row, out_exists, err));
    ph_change_log_note_owner(mailboxes, &out_row->id, user);
    return PH_OK;
}

int ph_mailbox_find(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                    struct ph_mailbox_row *out_row, bool *out_exists, struct ph_error *err)
{
    return find(mailboxes, user, name, false, out_row, out_exists, err);
}

int ph_mailbox_find_now(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                        struct ph_mailbox_row *out_row, bool *out_exists, struct ph_error *err)
{
    bool is_now = !mailboxes->caps.sees_all_changes && !ph_mailbox_name_is_inbox(name);
    return find(mailboxes, user, name, is_now, out_row, out_exists, err);
}
