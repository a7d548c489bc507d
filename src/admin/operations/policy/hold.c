/* SPDX-License-Identifier: Apache-2.0 */
/* A removal must name the hold's id, so that a repeated command cannot release somebody else's hold on the same account. */
#include "admin/operations/policy/hold.h"

#include "account/address.h"
#include "account/domain_tenure.h"
#include "account/unclaimed.h"
#include "admin/account/account_data.h"
#include "admin/account/account_items.h"
#include "admin/account/name_claim.h"
#include "admin/audit/audit.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/permission.h"
#include "base/clock.h"
#include "base/local.h"

enum { REASON_BYTES_MAX = 1000, ID_BITS = 48 };

/* ---- Arguments ---- */

static bool is_control(uint8_t byte)
{
    return byte < ' ' || byte == 0x7F;
}

int ph_op_reason(struct ph_operation *op, const char *why, struct ph_bytes *out_reason)
{
    if (json_object_get(op->request->arguments, "reason") == NULL) {
        return ph_fail(op->err, PH_EINVALID, "--reason is required: say why %s", why);
    }
    const int result = ph_op_text_or(op, "reason", PH_BYTES(""), out_reason);
    *out_reason = ph_bytes_trim(*out_reason);
    bool is_valid = out_reason->len > 0 && out_reason->len <= REASON_BYTES_MAX;
    for (size_t i = 0; is_valid && i < out_reason->len; i++) {
        is_valid = !is_control(out_reason->ptr[i]);
    }
    return result != PH_OK || is_valid
               ? result
               : ph_fail(op->err, PH_EINVALID, "--reason: expected one line of text, of up to %d bytes",
                         REASON_BYTES_MAX);
}

/* What a hold is on. */
struct held {
    struct ph_bytes name; /* an address or a domain */
    struct ph_id user;    /* not set for a domain */
};

/* PH_ENOTFOUND: there is no such user or domain. */
static int read_name(struct ph_operation *op, struct held *out_held)
{
    struct ph_op_whose whose = {0};
    struct ph_bytes text = {0};
    int result = ph_op_text(op, "name", &text);
    if (result == PH_OK && ph_bytes_find(text, '@') < text.len) {
        PH_TRY(ph_address_canonical(text, &op->arena, &out_held->name, op->err));
        return ph_op_find_same_user(op, out_held->name, &out_held->user);
    }
    result = result == PH_OK ? ph_op_find_whose(op, text, &whose) : result;
    *out_held = (struct held){whose.name, whose.user};
    return result == PH_OK && whose.scope == PH_QUOTA_GLOBAL
               ? ph_fail(op->err, PH_EINVALID, "expected a user or a domain: place a hold on each domain")
               : result;
}

static const struct ph_legal_hold *holds_of(struct ph_operation *op, const struct held *held)
{
    return ph_id_is_set(held->user) || held->name.len == 0
               ? ph_holds_of(op->admin->accounts, held->user, &op->arena)
               : ph_holds_of_domain(op->admin->accounts, held->name, &op->arena);
}

static struct ph_bytes author_of(struct ph_operation *op)
{
    char actor[PH_AUDIT_ACTOR_BYTES];
    const char *sudo_user = ph_audit_caller(op->request, actor);
    const char *text =
        sudo_user == NULL ? actor : ph_arena_printf(&op->arena, "%s (sudo: %.60s)", actor, sudo_user);
    const size_t len = strlen(text);
    uint8_t *author = ph_arena_alloc(&op->arena, len + 1);
    for (size_t i = 0; i < len; i++) {
        author[i] = is_control((uint8_t)text[i]) ? '?' : (uint8_t)text[i];
    }
    return ph_bytes_of(author, len);
}

/* ---- Operations ---- */

static int add_hold(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_legal_hold hold = {.author = author_of(op),
                                 .origin = PH_BYTES(""),
                                 .is_delegated = ph_grant_is_limited(op->request->grant)};
    struct held held = {0};
    PH_TRY(ph_op_reason(op, "the hold is placed", &hold.reason));
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(read_name(op, &held));
    const bool is_user = ph_id_is_set(held.user);
    PH_TRY(is_user ? ph_account_check_settled(accounts, held.user, op->err) : PH_OK);
    uint64_t number = 0;
    ph_rand_fill(&ph_rand_system, &number, sizeof number);
    hold.id =
        ph_bytes_str(ph_arena_printf(&op->arena, "%012llx", (unsigned long long)(number >> (64 - ID_BITS))));
    hold.subject =
        is_user ? ph_hold_subject(held.user, &op->arena) : ph_hold_domain_subject(held.name, &op->arena);
    hold.since_ms = ph_real_us(op->admin->clock) / 1000;
    PH_TRY(ph_hold_add(accounts, &hold, op->err));
    ph_account_await_servers(op->admin, ph_real_us(op->admin->clock));
    json_object_update_new(op->result, ph_hold_item(accounts, &hold));
    if (is_user) {
        ph_op_warn_of_earlier_holders(op, held.user);
    }
    return PH_OK;
}

/* The claim excludes a removal of the user. */
int ph_op_hold_add(struct ph_operation *op)
{
    struct ph_name_claim *claim = NULL;
    struct ph_bytes name = {0};
    int result = ph_op_text(op, "name", &name);
    if (result == PH_OK && ph_bytes_find(name, '@') < name.len) {
        result = ph_address_canonical(name, &op->arena, &name, op->err);
        result = result == PH_OK
                     ? ph_name_claim_take(op->admin, &name, 1, PH_CLAIM_OR_LOCALLY, &claim, op->err)
                     : result;
    }
    return ph_name_claim_release(&claim, result == PH_OK ? add_hold(op) : result);
}

/* The name need not exist any more. */
static int find_hold(struct ph_operation *op, struct held *out_held, const struct ph_legal_hold **out_hold)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_bytes id = {0};
    int result = ph_op_text(op, "id", &id);
    result = result == PH_OK ? ph_account_learn_changes(op->admin, op->err) : result;
    result = result == PH_OK ? read_name(op, out_held) : result;
    if (result != PH_OK && result != PH_ENOTFOUND) {
        return result;
    }
    const char *advice = "see `posthouse hold list`";
    for (*out_hold = ph_holds_of(accounts, PH_NO_ID, &op->arena); *out_hold != NULL;
         *out_hold = (*out_hold)->next) {
        if (!ph_bytes_eq((*out_hold)->id, id)) {
            continue;
        }
        const struct ph_bytes name = ph_hold_name(ph_accounts_states(accounts), (*out_hold)->subject);
        if (!ph_op_covers(op->request, name)) {
            continue;
        }
        if ((*out_hold)->origin.len > 0 && !ph_op_covers(op->request, (*out_hold)->origin)) {
            return ph_fail(op->err, PH_EDENIED, "that hold came from another domain, and needs rights there");
        }
        if (ph_bytes_eq(name, out_held->name)) {
            return PH_OK;
        }
        if ((*out_hold)->origin.len == 0) {
            advice = ph_arena_printf(&op->arena, "that hold is on %s; give that name to end it",
                                     ph_arena_strdup(&op->arena, name));
        }
    }
    return ph_fail(op->err, PH_ENOTFOUND, "%.120s has no hold %.40s of its own: %s",
                   ph_arena_strdup(&op->arena, out_held->name), ph_arena_strdup(&op->arena, id), advice);
}

/* Ends the copies of the HOLD on NAME. After a change of customer, those outside the caller's domains are the former customer's. */
static int remove_copies(struct ph_operation *op, const struct ph_legal_hold *hold, struct ph_bytes name)
{
    struct ph_accounts *accounts = op->admin->accounts;
    for (const struct ph_legal_hold *copy = ph_holds_of(accounts, PH_NO_ID, &op->arena); copy != NULL;
         copy = copy->next) {
        if (ph_bytes_eq(copy->id, hold->id) && ph_bytes_eq(copy->origin, name) &&
            (ph_domain_tenure_start_us(accounts, name) / 1000 <= hold->since_ms ||
             ph_op_covers(op->request, ph_hold_name(ph_accounts_states(accounts), copy->subject)))) {
            PH_TRY(ph_hold_remove(accounts, copy, op->err));
        }
    }
    return PH_OK;
}

int ph_op_hold_remove(struct ph_operation *op)
{
    const struct ph_legal_hold *hold = NULL;
    struct held held = {0};
    PH_TRY(find_hold(op, &held, &hold));
    if (!hold->is_delegated && ph_op_author(op->request) != PH_AUTHOR_SITE) {
        return ph_author_refuse(PH_AUTHOR_SITE, "legal hold", op->err);
    }
    PH_TRY(remove_copies(op, hold, held.name)); /* first, so that an interrupted removal can be repeated */
    PH_TRY(ph_hold_remove(op->admin->accounts, hold, op->err));
    ph_account_await_servers(op->admin, ph_real_us(op->admin->clock));
    ph_op_warn(op,
               holds_of(op, &held) == NULL ? NULL : "another hold still applies: see `posthouse hold list`");
    return PH_OK;
}

int ph_op_hold_list(struct ph_operation *op)
{
    struct held held = {0};
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    if (json_object_get(op->request->arguments, "name") != NULL) {
        PH_TRY(read_name(op, &held));
    }
    json_auto_t *items = ph_hold_items(op->admin->accounts, holds_of(op, &held));
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        if (ph_op_covers(op->request, ph_bytes_str(json_string_value(json_object_get(item, "name"))))) {
            PH_TRY(ph_op_item(op, json_incref(item)));
        }
    }
    return PH_OK;
}
