/* SPDX-License-Identifier: Apache-2.0 */
/* The ACME certificates in the store. The server's ACME thread does the ordering; these operations only ask for it. */
#include "acme/acme.h"
#include "acme/x509.h"
#include "admin/operations/functions.h"
#include "base/local.h"

static json_t *date_or_null(const json_t *row, const char *key)
{
    return ph_acme_number(row, key) > 0 ? ph_op_date(ph_acme_number(row, key)) : json_null();
}

static json_t *describe(const struct ph_operation *op, const char *name, const json_t *row)
{
    const int64_t now_ms = (int64_t)(ph_real_us(op->admin->clock) / 1000U);
    char digest[PH_X509_DIGEST_TEXT] = "";
    (void)ph_x509_key_digest(ph_acme_text(row, "key"), digest);
    return json_pack("{s:s%, s:s, s:s, s:o, s:o, s:I, s:s, s:s}", "name", name, ph_acme_host(name).len,
                     "key_type", ph_acme_is_rsa(name) ? "rsa" : "ecdsa", "state",
                     ph_acme_condition_names[ph_acme_condition(row, now_ms)], "expires",
                     date_or_null(row, "expires"), "next_order", date_or_null(row, "next_order"), "failures",
                     (json_int_t)ph_acme_number(row, "failures"), "error", ph_acme_text(row, "error"),
                     "key_digest", digest);
}

/* *OUT_ROWS has the rows that the argument "name" selects, or all rows without it. The caller releases it. */
static int select_rows(struct ph_operation *op, json_t **out_rows)
{
    struct ph_bytes text = {0};
    *out_rows = NULL;
    PH_TRY(ph_op_text_or(op, "name", text, &text));
    int result = PH_OK;
    if (text.len == 0) {
        return ph_acme_state_list(op->admin->db, PH_ACME_CERTIFICATE, out_rows, op->err);
    }
    char *name = ph_arena_strdup(&op->arena, text);
    for (char *at = name; *at != '\0'; at++) {
        *at = ph_ascii_lower(*at);
    }
    const char *const names[] = {name, ph_arena_printf(&op->arena, "%s" PH_ACME_RSA, name)};
    *out_rows = json_object();
    for (size_t i = 0; result == PH_OK && i < sizeof names / sizeof names[0]; i++) {
        json_t *row = NULL;
        result = ph_acme_state_get(op->admin->db, PH_ACME_CERTIFICATE, names[i], &row, op->err);
        json_object_set_new(*out_rows, names[i], row);
    }
    if (result == PH_OK && json_object_size(*out_rows) == 0) {
        return ph_fail(op->err, PH_ENOTFOUND, "no ACME certificate for %.150s; add the name to acme.names",
                       name);
    }
    return result;
}

static int for_rows(struct ph_operation *op,
                    int (*each)(struct ph_operation *op, const char *name, const json_t *row))
{
    json_auto_t *rows = NULL;
    PH_TRY(select_rows(op, &rows));
    for (void *at = json_object_iter(rows); at != NULL; at = json_object_iter_next(rows, at)) {
        PH_TRY(each(op, json_object_iter_key(at), json_object_iter_value(at)));
    }
    return PH_OK;
}

static int list_one(struct ph_operation *op, const char *name, const json_t *row)
{
    return ph_op_item(op, describe(op, name, row));
}

int ph_op_certificate_list(struct ph_operation *op)
{
    return for_rows(op, list_one);
}

static int renew_one(struct ph_operation *op, const char *name, const json_t *row)
{
    (void)row;
    struct ph_bytes selected = {0};
    PH_TRY(ph_op_text_or(op, "name", selected, &selected));
    json_auto_t *request = json_pack("{s:b}", "skips_lookup", selected.len > 0);
    return ph_acme_state_set(op->admin->db, PH_ACME_REQUEST, name, request, op->err);
}

int ph_op_certificate_renew(struct ph_operation *op)
{
    const int result = for_rows(op, renew_one);
    ph_acme_wake(op->admin->acme);
    return result;
}

static int remove_one(struct ph_operation *op, const char *name, const json_t *row)
{
    (void)row;
    return ph_acme_state_set(op->admin->db, PH_ACME_CERTIFICATE, name, NULL, op->err);
}

int ph_op_certificate_remove(struct ph_operation *op)
{
    struct ph_bytes name = {0};
    int result = ph_op_text(op, "name", &name);
    if (result == PH_OK) {
        result = name.len == 0 ? ph_fail(op->err, PH_EINVALID, "name: expected a host name")
                               : for_rows(op, remove_one);
    }
    ph_acme_wake(op->admin->acme);
    return result;
}
