/* SPDX-License-Identifier: Apache-2.0 */
/* `user remove`. Its result lists what was removed with the user. */
#include "account/directory/directory.h"
#include "account/holds.h"
#include "account/withdrawn.h"
#include "admin/account/interrupted.h"
#include "admin/account/name_claim.h"
#include "admin/account/rule_cleanup.h"
#include "admin/operations/accounts/access.h"
#include "admin/operations/accounts/departure-private.h"
#include "admin/operations/policy/journal_address.h"
#include "admin/operations/policy/rules.h"
#include "auth/credential/valid_after.h"
#include "base/local.h"
#include "store/account/user.h"

/* The next lookup of the entry creates a new account, which is not suspended unless the entry is locked down. */
static void warn_of_entry(struct ph_operation *op, struct ph_bytes address)
{
    struct ph_directory_report report = {0};
    struct ph_error ignored = {0};
    if (ph_directory_client(op->admin->accounts) != NULL &&
        ph_directory_describe(op->admin->accounts, address, &op->arena, &report, &ignored) == PH_OK &&
        report.is_used && report.user.id.len > 0 && !report.user.is_disabled &&
        !ph_valid_after_bars(op->admin->accounts, report.user.id)) {
        ph_op_warn(
            op,
            "the directory entry can still log in, and then gets a new, empty account: disable or delete it");
    }
}

/* An interrupted removal may have deleted the user's row already, and given the address its next id. */
static int find_user(struct ph_operation *op, struct ph_bytes address, struct ph_id *out_user)
{
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    const struct ph_address_row row = ph_address_row(states, address);
    *out_user = ph_op_id_of(op, address);
    if (ph_account_state_get(states, PH_ACCOUNT_REMOVING, out_user->text, NULL, NULL)) {
        return PH_OK;
    }
    if (ph_id_is_set(row.previous) && !ph_id_is_current(states, row.previous) &&
        ph_store_user_check(op->admin->db, row.id, NULL) == PH_ENOTFOUND &&
        (ph_account_state_get(states, PH_ACCOUNT_REMOVING, row.previous.text, NULL, NULL) ||
         (ph_account_has_ended(op->admin, row.previous) &&
          ph_store_user_check(op->admin->db, row.previous, NULL) == PH_OK))) {
        *out_user = row.previous;
        return PH_OK;
    }
    const int result = ph_op_find_same_user(op, address, out_user);
    op->user = PH_NO_ID; /* this command is the one that ends it */
    return result;
}

/* Removes the rules of the addresses in the result's member LIST that have lost their last target. */
static int forget_empty(struct ph_operation *op, const char *list)
{
    const json_t *addresses = ph_op_flag(op, "dry-run") ? NULL : json_object_get(op->result, list);
    for (size_t i = 0; i < json_array_size(addresses); i++) {
        PH_TRY(ph_op_forget_rules(op, ph_rules_forget_group,
                                  ph_bytes_str(json_string_value(json_array_get(addresses, i)))));
    }
    return PH_OK;
}

static int remove_user(struct ph_operation *op, struct ph_bytes address)
{
    struct ph_account_job job = ph_op_account_job(op, PH_NO_ID);
    PH_TRY(job.is_dry_run ? PH_OK : ph_interrupted_settle_name(&job, address));
    PH_TRY(find_user(op, address, &job.user));
    const struct ph_id user = job.user;
    PH_TRY(ph_holds_check_free_everywhere(op->admin->accounts, user, op->err));
    const bool is_current = ph_user_is_current(op->admin->accounts, user);
    PH_TRY(is_current ? ph_op_journal_check_caller(op, address) : PH_OK);
    PH_TRY(is_current ? ph_departure_check_postmaster(op, user) : PH_OK);
    PH_TRY(is_current ? ph_departure_check_journal(op, user) : PH_OK);
    PH_TRY(ph_op_hold_mail(op, user, "scheduled"));
    const size_t members = json_object_size(op->result);
    PH_LOCAL(ph_withdrawn_end_cause)
    const struct ph_withdrawal_cause outer = ph_withdrawn_begin_cause((struct ph_withdrawal_cause){user});
    PH_TRY(is_current ? ph_op_end_other_names(op, user) : PH_OK);
    PH_TRY(ph_account_remove(&job, op->result));
    if (job.is_dry_run || json_object_size(op->result) > members) {
        ph_departure_put_notice(op, "Removed with the user and their mail:");
    }
    warn_of_entry(op, address);
    PH_TRY(forget_empty(op, "groups"));
    return forget_empty(op, "aliases");
}

int ph_op_user_remove(struct ph_operation *op)
{
    struct ph_bytes address = {0};
    struct ph_name_claim *claim = NULL;
    int result = ph_op_user_name(op, "user", &address);
    if (result == PH_OK && !ph_op_flag(op, "dry-run")) {
        result = ph_name_claim_take(op->admin, &address, 1, PH_CLAIM_EVERYWHERE, &claim, op->err);
    }
    return ph_name_claim_release(&claim, result == PH_OK ? remove_user(op, address) : result);
}
