/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/administrators.h"

#include "account/account_state.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "admin/account/account_items.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/permission.h"
#include "auth/credential/second_factor.h"
#include "auth/delegated.h"
#include "base/local.h"

/* Another server may have changed the user less than a poll ago. */
static int take_user(struct ph_operation *op, struct ph_id *out_user)
{
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    return ph_op_settled_user(op, out_user);
}

/* ---- Roles ---- */

static json_t *item_of(struct ph_operation *op, struct ph_id user, const struct ph_role *role)
{
    json_t *item = json_pack("{s:o}", "user", ph_op_address_json(op, user));
    json_object_update_new(item, ph_role_item(role, &op->arena));
    json_object_set_new(item, "second_factor",
                        json_string(ph_second_factor_name(ph_second_factor_of(op->admin->accounts, user))));
    return item;
}

int ph_op_admin_add(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_role role = {0};
    struct ph_id user = {0};
    struct ph_bytes name = {0};
    PH_TRY(ph_op_text_or(op, "role", PH_BYTES(""), &name));
    PH_TRY(ph_role_parse(name, &role, op->err));
    PH_TRY(ph_op_granted_domains(op, &role.grant.domains));
    PH_TRY(take_user(op, &user));
    if (ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_SHARED, user.text, NULL, NULL)) {
        return ph_fail(op->err, PH_EINVALID, "a shared mailbox cannot be an administrator");
    }
    PH_TRY(ph_role_set(accounts, user, &role, op->err));
    role.grant.domains = ph_customer_domains(accounts, role.grant.domains, &op->arena);
    json_object_update_new(op->result, item_of(op, user, &role));
    ph_op_warn(op, ph_user_is_blocked(accounts, user) ? "the user is suspended, and cannot sign in" : NULL);
    return PH_OK;
}

int ph_op_admin_list(struct ph_operation *op)
{
    int result = ph_account_learn_changes(op->admin, op->err);
    for (const struct ph_administrator *one = ph_roles_list(op->admin->accounts, &op->arena);
         result == PH_OK && one != NULL; one = one->next) {
        result = ph_op_item(op, item_of(op, one->user, &one->role));
    }
    return result;
}

int ph_op_admin_remove(struct ph_operation *op)
{
    struct ph_role role;
    struct ph_id user = {0};
    PH_TRY(take_user(op, &user));
    if (!ph_role_get(op->admin->accounts, user, &op->arena, &role)) {
        return ph_fail(op->err, PH_ENOTFOUND, "%.120s is not an administrator", ph_op_address_text(op, user));
    }
    return ph_role_set(op->admin->accounts, user, NULL, op->err);
}

/* ---- Second factors ---- */

static int set_second_factor(struct ph_operation *op, enum ph_second_factor factor)
{
    struct ph_id user = {0};
    PH_TRY(take_user(op, &user));
    PH_TRY(
        ph_op_claim_settings(op, user, PH_ACCOUNT_SECOND_FACTOR, json_string(ph_second_factor_name(factor))));
    PH_TRY(ph_second_factor_set(op->admin->accounts, user, factor, op->err));
    return ph_second_factor_end_sessions(op->admin->auth, user, op->err);
}

int ph_op_second_factor_reset(struct ph_operation *op)
{
    return set_second_factor(op, PH_SECOND_FACTOR_NONE);
}

int ph_op_second_factor_oidc(struct ph_operation *op)
{
    ph_op_warn(op, op->admin->pool != NULL && !ph_auth_has_oidc(op->admin->auth)
                       ? "this server has no OIDC provider, so only the user's app passwords work"
                       : NULL);
    return set_second_factor(op, PH_SECOND_FACTOR_OIDC);
}
