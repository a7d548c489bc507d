/* SPDX-License-Identifier: Apache-2.0 */
/* A result's member "notice" is a sentence that the command line prints. */
#include "admin/operations/accounts/lifecycle.h"

#include "account/address.h"
#include "account/customers.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/subject.h"
#include "account/unclaimed.h"
#include "admin/account/account_authors.h"
#include "admin/account/user_adding.h"
#include "admin/account/user_rename.h"
#include "admin/core/subject.h"
#include "admin/operations/accounts/access.h"
#include "admin/operations/accounts/customer.h"
#include "admin/operations/accounts/departure-private.h"
#include "admin/operations/accounts/missing_target.h"
#include "admin/operations/accounts/rename_changes.h"
#include "admin/operations/mail/expire.h"
#include "admin/operations/permission.h"
#include "admin/operations/policy/journal_address.h"
#include "admin/operations/queue/queue-private.h"
#include "auth/access.h"
#include "auth/credential/valid_after.h"
#include "auth/delegated.h"
#include "auth/grant.h"
#include "base/local.h"
#include "store/account/user.h"

struct ph_account_job ph_op_account_job(struct ph_operation *op, struct ph_id user)
{
    return (struct ph_account_job){op->admin,  op->request->by, user,
                                   &op->arena, op->err,         ph_op_flag(op, "dry-run")};
}

static enum ph_rule_author author_of(const struct ph_operation *op)
{
    return ph_op_recorded_author(op->request, ph_op_author(op->request));
}

int ph_op_claim_settings(struct ph_operation *op, struct ph_id user, int kind, json_t *wanted)
{
    const struct ph_account_job job = ph_op_account_job(op, user);
    return ph_account_claim_settings(&job, kind, wanted, author_of(op));
}

int ph_op_adding(struct ph_operation *op, struct ph_bytes address, bool allows_unclaimed,
                 int (*add)(struct ph_operation *op, struct ph_bytes address, void *ctx), void *ctx)
{
    struct ph_user_adding adding = {.job = ph_op_account_job(op, PH_NO_ID),
                                    .names = &address,
                                    .count = 1,
                                    .allows_unclaimed = allows_unclaimed};
    int result = ph_user_adding_begin(&adding);
    (void)ph_op_resolve_again(op, address);
    result = ph_user_adding_end(&adding, result == PH_OK ? add(op, address, ctx) : result);
    (void)ph_op_resolve_again(op, address);
    ph_op_warn(op, result == PH_OK && adding.is_unclaimed ? PH_UNCLAIMED_WARNING : NULL);
    return result;
}

int ph_op_settled_user(struct ph_operation *op, struct ph_id *out_user)
{
    PH_TRY(ph_op_user(op, out_user));
    return ph_account_check_settled(op->admin->accounts, *out_user, op->err);
}

/* Returns the known accounts that had the address of USER before: the renamed ones that were added with it, and the previous holder.
 * A limited caller gets none of an earlier customer. */
static const struct ph_id *earlier_holders(struct ph_operation *op, struct ph_id user, size_t *out_count)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_account_states *states = ph_accounts_states(accounts);
    const struct ph_bytes address = ph_op_address(op, user);
    const struct ph_address_row row = ph_address_row(states, address);
    const uint64_t made_us = ph_id_made_us(user);
    *out_count = 0;
    if (row.since_us == 0 || (ph_grant_is_limited(op->request->grant) &&
                              made_us < ph_domain_tenure_start_us(accounts, ph_domain_of(address)))) {
        return NULL;
    }
    size_t count = 0;
    const struct ph_renamed *renamed = ph_ids_renamed(states, PH_BYTES(""), &op->arena, &count);
    struct ph_id *holders = ph_arena_alloc(&op->arena, (count + 1) * sizeof *holders);
    for (size_t i = 0; i < count; i++) {
        const struct ph_id id = renamed[i].id;
        if (ph_bytes_eq(ph_id_first_address(id.text), address) && !ph_id_eq(id, row.previous) &&
            ph_user_check(accounts, id, NULL) == PH_OK) {
            holders[(*out_count)++] = id;
        }
    }
    /* An id that USER's rename or restore has replaced never had a user. */
    const bool has_replaced = ph_account_state_get(states, PH_ACCOUNT_NAME, user.text, NULL, NULL) ||
                              made_us < ph_id_made_us(row.previous);
    if (ph_id_is_set(row.previous) && !ph_id_eq(row.previous, user) && !has_replaced) {
        holders[(*out_count)++] = row.previous;
    }
    return holders;
}

void ph_op_warn_of_earlier_holders(struct ph_operation *op, struct ph_id user)
{
    size_t count = 0;
    const struct ph_id *holders = earlier_holders(op, user, &count);
    for (size_t i = 0; i < count; i++) {
        if (ph_user_is_current(op->admin->accounts, holders[i])) {
            ph_op_warn(op,
                       ph_arena_printf(&op->arena,
                                       "%s had the address %s earlier: name that account too if you mean it",
                                       ph_op_address_text(op, holders[i]), ph_op_address_text(op, user)));
        }
    }
}

/* ---- Attributes ---- */

static json_t *uuid_of(struct ph_id user)
{
    char text[PH_UUID_TEXT_LEN + 1];
    const struct ph_uuid id = ph_id_uuid(user);
    ph_uuid_format(&id, text);
    return json_string(text);
}

int ph_op_user_show(struct ph_operation *op)
{
    struct ph_id user = {0};
    PH_TRY(ph_op_user(op, &user));
    const struct ph_account_job job = ph_op_account_job(op, user);
    size_t count = 0;
    const struct ph_id *holders = earlier_holders(op, user, &count);
    json_t *earlier = json_array();
    json_object_set_new(op->result, "user", ph_op_address_json(op, user));
    json_object_set_new(op->result, "id", uuid_of(user));
    int result = ph_account_show(&job, op->result);
    result = result == PH_OK ? ph_op_put_access(op, user, "access") : result;
    for (size_t i = 0; i < count; i++) {
        json_array_append_new(earlier, uuid_of(holders[i]));
    }
    json_object_set_new(op->result, "earlier_ids", earlier);
    if (op->admin->auth != NULL && ph_auth_admits_certificate(op->admin->auth, user)) {
        json_object_set_new(op->result, "certificate_login", json_true());
    }
    return result;
}

static bool has_argument(const struct ph_operation *op, const char *key)
{
    return json_object_get(op->request->arguments, key) != NULL;
}

static int set_limits(struct ph_operation *op, struct ph_id user)
{
    const json_t *given[] = {json_object_get(op->request->arguments, "protocols"),
                             json_object_get(op->request->arguments, "networks")};
    for (size_t i = 0; i < sizeof given / sizeof given[0]; i++) {
        if (given[i] != NULL && json_string_length(given[i]) == 0) {
            return ph_fail(op->err, PH_EINVALID, "%s: expected one text with a list, or all",
                           i == 0 ? "protocols" : "networks");
        }
    }
    /* The list that is not given is written again, so it must be the current one. */
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    struct ph_login_limits limits = ph_access_limits(op->admin->accounts, user, &op->arena);
    PH_TRY(ph_op_text_or(op, "protocols", limits.protocols, &limits.protocols));
    PH_TRY(ph_op_text_or(op, "networks", limits.networks, &limits.networks));
    PH_TRY(ph_access_parse_limits(&limits, &op->arena, op->err));
    PH_TRY(ph_op_claim_settings(
        op, user, PH_ACCOUNT_LIMITS,
        json_pack("{s:o*, s:o*}", "protocols", given[0] == NULL ? NULL : ph_op_string(limits.protocols),
                  "networks", given[1] == NULL ? NULL : ph_op_string(limits.networks))));
    return ph_access_set_limits(op->admin->accounts, user, &limits, op->err);
}

static int set_subject(struct ph_operation *op, struct ph_id user)
{
    struct ph_subject bound = {.issuer = PH_BYTES("")};
    PH_TRY(ph_op_text(op, "oidc-subject", &bound.subject));
    PH_TRY(ph_subject_note_author(op->admin->accounts, user, bound.subject, author_of(op), op->err));
    return ph_subject_set(op->admin->accounts, user, &bound, op->err);
}

int ph_op_user_set(struct ph_operation *op)
{
    const bool has_limits = has_argument(op, "protocols") || has_argument(op, "networks");
    const bool has_subject = has_argument(op, "oidc-subject");
    struct ph_id user = {0};
    struct ph_bytes name = {0};
    if (!has_limits && !has_subject && !has_argument(op, "display-name")) {
        return ph_fail(op->err, PH_EINVALID,
                       "nothing to set: give a display name, protocols, networks or an OIDC subject");
    }
    PH_TRY(ph_op_settled_user(op, &user));
    PH_TRY(ph_op_text_or(op, "display-name", PH_BYTES(""), &name));
    PH_TRY(ph_display_name_check(name, op->err));
    PH_TRY(has_limits ? set_limits(op, user) : PH_OK);
    PH_TRY(has_subject ? set_subject(op, user) : PH_OK);
    if (has_limits || has_subject) {
        PH_TRY(ph_access_end_sessions(op->admin->auth, user, PH_SESSIONS_ALL, op->err));
    }
    return has_argument(op, "display-name")
               ? ph_user_set_display_name(op->admin->accounts, user, name, op->err)
               : PH_OK;
}

/* ---- Suspension ---- */

int ph_op_suspend(struct ph_operation *op, struct ph_id user)
{
    const struct ph_account_job job = ph_op_account_job(op, user);
    PH_TRY(ph_account_suspend(&job, ph_op_author(op->request)));
    if (author_of(op) == ph_op_author(op->request)) {
        return PH_OK;
    }
    json_auto_t *shown =
        json_pack("{s:b, s:{s:s}}", "suspended", true, "authors", "suspended", ph_author_name(author_of(op)));
    return ph_account_restore_authors(&job, shown);
}

int ph_op_check_site_suspension(struct ph_operation *op, struct ph_id user)
{
    const struct ph_account_job job = ph_op_account_job(op, user);
    if (ph_op_author(op->request) == PH_AUTHOR_SITE) {
        return PH_OK;
    }
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    return ph_account_is_suspended_by_site(&job) ? ph_author_refuse(PH_AUTHOR_SITE, "suspended: yes", op->err)
                                                 : PH_OK;
}

int ph_op_hold_mail(struct ph_operation *op, struct ph_id user, const char *state)
{
    uint64_t count = 0;
    const int result = ph_op_queue_hold_user(op, user, state, ph_op_flag(op, "dry-run"), &count);
    if (count > 0) {
        json_object_set_new(op->result, "held_messages", json_integer((json_int_t)count));
    }
    return result;
}

int ph_op_user_suspend(struct ph_operation *op)
{
    struct ph_id user = {0};
    int result = ph_op_settled_user(op, &user);
    result = result == PH_OK ? ph_op_suspend(op, user) : result;
    result = result == PH_OK ? ph_op_hold_mail(op, user, "scheduled") : result;
    const json_t *held = json_object_get(op->result, "held_messages");
    if (held != NULL) {
        json_object_set_new(
            op->result, "notice",
            json_sprintf("Scheduled messages put on hold: %lld. See posthouse queue list --user %s",
                         (long long)json_integer_value(held), ph_op_address_text(op, user)));
    }
    return result;
}

int ph_op_user_resume(struct ph_operation *op)
{
    struct ph_id user = {0};
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(ph_op_settled_user(op, &user));
    PH_TRY(ph_op_check_site_suspension(op, user));
    PH_TRY(ph_valid_after_lift(op->admin->accounts, user, op->err));
    int result = ph_op_claim_settings(op, user, PH_ACCOUNT_SUSPENDED, json_false());
    /* A write would also end a suspension by the site that has not reached this datacenter yet. */
    if (ph_op_author(op->request) != PH_AUTHOR_SITE && !ph_user_is_suspended(op->admin->accounts, user)) {
        return result;
    }
    result = result == PH_OK ? ph_departure_reopen(op, user) : result;
    return result == PH_OK ? ph_user_set_suspended(op->admin->accounts, user, false, op->err) : result;
}

/* ---- Renaming ---- */

static int take_name(struct ph_operation *op, const char *key, struct ph_bytes *out_name)
{
    struct ph_bytes text = {0};
    PH_TRY(ph_op_text(op, key, &text));
    return ph_address_canonical(text, &op->arena, out_name, op->err);
}

/* An account whose directory entry is gone is ours. *OUT_WAS_LINKED says that it had one. */
static int check_not_in_directory(struct ph_operation *op, struct ph_id user, struct ph_bytes address,
                                  bool *out_was_linked)
{
    struct ph_accounts *accounts = op->admin->accounts;
    int result = ph_directory_client(accounts) == NULL
                     ? PH_OK
                     : ph_user_is_in_directory(accounts, user, out_was_linked, op->err);
    if (result == PH_OK && *out_was_linked) {
        result = ph_user_check_current(accounts, address, op->err);
        result = result == PH_OK
                     ? ph_fail(op->err, PH_EDENIED, "the user is in the directory: change the address there")
                     : result;
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_op_user_rename(struct ph_operation *op)
{
    struct ph_bytes from = {0};
    struct ph_bytes to = {0};
    bool was_linked = false;
    PH_TRY(take_name(op, "user", &from));
    PH_TRY(take_name(op, "address", &to));
    const struct ph_id user = ph_op_id_of(op, from);
    PH_TRY(ph_domains_check_together(op->admin->accounts, from, to, op->err));
    PH_TRY(ph_op_journal_check_caller(op, from));
    PH_TRY(check_not_in_directory(op, user, from, &was_linked));
    /* A local alias would hide the directory entry that has the old address now. */
    const bool keeps_old_address = !was_linked && !ph_op_flag(op, "no-alias");
    if (ph_op_flag(op, "no-alias") && ph_op_is_postmaster_name(op, user)) {
        return ph_fail(
            op->err, PH_EDENIED,
            "%.120s gets the mail for postmaster: keep the old address, or change smtp.postmaster first",
            ph_arena_strdup(&op->arena, from));
    }
    const bool is_dry = ph_op_flag(op, "dry-run");
    ph_op_add_notice(op, is_dry ? "Dry run; nothing was changed." : NULL);
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    const struct ph_id present = ph_user_id(op->admin->accounts, from);
    if (!ph_id_eq(present, user) && ph_user_check(op->admin->accounts, present, NULL) == PH_OK) {
        return ph_fail(op->err, PH_ECONFLICT,
                       "%.160s became another account during the command: check it, and repeat the command",
                       ph_arena_strdup(&op->arena, from));
    }
    PH_TRY(ph_op_flag(op, "force") ? PH_OK : ph_op_retention_check_move(op, user, to));
    PH_TRY(ph_op_report_rename(op, from, to, !keeps_old_address));
    if (is_dry) {
        return ph_user_rename_check(op->admin, from, to, keeps_old_address, op->err);
    }
    const char *postmaster = !keeps_old_address ? ph_op_postmaster_address(op, user) : NULL;
    PH_TRY(ph_user_rename(op->admin, from, to, keeps_old_address, op->err));
    ph_op_warn_of_lost_postmaster(op, postmaster, user);
    return PH_OK;
}

/* ---- Tokens and app passwords ---- */

static void put_names(struct ph_buf *out, const char *kind, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        PH_LOCAL_HEAP char *quoted = json_dumps(json_array_get(names, i), JSON_ENCODE_ANY);
        ph_buf_printf(out, "\n  %s %s", kind, quoted);
    }
}

static void report(struct ph_operation *op)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    json_auto_t *defaults = json_pack("{s:[], s:[], s:b}", "tokens", "app_passwords", "revoked", true);
    ph_buf_str(&text, "Revoked:");
    put_names(&text, "token", json_object_get(op->result, "tokens"));
    put_names(&text, "app password", json_object_get(op->result, "app_passwords"));
    put_names(&text, "link", json_object_get(op->result, "links"));
    json_object_update_missing(op->result, defaults);
    json_object_set_new(op->result, "notice", json_string(ph_buf_cstr(&text)));
}

static int revoke_credentials(struct ph_operation *op, struct ph_id user)
{
    const struct ph_account_job job = ph_op_account_job(op, user);
    const size_t members = json_object_size(op->result);
    PH_TRY(ph_account_clear(&job, PH_ACCOUNT_REVOKE, op->result));
    if (json_object_size(op->result) > members) {
        report(op);
    }
    return ph_access_end_sessions(op->admin->auth, user, PH_SESSIONS_ALL, op->err);
}

int ph_op_after_new_password(struct ph_operation *op, struct ph_id user)
{
    const bool is_reset = ph_op_author(op->request) != PH_AUTHOR_USER || ph_op_flag(op, "revoke-tokens");
    const int result = is_reset ? revoke_credentials(op, user) : PH_OK;
    if (result != PH_OK) {
        const struct ph_error cause = *op->err;
        ph_fail(op->err, result, "the password is set, but tokens may remain: %.180s", cause.text);
    }
    return result;
}

int ph_op_user_revoke_tokens(struct ph_operation *op)
{
    struct ph_id user = {0};
    PH_TRY(ph_op_settled_user(op, &user));
    return revoke_credentials(op, user);
}
