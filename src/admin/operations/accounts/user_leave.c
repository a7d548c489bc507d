/* SPDX-License-Identifier: Apache-2.0 */
/* `user leave`: the user keeps their mail and loses all access. New mail is forwarded or refused. */
#include "account/address.h"
#include "account/directory/directory.h"
#include "account/mapping/references.h"
#include "account/user_name.h"
#include "admin/account/journals.h"
#include "admin/operations/accounts/departure-private.h"
#include "admin/operations/accounts/missing_target.h"
#include "admin/operations/policy/journal_address.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"

/* An alias with several targets keeps the leaver, and cannot be taken out of a group without its other targets. */
static int warn_of_shared_aliases(struct ph_operation *op, struct ph_id user)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_reference *alias = NULL;
    PH_TRY(
        ph_references_find_all(accounts, user, op->admin->subaddress_separator, &op->arena, &alias, op->err));
    for (; alias != NULL; alias = alias->next) {
        struct ph_reference *other = NULL;
        unsigned targets = 0;
        PH_TRY(ph_references_count_targets(accounts, &alias->mapping, &targets, op->err));
        PH_TRY(targets > 1
                   ? ph_references_find_exact(accounts, alias->mapping.source_id, &op->arena, &other, op->err)
                   : PH_OK);
        while (other != NULL && other->mapping.type == PH_MAPPING_ALIAS) {
            other = other->next;
        }
        if (other != NULL) {
            ph_op_warn(
                op,
                ph_arena_printf(
                    &op->arena,
                    "the forward also gets the mail of a group or a colleague through an alias: run `alias remove %s %s`",
                    ph_arena_strdup(&op->arena, alias->mapping.source),
                    ph_arena_strdup(&op->arena, alias->mapping.target)));
        }
    }
    return PH_OK;
}

static int check_forward(struct ph_operation *op, struct ph_id user, struct ph_mapping *forward)
{
    struct ph_targets targets;
    PH_TRY(ph_address_canonical(forward->target, &op->arena, &forward->target, op->err));
    if (ph_bytes_eq(forward->target, forward->source) ||
        ph_departure_is_only_recipient(op, ph_arena_strdup(&op->arena, forward->target), user)) {
        return ph_fail(op->err, PH_EINVALID, "--forward: expected another address than the user's");
    }
    PH_TRY(ph_mapping_check(op->admin->accounts, forward, op->err));
    const int result = ph_op_check_target(op, forward);
    PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    if (result == PH_ENOTFOUND ||
        ph_recipient_expand(op->admin->accounts, op->admin->subaddress_separator, forward->target, &op->arena,
                            &targets, op->err) == PH_ENOTFOUND) {
        return ph_fail(op->err, PH_EINVALID, "--forward: %.120s does not receive mail",
                       ph_arena_strdup(&op->arena, forward->target));
    }
    return PH_OK;
}

static bool gets_journal(struct ph_operation *op, struct ph_id user)
{
    for (const struct ph_journal *journal = ph_journals_list(op); journal != NULL; journal = journal->next) {
        if (ph_bytes_eq(journal->address, ph_op_address(op, user)) ||
            (journal->result == PH_OK && ph_id_eq(journal->targets.owner, user))) {
            return true;
        }
    }
    return false;
}

/* The mailbox is closed last: until the forward is there, it takes the mail that would otherwise be refused. */
int ph_op_user_leave(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_id user = {0};
    struct ph_mapping forward = {.type = PH_MAPPING_FORWARD};
    const bool has_forward = json_object_get(op->request->arguments, "forward") != NULL;
    const bool is_real = !ph_op_flag(op, "dry-run");
    PH_TRY(ph_departure_find_user(op, &user));
    int result = ph_op_check_site_suspension(op, user);
    result = result == PH_OK ? ph_op_journal_check_caller(op, ph_op_address(op, user)) : result;
    forward.source = ph_user_address(accounts, user, &op->arena);
    /* A user of James without a domain has forwards under their address in the default domain. */
    forward.source_id = ph_bytes_eq(forward.source, ph_op_address(op, user)) ? user : PH_NO_ID;
    result = result == PH_OK && has_forward ? ph_op_text(op, "forward", &forward.target) : result;
    if (result == PH_OK) {
        result = has_forward ? check_forward(op, user, &forward) : ph_departure_check_duties(op, user);
    }
    bool is_in_directory = false;
    if (result == PH_OK && has_forward &&
        ph_user_is_in_directory(accounts, user, &is_in_directory, op->err) == PH_OK && is_in_directory &&
        ph_user_check_current(accounts, ph_op_address(op, user), NULL) != PH_ENOTFOUND) {
        ph_op_warn(op,
                   "remove the user from their groups in the directory, or the forward gets that mail too");
    }
    if (result == PH_OK && has_forward && gets_journal(op, user)) {
        ph_op_warn(op, "the user gets a journal, so the forward gets it too: see `policy list`");
    }
    result = result == PH_OK ? ph_departure_end_access(op, user, PH_ACCOUNT_LEAVE, "scheduled") : result;
    result = result == PH_OK ? ph_departure_forget_empty(op, "groups") : result;
    result = result == PH_OK && has_forward ? warn_of_shared_aliases(op, user) : result;
    result = result == PH_OK && is_real && has_forward ? ph_mapping_add(accounts, &forward, op->err) : result;
    ph_departure_warn_of_empty_groups(op);
    ph_departure_warn_of_lost_forwards(op);
    if (result == PH_OK && is_real) {
        result = ph_account_state_set(ph_accounts_states(accounts), PH_ACCOUNT_CLOSED, user.text,
                                      PH_BYTES("1"), op->err);
    }
    ph_departure_put_notice(
        op, ph_arena_printf(
                &op->arena,
                "The user is suspended and keeps their mail. New mail for the address and its aliases %s%s.",
                has_forward ? "goes to " : "is refused", ph_arena_strdup(&op->arena, forward.target)));
    return result;
}
