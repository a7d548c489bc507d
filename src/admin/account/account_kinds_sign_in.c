/* SPDX-License-Identifier: Apache-2.0 */
/* An account's role and second factor. Both are stored under its key, so a rename does not touch them. */
#include "admin/account/account_kind-private.h"
#include "admin/operations/accounts/administrators.h"
#include "auth/credential/second_factor.h"

/* ---- Role ---- */

static int list_role(struct ph_kind_run *run)
{
    struct ph_role role;
    const bool has_role = ph_role_get(run->admin->accounts, run->user, run->arena, &role);
    if (run->event == PH_ACCOUNT_SHOW) {
        return ph_kind_put(run, has_role ? ph_role_item(&role, run->arena) : json_null());
    }
    return has_role ? json_array_append_new(run->value, ph_role_item(&role, run->arena)) : PH_OK;
}

static int remove_role(struct ph_kind_run *run)
{
    struct ph_role role;
    const int result = ph_account_learn_changes(run->admin, run->err);
    return result == PH_OK && ph_role_get(run->admin->accounts, run->user, run->arena, &role)
               ? ph_role_set(run->admin->accounts, run->user, NULL, run->err)
               : result;
}

const struct ph_account_kind ph_kind_role = {"administrator", "annotation",
                                             PH_ACCOUNT_SHOW | PH_ACCOUNT_REMOVE | PH_ACCOUNT_LEAVE |
                                                 PH_ACCOUNT_LOCKDOWN,
                                             .list = list_role, .remove = remove_role};

/* ---- Second factor ---- */

static int list_second_factor(struct ph_kind_run *run)
{
    const enum ph_second_factor factor = ph_second_factor_of(run->admin->accounts, run->user);
    return ph_kind_put(run, json_string(ph_second_factor_name(factor)));
}

static int remove_second_factor(struct ph_kind_run *run)
{
    return ph_second_factor_purge(run->admin->accounts, run->user, run->err);
}

/* The secret is a credential, and is not restored. The factor stays on without it, so the password alone opens nothing. */
static int restore_second_factor(struct ph_kind_run *run, const json_t *value)
{
    for (enum ph_second_factor factor = PH_SECOND_FACTOR_TOTP; factor <= PH_SECOND_FACTOR_OIDC; factor++) {
        if (ph_bytes_eq(ph_kind_text(value), ph_bytes_str(ph_second_factor_name(factor)))) {
            return ph_second_factor_set(run->admin->accounts, run->user, factor, run->err);
        }
    }
    return PH_OK;
}

/* It goes when the user is gone, so that an interrupted removal leaves no account that the password alone opens. */
const struct ph_account_kind ph_kind_second_factor = {"second_factor",
                                                      "annotation",
                                                      PH_ACCOUNT_SHOW | PH_ACCOUNT_PURGE,
                                                      .list = list_second_factor,
                                                      .remove = remove_second_factor,
                                                      .restore = restore_second_factor};
