/* SPDX-License-Identifier: Apache-2.0 */
/* Who else may do what with a user's mailboxes. */
#include "account/account_state.h"
#include "account/domain_settings.h"
#include "account/old_names.h"
#include "account/user_name.h"
#include "admin/operations/accounts/access.h"
#include "admin/operations/functions.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/group_rights.h"

static const struct ph_access administrator = {.is_administrator = true};

int ph_op_mailbox_rights(struct ph_operation *op)
{
    struct ph_id user;
    struct ph_bytes name;
    struct ph_acl_entry *entries;
    size_t count = 0;
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = ph_op_mailbox_name(op, "name", NULL, &name);
    }
    if (result == PH_OK) {
        result = ph_acl_get(op->admin->mailboxes, &administrator, user, name, &op->arena, &entries, &count,
                            op->err);
    }
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        char rights[PH_RIGHTS_TEXT_MAX];
        ph_rights_format(entries[i].rights, false, rights);
        result = ph_op_item(
            op, json_pack("{s:o, s:s}", "identifier", ph_op_string(entries[i].identifier), "rights", rights));
    }
    return result;
}

static int change(struct ph_operation *op, enum ph_acl_how how, bool is_copy)
{
    struct ph_id user = {0};
    struct ph_bytes name = {0};
    struct ph_bytes identifier = {0};
    struct ph_bytes letters = {0};
    unsigned rights = 0;
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = ph_op_mailbox_name(op, "name", NULL, &name);
    }
    if (result == PH_OK) {
        result = ph_op_text(op, "identifier", &identifier);
    }
    if (result == PH_OK) {
        result = ph_op_text_or(op, "rights", PH_BYTES("lrswipkxtea"), &letters);
    }
    if (result == PH_OK && !ph_rights_parse(letters, &rights)) {
        result = ph_fail(op->err, PH_EINVALID, "rights: expected letters from lrswipkxtea, found \"%.*s\"",
                         (int)(letters.len > 60 ? 60 : letters.len), (const char *)letters.ptr);
    }
    PH_TRY(result);
    const struct ph_access access = {.is_administrator = true, .is_copy = is_copy};
    PH_TRY(ph_acl_set(op->admin->mailboxes, &access, user, name, identifier, how, rights, op->err));
    const bool is_group = ph_acl_is_group(identifier, &identifier);
    if (how != PH_ACL_REMOVE || ph_bytes_starts(identifier, PH_BYTES("-")) ||
        ph_user_canonical(op->admin->accounts, identifier, &op->arena, &identifier, NULL) != PH_OK) {
        return PH_OK;
    }
    PH_TRY(ph_user_follow_rename(op->admin->accounts, &identifier, &op->arena, op->err));
    if (ph_domain_of(identifier).len > 0 && ph_recipient_is_missing(op->admin->accounts, '\0', identifier)) {
        ph_op_warn(op, "no user or group has this address: `mailbox rights` lists who has access");
    }
    if ((rights & PH_RIGHT_READ) != 0) {
        /* An ACL names no alias, so revoking by one leaves the rights of its user. */
        const struct ph_id owner =
            is_group ? PH_NO_ID
                     : ph_recipient_owner(op->admin->accounts, op->admin->subaddress_separator, identifier,
                                          &op->arena);
        ph_op_warn_of_remaining_access(op, user, ph_id_is_set(owner) ? ph_op_address(op, owner) : identifier,
                                       name);
    }
    return PH_OK;
}

int ph_op_mailbox_grant(struct ph_operation *op)
{
    return change(op, PH_ACL_ADD, ph_op_flag(op, "restores"));
}

int ph_op_mailbox_revoke(struct ph_operation *op)
{
    return change(op, PH_ACL_REMOVE, false);
}
