/* SPDX-License-Identifier: Apache-2.0 */
/* `user lockdown` starts an epoch of a stolen account (account/epoch.h), and `user review` approves what is to act in it. */
#include "admin/account/held_items.h"
#include "admin/operations/accounts/departure-private.h"
#include "admin/operations/accounts/rename_changes.h"
#include "auth/credential/second_factor.h"
#include "base/local.h"

static void warn_of_unheld_shares(struct ph_operation *op, struct ph_id user)
{
    struct ph_error cause = {0};
    const char *shares = "";
    if (ph_unheld_shares_describe(op->admin, user, &op->arena, &shares, &cause) != PH_OK) {
        ph_op_warn(op, ph_arena_printf(&op->arena, "cannot list the shares that the user may have made: %s",
                                       cause.text));
    } else if (shares[0] != '\0') {
        ph_op_warn(
            op, ph_arena_printf(&op->arena,
                                "the user may have made these shares, which stay until `mailbox revoke`: %s",
                                shares));
    }
}

int ph_op_user_lockdown(struct ph_operation *op)
{
    struct ph_id user = {0};
    int result = ph_departure_find_user(op, &user);
    result = result == PH_OK ? ph_departure_end_access(op, user, PH_ACCOUNT_LOCKDOWN, "") : result;
    if (json_array_size(json_object_get(op->result, "forwards")) > 0) {
        ph_departure_warn_of_lost_forward(op, user);
    }
    if (result == PH_OK) {
        warn_of_unheld_shares(op, user);
    }
    ph_departure_put_notice(
        op,
        "The user is suspended. Set a new password, and check `user review` and `queue list --user`, before `user resume`. "
        "Client certificates and OIDC tokens issued until now stay invalid. End the user's sessions at the OIDC provider, or they get new tokens.");
    return result;
}

static bool selects(struct ph_bytes keep, int kind)
{
    return ph_bytes_eq(keep, PH_BYTES("all")) || ph_bytes_eq(keep, ph_bytes_str(ph_record_kind(kind)->name));
}

static void put_item(struct ph_operation *op, bool is_kept, int kind, struct ph_bytes name)
{
    json_array_append_new(
        json_object_get(op->result, is_kept ? "kept" : "held"),
        json_pack("{s:s, s:o}", "kind", ph_record_kind(kind)->name, "name", ph_op_string(name)));
}

static int check_kind(struct ph_operation *op, struct ph_bytes keep)
{
    bool is_known = keep.len == 0;
    for (size_t i = 0; i < ph_record_kind_count; i++) {
        is_known = is_known || selects(keep, ph_record_kinds[i].id);
    }
    return is_known ? PH_OK
                    : ph_fail(op->err, PH_EINVALID,
                              "--keep: expected all or a kind that `user review` lists, found \"%.60s\"",
                              ph_arena_strdup(&op->arena, keep));
}

int ph_op_user_review(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_id user = {0};
    struct ph_bytes keep = {0};
    struct ph_held_items held = {0};
    bool has_factor = false;
    PH_TRY(ph_op_text_or(op, "keep", PH_BYTES(""), &keep));
    PH_TRY(check_kind(op, keep));
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(ph_op_settled_user(op, &user));
    PH_TRY(ph_held_items_list(op->admin, user, &op->arena, &held, op->err));
    json_object_update_new(op->result, json_pack("{s:[], s:[]}", "held", "kept"));
    const bool keeps_factor = selects(keep, PH_ACCOUNT_SECOND_FACTOR);
    PH_TRY(ph_second_factor_review(accounts, user, keeps_factor, &has_factor, op->err));
    if (has_factor) {
        put_item(op, keeps_factor, PH_ACCOUNT_SECOND_FACTOR, PH_BYTES("authenticator app"));
    }
    for (size_t i = 0; i < held.count; i++) {
        const struct ph_held_item *one = &held.items[i];
        const bool is_kept = selects(keep, one->kind);
        if (is_kept) {
            PH_TRY(ph_held_item_approve(op->admin, user, one, op->err));
        }
        put_item(op, is_kept, one->kind, one->name);
    }
    ph_op_add_notice(op, held.count == 0 && !has_factor ? "Nothing is held." : NULL);
    return PH_OK;
}
