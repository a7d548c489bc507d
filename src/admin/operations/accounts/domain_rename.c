/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `domain rename`. Everything is checked first. Both domains then get one customer, which gives the new one the roles, tokens,
 * isolation and limits of the old one, and lets the users send from their old addresses. Each user, group and alias keeps its id.
 * The state PH_DOMAIN_MOVING_TO lets a repeated command continue, although the new domain is no longer empty.
 */
#include "account/address.h"
#include "account/customers.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/mapping/james_mappings.h"
#include "account/unclaimed.h"
#include "admin/account/account_data.h"
#include "admin/account/domain_move.h"
#include "admin/account/user_rename.h"
#include "admin/operations/accounts/customer.h"
#include "admin/operations/accounts/domain.h"
#include "admin/operations/accounts/rename_changes.h"
#include "admin/operations/policy/rules.h"
#include "admin/operations/run.h"
#include "auth/password/user_password.h"
#include "base/array.h"
#include "base/local.h"
#include "mailauth/keys.h"
#include "store/account/domain.h"

struct renaming {
    struct ph_operation *op;
    struct ph_accounts *accounts;
    struct ph_domain_move move;
    PH_ARRAY(struct ph_user_renaming) users;
    bool is_resumed;
    bool has_target; /* the new domain exists */
    bool is_done;
    size_t mappings; /* of the old domain that have not moved; not counted after an interruption */
};

static const char *text_of(const struct renaming *r, struct ph_bytes text)
{
    return ph_arena_strdup(&r->op->arena, text);
}

static struct ph_bytes new_name(const struct renaming *r, struct ph_bytes address)
{
    return ph_address_join(ph_bytes_first(address, address.len - r->move.from.len - 1), r->move.to,
                           &r->op->arena);
}

/* ---- Checks ---- */

static int add_user(struct ph_id user, void *ctx)
{
    struct renaming *r = ctx;
    const struct ph_bytes address = ph_arena_bytes(&r->op->arena, ph_user_name(r->accounts, user));
    ph_array_push(&r->users, ((struct ph_user_renaming){address, new_name(r, address)}));
    return PH_OK;
}

static int list_users(struct renaming *r)
{
    r->users.count = 0;
    return ph_user_list(r->accounts, r->move.from, add_user, r, r->op->err);
}

static int check_user(const struct renaming *r, const struct ph_user_renaming *names)
{
    struct ph_operation *op = r->op;
    struct ph_bytes to = {0};
    bool is_in_directory = false;
    const struct ph_id user = ph_user_id(r->accounts, names->from);
    int result = ph_account_check_settled(r->accounts, user, op->err);
    result = result == PH_OK ? ph_address_canonical(names->to, &op->arena, &to, op->err) : result;
    result = result == PH_OK ? ph_user_check_hash_moves(r->accounts, user, op->err) : result;
    if (result == PH_OK && ph_directory_client(r->accounts) != NULL) {
        result = ph_user_is_in_directory(r->accounts, user, &is_in_directory, op->err);
    }
    if (is_in_directory) {
        result = ph_fail(op->err, PH_EDENIED, "the user is in the directory: change the address there first");
    }
    if (result != PH_OK) {
        const struct ph_error cause = *op->err;
        return ph_fail(op->err, result, "%.70s: %.180s", text_of(r, names->from), cause.text);
    }
    return PH_OK;
}

static int note_user(struct ph_id user, void *ctx)
{
    (void)user;
    *(bool *)ctx = true;
    return PH_OK;
}

/* The new domain must bring no customer and no administrator of its own, who would gain the old one. */
static int check_owner(const struct renaming *r)
{
    struct ph_operation *op = r->op;
    if (ph_domains_have_same_customer(r->accounts, r->move.from, r->move.to)) {
        return PH_OK;
    }
    json_auto_t *administrators = json_array();
    PH_TRY(ph_op_list_administrators(op, r->move.to, r->move.from, administrators));
    if (json_array_size(administrators) > 0 ||
        ph_customer_name(r->accounts, r->move.to, &op->arena).len > 0) {
        return ph_fail(op->err, PH_ECONFLICT,
                       "%.100s has another customer or other administrators: first give both domains "
                       "to one customer with `domain set --customer`",
                       text_of(r, r->move.to));
    }
    return PH_OK;
}

static int check_target(struct renaming *r)
{
    struct ph_operation *op = r->op;
    bool has_users = false;
    PH_TRY(ph_domain_check_not_moving(r->accounts, r->move.from, op->err));
    PH_TRY(ph_domain_check_not_moving(r->accounts, r->move.to, op->err));
    PH_TRY(ph_user_list(r->accounts, r->move.to, note_user, &has_users, op->err));
    PH_TRY(ph_domain_move_check(&r->move, &r->mappings));
    if (!has_users) {
        return PH_OK;
    }
    r->is_done = r->users.count == 0 && r->mappings == 0 &&
                 ph_domains_have_same_customer(r->accounts, r->move.from, r->move.to);
    return r->is_done ? PH_OK
                      : ph_fail(op->err, PH_ECONFLICT,
                                "%.100s has users: choose another name, or move each user with `user rename`",
                                text_of(r, r->move.to));
}

static int read_names(struct renaming *r)
{
    struct ph_operation *op = r->op;
    struct ph_bytes text = {0};
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(ph_op_domain(op, &r->move.from));
    PH_TRY(ph_op_text(op, "new", &text));
    PH_TRY(ph_domain_canonical(text, &op->arena, &r->move.to, op->err));
    if (ph_bytes_eq(r->move.from, r->move.to)) {
        return ph_fail(op->err, PH_EINVALID, "the old and the new name are the same");
    }
    return ph_accounts_is_shared_with_james(r->accounts)
               ? ph_fail(op->err, PH_EINVALID, "cannot rename a domain in a keyspace shared with James")
               : PH_OK;
}

static int check(struct renaming *r)
{
    struct ph_operation *op = r->op;
    PH_TRY(read_names(r));
    r->is_resumed = ph_bytes_eq(ph_domain_moving_to(r->accounts, r->move.from, &op->arena), r->move.to);
    int result = ph_store_domain_check(op->admin->db, r->move.to, op->err);
    r->has_target = result == PH_OK;
    result = result == PH_OK || result == PH_ENOTFOUND ? list_users(r) : result;
    result = result == PH_OK && r->has_target ? check_owner(r) : result;
    result = result == PH_OK && !r->is_resumed ? check_target(r) : result;
    for (size_t i = 0; result == PH_OK && i < r->users.count; i++) {
        result = check_user(r, &r->users.items[i]);
    }
    return result;
}

/* ---- Renaming ---- */

/* Runs another operation for the same caller, and takes the reference to ARGUMENTS. */
static int run(const struct renaming *r, const char *operation, json_t *arguments)
{
    struct ph_operation *op = r->op;
    struct ph_admin_request request = *op->request;
    json_t *answer = NULL;
    request.operation = operation;
    request.arguments = arguments;
    const int result = ph_admin_run(op->admin, &request, op->sink, &answer, op->err);
    json_decref(answer);
    json_decref(arguments);
    return result;
}

/* Returns the name of the old domain's customer, or for a lone domain a name that no customer has. */
static struct ph_bytes choose_customer(const struct renaming *r)
{
    struct ph_arena *arena = &r->op->arena;
    struct ph_bytes name = ph_customer_name(r->accounts, r->move.from, arena);
    if (name.len > 0) {
        return name;
    }
    name = r->move.to;
    for (unsigned number = 2; ph_customer_members(r->accounts, name, arena).len > 0; number++) {
        name = ph_bytes_str(ph_arena_printf(arena, "%s-%u", text_of(r, r->move.to), number));
    }
    return name;
}

/* In a cluster, each step waits for the other servers. */
static int rename_users(struct renaming *r)
{
    enum { USERS_PER_STEP = 500 };
    struct ph_operation *op = r->op;
    PH_TRY(list_users(r));
    for (size_t done = 0; done < r->users.count;) {
        const size_t left = r->users.count - done;
        size_t count = 0;
        PH_TRY(ph_users_rename(op->admin, r->users.items + done,
                               left < USERS_PER_STEP ? left : USERS_PER_STEP, true, &count, op->err));
        done += count;
        if (ph_op_is_time_to_tell(op)) {
            const struct ph_op_progress progress = {
                .done = done, .of = r->users.count, .figures = json_pack("{s:I}", "users", (json_int_t)done)};
            PH_TRY(ph_op_went_on(op, &progress));
        }
    }
    return PH_OK;
}

static int rename_domain(struct renaming *r, struct ph_bytes customer)
{
    struct ph_operation *op = r->op;
    const bool is_implied = !ph_domain_has_customer(r->accounts, r->move.from);
    PH_TRY(is_implied ? ph_customer_imply(r->accounts, r->move.from, customer, op->err) : PH_OK);
    PH_TRY(ph_domain_move_begin(&r->move));
    /* For an existing domain, this adds a missing DKIM key. */
    int result = run(r, "domain add", json_pack("{s:o}", "domain", ph_op_string(r->move.to)));
    result = result == PH_OK ? ph_op_customer_join(op, r->move.to, customer, is_implied) : result;
    result = result == PH_OK ? ph_domain_move_prepare(&r->move) : result;
    result = result == PH_OK ? rename_users(r) : result;
    result = result == PH_OK ? ph_domain_move_finish(&r->move, NULL) : result;
    if (result != PH_OK) {
        const struct ph_error cause = *op->err;
        return ph_fail(op->err, result, "repeat `domain rename` to complete it: %.200s", cause.text);
    }
    return PH_OK;
}

/* ---- What is left to do ---- */

static void advise(const struct renaming *r)
{
    struct ph_operation *op = r->op;
    const char *from = text_of(r, r->move.from);
    const char *to = text_of(r, r->move.to);
    const char *default_domain = ph_accounts_options(r->accounts)->default_domain;
    ph_op_add_notice(
        op,
        ph_arena_printf(
            &op->arena,
            "DKIM keys do not move. Publish the records that `posthouse dns %s` prints, and check them with `posthouse domain check %s`.\n"
            "Keep the records of %s for as long as its addresses are in use. Users can log in with either address.",
            to, to, from));
    if (default_domain != NULL && strcmp(default_domain, from) == 0) {
        ph_op_warn(op, "logins without a domain fail until you change auth.default_domain and restart");
    }
}

static int report_and_rename(struct renaming *r)
{
    struct ph_operation *op = r->op;
    const bool is_dry = ph_op_flag(op, "dry-run");
    const struct ph_bytes customer = choose_customer(r);
    const char *from = text_of(r, r->move.from);
    const char *to = text_of(r, r->move.to);
    json_object_update_new(op->result, json_pack("{s:I, s:o}", "users", (json_int_t)r->users.count,
                                                 "customer", ph_op_string(customer)));
    if (r->is_done) {
        ph_op_add_notice(
            op, ph_arena_printf(&op->arena,
                                "Nothing to move: %s has no users, and no alias that does not lead to %s.",
                                from, to));
        return PH_OK;
    }
    ph_op_add_notice(op, is_dry ? "Dry run; nothing was changed." : NULL);
    ph_op_add_notice(
        op,
        ph_arena_printf(
            &op->arena,
            "%s %s to %s, with its addresses, rules and users: %zu.\nThe old addresses are aliases, and both domains belong to the customer %s.",
            is_dry ? "This moves" : "Moved", from, to, r->users.count, text_of(r, customer)));
    PH_TRY(ph_op_report_rename(op, ph_address_join(PH_BYTES(""), r->move.from, &op->arena),
                               ph_address_join(PH_BYTES(""), r->move.to, &op->arena), false));
    PH_TRY(!is_dry ? rename_domain(r, customer) : PH_OK);
    advise(r);
    return PH_OK;
}

int ph_op_domain_rename(struct ph_operation *op)
{
    struct renaming r = {.op = op, .accounts = op->admin->accounts, .move.job = ph_op_rule_job(op)};
    int result = check(&r);
    result = result == PH_OK && !op->is_rehearsal ? report_and_rename(&r) : result;
    ph_array_fini(&r.users);
    return result;
}
