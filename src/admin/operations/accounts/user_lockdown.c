/* SPDX-License-Identifier: Apache-2.0 */
/* `user lockdown`: ends everything through which a thief could keep access to an account. */
#include "admin/operations/accounts/departure-private.h"
#include "base/local.h"
#include "mailbox/user/scripts.h"

/* A thief hides replies and security alerts with rules that look like the user's own. */
static int warn_of_filters(struct ph_operation *op, struct ph_id user)
{
    struct ph_active_script active = {0};
    PH_TRY(ph_op_flag(op, "dry-run") ? PH_OK
                                     : ph_scripts_active(op->admin->mailboxes, user, &active, op->err));
    if (active.exists) {
        ph_op_warn(op, ph_arena_printf(
                           &op->arena,
                           "a Sieve script stays active, and can discard or hide mail: review `sieve get %s`",
                           ph_op_address_text(op, user)));
    }
    return PH_OK;
}

int ph_op_user_lockdown(struct ph_operation *op)
{
    struct ph_id user = {0};
    int result = ph_departure_find_user(op, &user);
    result = result == PH_OK ? ph_departure_end_access(op, user, PH_ACCOUNT_LOCKDOWN, "") : result;
    result = result == PH_OK ? warn_of_filters(op, user) : result;
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    struct ph_bytes factor = {0};
    if (json_array_size(json_object_get(op->result, "forwards")) > 0) {
        ph_departure_warn_of_lost_forward(op, user);
    }
    if (result == PH_OK &&
        ph_account_state_get(states, PH_ACCOUNT_SECOND_FACTOR, user.text, &op->arena, &factor) &&
        ph_bytes_starts(factor, PH_BYTES("totp"))) {
        ph_op_warn(op,
                   "the authenticator app stays: if the thief may have added it, run `second-factor reset`");
    }
    ph_departure_put_notice(
        op,
        "The user is suspended. Set a new password, and review `user show` and `queue list --user`, before `user resume`. "
        "Client certificates and OIDC tokens issued until now stay invalid. End the user's sessions at the OIDC provider, or they get new tokens.");
    return result;
}
