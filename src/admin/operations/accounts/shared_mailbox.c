/* SPDX-License-Identifier: Apache-2.0 */
/* `shared-mailbox create` and `revoke`: an account without a password, in which a group works. A repeated command does what is missing. */
#include "account/domain_settings.h"
#include "account/mapping/groups.h"
#include "account/old_names.h"
#include "admin/account/withdrawn.h"
#include "admin/operations/accounts/access.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/permission.h"
#include "admin/operations/policy/binding.h"
#include "auth/password/foreign_hash.h"
#include "auth/password/user_import.h"
#include "base/array.h"
#include "base/local.h"
#include "delivery/policy/rules.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/tree/defaults.h"
#include "mailbox/tree/manage.h"

static const struct ph_access administrator = {.is_administrator = true};

struct grantee {
    struct ph_bytes identifier; /* for the ACL, with the id */
    struct ph_bytes term;       /* for the rule */
};

/* PH_ENOTFOUND: NAME is no user and has no members; OUT_GRANTEE is then that of a group. */
static int find_grantee(struct ph_operation *op, struct ph_bytes address, struct ph_bytes name,
                        struct grantee *out_grantee)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const char *text = ph_arena_strdup(&op->arena, name);
    if (ph_bytes_eq(name, address)) {
        return ph_fail(op->err, PH_EINVALID, "the shared mailbox and its group need different addresses");
    }
    struct ph_id user = {0};
    int result = ph_user_find(accounts, name, &op->arena, &user, op->err);
    if (result == PH_OK) {
        *out_grantee = (struct grantee){user.text, ph_term_account(user, &op->arena)};
        return PH_OK;
    }
    const struct ph_id group = ph_op_id_of(op, name);
    *out_grantee = (struct grantee){
        ph_bytes_str(ph_arena_printf(&op->arena, PH_ACL_GROUP "%s", ph_arena_strdup(&op->arena, group.text))),
        ph_term_group(group, &op->arena)};
    result = result == PH_ENOTFOUND ? ph_group_check(accounts, name, op->err) : result;
    return result == PH_ENOTFOUND
               ? ph_fail(op->err, result, "%.160s is neither a user nor a group with members", text)
               : result;
}

static int add_account(struct ph_operation *op, struct ph_bytes address, void *ctx)
{
    (void)ctx;
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_credential_text none = {.password = PH_BYTES(PH_FOREIGN_HASH_NONE)};
    struct ph_user_row row = {.id = ph_op_id_of(op, address)};
    struct ph_bytes plain;
    /* A local account would hide an alias or a group of the directory. */
    const int result = ph_group_check(accounts, address, op->err);
    if (result == PH_OK) {
        return ph_fail(op->err, PH_ECONFLICT, "%.160s is already an alias or a group",
                       ph_arena_strdup(&op->arena, address));
    }
    PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    PH_TRY(ph_credential_parse(accounts, &none, &op->arena, &row, &plain, op->err));
    PH_TRY(ph_user_add_row(accounts, &row, op->err));
    ph_op_warn(op, ph_op_inheritance_warning(op, address));
    return ph_account_state_set(ph_accounts_states(accounts), PH_ACCOUNT_SHARED, row.id.text, PH_BYTES("1"),
                                op->err);
}

/* PH_ENOTFOUND: no account has ADDRESS. */
static int check_shared(struct ph_operation *op, struct ph_bytes address, struct ph_id *out_user)
{
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    /* Another server may have created or removed it less than a poll ago. */
    int result = ph_mailboxes_caps(op->admin->mailboxes)->sees_all_changes
                     ? PH_OK
                     : ph_account_states_poll(states, op->err);
    result = result == PH_OK ? ph_op_find_user(op, address, out_user) : result;
    if (result == PH_OK && !ph_account_state_get(states, PH_ACCOUNT_SHARED, out_user->text, NULL, NULL)) {
        return ph_fail(
            op->err, PH_ECONFLICT,
            "%.160s is an ordinary user: share their mailboxes with `mailbox grant`, and end that with `mailbox revoke`",
            ph_arena_strdup(&op->arena, address));
    }
    return result;
}

static int create_mailboxes(struct ph_operation *op, struct ph_id user)
{
    static const char *const usual[] = {"Drafts", "Junk", "Sent", "Trash"};
    struct ph_mailboxes *mailboxes = op->admin->mailboxes;
    struct ph_mailbox inbox;
    int result =
        ph_mailbox_open_made(mailboxes, &administrator, user, PH_BYTES("INBOX"), &op->arena, &inbox, op->err);
    if (result == PH_OK && ph_defaults_count(mailboxes) > 0) {
        ph_defaults_apply(mailboxes, user);
        return PH_OK;
    }
    for (size_t i = 0; result == PH_OK && i < sizeof usual / sizeof usual[0]; i++) {
        result = ph_mailbox_create(mailboxes, &administrator, user, ph_bytes_str(usual[i]), op->err);
        result = result == PH_ECONFLICT ? PH_OK : result;
    }
    return result;
}

struct names {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_bytes) list;
};

static int add_name(const struct ph_mailbox *mailbox, void *ctx)
{
    struct names *names = ctx;
    ph_array_push(&names->list, ph_arena_bytes(names->arena, mailbox->name));
    return PH_OK;
}

/* Sets *OUT_HAD_RIGHTS if IDENTIFIER has an entry in the ACL of the mailbox NAME. */
static int find_entry(struct ph_operation *op, struct ph_id user, struct ph_bytes name,
                      struct ph_bytes identifier, bool *out_had_rights)
{
    struct ph_acl_entry *entries = NULL;
    size_t count = 0;
    PH_TRY(
        ph_acl_get(op->admin->mailboxes, &administrator, user, name, &op->arena, &entries, &count, op->err));
    for (size_t i = 0; i < count; i++) {
        *out_had_rights = *out_had_rights || ph_bytes_eq(entries[i].stored, identifier);
    }
    return PH_OK;
}

/* Grants the rights on every mailbox, or with OUT_HAD_RIGHTS revokes all. */
static int change_mailboxes(struct ph_operation *op, struct ph_id user, struct ph_bytes identifier,
                            bool *out_had_rights)
{
    const bool revokes = out_had_rights != NULL;
    struct names names = {.arena = &op->arena};
    int result = ph_mailbox_list(op->admin->mailboxes, &administrator, user, add_name, &names, op->err);
    for (size_t i = 0; result == PH_OK && i < names.list.count; i++) {
        result = revokes ? find_entry(op, user, names.list.items[i], identifier, out_had_rights) : PH_OK;
        if (result == PH_OK) {
            result =
                ph_acl_set_stored(op->admin->mailboxes, &administrator, user, names.list.items[i], identifier,
                                  revokes ? PH_ACL_REMOVE : PH_ACL_ADD,
                                  PH_RIGHTS_ALL & ~(revokes ? 0U : (unsigned)PH_RIGHT_ADMINISTER), op->err);
        }
    }
    ph_array_fini(&names.list);
    return result;
}

static int read_names(struct ph_operation *op, struct ph_bytes *out_address, struct ph_bytes *out_name)
{
    if (ph_mailboxes_caps(op->admin->mailboxes)->acl_is_read_only) {
        return ph_fail(op->err, PH_EINVALID,
                       "in a keyspace shared with James, share mailboxes through James");
    }
    PH_TRY(ph_op_user_name(op, "address", out_address));
    return json_object_get(op->request->arguments, "group") == NULL ? PH_OK
                                                                    : ph_op_user_name(op, "group", out_name);
}

int ph_op_shared_mailbox_create(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_bytes address = {0};
    struct ph_bytes name = {0};
    struct ph_id user = {0};
    struct grantee grantee = {0};
    PH_TRY(read_names(op, &address, &name));
    if (name.len > 0) {
        PH_TRY(ph_domains_check_together(accounts, address, name, op->err));
        PH_TRY(find_grantee(op, address, name, &grantee));
    }
    const int result = check_shared(op, address, &user);
    PH_TRY(result == PH_ENOTFOUND ? ph_op_adding(op, address, false, add_account, NULL) : result);
    user = result == PH_OK ? user : ph_op_id_of(op, address);
    PH_TRY(create_mailboxes(op, user));
    if (name.len == 0) {
        return PH_OK;
    }
    PH_TRY(change_mailboxes(op, user, grantee.identifier, NULL));
    struct ph_rule rule = {
        .subject = ph_term_account(user, &op->arena), .key = grantee.term, .value = PH_BYTES(PH_RULE_YES)};
    const struct ph_rule_job job = {op->admin, &op->arena, op->err};
    PH_TRY(ph_rule_claim(&job, ph_rule_type_of(PH_RULE_SEND_AS), &rule, ph_op_author(op->request)));
    return ph_rule_make(accounts, PH_RULE_SEND_AS, &rule, op->err);
}

int ph_op_shared_mailbox_revoke(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_bytes address = {0};
    struct ph_bytes name = {0};
    struct ph_id user = {0};
    struct grantee grantee = {0};
    PH_TRY(read_names(op, &address, &name));
    PH_TRY(check_shared(op, address, &user));
    PH_TRY(ph_user_follow_rename(accounts, &name, &op->arena, op->err));
    const int result = find_grantee(op, address, name, &grantee);
    PH_TRY(result == PH_ENOTFOUND
               ? PH_OK
               : result); /* a group of the directory or of James keeps its rights without members */
    const struct ph_rule rule = {ph_term_account(user, &op->arena), grantee.term, PH_BYTES("")};
    bool had_access = ph_rule_get(accounts, PH_RULE_SEND_AS, rule.subject, rule.key, &op->arena).len > 0;
    if (had_access) {
        PH_TRY(ph_rule_change(&(struct ph_rule_job){op->admin, &op->arena, op->err}, PH_RULE_SEND_AS, &rule));
    }
    PH_TRY(change_mailboxes(op, user, grantee.identifier, &had_access));
    if (!had_access) {
        return ph_fail(op->err, PH_ENOTFOUND,
                       "the mailbox is not shared with %.100s directly: `user show` lists who has access",
                       ph_arena_strdup(&op->arena, name));
    }
    ph_op_warn_of_remaining_access(op, user, name, PH_BYTES(""));
    return PH_OK;
}
