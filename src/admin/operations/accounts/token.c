/* SPDX-License-Identifier: Apache-2.0 */
/* Who may use the admin API, or a user's mail by JMAP. */
#include "admin/account/account_data.h"
#include "admin/core/time_range.h"
#include "admin/operations/functions.h"
#include "admin/operations/permission.h"
#include "auth/credential/tokens.h"
#include "base/local.h"

enum { DAYS = 365, DAYS_MAX = 36500 };

static int take_user(struct ph_operation *op, struct ph_bytes scopes, struct ph_bytes address,
                     struct ph_id *out_user)
{
    if (scopes.len > 0) {
        return ph_fail(op->err, PH_EINVALID,
                       "a user token cannot have scopes: it gives access to that user's mail only");
    }
    int result = ph_address_canonical(address, &op->arena, &address, op->err);
    return result == PH_OK ? ph_op_find_user(op, address, out_user) : result;
}

int ph_op_token_create(struct ph_operation *op)
{
    struct ph_token_options options = {0};
    struct ph_bytes scopes = {0};
    struct ph_bytes address = {0};
    char text[PH_TOKEN_TEXT_MAX];
    int result = ph_op_text(op, "name", &options.name);
    if (result == PH_OK) {
        result = ph_op_text_or(op, "user", PH_BYTES(""), &address);
    }
    if (result == PH_OK) {
        result = ph_op_text_or(op, "scope", address.len == 0 ? PH_BYTES("read") : PH_BYTES(""), &scopes);
    }
    if (result == PH_OK && address.len > 0) {
        result = take_user(op, scopes, address, &options.user);
    } else if (result == PH_OK) {
        result = ph_token_scopes_parse(scopes, &options.scopes, op->err);
    }
    if (result == PH_OK) {
        result = ph_op_granted_domains(op, &options.domains);
    }
    if (result == PH_OK && options.domains.len > 0 &&
        (address.len > 0 || (options.scopes & PH_TOKEN_MIRROR) != 0)) {
        result = ph_fail(op->err, PH_EINVALID, "--domain cannot be used with --user or the scope mirror");
    }
    if (result == PH_OK && options.domains.len > 0) {
        result =
            ph_account_learn_changes(op->admin, op->err); /* the token gets the present ids of its domains */
    }
    if (result == PH_OK) {
        result = ph_op_days_or(op, DAYS, DAYS_MAX, &options.days);
    }
    if (result == PH_OK) {
        result = ph_token_create(op->admin->accounts, op->admin->clock, &options, text, op->err);
    }
    if (result == PH_OK) {
        json_object_set_new(op->result, "token", json_string(text));
    }
    return result;
}

int ph_op_token_revoke(struct ph_operation *op)
{
    struct ph_bytes name;
    int result = ph_op_text(op, "name", &name);
    return result == PH_OK ? ph_token_revoke(op->admin->db, name, op->err) : result;
}

static int each_token(const struct ph_admin_token_row *row, void *ctx)
{
    struct ph_operation *op = ctx;
    if (ph_token_check_owner(op->admin->accounts, row, NULL) != PH_OK) {
        return PH_OK;
    }
    struct ph_bytes scopes = row->scopes;
    const struct ph_bytes domains = ph_token_domains(op->admin->accounts, &scopes, &op->arena);
    const struct ph_id user = ph_token_user(scopes);
    if (ph_id_is_set(user)) {
        scopes =
            ph_bytes_str(ph_arena_printf(&op->arena, PH_TOKEN_OF_USER "%s", ph_op_address_text(op, user)));
    }
    return ph_op_item(ctx,
                      json_pack("{s:o, s:o, s:o, s:o, s:o}", "name", ph_op_string(row->name), "scopes",
                                ph_op_string(scopes), "created", ph_op_date(row->created_ms), "expires",
                                row->expires_ms == 0 ? json_string("never") : ph_op_date(row->expires_ms),
                                "domains", ph_op_string(domains)));
}

int ph_op_token_list(struct ph_operation *op)
{
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    return ph_store_admin_token_list(op->admin->db, each_token, op, op->err);
}
