/* SPDX-License-Identifier: Apache-2.0 */
/* How much mail accounts may have, and have. */
#include "admin/operations/accounts/quota.h"

#include "account/address.h"
#include "admin/account/account_authors.h"
#include "admin/core/narrowing.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/permission.h"
#include "base/quantity.h"
#include "mailbox/counts/counts.h"
#include "mailbox/user/quota.h"

static const struct ph_access administrator = {.is_administrator = true};

/* ---- Whose ---- */

int ph_op_find_whose(struct ph_operation *op, struct ph_bytes text, struct ph_op_whose *out_whose)
{
    int result = PH_OK;
    *out_whose = (struct ph_op_whose){PH_QUOTA_GLOBAL, {NULL, 0}};
    if (ph_bytes_eq(text, PH_BYTES("all"))) {
        return PH_OK;
    }
    if (ph_bytes_find(text, '@') < text.len) {
        out_whose->scope = PH_QUOTA_USER;
        result = ph_address_canonical(text, &op->arena, &out_whose->name, op->err);
        return result == PH_OK ? ph_op_find_user(op, out_whose->name, &out_whose->user) : result;
    }
    out_whose->scope = PH_QUOTA_DOMAIN;
    result = ph_domain_canonical(text, &op->arena, &out_whose->name, op->err);
    return result == PH_OK ? ph_domain_check(op->admin->accounts, out_whose->name, op->err) : result;
}

/* ---- quota set ---- */

static bool parse_amount(struct ph_bytes text, bool has_units, uint64_t *out_amount)
{
    return ph_quantity_parse(text, has_units ? "bytes" : "", out_amount) == PH_QUANTITY_OK &&
           *out_amount <= INT64_MAX;
}

bool ph_op_quota_parse(struct ph_bytes text, enum ph_quota_type type, uint64_t *out_max)
{
    *out_max = PH_QUOTA_UNLIMITED;
    return ph_bytes_eq(text, PH_BYTES("none")) || parse_amount(text, type == PH_QUOTA_OCTETS, out_max);
}

/* As in `user show`. */
static const char *const limit_names[] = {[PH_QUOTA_MESSAGES] = "messages", [PH_QUOTA_OCTETS] = "bytes"};

static json_t *limit(uint64_t max)
{
    return max == PH_QUOTA_UNLIMITED ? json_string("none") : json_integer((json_int_t)max);
}

/* Adds the limit of TYPE to WANTED if it is given. The default is a null. */
static int read_limit(struct ph_operation *op, enum ph_quota_type type, json_t *wanted, uint64_t *out_max)
{
    struct ph_bytes text = {0};
    const int result = ph_op_text_or(op, type == PH_QUOTA_OCTETS ? "bytes" : "messages", PH_BYTES(""), &text);
    const bool is_default = ph_bytes_eq(text, PH_BYTES("default"));
    if (result != PH_OK || text.len == 0) {
        return result;
    }
    if (!is_default && !ph_op_quota_parse(text, type, out_max)) {
        return ph_fail(op->err, PH_EINVALID, "--%s: expected a number%s, none or default, found \"%.*s\"",
                       limit_names[type], type == PH_QUOTA_OCTETS ? " such as 500M or 10G" : "",
                       (int)(text.len > 60 ? 60 : text.len), (const char *)text.ptr);
    }
    json_object_set_new(wanted, limit_names[type], is_default ? json_null() : limit(*out_max));
    return PH_OK;
}

int ph_op_quota_set(struct ph_operation *op)
{
    struct ph_bytes name = {0};
    struct ph_op_whose whose = {0};
    uint64_t max[PH_QUOTA_TYPE_COUNT] = {0};
    json_t *wanted = json_object();
    int result = ph_op_text(op, "name", &name);
    result = result == PH_OK ? ph_op_find_whose(op, name, &whose) : result;
    for (unsigned type = 0; result == PH_OK && type < PH_QUOTA_TYPE_COUNT; type++) {
        result = read_limit(op, type, wanted, &max[type]);
    }
    if (result == PH_OK && json_object_size(wanted) == 0) {
        result = ph_fail(op->err, PH_EINVALID, "expected --messages or --bytes");
    }
    if (result == PH_OK && whose.scope == PH_QUOTA_USER) {
        result = ph_op_claim_settings(op, whose.user, PH_RECORD_QUOTA, json_incref(wanted));
    }
    for (unsigned type = 0; result == PH_OK && type < PH_QUOTA_TYPE_COUNT; type++) {
        const json_t *given = json_object_get(wanted, limit_names[type]);
        result = given == NULL ? PH_OK
                               : ph_quota_set(op->admin->mailboxes, &administrator, whose.scope,
                                              whose.scope == PH_QUOTA_USER ? whose.user.text : whose.name,
                                              type, json_is_null(given) ? NULL : &max[type], op->err);
    }
    if (result == PH_OK && whose.scope == PH_QUOTA_USER) {
        ph_counts_prepare(op->admin->mailboxes, whose.user); /* so that the next RCPT need not count */
    }
    json_decref(wanted);
    return result;
}

int ph_op_quota_remove(struct ph_operation *op, enum ph_quota_scope scope, struct ph_bytes name)
{
    int result = PH_OK;
    for (unsigned type = 0; result == PH_OK && type < PH_QUOTA_TYPE_COUNT; type++) {
        result = ph_quota_set(op->admin->mailboxes, &administrator, scope, name, type, NULL, op->err);
    }
    return result;
}

/* ---- quota list ---- */

/* What is set for one name, until the next comes. */
struct listing {
    struct ph_operation *op;
    json_t *item;
};

static int put_item(struct listing *listing)
{
    json_t *item = listing->item;
    listing->item = NULL;
    return item == NULL ? PH_OK : ph_op_item(listing->op, item);
}

static bool is_of_site(struct ph_operation *op, const struct ph_quota_limit_row *row)
{
    if (row->scope != PH_QUOTA_USER ||
        !ph_account_state_is_used(ph_accounts_states(op->admin->accounts), PH_RULE_AUTHOR)) {
        return true;
    }
    const struct ph_account_job job = ph_op_account_job(op, ph_id_stored(row->name));
    const char *value =
        row->max == PH_QUOTA_UNLIMITED ? "none" : ph_arena_printf(&op->arena, "%lld", (long long)row->max);
    return ph_account_author(&job, ph_arena_printf(&op->arena, "quota_%s", limit_names[row->type]), value) ==
           PH_AUTHOR_SITE;
}

static int each_limit(const struct ph_quota_limit_row *row, void *ctx)
{
    struct listing *listing = ctx;
    const bool is_user = row->scope == PH_QUOTA_USER;
    const struct ph_bytes shown = is_user ? ph_op_address(listing->op, ph_id_stored(row->name)) : row->name;
    if ((is_user && !ph_user_is_current(listing->op->admin->accounts, ph_id_stored(row->name))) ||
        (row->scope != PH_QUOTA_GLOBAL && !ph_op_covers(listing->op->request, shown))) {
        return PH_OK;
    }
    json_t *name = row->scope == PH_QUOTA_GLOBAL ? json_string("all") : ph_op_string(shown);
    int result = PH_OK;
    if (listing->item != NULL && !json_equal(json_object_get(listing->item, "name"), name)) {
        result = put_item(listing);
    }
    if (listing->item == NULL) {
        listing->item = json_pack("{s:O, s:s, s:s, s:s}", "name", name, "messages", "default", "bytes",
                                  "default", "author", ph_author_name(PH_AUTHOR_CUSTOMER));
    }
    if (is_of_site(listing->op, row)) {
        json_object_set_new(listing->item, "author", json_string(ph_author_name(PH_AUTHOR_SITE)));
    }
    json_decref(name);
    json_object_set_new(listing->item, row->type == PH_QUOTA_MESSAGES ? "messages" : "bytes",
                        limit(row->max));
    return result;
}

int ph_op_quota_list(struct ph_operation *op)
{
    struct listing listing = {.op = op};
    int result = ph_store_quota_limits_list(op->admin->db, each_limit, &listing, op->err);
    if (result == PH_OK) {
        return put_item(&listing);
    }
    json_decref(listing.item);
    return result;
}

/* ---- quota limits ---- */

static json_t *limits_of(const struct ph_quota_limits *limits)
{
    json_t *all = json_object();
    static const char *const keys[] = {[PH_QUOTA_MESSAGES] = "messages", [PH_QUOTA_OCTETS] = "bytes"};
    for (unsigned i = 0; i < PH_QUOTA_TYPE_COUNT; i++) {
        json_object_set_new(all, keys[i], limits->is_set[i] ? limit(limits->max[i]) : json_null());
    }
    return all;
}

/* What is set at each level that counts for NAME; null where nothing is. */
int ph_op_quota_limits(struct ph_operation *op)
{
    static const char *const scopes[] = {
        [PH_QUOTA_USER] = "user", [PH_QUOTA_DOMAIN] = "domain", [PH_QUOTA_GLOBAL] = "global"};
    struct ph_bytes name;
    struct ph_op_whose whose = {0};
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT];
    int result = ph_op_text(op, "name", &name);
    if (result == PH_OK) {
        result = ph_op_find_whose(op, name, &whose);
    }
    if (result != PH_OK) {
        return result;
    }
    result = whose.scope == PH_QUOTA_USER
                 ? ph_quota_read_limits(op->admin->mailboxes, whose.user, limits, op->err)
                 : ph_store_quota_limits_get(op->admin->db, PH_NO_ID, whose.name, limits, op->err);
    for (unsigned i = whose.scope; result == PH_OK && i < PH_QUOTA_SCOPE_COUNT; i++) {
        json_object_set_new(op->result, scopes[i], limits_of(&limits[i]));
    }
    return result;
}

/* ---- quota show ---- */

json_t *ph_op_quota_item(struct ph_bytes address, const struct ph_quota *quota)
{
    return json_pack("{s:o, s:I, s:o, s:I, s:o, s:i}", "user", ph_op_string(address), "messages",
                     (json_int_t)quota->usage.messages, "messages_max", limit(quota->max[PH_QUOTA_MESSAGES]),
                     "bytes", (json_int_t)quota->usage.octets, "bytes_max",
                     limit(quota->max[PH_QUOTA_OCTETS]), "percent", (int)ph_quota_percent(quota));
}

static int show_user(struct ph_id user, void *ctx)
{
    struct ph_operation *op = ctx;
    struct ph_quota quota;
    int result = ph_quota_get(op->admin->mailboxes, &administrator, user, &quota, op->err);
    return result == PH_OK ? ph_op_item(op, ph_op_quota_item(ph_op_address(op, user), &quota)) : result;
}

int ph_op_quota_show(struct ph_operation *op)
{
    struct ph_bytes name;
    struct ph_op_whose whose;
    int result = ph_op_text_or(op, "name", PH_BYTES("all"), &name);
    if (result == PH_OK) {
        result = ph_op_find_whose(op, name, &whose);
    }
    if (result != PH_OK) {
        return result;
    }
    return whose.scope == PH_QUOTA_USER ? show_user(whose.user, op)
                                        : ph_op_each_user(op, whose.name, PH_BYTES(""), show_user);
}
