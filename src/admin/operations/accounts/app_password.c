/* SPDX-License-Identifier: Apache-2.0 */
/* The app passwords of a user: auth/credential/app_passwords.h. */
#include "admin/operations/functions.h"
#include "auth/access.h"
#include "auth/credential/app_passwords.h"
#include "base/local.h"
#include "base/mem.h"

int ph_op_app_password_create(struct ph_operation *op)
{
    struct ph_app_password_options options = {0};
    char text[PH_APP_PASSWORD_TEXT_MAX] = "";
    int result = ph_op_user(op, &options.user);
    if (result == PH_OK) {
        result = ph_op_text(op, "name", &options.name);
    }
    if (result == PH_OK) {
        result = ph_op_text_or(op, "protocols", PH_BYTES("all"), &options.protocols);
    }
    if (result == PH_OK && options.protocols.len == 0) {
        result = ph_fail(op->err, PH_EINVALID, "expected at least one protocol");
    }
    if (result == PH_OK) {
        result = ph_app_password_create(op->admin->accounts, op->admin->clock, &options, text, op->err);
    }
    if (result == PH_OK) {
        json_object_set_new(op->result, "password", json_string(text));
    }
    ph_wipe(text, sizeof text);
    return result;
}

static int put_item(const struct ph_app_password_row *row, void *ctx)
{
    struct ph_operation *op = ctx;
    if (!ph_app_password_is_valid(op->admin->accounts, row->user, row)) {
        return PH_OK;
    }
    return ph_op_item(
        op, json_pack("{s:o, s:o, s:o, s:o}", "name", ph_op_string(row->name), "protocols",
                      ph_op_string(row->protocols), "created", ph_op_date(row->created_ms), "last_used",
                      row->last_used_ms == 0 ? json_string("never") : ph_op_date(row->last_used_ms)));
}

int ph_op_app_password_list(struct ph_operation *op)
{
    struct ph_id user = {0};
    PH_TRY(ph_op_user(op, &user));
    return ph_app_password_list(op->admin->db, user, put_item, op, op->err);
}

int ph_op_app_password_revoke(struct ph_operation *op)
{
    struct ph_id user = {0};
    struct ph_bytes name = {0};
    PH_TRY(ph_op_user(op, &user));
    PH_TRY(ph_op_text(op, "name", &name));
    PH_TRY(ph_app_password_revoke(op->admin->accounts, user, name, op->err));
    const char *credential =
        ph_arena_printf(&op->arena, PH_CREDENTIAL_APP_PASSWORD "%s", ph_arena_strdup(&op->arena, name));
    return ph_access_end_sessions(op->admin->auth, user, credential, op->err);
}
