/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/support.h"

#include "admin/account/account_items.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/permission.h"
#include "admin/operations/policy/hold.h"
#include "base/duration.h"
#include "base/local.h"

enum { HOURS_MAX = 24 };

static int read_expiry(struct ph_operation *op, uint64_t *out_until_ms)
{
    struct ph_bytes text = {0};
    uint64_t seconds = 0;
    PH_TRY(ph_op_text_or(op, "for", PH_BYTES("1h"), &text));
    const char *given = ph_arena_strdup(&op->arena, text);
    if (!ph_duration_parse(given, "", &seconds) || seconds > HOURS_MAX * UINT64_C(3600)) {
        return ph_fail(op->err, PH_EINVALID,
                       "--for: expected a duration such as 30m or 2h, of up to %dh, found \"%.60s\"",
                       HOURS_MAX, given);
    }
    *out_until_ms = (ph_real_us(op->admin->clock) / 1000) + (seconds * 1000);
    return PH_OK;
}

int ph_op_support_grant(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_support_grant grant = {0};
    if (json_object_get(op->request->arguments, "to") == NULL) {
        return ph_fail(op->err, PH_EINVALID, "--to is required: name the administrator");
    }
    struct ph_bytes administrator = {0};
    PH_TRY(ph_op_user_name(op, "to", &administrator));
    PH_TRY(ph_op_reason(op, "the access is needed", &grant.reason));
    PH_TRY(read_expiry(op, &grant.until_ms));
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(ph_op_settled_user(op, &grant.user));
    grant.administrator = ph_op_id_of(op, administrator);
    PH_TRY(ph_support_check_role(accounts, grant.user, grant.administrator, op->err));
    PH_TRY(ph_support_put(accounts, &grant, op->err));
    json_object_update_new(op->result, ph_support_item(accounts, &grant));
    return PH_OK;
}

int ph_op_support_list(struct ph_operation *op)
{
    struct ph_id user = {0};
    int result = ph_account_learn_changes(op->admin, op->err);
    if (result == PH_OK && json_object_get(op->request->arguments, "user") != NULL) {
        result = ph_op_user(op, &user);
    }
    for (const struct ph_support_grant *grant = ph_support_list(op->admin->accounts, user, &op->arena);
         result == PH_OK && grant != NULL; grant = grant->next) {
        result = ph_op_covers(op->request, ph_op_address(op, grant->user))
                     ? ph_op_item(op, ph_support_item(op->admin->accounts, grant))
                     : PH_OK;
    }
    return result;
}

int ph_op_support_revoke(struct ph_operation *op)
{
    struct ph_id user = {0};
    struct ph_bytes administrator = {0};
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(ph_op_user(op, &user));
    PH_TRY(ph_op_user_name(op, "who", &administrator));
    return ph_support_revoke(op->admin->accounts, user, ph_op_id_of(op, administrator), op->err);
}
