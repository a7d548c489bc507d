/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of account data that concern logins and addresses. */
#include "account/account_state.h"
#include "account/directory/directory.h"
#include "account/last_login.h"
#include "account/subject.h"
#include "account/user_move.h"
#include "account/user_name.h"
#include "admin/account/account_kind-private.h"
#include "admin/operations/accounts/support.h"
#include "admin/operations/operations-private.h"
#include "auth/access.h"
#include "auth/credential/app_passwords.h"
#include "auth/credential/tokens.h"
#include "auth/credential/user_tokens.h"
#include "auth/credential/web_sessions.h"

enum {
    SETTING = PH_ACCOUNT_SHOW | PH_ACCOUNT_PURGE | PH_ACCOUNT_RENAME_FIRST,
    CREDENTIAL =
        PH_ACCOUNT_REMOVE | PH_ACCOUNT_PURGE | PH_ACCOUNT_REVOKE | PH_ACCOUNT_LEAVE | PH_ACCOUNT_LOCKDOWN,
};

/* ---- Display name ---- */

static int list_display_name(struct ph_kind_run *run)
{
    struct ph_bytes name = {0};
    const int result = ph_user_display_name(run->admin->accounts, run->user, run->arena, &name, run->err);
    return result == PH_OK ? ph_kind_put(run, ph_op_string(name)) : result;
}

static int remove_display_name(struct ph_kind_run *run)
{
    ph_user_plan_display_name(&run->plan, run->user, PH_BYTES(""));
    return PH_OK;
}

static int move_display_name(struct ph_kind_run *run)
{
    struct ph_bytes name = {0};
    int result = ph_user_display_name(run->admin->accounts, run->user, run->arena, &name, run->err);
    if (result != PH_OK || name.len == 0) {
        return result;
    }
    result = ph_user_set_display_name(run->admin->accounts, run->to, name, run->err);
    return result == PH_OK ? remove_display_name(run) : result;
}

static int restore_display_name(struct ph_kind_run *run, const json_t *value)
{
    return ph_user_set_display_name(run->admin->accounts, run->user, ph_kind_text(value), run->err);
}

const struct ph_account_kind ph_kind_display_name = {"display_name",
                                                     "annotation",
                                                     SETTING,
                                                     .list = list_display_name,
                                                     .remove = remove_display_name,
                                                     .move = move_display_name,
                                                     .restore = restore_display_name};

/* ---- States; the variant is the state ---- */

static bool get_state(const struct ph_kind_run *run, struct ph_bytes *out_value)
{
    return ph_account_state_get(ph_accounts_states(run->admin->accounts), run->kind->variant, run->user,
                                run->arena, out_value);
}

static int set_state(const struct ph_kind_run *run, struct ph_bytes user, struct ph_bytes value)
{
    return ph_account_state_set(ph_accounts_states(run->admin->accounts), run->kind->variant, user, value,
                                run->err);
}

static int list_flag(struct ph_kind_run *run)
{
    struct ph_bytes value;
    return ph_kind_put(run, json_boolean(get_state(run, &value)));
}

static int remove_state(struct ph_kind_run *run)
{
    struct ph_bytes value;
    return get_state(run, &value) ? set_state(run, run->user, PH_BYTES("")) : PH_OK;
}

static int move_state(struct ph_kind_run *run)
{
    struct ph_bytes value;
    const int result = get_state(run, &value) ? set_state(run, run->to, value) : PH_OK;
    return result == PH_OK ? remove_state(run) : result;
}

static int restore_flag(struct ph_kind_run *run, const json_t *value)
{
    return json_is_true(value) ? set_state(run, run->user, PH_BYTES("1")) : PH_OK;
}

static int list_limits(struct ph_kind_run *run)
{
    const struct ph_login_limits limits = ph_access_limits(run->admin->accounts, run->user, run->arena);
    return ph_kind_put(run,
                       json_pack("{s:o, s:o}", "protocols",
                                 ph_op_string(limits.protocols.len > 0 ? limits.protocols : PH_BYTES("all")),
                                 "networks",
                                 ph_op_string(limits.networks.len > 0 ? limits.networks : PH_BYTES("all"))));
}

static int restore_limits(struct ph_kind_run *run, const json_t *value)
{
    const struct ph_login_limits limits = {ph_kind_text(json_object_get(value, "protocols")),
                                           ph_kind_text(json_object_get(value, "networks"))};
    return ph_access_set_limits(run->admin->accounts, run->user, &limits, run->err);
}

const struct ph_account_kind ph_kind_suspended = {
    "suspended", "annotation", SETTING,    PH_ACCOUNT_SUSPENDED,
    list_flag,   remove_state, move_state, .restore = restore_flag};
const struct ph_account_kind ph_kind_closed = {"closed",  "annotation", SETTING,    PH_ACCOUNT_CLOSED,
                                               list_flag, remove_state, move_state, .restore = restore_flag};
const struct ph_account_kind ph_kind_shared_mailbox = {
    "shared_mailbox", "annotation", SETTING,    PH_ACCOUNT_SHARED,
    list_flag,        remove_state, move_state, .restore = restore_flag};
const struct ph_account_kind ph_kind_login_limits = {
    "login_limits", "annotation", SETTING,    PH_ACCOUNT_LIMITS,
    list_limits,    remove_state, move_state, .restore = restore_limits};

/* ---- What is stored under the account's key ---- */

static int list_subject(struct ph_kind_run *run)
{
    struct ph_subject bound = {0};
    const int result = ph_subject_get(run->admin->accounts, run->user, run->arena, &bound, run->err);
    return result != PH_OK
               ? result
               : ph_kind_put(run, bound.subject.len == 0
                                      ? json_null()
                                      : json_pack("{s:o, s:o}", "subject", ph_op_string(bound.subject),
                                                  "issuer", ph_op_string(bound.issuer)));
}

static int restore_subject(struct ph_kind_run *run, const json_t *value)
{
    const struct ph_subject bound = {ph_kind_text(json_object_get(value, "issuer")),
                                     ph_kind_text(json_object_get(value, "subject"))};
    struct ph_accounts *accounts = run->admin->accounts;
    int result = ph_subject_set(accounts, run->user, &bound, run->err);
    if (result != PH_ECONFLICT) {
        return result;
    }
    json_array_append_new(run->value, json_sprintf("%s: %s", run->kind->name, run->err->text));
    /* A restored account has its old key again, and with it the binding that outlived its removal. */
    struct ph_subject present = {0};
    result = ph_subject_get(accounts, run->user, run->arena, &present, run->err);
    return result == PH_OK && ph_bytes_eq(present.subject, bound.subject)
               ? ph_subject_set(accounts, run->user, &(struct ph_subject){0}, run->err)
               : result;
}

/* It outlives the account: see account/subject.h. */
const struct ph_account_kind ph_kind_oidc_subject = {"oidc_subject", "annotation", PH_ACCOUNT_SHOW,
                                                     .list = list_subject, .restore = restore_subject};

static int list_last_login(struct ph_kind_run *run)
{
    struct ph_last_login login = {0};
    const int result = ph_last_login_get(run->admin->accounts, run->user, run->arena, &login, run->err);
    return result != PH_OK
               ? result
               : ph_kind_put(run, login.unix_ms == 0
                                      ? json_null()
                                      : json_pack("{s:o, s:o}", "time", ph_op_date((int64_t)login.unix_ms),
                                                  "protocol", ph_op_string(login.protocol)));
}

static int remove_last_login(struct ph_kind_run *run)
{
    return ph_last_login_remove(run->admin->accounts, run->user, run->err);
}

/* This includes the recent logins, which a server may store while the user is being removed. */
const struct ph_account_kind ph_kind_last_login = {"last_login", "annotation",
                                                   PH_ACCOUNT_SHOW | PH_ACCOUNT_REMOVE | PH_ACCOUNT_PURGE,
                                                   .list = list_last_login, .remove = remove_last_login};

/* ---- Credentials ---- */

static int add_token(const struct ph_admin_token_row *row, void *ctx)
{
    const struct ph_kind_run *run = ctx;
    if (row->expires_ms == 0 || row->expires_ms > (int64_t)(ph_real_us(run->admin->clock) / 1000)) {
        json_array_append_new(run->value, ph_op_string(row->name));
    }
    return PH_OK;
}

static int list_tokens(struct ph_kind_run *run)
{
    return ph_user_tokens_list(run->admin->db, run->user, add_token, run, run->err);
}

static int remove_tokens(struct ph_kind_run *run)
{
    return ph_token_forget_user(run->admin->db, run->user, &run->plan, run->err);
}

static int move_tokens(struct ph_kind_run *run)
{
    return ph_user_tokens_move(run->admin->db, run->user, run->to, &run->plan, run->err);
}

const struct ph_account_kind ph_kind_tokens = {
    "tokens",           "admintoken", SETTING | CREDENTIAL, .list = list_tokens, .remove = remove_tokens,
    .move = move_tokens};

static int add_app_password(const struct ph_app_password_row *row, void *ctx)
{
    return json_array_append_new(ctx, ph_op_string(row->name));
}

static int list_app_passwords(struct ph_kind_run *run)
{
    return ph_app_password_list(run->admin->db, run->user, add_app_password, run->value, run->err);
}

static int remove_app_passwords(struct ph_kind_run *run)
{
    return ph_app_password_forget_user(run->admin->db, run->user, &run->plan, run->err);
}

static int move_app_passwords(struct ph_kind_run *run)
{
    return ph_app_password_rename_user(run->admin->db, run->user, run->to, &run->plan, run->err);
}

const struct ph_account_kind ph_kind_app_passwords = {"app_passwords",
                                                      "apppassword",
                                                      SETTING | CREDENTIAL,
                                                      .list = list_app_passwords,
                                                      .remove = remove_app_passwords,
                                                      .move = move_app_passwords};

/* A session's token has the user's name in it, so a rename ends it too. */
static int remove_web_sessions(struct ph_kind_run *run)
{
    ph_web_sessions_remove_user(run->user, &run->plan);
    return PH_OK;
}

const struct ph_account_kind ph_kind_web_sessions = {
    "web_sessions", "annotation", CREDENTIAL | PH_ACCOUNT_RENAME_LAST, .remove = remove_web_sessions,
    .move = remove_web_sessions};

static int list_support_grants(struct ph_kind_run *run)
{
    for (const struct ph_support_grant *grant = ph_support_list(run->admin->accounts, run->user, run->arena);
         grant != NULL; grant = grant->next) {
        json_t *item = ph_support_item(grant);
        json_object_del(item, "user");
        json_array_append_new(run->value, item);
    }
    return PH_OK;
}

static int remove_support_grants(struct ph_kind_run *run)
{
    return ph_support_forget(run->admin->accounts, run->user, run->err);
}

const struct ph_account_kind ph_kind_support_grants = {
    "support_grants", "annotation",
    PH_ACCOUNT_SHOW | PH_ACCOUNT_REMOVE | PH_ACCOUNT_LEAVE | PH_ACCOUNT_LOCKDOWN, .list = list_support_grants,
    .remove = remove_support_grants};

static int move_directory_link(struct ph_kind_run *run)
{
    return ph_directory_note_name(run->admin->accounts, run->to, run->err);
}

/* The user's row, which has the password or the directory entry's id, is added first and removed last, together with its link. */
const struct ph_account_kind ph_kind_directory_link = {"user", "user directorylink", PH_ACCOUNT_RENAME_LAST,
                                                       .move = move_directory_link};

/* ---- Mappings ---- */

static int add_forward(const struct ph_mapping *mapping, void *ctx)
{
    return mapping->type == PH_MAPPING_FORWARD ? json_array_append_new(ctx, ph_op_string(mapping->target))
                                               : PH_OK;
}

static int each_forward(struct ph_kind_run *run, json_t *targets)
{
    const struct ph_bytes address = ph_user_address(run->admin->accounts, run->user, run->arena);
    return ph_bytes_find(address, '@') == address.len
               ? PH_OK
               : ph_mapping_list(run->admin->accounts, address, add_forward, targets, run->err);
}

static int list_forwards(struct ph_kind_run *run)
{
    return each_forward(run, run->value);
}

static int remove_forwards(struct ph_kind_run *run)
{
    json_t *targets = json_array();
    struct ph_mapping forward = {.source = ph_user_address(run->admin->accounts, run->user, run->arena),
                                 .type = PH_MAPPING_FORWARD};
    int result = each_forward(run, targets);
    for (size_t i = 0; result == PH_OK && i < json_array_size(targets); i++) {
        forward.target = ph_kind_text(json_array_get(targets, i));
        result = ph_reference_remove(run->admin->accounts, &forward, run->err);
    }
    json_decref(targets);
    return result;
}

/* This moves the mappings of the next three kinds too. */
static int move_mappings(struct ph_kind_run *run)
{
    return ph_user_move_mappings(run->admin->accounts, run->user, run->to, run->admin->subaddress_separator,
                                 run->err);
}

const struct ph_account_kind ph_kind_forwards = {
    "forwards",
    "rrt",
    PH_ACCOUNT_SHOW | PH_ACCOUNT_REMOVE | PH_ACCOUNT_RENAME_FIRST | PH_ACCOUNT_LEAVE | PH_ACCOUNT_LOCKDOWN,
    .list = list_forwards,
    .remove = remove_forwards,
    .move = move_mappings};

/* Only a change reads all mappings, which also finds those that lead to a subaddress. */
static int find_references(struct ph_kind_run *run)
{
    const struct ph_admin *admin = run->admin;
    const struct ph_bytes address = ph_user_address(admin->accounts, run->user, run->arena);
    if (run->has_references) {
        return PH_OK;
    }
    run->has_references = true;
    const int result =
        run->event == PH_ACCOUNT_SHOW
            ? ph_references_find_exact(admin->accounts, address, run->arena, &run->references, run->err)
            : ph_references_find(admin->accounts, address, admin->subaddress_separator, run->arena,
                                 &run->references, run->err);
    return result == PH_OK
               ? ph_references_add_indirect(admin->accounts, address, run->arena, run->references, run->err)
               : result;
}

static int list_references(struct ph_kind_run *run)
{
    const int result = find_references(run);
    for (const struct ph_reference *at = run->references; result == PH_OK && at != NULL; at = at->next) {
        if (at->mapping.type == run->kind->variant) {
            json_array_append_new(run->value, ph_op_string(at->mapping.source));
        }
    }
    return result;
}

static int remove_references(struct ph_kind_run *run)
{
    int result = find_references(run);
    for (const struct ph_reference *at = run->references; result == PH_OK && at != NULL; at = at->next) {
        result = at->mapping.type == run->kind->variant
                     ? ph_reference_remove(run->admin->accounts, &at->mapping, run->err)
                     : PH_OK;
    }
    return result;
}

/* A leaver's aliases follow the forward. The mail of groups and colleagues must not. */
const struct ph_account_kind ph_kind_aliases = {
    "aliases",        "rrt mappings_sources",  PH_ACCOUNT_SHOW | PH_ACCOUNT_REMOVE,
    PH_MAPPING_ALIAS, .list = list_references, .remove = remove_references};
const struct ph_account_kind ph_kind_groups = {
    "groups",         "rrt mappings_sources",  PH_ACCOUNT_SHOW | PH_ACCOUNT_REMOVE | PH_ACCOUNT_LEAVE,
    PH_MAPPING_GROUP, .list = list_references, .remove = remove_references};
const struct ph_account_kind ph_kind_forwarded_by = {
    "forwarded_by",     "rrt mappings_sources",  PH_ACCOUNT_SHOW | PH_ACCOUNT_REMOVE | PH_ACCOUNT_LEAVE,
    PH_MAPPING_FORWARD, .list = list_references, .remove = remove_references};
