/* SPDX-License-Identifier: Apache-2.0 */
/* `shared-mailbox create`: an account without a password, in which a group works. A repeated command adds what is missing. */
#include "account/domain_settings.h"
#include "account/mapping/groups.h"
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
    struct ph_bytes identifier; /* for the ACL */
    struct ph_bytes term;       /* for the rule */
};

static int find_grantee(struct ph_operation *op, struct ph_bytes address, struct grantee *out_grantee)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_bytes name = {0};
    PH_TRY(ph_op_user_name(op, "group", &name));
    PH_TRY(ph_domains_check_together(accounts, address, name, op->err));
    const char *text = ph_arena_strdup(&op->arena, name);
    if (ph_bytes_eq(name, address)) {
        return ph_fail(op->err, PH_EINVALID, "the shared mailbox and its group need different addresses");
    }
    int result = ph_user_check(accounts, name, op->err);
    if (result == PH_OK) {
        *out_grantee = (struct grantee){name, ph_term_account(accounts, name, &op->arena)};
        return PH_OK;
    }
    *out_grantee = (struct grantee){ph_bytes_str(ph_arena_printf(&op->arena, PH_ACL_GROUP "%s", text)),
                                    ph_bytes_str(ph_arena_printf(&op->arena, "g:%s", text))};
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
    struct ph_user_row row = {.name = address};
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
    return ph_account_state_set(ph_accounts_states(accounts), PH_ACCOUNT_SHARED, address, PH_BYTES("1"),
                                op->err);
}

static int provide_account(struct ph_operation *op, struct ph_bytes address)
{
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    /* Another server may have created or removed it less than a poll ago. */
    int result = ph_mailboxes_caps(op->admin->mailboxes)->sees_all_changes
                     ? PH_OK
                     : ph_account_states_poll(states, op->err);
    result = result == PH_OK ? ph_account_check_not_moving(states, address, op->err) : result;
    result = result == PH_OK ? ph_user_check(op->admin->accounts, address, op->err) : result;
    if (result == PH_OK && !ph_account_state_get(states, PH_ACCOUNT_SHARED, address, NULL, NULL)) {
        return ph_fail(op->err, PH_ECONFLICT,
                       "%.160s is an ordinary user: share their mailboxes with `mailbox grant`",
                       ph_arena_strdup(&op->arena, address));
    }
    return result == PH_ENOTFOUND
               ? ph_op_adding(op, address, op->admin->adds_unclaimed_users, add_account, NULL)
               : result;
}

static int create_mailboxes(struct ph_operation *op, struct ph_bytes address)
{
    static const char *const usual[] = {"Drafts", "Junk", "Sent", "Trash"};
    struct ph_mailboxes *mailboxes = op->admin->mailboxes;
    struct ph_mailbox inbox;
    int result = ph_mailbox_open_made(mailboxes, &administrator, address, PH_BYTES("INBOX"), &op->arena,
                                      &inbox, op->err);
    if (result == PH_OK && ph_defaults_count(mailboxes) > 0) {
        ph_defaults_apply(mailboxes, address);
        return PH_OK;
    }
    for (size_t i = 0; result == PH_OK && i < sizeof usual / sizeof usual[0]; i++) {
        result = ph_mailbox_create(mailboxes, &administrator, address, ph_bytes_str(usual[i]), op->err);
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

static int grant_mailboxes(struct ph_operation *op, struct ph_bytes address, struct ph_bytes identifier)
{
    struct names names = {.arena = &op->arena};
    int result = ph_mailbox_list(op->admin->mailboxes, &administrator, address, add_name, &names, op->err);
    for (size_t i = 0; result == PH_OK && i < names.list.count; i++) {
        result = ph_acl_set(op->admin->mailboxes, &administrator, address, names.list.items[i], identifier,
                            PH_ACL_ADD, PH_RIGHTS_ALL & ~(unsigned)PH_RIGHT_ADMINISTER, op->err);
    }
    ph_array_fini(&names.list);
    return result;
}

int ph_op_shared_mailbox_create(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_bytes address = {0};
    struct grantee grantee = {0};
    if (ph_mailboxes_caps(op->admin->mailboxes)->acl_is_read_only) {
        return ph_fail(op->err, PH_EINVALID,
                       "in a keyspace shared with James, share mailboxes through James");
    }
    PH_TRY(ph_op_user_name(op, "address", &address));
    PH_TRY(find_grantee(op, address, &grantee));
    PH_TRY(provide_account(op, address));
    PH_TRY(create_mailboxes(op, address));
    PH_TRY(grant_mailboxes(op, address, grantee.identifier));
    struct ph_rule rule = {.subject = ph_term_account(accounts, address, &op->arena),
                           .key = grantee.term,
                           .value = PH_BYTES(PH_RULE_YES)};
    const struct ph_rule_job job = {op->admin, &op->arena, op->err};
    PH_TRY(ph_rule_claim(&job, ph_rule_type_of(PH_RULE_SEND_AS), &rule, ph_op_author(op->request)));
    return ph_rule_set(accounts, PH_RULE_SEND_AS, &rule, op->err);
}
