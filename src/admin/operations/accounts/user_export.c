/* SPDX-License-Identifier: Apache-2.0 */
/* `user export`: one item for each user, with what `user import` reads. Users of an LDAP directory are only counted. */
#include "admin/operations/functions.h"
#include "auth/access.h"
#include "auth/credential/second_factor.h"
#include "auth/credential/valid_after.h"
#include "auth/password/user_import.h"
#include "base/local.h"
#include "mailbox/user/quota.h"

struct listing {
    struct ph_operation *op;
    struct ph_arena arena;
    json_int_t directory_users;
};

static json_t *limit_of(const struct ph_quota_limits *limits, enum ph_quota_type type)
{
    if (!limits->is_set[type]) {
        return json_null();
    }
    return limits->max[type] == PH_QUOTA_UNLIMITED ? json_string("none")
                                                   : json_integer((json_int_t)limits->max[type]);
}

static int export_user(struct ph_id user, void *ctx)
{
    struct listing *listing = ctx;
    struct ph_operation *op = listing->op;
    struct ph_user_row row = {0};
    struct ph_bytes display_name = {0};
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT] = {0};
    ph_arena_reset(&listing->arena);
    const int result = ph_store_user_get(op->admin->db, user, &listing->arena, &row, op->err);
    if (result == PH_ENOTFOUND) {
        return PH_OK; /* removed since it was listed */
    }
    PH_TRY(result);
    if (ph_bytes_eq(row.alg, PH_BYTES("ldap"))) {
        listing->directory_users++;
        return PH_OK;
    }
    PH_TRY(ph_user_display_name(op->admin->accounts, user, &listing->arena, &display_name, op->err));
    PH_TRY(ph_quota_read_limits(op->admin->mailboxes, user, limits, op->err));
    if (ph_valid_after_has_old_password(op->admin->accounts, user)) {
        row.password = PH_BYTES(""); /* the file has no lockdowns */
    }
    const struct ph_credential_text text = ph_credential_format(&row, &listing->arena);
    const struct ph_login_limits login = ph_access_limits(op->admin->accounts, user, &listing->arena);
    const enum ph_second_factor factor = ph_second_factor_of(op->admin->accounts, user);
    return ph_op_item(op, json_pack("{s:o, s:o, s:o, s:b, s:o, s:o, s:o, s:s, s:s, s:s}", "user",
                                    ph_op_address_json(op, user), "password", ph_op_string(text.password),
                                    "display_name", ph_op_string(display_name), "suspended",
                                    ph_user_is_suspended(op->admin->accounts, user), "quota_bytes",
                                    limit_of(&limits[PH_QUOTA_USER], PH_QUOTA_OCTETS), "quota_messages",
                                    limit_of(&limits[PH_QUOTA_USER], PH_QUOTA_MESSAGES), "scram",
                                    ph_op_string(text.scram.len > 0 ? text.scram : PH_BYTES("")), "networks",
                                    ph_arena_strdup(&listing->arena, login.networks), "protocols",
                                    ph_arena_strdup(&listing->arena, login.protocols), "second_factor",
                                    factor == PH_SECOND_FACTOR_NONE ? "" : ph_second_factor_name(factor)));
}

int ph_op_user_export(struct ph_operation *op)
{
    struct listing listing = {.op = op};
    struct ph_bytes domain = {0};
    ph_arena_init(&listing.arena, 0);
    int result = ph_op_text_or(op, "domain", PH_BYTES(""), &domain);
    if (result == PH_OK && domain.len > 0) {
        result = ph_domain_check(op->admin->accounts, domain, op->err);
    }
    if (result == PH_OK) {
        result = ph_user_list(op->admin->accounts, domain, export_user, &listing, op->err);
    }
    json_object_set_new(op->result, "directory_users", json_integer(listing.directory_users));
    ph_arena_fini(&listing.arena);
    return result;
}
