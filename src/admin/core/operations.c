/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/core/operations.h"

#include "account/directory/directory.h"
#include "account/user_name.h"
#include "admin/core/declaration.h"
#include "admin/core/operations-private.h"
#include "admin/core/redaction.h"
#include "auth/roles.h"
#include "base/json.h"
#include "base/local.h"
#include "base/rfc3339.h"

enum { TELL_MS = 1000 };

struct ph_access ph_op_access(const struct ph_operation *op)
{
    return (struct ph_access){.is_administrator = true, .by = op->request->by};
}

int ph_op_text(struct ph_operation *op, const char *key, struct ph_bytes *out_text)
{
    const json_t *value = json_object_get(op->request->arguments, key);
    if (!json_is_string(value)) {
        return ph_fail(op->err, PH_EINVALID, "%s: expected the argument \"%s\"", op->request->operation, key);
    }
    *out_text = ph_bytes_of(json_string_value(value), json_string_length(value));
    return PH_OK;
}

int ph_op_text_or(struct ph_operation *op, const char *key, struct ph_bytes fallback,
                  struct ph_bytes *out_text)
{
    if (json_object_get(op->request->arguments, key) == NULL) {
        *out_text = fallback;
        return PH_OK;
    }
    return ph_op_text(op, key, out_text);
}

int ph_op_number_or(struct ph_operation *op, const char *key, unsigned fallback, unsigned max,
                    unsigned *out_number)
{
    struct ph_bytes text;
    int result = ph_op_text_or(op, key, PH_BYTES(""), &text);
    uint64_t number = 0;
    *out_number = fallback;
    if (result != PH_OK || text.len == 0) {
        return result;
    }
    for (size_t i = 0; i < text.len; i++) {
        number = number * 10 + (uint64_t)(text.ptr[i] - '0');
        if (text.ptr[i] < '0' || text.ptr[i] > '9' || number > max) {
            return ph_fail(op->err, PH_EINVALID, "--%s: expected a number from 0 to %u", key, max);
        }
    }
    *out_number = (unsigned)number;
    return PH_OK;
}

bool ph_op_flag(const struct ph_operation *op, const char *key)
{
    return json_is_true(json_object_get(op->request->arguments, key));
}

int ph_op_user_name(struct ph_operation *op, const char *key, struct ph_bytes *out_name)
{
    struct ph_bytes text = {0};
    const int result = ph_op_text(op, key, &text);
    return result == PH_OK ? ph_user_canonical(op->admin->accounts, text, &op->arena, out_name, op->err)
                           : result;
}

struct ph_id ph_request_id(const struct ph_admin *admin, const struct ph_admin_request *request,
                           struct ph_bytes address)
{
    return ph_id_is_set(request->account.id) && ph_bytes_eq(request->account.address, address)
               ? request->account.id
               : ph_user_id(admin->accounts, address);
}

struct ph_id ph_op_id_of(const struct ph_operation *op, struct ph_bytes address)
{
    return ph_request_id(op->admin, op->request, address);
}

struct ph_id ph_op_resolve_again(struct ph_operation *op, struct ph_bytes address)
{
    const struct ph_id id = ph_id_copy(&op->arena, ph_user_id(op->admin->accounts, address));
    if (op->open_account != NULL && ph_bytes_eq(op->open_account->address, address)) {
        op->open_account->id = id;
    }
    return id;
}

/* The directory or another server has given the address to USER since the rights check. That check holds for USER too, unless USER
 * is an administrator. */
static bool may_take_successor(struct ph_operation *op, struct ph_id user)
{
    struct ph_role role;
    return op->open_account != NULL && !ph_id_eq(op->user, op->open_account->id) &&
           (op->request->grant == NULL || !ph_role_get(op->admin->accounts, user, &op->arena, &role));
}

int ph_op_find_user(struct ph_operation *op, struct ph_bytes address, struct ph_id *out_user)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_request_account *meant = &op->request->account;
    PH_TRY(ph_user_find(accounts, address, &op->arena, out_user, op->err));
    if (ph_id_is_set(meant->id) && ph_bytes_eq(meant->address, address) && !ph_id_eq(meant->id, *out_user)) {
        if (!may_take_successor(op, *out_user)) {
            return ph_fail(
                op->err, PH_ECONFLICT,
                "%.160s became another account during the command: check it, and repeat the command",
                ph_arena_strdup(&op->arena, address));
        }
        op->open_account->id = *out_user;
    }
    if (!ph_id_is_set(op->user)) {
        op->user = *out_user;
        op->user_since_us = ph_address_row(ph_accounts_states(accounts), address).since_us;
    }
    return PH_OK;
}

int ph_op_find_same_user(struct ph_operation *op, struct ph_bytes address, struct ph_id *out_user)
{
    const struct ph_id meant = ph_op_id_of(op, address);
    const int result = ph_op_find_user(op, address, out_user);
    if ((result != PH_OK && result != PH_ENOTFOUND) || !ph_user_is_current(op->admin->accounts, meant) ||
        ph_bytes_eq(ph_op_address(op, meant), address)) {
        return result;
    }
    const char *successor = result == PH_OK ? ph_arena_printf(&op->arena, ", while %s is another account",
                                                              ph_arena_strdup(&op->arena, address))
                                            : "";
    return ph_fail(op->err, PH_ECONFLICT,
                   "%sthat account is now %s%s: repeat the command with the name you mean",
                   ph_directory_client(op->admin->accounts) != NULL ? "the directory has changed, and " : "",
                   ph_op_address_text(op, meant), successor);
}

int ph_op_user_at(struct ph_operation *op, const char *key, struct ph_id *out_user)
{
    struct ph_bytes address = {0};
    PH_TRY(ph_op_user_name(op, key, &address));
    return ph_op_find_user(op, address, out_user);
}

int ph_op_user(struct ph_operation *op, struct ph_id *out_user)
{
    return ph_op_user_at(op, "user", out_user);
}

struct ph_bytes ph_op_address(const struct ph_operation *op, struct ph_id user)
{
    return ph_user_name(op->admin->accounts, user);
}

const char *ph_op_address_text(struct ph_operation *op, struct ph_id user)
{
    return ph_arena_strdup(&op->arena, ph_op_address(op, user));
}

json_t *ph_op_address_json(const struct ph_operation *op, struct ph_id user)
{
    return ph_op_string(ph_op_address(op, user));
}

/* Takes the reference to ITEM. */
static int give(struct ph_operation *op, int (*take)(void *ctx, json_t *item, struct ph_error *err),
                json_t *item)
{
    /* The items of an operation that reads mail are the mail of the caller's own user. */
    if (ph_grant_is_limited(op->request->grant) && !ph_op_has_flag(op->request->operation, PH_OP_READS)) {
        json_t *redacted = ph_redact_value(op->request->grant, op->admin->accounts, item);
        json_decref(item);
        item = redacted;
    }
    int result = take(op->sink->ctx, item, op->err);
    json_decref(item);
    return result;
}

int ph_op_item(struct ph_operation *op, json_t *item)
{
    return give(op, op->sink->item, item);
}

bool ph_op_is_time_to_tell(struct ph_operation *op)
{
    uint64_t now_ms = ph_mono_ms(op->admin->clock);
    if (now_ms - op->told_ms < TELL_MS) {
        return false;
    }
    op->told_ms = now_ms;
    return true;
}

int ph_op_went_on(struct ph_operation *op, const struct ph_op_progress *progress)
{
    if (op->sink->progress == NULL) {
        json_decref(progress->figures);
        return PH_OK;
    }
    json_t *item = json_pack("{s:o, s:I}", "progress", progress->figures, "done", (json_int_t)progress->done);
    if (progress->of > 0) {
        json_object_set_new(item, "of", json_integer((json_int_t)progress->of));
    }
    if (progress->part > 0 || progress->of > 0) {
        double part = progress->of > 0 ? (double)progress->done / (double)progress->of : progress->part;
        json_object_set_new(item, "part", json_real(part));
    }
    return give(op, op->sink->progress, item);
}

void ph_op_arrived(struct ph_operation *op, const struct ph_op_progress *progress)
{
    struct ph_error *err = op->err;
    struct ph_error ignored = {0};
    op->err = &ignored;
    int result = ph_op_went_on(op, progress);
    op->err = err;
    (void)result;
}

struct ph_bytes ph_op_bytes_of(const json_t *value)
{
    return json_is_string(value) ? ph_bytes_of(json_string_value(value), json_string_length(value))
                                 : PH_BYTES("");
}

json_t *ph_op_string(struct ph_bytes text)
{
    return ph_json_string(text);
}

int ph_op_id(struct ph_operation *op, const json_t *value, struct ph_uuid *out_id)
{
    if (!json_is_string(value)) {
        return ph_fail(op->err, PH_EINVALID, "expected a message id");
    }
    struct ph_bytes text = ph_bytes_of(json_string_value(value), json_string_length(value));
    if (ph_uuid_parse(text, out_id) != PH_OK) {
        return ph_fail(op->err, PH_EINVALID, "expected a message id, found \"%.*s\"",
                       (int)(text.len > 60 ? 60 : text.len), (const char *)text.ptr);
    }
    return PH_OK;
}

int ph_op_ids(struct ph_operation *op, const char *key, size_t max, struct ph_uuid **out_ids,
              size_t *out_count)
{
    const json_t *list = json_object_get(op->request->arguments, key);
    *out_count = json_array_size(list);
    if (*out_count == 0 || *out_count > max) {
        return ph_fail(op->err, PH_EINVALID, "expected 1 to %zu message ids", max);
    }
    *out_ids = ph_arena_alloc(&op->arena, *out_count * sizeof **out_ids);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < *out_count; i++) {
        result = ph_op_id(op, json_array_get(list, i), &(*out_ids)[i]);
    }
    return result;
}

json_t *ph_op_date(int64_t unix_ms)
{
    char date[PH_RFC3339_BYTES];
    ph_rfc3339_format(unix_ms, 0, date);
    return json_string(date);
}
