/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/run.h"

#include <limits.h>

#include "account/address.h"
#include "account/lost_writes.h"
#include "account/old_names.h"
#include "account/unclaimed.h"
#include "account/user_name.h"
#include "admin/account/account_data.h"
#include "admin/audit/audit.h"
#include "admin/core/declaration.h"
#include "admin/core/narrowing.h"
#include "admin/core/redaction.h"
#include "admin/operations/accounts/invitation.h"
#include "admin/operations/functions.h"
#include "admin/operations/permission.h"
#include "admin/tasks/task_share.h"
#include "base/local.h"
#include "base/utf8.h"
#include "base/work/turnstile.h"

bool ph_admin_is_bound(struct ph_bytes operation)
{
    return ph_bytes_starts(operation, PH_BYTES("account "));
}

/* Keeps an unset shell variable from widening an operation that destroys data. */
static int check_empty_arguments(const struct ph_op_declaration *declaration, struct ph_operation *op)
{
    for (size_t i = 0; (declaration->flags & PH_OP_NO_EMPTY) != 0 && i < declaration->argument_count; i++) {
        const struct ph_op_argument *row = &declaration->arguments[i];
        const json_t *value = row->key == NULL ? NULL : json_object_get(op->request->arguments, row->key);
        if (json_is_string(value) && json_string_length(value) == 0 &&
            (row->traits & PH_OP_MAY_BE_EMPTY) == 0) {
            return ph_fail(op->err, PH_EINVALID, "%s: expected a value, found an empty text", row->key);
        }
    }
    return PH_OK;
}

static const char *account_key(const struct ph_op_declaration *declaration, const json_t *arguments)
{
    const struct ph_op_argument *first = ph_op_first_with(declaration, PH_OP_NAME);
    return first == NULL || json_object_get(arguments, "user") != NULL ? "user" : first->key;
}

/* Other arguments than "user" can also be a domain or "all", which look like the name of one of James's users. */
struct ph_request_account ph_admin_resolve(const struct ph_admin *admin, const char *operation,
                                           const json_t *arguments, struct ph_arena *arena)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(operation);
    struct ph_bytes address = {0};
    if (declaration == NULL || admin->accounts == NULL) {
        return (struct ph_request_account){0};
    }
    const char *key = account_key(declaration, arguments);
    const struct ph_bytes text = ph_op_bytes_of(json_object_get(arguments, key));
    const int result = strcmp(key, "user") == 0
                           ? ph_user_canonical(admin->accounts, text, arena, &address, NULL)
                           : ph_address_canonical(text, arena, &address, NULL);
    address = result == PH_OK ? ph_arena_bytes(arena, address) : PH_BYTES("");
    return (struct ph_request_account){address,
                                       address.len > 0 ? ph_user_id(admin->accounts, address) : PH_NO_ID};
}

static bool is_change(const struct ph_op_declaration *declaration)
{
    return (declaration->flags & (PH_OP_EXEMPT | PH_OP_READS)) == 0;
}

/* The commands that add or rename a user, or that control access, decide for themselves what to do with an account that is not settled. */
static int check_account(const struct ph_op_declaration *declaration, struct ph_operation *op)
{
    const struct ph_id id = op->request->account.id;
    if (ph_id_is_set(id) && op->open_account == NULL && !ph_user_is_current(op->admin->accounts, id)) {
        return ph_fail(op->err, PH_ENOTFOUND, "%.160s was removed", ph_op_address_text(op, id));
    }
    const bool decides = (declaration->flags & PH_OP_CONTROLS) != 0 ||
                         strcmp(declaration->name, "user add") == 0 ||
                         strcmp(declaration->name, "user rename") == 0;
    return ph_id_is_set(id) && is_change(declaration) && !decides
               ? ph_account_check_settled(op->admin->accounts, id, op->err)
               : PH_OK;
}

/* What was written under an id that has ended does no harm, but has no effect either. A failed poll does not undo the change. */
static int check_not_removed(const struct ph_op_declaration *declaration, struct ph_operation *op)
{
    if (!ph_id_is_set(op->user) || !is_change(declaration)) {
        return PH_OK;
    }
    (void)!ph_account_learn_changes(op->admin, &(struct ph_error){0});
    return ph_id_survives(ph_accounts_states(op->admin->accounts), op->user, op->user_since_us)
               ? PH_OK
               : ph_fail(op->err, PH_ENOTFOUND, "%.160s was removed during the command",
                         ph_op_address_text(op, op->user));
}

/* These complete a rename, keep its old name working, or retire that name. */
static bool means_old_names(const char *operation, const json_t *arguments)
{
    return strstr(operation, "rename") != NULL || strstr(operation, "dkim") != NULL ||
           (strcmp(operation, "domain set") == 0 && json_object_get(arguments, "customer") != NULL) ||
           strcmp(operation, "domain remove") == 0 || strcmp(operation, "alias remove") == 0;
}

/* Returns a warning if the request is about a domain or a user under a name that a rename has replaced, or else NULL. */
static const char *explain_old_name(const struct ph_op_declaration *declaration, struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const json_t *first = ph_op_first_name(declaration, op->request->arguments);
    const struct ph_bytes given =
        ph_op_bytes_of(first != NULL ? first : json_object_get(op->request->arguments, "domain"));
    struct ph_bytes name = {0};
    struct ph_bytes domain = {0};
    struct ph_account_states *states = ph_accounts_states(accounts);
    if ((!ph_account_state_is_used(states, PH_DOMAIN_RENAMED) &&
         !ph_account_state_is_used(states, PH_ACCOUNT_NAME)) ||
        means_old_names(declaration->name, op->request->arguments) ||
        ph_domain_canonical(ph_grant_domain_of(given), &op->arena, &domain, NULL) != PH_OK) {
        return NULL;
    }
    struct ph_bytes present = ph_domain_new_name(accounts, domain, &op->arena);
    if (ph_address_canonical(given, &op->arena, &name, NULL) == PH_OK) {
        struct ph_bytes user = name;
        if (ph_user_follow_rename(accounts, &user, &op->arena, &(struct ph_error){0}) == PH_OK &&
            !ph_bytes_eq(user, name)) {
            domain = name;
            present = user;
        } else if (present.len > 0 && ph_user_check(accounts, ph_op_id_of(op, name), NULL) == PH_OK) {
            return NULL;
        }
    }
    return present.len == 0
               ? NULL
               : ph_arena_printf(
                     &op->arena,
                     "%.70s was renamed to %.70s, which this command does not cover: repeat it with that name",
                     ph_arena_strdup(&op->arena, domain), ph_arena_strdup(&op->arena, present));
}

/* Reading everything from every datacenter is slow, so an operation does that only while this one is known to lack writes. */
static int run_on_all_mail(const struct ph_op_declaration *declaration, struct ph_operation *op)
{
    const bool was_everywhere = ph_db_reads_everywhere();
    const int lack = (declaration->flags & PH_OP_ALL_MAIL) != 0 && !was_everywhere
                         ? ph_lost_writes_find(op->admin->db, &(struct ph_error){0})
                         : PH_OK;
    (void)ph_db_set_everywhere(was_everywhere || lack == 1);
    const int result = ph_op_run_selecting(op, declaration, ph_op_function(declaration));
    (void)ph_db_set_everywhere(was_everywhere);
    if (result == PH_OK && lack < 0) {
        ph_op_warn(op, PH_ADMIN_UNSEEN_MAIL);
    }
    return result;
}

static int run_function(const struct ph_op_declaration *declaration, struct ph_operation *op)
{
    const struct ph_admin *admin = op->admin;
    const bool lacks_datacenter =
        (declaration->flags & PH_OP_REVOKES) != 0 && ph_db_may_lag(admin->db) &&
        ph_account_states_confirm(ph_accounts_states(admin->accounts), &(struct ph_error){0}) != PH_OK;
    struct ph_link *links = NULL;
    PH_TRY(admin->accounts != NULL ? ph_op_links_at_stake(op, &links) : PH_OK);
    const char *old_name = admin->accounts != NULL ? explain_old_name(declaration, op) : NULL;
    const int result = run_on_all_mail(declaration, op);
    if (result == PH_OK) {
        ph_op_report_ended_links(op, links);
        ph_op_warn(op, is_change(declaration) ? old_name : NULL);
    } else if (result == PH_ENOTFOUND && old_name != NULL && op->err != NULL) {
        (void)ph_fail(op->err, result, "%.100s; %s", ph_arena_strdup(&op->arena, ph_bytes_str(op->err->text)),
                      old_name);
    }
    if (lacks_datacenter && result == PH_OK) {
        ph_op_warn(op,
                   "a datacenter was not reached: the change applies there when it responds, and it may have "
                   "other credentials or grants");
    }
    return lacks_datacenter && result == PH_ENOTFOUND && op->err != NULL
               ? ph_fail(op->err, PH_EUNAVAILABLE,
                         "%.150s, but a datacenter was not reached: repeat the command when it responds",
                         ph_arena_strdup(&op->arena, ph_bytes_str(op->err->text)))
               : result;
}

/* A customer's changes run one at a time on a server, so that a limit which one has checked still holds when it writes. Long
 * operations have the shares of tasks instead. */
static int run_in_turn(const struct ph_op_declaration *declaration, struct ph_operation *op)
{
    static struct ph_turnstile changes = PH_TURNSTILE(UINT_MAX);
    static _Thread_local bool has_turn; /* an operation may run another */
    const struct ph_admin_request *request = op->request;
    if (!ph_grant_is_limited(request->grant) || has_turn ||
        (declaration->flags & (PH_OP_EXEMPT | PH_OP_READS | PH_OP_TASK)) != 0 ||
        ph_bytes_starts(ph_bytes_str(request->actor), PH_BYTES("task:"))) {
        return run_function(declaration, op);
    }
    struct ph_bytes domains = request->grant->domains;
    const struct ph_owners owners = {{ph_hash_bytes(ph_bytes_next_word(&domains)) | 1U}, 1};
    ph_turnstile_enter(&changes, &owners);
    has_turn = true;
    const int result = run_function(declaration, op);
    has_turn = false;
    ph_turnstile_leave(&changes, &owners);
    return result;
}

static void redact_answer(struct ph_operation *op, int result)
{
    if (result == PH_OK) {
        json_t *redacted = ph_redact_value(op->request->grant, op->admin->accounts, op->result);
        json_decref(op->result);
        op->result = redacted;
    } else if (op->err != NULL) {
        ph_redact_error(op->request->grant, op->admin->accounts, op->err);
    }
}

/* IS_FIXED: the caller has resolved the request's account. */
static int run(struct ph_admin *admin, const struct ph_op_declaration *declaration,
               struct ph_admin_request *request, bool is_fixed, const struct ph_admin_sink *sink,
               json_t **out_result, struct ph_error *err)
{
    struct ph_operation op = {
        .admin = admin,
        .request = request,
        .sink = sink,
        .result = json_object(),
        .err = err,
        .told_ms = ph_mono_ms(admin->clock),
        .open_account = is_fixed ? NULL : &request->account,
    };
    ph_arena_init(&op.arena, 0);
    uint64_t began_us = ph_mono_us(admin->clock);
    struct ph_span_scope scope;
    ph_span_enter(&scope, admin->log);
    struct ph_audit_entry entry;
    ph_audit_begin(admin, request, &entry);
    int result = ph_admin_check(admin, request, err);
    result = result == PH_OK ? ph_op_check_standby(&op) : result;
    result = result == PH_OK ? check_empty_arguments(declaration, &op) : result;
    result = result == PH_OK ? check_account(declaration, &op) : result;
    result = result == PH_OK ? run_in_turn(declaration, &op) : result;
    result = result == PH_OK ? check_not_removed(declaration, &op) : result;
    ph_audit_end(admin, &entry, result, op.result);
    if (ph_grant_is_limited(request->grant)) {
        redact_answer(&op, result);
    }
    ph_span_leave(&scope, "admin", request->operation, result != PH_OK);
    /* This counts requests from the admin socket, from HTTP, and from the server itself. */
    ph_metrics_count_command(admin->pool == NULL ? NULL : ph_pool_metrics(admin->pool), "admin",
                             ph_op_number(declaration), result != PH_OK, ph_mono_us(admin->clock) - began_us);
    ph_arena_fini(&op.arena);
    if (result == PH_OK) {
        *out_result = op.result;
    } else {
        json_decref(op.result);
    }
    return result;
}

/* If an address in ARGUMENTS is stored in another case, sets *OUT_COPY to arguments that have the stored spelling. */
static int respell(const struct ph_admin *admin, const struct ph_op_declaration *declaration,
                   const json_t *arguments, json_t **out_copy, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    for (size_t i = 0; admin->accounts != NULL && i < declaration->argument_count; i++) {
        const struct ph_op_argument *row = &declaration->arguments[i];
        const bool is_name = row->key != NULL && (row->traits & (PH_OP_PLAIN | PH_OP_SECRET)) == 0;
        struct ph_bytes given =
            ph_bytes_str(is_name ? json_string_value(json_object_get(arguments, row->key)) : NULL);
        if (ph_utf8_is_ascii(given) || ph_address_canonical(given, &arena, &given, NULL) != PH_OK) {
            continue;
        }
        struct ph_bytes stored = given;
        PH_TRY(ph_address_respell(admin->accounts, &stored, &arena, err));
        if (!ph_bytes_eq(stored, given)) {
            *out_copy = *out_copy != NULL ? *out_copy : json_deep_copy(arguments);
            json_object_set_new(*out_copy, row->key, ph_op_string(stored));
        }
    }
    return PH_OK;
}

int ph_admin_run(struct ph_admin *admin, const struct ph_admin_request *request,
                 const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    *out_result = NULL;
    const struct ph_op_declaration *declaration = ph_op_declaration(request->operation);
    if (declaration == NULL || !declaration->has_function) {
        return ph_fail(err, PH_EINVALID, "no such operation: %.60s", request->operation);
    }
    json_auto_t *arguments = NULL;
    PH_TRY(respell(admin, declaration, request->arguments, &arguments, err));
    PH_LOCAL_ARENA(arena);
    struct ph_admin_request resolved = *request;
    resolved.arguments = arguments != NULL ? arguments : request->arguments;
    resolved.account = ph_admin_resolve(admin, request->operation, resolved.arguments, &arena);
    const bool is_fixed =
        ph_id_is_set(request->account.id) && ph_bytes_eq(request->account.address, resolved.account.address);
    if (is_fixed) {
        resolved.account = (struct ph_request_account){ph_user_name(admin->accounts, request->account.id),
                                                       request->account.id};
    }
    /* The rights check goes by the present address. */
    if (is_fixed && !ph_bytes_eq(resolved.account.address, request->account.address)) {
        arguments = arguments != NULL ? arguments : json_deep_copy(request->arguments);
        json_object_set_new(arguments, account_key(declaration, arguments),
                            ph_op_string(resolved.account.address));
        resolved.arguments = arguments;
    }
    return run(admin, declaration, &resolved, is_fixed, sink, out_result, err);
}

static int no_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)ctx;
    (void)item;
    return ph_fail(err, PH_EBUG, "unexpected output while validating a task");
}

int ph_admin_rehearse(struct ph_admin *admin, const char *operation, const json_t *arguments,
                      struct ph_error *err)
{
    const struct ph_op_declaration *task = ph_op_declaration(operation);
    if (task == NULL || (task->flags & PH_OP_TASK) == 0) {
        return ph_fail(err, PH_EINVALID, "this operation cannot run as a task: %.60s", operation);
    }
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)arguments, name, value)
    {
        if (!ph_op_has_trait(task, name, PH_OP_ANY_ROLE) && strcmp(name, PH_TASK_DOMAINS) != 0) {
            return ph_fail(err, PH_EINVALID, "%s does not accept \"%.60s\"", operation, name);
        }
    }
    const struct ph_admin_request request = {.operation = operation, .arguments = arguments};
    const struct ph_admin_sink sink = {.item = no_item};
    struct ph_operation op = {.admin = admin,
                              .request = &request,
                              .sink = &sink,
                              .result = json_object(),
                              .err = err,
                              .is_rehearsal = true};
    ph_arena_init(&op.arena, 0);
    int result = check_empty_arguments(task, &op);
    result = result == PH_OK ? ph_op_function(task)(&op) : result;
    ph_arena_fini(&op.arena);
    json_decref(op.result);
    return result;
}
