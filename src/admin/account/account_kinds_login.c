/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of account data that concern logins and addresses. */
#include "account/authors.h"
#include "account/epoch.h"
#include "account/last_login.h"
#include "account/subject.h"
#include "account/user_name.h"
#include "admin/account/account_items.h"
#include "admin/account/account_kind-private.h"
#include "admin/account/links.h"
#include "admin/core/operations-private.h"
#include "admin/core/time_range.h"
#include "auth/access.h"
#include "auth/credential/app_passwords.h"
#include "auth/credential/second_factor.h"
#include "auth/credential/tokens.h"
#include "auth/credential/user_tokens.h"
#include "auth/credential/valid_after.h"
#include "base/array.h"
#include "base/json.h"
#include "base/local.h"
#include "delivery/policy/rules.h"

/* ---- Display name ---- */

static int list_display_name(struct ph_kind_run *run)
{
    struct ph_bytes name = {0};
    PH_TRY(ph_user_display_name(run->admin->accounts, run->user, run->arena, &name, run->err));
    return ph_kind_put(run, ph_op_string(name));
}

static int restore_display_name(struct ph_kind_run *run, const json_t *value)
{
    return ph_user_set_display_name(run->admin->accounts, run->user, ph_kind_text(value), run->err);
}

/* ---- Login limits ---- */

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

/* ---- OIDC subject, lockdown time, last login and authors ---- */

static int list_subject(struct ph_kind_run *run)
{
    struct ph_subject bound = {0};
    PH_TRY(ph_subject_get(run->admin->accounts, run->user, run->arena, &bound, run->err));
    return ph_kind_put(run, bound.subject.len == 0
                                ? json_null()
                                : json_pack("{s:o, s:o}", "subject", ph_op_string(bound.subject), "issuer",
                                            ph_op_string(bound.issuer)));
}

static int remove_subject(struct ph_kind_run *run)
{
    struct ph_subject bound = {0};
    PH_TRY(ph_subject_get(run->admin->accounts, run->user, run->arena, &bound, run->err));
    return bound.subject.len == 0
               ? PH_OK
               : ph_subject_set(run->admin->accounts, run->user, &(struct ph_subject){0}, run->err);
}

static int restore_subject(struct ph_kind_run *run, const json_t *value)
{
    const struct ph_subject bound = {ph_kind_text(json_object_get(value, "issuer")),
                                     ph_kind_text(json_object_get(value, "subject"))};
    struct ph_accounts *accounts = run->admin->accounts;
    const int result = ph_subject_set(accounts, run->user, &bound, run->err);
    if (result != PH_ECONFLICT) {
        return result;
    }
    json_array_append_new(
        run->value, ph_json_cstring(ph_arena_printf(run->arena, "%s: %s", run->member.name, run->err->text)));
    /* A restored account has its old id again, and with it the binding that outlived its removal. */
    struct ph_subject present = {0};
    PH_TRY(ph_subject_get(accounts, run->user, run->arena, &present, run->err));
    return ph_bytes_eq(present.subject, bound.subject)
               ? ph_subject_set(accounts, run->user, &(struct ph_subject){0}, run->err)
               : PH_OK;
}

static int list_valid_after(struct ph_kind_run *run)
{
    const uint64_t after_s = ph_valid_after_get(run->admin->accounts, run->user);
    return ph_kind_put(run, after_s == 0 ? json_null() : ph_op_date((int64_t)after_s * 1000));
}

static int restore_valid_after(struct ph_kind_run *run, const json_t *value)
{
    uint64_t after_us = 0;
    PH_TRY(ph_time_parse(run->member.name, ph_arena_strdup(run->arena, ph_kind_text(value)),
                         run->admin->clock, false, &after_us, run->err));
    return ph_valid_after_restore(run->admin->accounts, run->user, after_us / 1000000, run->err);
}

static int remove_approvals(struct ph_kind_run *run)
{
    return ph_epoch_forget(ph_accounts_states(run->admin->accounts), run->user,
                           run->event != PH_ACCOUNT_LOCKDOWN, run->err);
}

static int list_last_login(struct ph_kind_run *run)
{
    struct ph_last_login login = {0};
    PH_TRY(ph_last_login_get(run->admin->accounts, run->user, run->arena, &login, run->err));
    return ph_kind_put(run, login.unix_ms == 0
                                ? json_null()
                                : json_pack("{s:o, s:o}", "time", ph_op_date((int64_t)login.unix_ms),
                                            "protocol", ph_op_string(login.protocol)));
}

static int remove_last_login(struct ph_kind_run *run)
{
    return ph_last_login_remove(run->admin->accounts, run->user, run->err);
}

static int remove_authors(struct ph_kind_run *run)
{
    return ph_authors_forget(run->admin->accounts, ph_term_account(run->user, run->arena), run->err);
}

/* ---- Role ---- */

static int list_role(struct ph_kind_run *run)
{
    struct ph_role role;
    const bool has_role = ph_role_get(run->admin->accounts, run->user, run->arena, &role);
    if (run->event == PH_ACCOUNT_SHOW) {
        return ph_kind_put(run, has_role ? ph_role_item(&role, run->arena) : json_null());
    }
    return has_role ? json_array_append_new(run->value, ph_role_item(&role, run->arena)) : PH_OK;
}

static int remove_role(struct ph_kind_run *run)
{
    PH_TRY(ph_account_learn_changes(run->admin, run->err));
    return ph_account_state_get(ph_accounts_states(run->admin->accounts), PH_RULE_ADMINISTRATOR,
                                run->user.text, NULL, NULL)
               ? ph_role_set(run->admin->accounts, run->user, NULL, run->err)
               : PH_OK;
}

/* ---- Second factor ---- */

static int list_second_factor(struct ph_kind_run *run)
{
    const enum ph_second_factor factor = ph_second_factor_of(run->admin->accounts, run->user);
    return ph_kind_put(run, json_string(ph_second_factor_name(factor)));
}

static int remove_second_factor(struct ph_kind_run *run)
{
    return ph_second_factor_purge(run->admin->accounts, run->user, run->err);
}

/* The secret is a credential, and is not restored. The factor stays on without it, so the password alone opens nothing. */
static int restore_second_factor(struct ph_kind_run *run, const json_t *value)
{
    for (enum ph_second_factor factor = PH_SECOND_FACTOR_TOTP; factor <= PH_SECOND_FACTOR_OIDC; factor++) {
        if (ph_bytes_eq(ph_kind_text(value), ph_bytes_str(ph_second_factor_name(factor)))) {
            return ph_second_factor_set(run->admin->accounts, run->user, factor, run->err);
        }
    }
    return PH_OK;
}

/* ---- Credentials ---- */

static int add_token(const struct ph_admin_token_row *row, void *ctx)
{
    const struct ph_kind_run *run = ctx;
    if ((row->expires_ms == 0 || row->expires_ms > (int64_t)(ph_real_us(run->admin->clock) / 1000)) &&
        (run->event != PH_ACCOUNT_SHOW || ph_token_check_owner(run->admin->accounts, row, NULL) == PH_OK)) {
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

static int add_app_password(const struct ph_app_password_row *row, void *ctx)
{
    const struct ph_kind_run *run = ctx;
    return run->event != PH_ACCOUNT_SHOW || ph_app_password_is_valid(run->admin->accounts, run->user, row)
               ? json_array_append_new(run->value, ph_op_string(row->name))
               : PH_OK;
}

static int list_app_passwords(struct ph_kind_run *run)
{
    return ph_app_password_list(run->admin->db, run->user, add_app_password, run, run->err);
}

static int remove_app_passwords(struct ph_kind_run *run)
{
    return ph_app_password_forget_user(run->admin->db, run->user, &run->plan, run->err);
}

static struct ph_account_job job_of(const struct ph_kind_run *run)
{
    return (struct ph_account_job){
        .admin = run->admin, .user = run->user, .arena = run->arena, .err = run->err};
}

static unsigned links_of(const struct ph_kind_run *run)
{
    return run->member.kind->id == PH_ACCOUNT_LINK ? PH_LINKS_FOR_USER : PH_LINKS_BY_USER;
}

static int list_links(struct ph_kind_run *run)
{
    const struct ph_account_job job = job_of(run);
    struct ph_link *link = NULL;
    PH_TRY(ph_links_list(&job, links_of(run), &link));
    for (; link != NULL; link = link->next) {
        json_t *item = ph_link_item(link);
        json_object_del(item, links_of(run) == PH_LINKS_FOR_USER ? "user" : "maker");
        json_array_append_new(run->value, item);
    }
    return PH_OK;
}

static int remove_links(struct ph_kind_run *run)
{
    const struct ph_account_job job = job_of(run);
    for (const struct ph_link *link = ph_links_recorded(&job, links_of(run)); link != NULL;
         link = link->next) {
        PH_TRY(ph_link_revoke(&job, link));
    }
    return PH_OK;
}

static int list_support_grants(struct ph_kind_run *run)
{
    for (const struct ph_support_grant *grant = ph_support_list(run->admin->accounts, run->user, run->arena);
         grant != NULL; grant = grant->next) {
        json_t *item = ph_support_item(run->admin->accounts, grant);
        json_object_del(item, "user");
        json_array_append_new(run->value, item);
    }
    return PH_OK;
}

static int remove_support_grants(struct ph_kind_run *run)
{
    return ph_support_forget(run->admin->accounts, run->user, run->err);
}

/* ---- Mappings ---- */

struct forwards {
    struct ph_kind_run *run;
    PH_ARRAY(struct ph_mapping) list;
};

static void forwards_fini(struct forwards *forwards)
{
    ph_array_fini(&forwards->list);
}

static int add_forward(const struct ph_mapping *mapping, void *ctx)
{
    struct forwards *forwards = ctx;
    struct ph_arena *arena = forwards->run->arena;
    if (mapping->type == PH_MAPPING_FORWARD) {
        ph_array_push(&forwards->list,
                      (struct ph_mapping){ph_arena_bytes(arena, mapping->source),
                                          ph_arena_bytes(arena, mapping->target), mapping->type,
                                          ph_id_copy(arena, mapping->source_id),
                                          ph_id_copy(arena, mapping->target_id)});
    }
    return PH_OK;
}

/* The last address of an id that has ended may be another account's. ph_user_remove deletes the forwards of such an id. */
static int read_forwards(struct forwards *forwards)
{
    const struct ph_kind_run *run = forwards->run;
    const struct ph_bytes address = ph_user_address(run->admin->accounts, run->user, run->arena);
    return ph_bytes_find(address, '@') == address.len || !ph_user_is_current(run->admin->accounts, run->user)
               ? PH_OK
               : ph_mapping_list(run->admin->accounts, address, add_forward, forwards, run->err);
}

static int list_forwards(struct ph_kind_run *run)
{
    PH_LOCAL(forwards_fini) struct forwards forwards = {.run = run};
    PH_TRY(read_forwards(&forwards));
    for (size_t i = 0; i < forwards.list.count; i++) {
        json_array_append_new(run->value, ph_op_string(forwards.list.items[i].target));
    }
    return PH_OK;
}

static int add_held_forward(const struct ph_mapping *forward, struct ph_bytes item, void *ctx)
{
    (void)item;
    return add_forward(forward, ctx);
}

static int remove_forwards(struct ph_kind_run *run)
{
    PH_LOCAL(forwards_fini) struct forwards forwards = {.run = run};
    PH_TRY(read_forwards(&forwards));
    PH_TRY(ph_forwards_list_held(run->admin->accounts, run->user, add_held_forward, &forwards, run->err));
    for (size_t i = 0; i < forwards.list.count; i++) {
        PH_TRY(ph_reference_remove(run->admin->accounts, &forwards.list.items[i], run->err));
    }
    return PH_OK;
}

/* Only a change also finds the mappings that lead to a subaddress or through a domain alias, which may need a scan. */
static int find_references(struct ph_kind_run *run)
{
    const struct ph_admin *admin = run->admin;
    if (run->has_references || !ph_user_is_current(admin->accounts, run->user)) {
        return PH_OK;
    }
    run->has_references = true;
    if (run->event != PH_ACCOUNT_SHOW) {
        return ph_references_find_all(admin->accounts, run->user, admin->subaddress_separator, run->arena,
                                      &run->references, run->err);
    }
    PH_TRY(ph_references_find_exact(admin->accounts, run->user, run->arena, &run->references, run->err));
    return ph_references_add_indirect(admin->accounts, run->user, run->arena, run->references, run->err);
}

static bool is_of_member(const struct ph_kind_run *run, const struct ph_mapping *mapping)
{
    static const int kinds[] = {[PH_MAPPING_ALIAS] = PH_RECORD_ALIASES,
                                [PH_MAPPING_GROUP] = PH_RECORD_GROUPS,
                                [PH_MAPPING_FORWARD] = PH_RECORD_FORWARDED_BY};
    return kinds[mapping->type] == run->member.kind->id;
}

static int list_references(struct ph_kind_run *run)
{
    PH_TRY(find_references(run));
    for (const struct ph_reference *at = run->references; at != NULL; at = at->next) {
        if (is_of_member(run, &at->mapping)) {
            json_array_append_new(run->value, ph_op_string(at->mapping.source));
        }
    }
    return PH_OK;
}

static int remove_references(struct ph_kind_run *run)
{
    PH_TRY(find_references(run));
    for (const struct ph_reference *at = run->references; at != NULL; at = at->next) {
        if (is_of_member(run, &at->mapping)) {
            PH_TRY(ph_reference_remove(run->admin->accounts, &at->mapping, run->err));
        }
    }
    return PH_OK;
}

const struct ph_kind_steps ph_login_steps[] = {
    {PH_RECORD_DISPLAY_NAME, list_display_name, .restore = restore_display_name},
    {PH_ACCOUNT_LIMITS, list_limits, .restore = restore_limits},
    {PH_RECORD_OIDC_SUBJECT, list_subject, remove_subject, .restore = restore_subject},
    {PH_ACCOUNT_VALID_AFTER, list_valid_after, .restore = restore_valid_after},
    {PH_ACCOUNT_APPROVED, .remove = remove_approvals},
    {PH_RULE_ADMINISTRATOR, list_role, remove_role},
    {PH_ACCOUNT_SECOND_FACTOR, list_second_factor, remove_second_factor, .restore = restore_second_factor},
    {PH_RECORD_LAST_LOGIN, list_last_login, remove_last_login},
    {PH_RECORD_TOKENS, list_tokens, remove_tokens},
    {PH_RECORD_APP_PASSWORDS, list_app_passwords, remove_app_passwords},
    {PH_ACCOUNT_LINK, list_links, remove_links},
    {PH_RECORD_LINKS_MADE, list_links, remove_links},
    {PH_RULE_SUPPORT, list_support_grants, remove_support_grants},
    {PH_RECORD_FORWARDS, list_forwards, remove_forwards},
    {PH_RECORD_ALIASES, list_references, remove_references},
    {PH_RECORD_GROUPS, list_references, remove_references},
    {PH_RECORD_FORWARDED_BY, list_references, remove_references},
    {PH_RULE_AUTHOR, .remove = remove_authors},
    {0},
};
