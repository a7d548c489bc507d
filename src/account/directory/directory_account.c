/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The accounts of directory entries. An account belongs to the entry whose id is in its row.
 *
 * When another entry takes its address, the account is renamed to a name that is derived from the address and the id. The
 * link has one of the two names, so an entry that reappears under a new address finds its account. No step
 * depends on a later one, so an interrupted update is completed by the next lookup.
 */
#include "account/account_state.h"
#include "account/address.h"
#include "account/directory/directory-private.h"
#include "base/local.h"
#include "base/problems.h"
#include "directory/ldap_value.h"
#include "net/pool.h"
#include "store/account/directory_link.h"

enum { RETIRED_PREFIX_MAX = 40 };

static int read_account(const struct ph_directory_lookup *lookup, struct ph_id user,
                        struct ph_stored_account *out_account)
{
    struct ph_accounts *accounts = lookup->directory->accounts;
    struct ph_user_row row = {0};
    const uint64_t mark = ph_name_cache_mark(accounts->names);
    const int result = ph_store_user_get(accounts->db, user, lookup->arena, &row, lookup->err);
    *out_account = (struct ph_stored_account){result == PH_OK ? PH_LOCAL_ACCOUNT : PH_NO_ACCOUNT, {0}, user};
    if (result != PH_OK && result != PH_ENOTFOUND) {
        return result;
    }
    if (ph_bytes_eq(row.alg, PH_DIRECTORY_ALG)) {
        *out_account = (struct ph_stored_account){PH_DIRECTORY_ACCOUNT, row.password, user};
    }
    /* The cached value is "=" and the id, if any. Other lookups cache an existing user without a value. */
    const char *value =
        ph_arena_printf(lookup->arena, "=%s", ph_arena_strdup(lookup->arena, out_account->id));
    ph_name_cache_put(accounts->names, mark, PH_NAME_USER, user.text, result == PH_OK, ph_bytes_str(value));
    return PH_OK;
}

static int read_account_at(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                           struct ph_stored_account *out_account)
{
    return read_account(lookup, ph_user_id(lookup->directory->accounts, address), out_account);
}

/* Returns 1 if LINKED is a current account of the entry ID. */
static int check_link(const struct ph_directory_lookup *lookup, struct ph_bytes id, struct ph_id linked)
{
    struct ph_stored_account account = {0};
    PH_TRY(ph_user_is_current(lookup->directory->accounts, linked) ? read_account(lookup, linked, &account)
                                                                   : PH_OK);
    return ph_bytes_eq(account.id, id) ? 1 : PH_OK;
}

int ph_directory_stored(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                        struct ph_stored_account *out_account)
{
    const struct ph_id user = ph_user_id(lookup->directory->accounts, address);
    bool is_there = false;
    struct ph_bytes value = {0};
    if (!ph_name_cache_get(lookup->directory->accounts->names, PH_NAME_USER, user.text, lookup->arena,
                           &is_there, &value) ||
        (is_there && value.len == 0)) {
        return read_account(lookup, user, out_account);
    }
    const enum ph_account_kind kind = value.len > 1 ? PH_DIRECTORY_ACCOUNT : PH_LOCAL_ACCOUNT;
    *out_account = (struct ph_stored_account){is_there ? kind : PH_NO_ACCOUNT, ph_bytes_from(value, 1), user};
    return PH_OK;
}

static void log_change(const struct ph_directory_lookup *lookup, const char *action, struct ph_bytes user,
                       struct ph_bytes previous, struct ph_bytes id)
{
    struct ph_log_line line;
    ph_log_begin(&line, lookup->directory->options.log, PH_LOG_INFO, "ldap-account");
    ph_log_str(&line, "action", action);
    ph_log_bytes(&line, "user", user);
    if (previous.len > 0) {
        ph_log_bytes(&line, "previous", previous);
    }
    ph_log_bytes(&line, "id", id);
    ph_log_end(&line);
}

/* ---- Creating and renaming ---- */

/* Returns "LOCAL.former-HASH@DOMAIN". The hash is FNV-1a, which is the same in every process. */
static struct ph_bytes retired_name(struct ph_bytes address, struct ph_bytes id, struct ph_arena *arena)
{
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    uint32_t hash = 2166136261U;
    for (size_t i = 0; i < id.len; i++) {
        hash = (hash ^ id.ptr[i]) * 16777619U;
    }
    (void)ph_address_split(address, &local, &domain);
    if (local.len == 0 || local.len > RETIRED_PREFIX_MAX || local.ptr[0] == '"') {
        local = PH_BYTES("user");
    }
    const char *name = ph_arena_printf(arena, "%s.former-%08x", ph_arena_strdup(arena, local), hash);
    return ph_address_join(ph_bytes_str(name), domain, arena);
}

static int rename_account(const struct ph_directory_lookup *lookup, const char *action, struct ph_bytes from,
                          struct ph_bytes to, struct ph_bytes id)
{
    const struct ph_directory_hooks *hooks = &lookup->directory->hooks;
    PH_TRY(hooks->rename(hooks->ctx, from, to, lookup->err));
    log_change(lookup, action, to, from, id);
    return PH_OK;
}

/* Gives USER an account at their address, which is free. LINKED is the account that they had. */
static int provide_account(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                           struct ph_id linked)
{
    struct ph_accounts *accounts = lookup->directory->accounts;
    const struct ph_directory_hooks *hooks = &lookup->directory->hooks;
    const int has_account = check_link(lookup, user->id, linked);
    PH_TRY(has_account < 0 ? has_account : ph_directory_check_id(lookup, user, has_account == 1));
    if (has_account == 1) {
        return rename_account(lookup, "renamed", ph_user_name(accounts, linked), user->address, user->id);
    }
    PH_TRY(hooks->prepare_name(hooks->ctx, user->address, lookup->err));
    const struct ph_user_row row = {
        .id = ph_user_id(accounts, user->address), .password = user->id, .alg = PH_DIRECTORY_ALG};
    if (ph_account_state_get(accounts->states, PH_ACCOUNT_BARRED, user->id, NULL, NULL)) {
        PH_TRY(ph_user_set_suspended(accounts, row.id, true, lookup->err));
    }
    PH_TRY(ph_user_add_row(accounts, &row, lookup->err));
    log_change(lookup, "created", user->address, PH_BYTES(""), user->id);
    return PH_OK;
}

static int put_link(const struct ph_directory_lookup *lookup, struct ph_bytes id, struct ph_id user)
{
    struct ph_plan plan;
    ph_plan_init(&plan, lookup->arena);
    ph_store_directory_link_put(&plan, id, user);
    return ph_db_apply(lookup->directory->accounts->db, &plan, lookup->err);
}

/* Reads the account at USER's address and USER's link. */
static int read_state(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                      struct ph_stored_account *out_account, struct ph_id *out_linked)
{
    PH_TRY(read_account_at(lookup, user->address, out_account));
    return ph_store_directory_link_get(lookup->directory->accounts->db, user->id, lookup->arena, out_linked,
                                       lookup->err);
}

static int move_accounts(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user)
{
    struct ph_stored_account account;
    struct ph_id linked = {0};
    PH_TRY(read_state(lookup, user, &account, &linked));
    if (account.kind == PH_LOCAL_ACCOUNT) {
        return PH_ECONFLICT;
    }
    const bool is_own = ph_bytes_eq(account.id, user->id);
    int result = PH_OK;
    if (account.kind == PH_DIRECTORY_ACCOUNT && !is_own) {
        result = rename_account(lookup, "retired", user->address,
                                retired_name(user->address, account.id, lookup->arena), account.id);
    }
    if (result == PH_OK && !is_own) {
        result = provide_account(lookup, user, linked);
    }
    if (result == PH_ECONFLICT && read_account_at(lookup, user->address, &account) == PH_OK &&
        ph_bytes_eq(account.id, user->id)) {
        result = PH_OK; /* another server created it */
    }
    return result == PH_OK
               ? put_link(lookup, user->id, ph_user_id(lookup->directory->accounts, user->address))
               : result;
}

/* ---- Attributes ---- */

static void log_invalid(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                        const char *attribute, struct ph_bytes value)
{
    struct ph_log_line line;
    ph_log_begin(&line, lookup->directory->options.log, PH_LOG_WARNING, "ldap-attribute-invalid");
    ph_log_bytes(&line, "user", user->address);
    ph_log_str(&line, "attribute", attribute);
    ph_log_bytes(&line, "value", value);
    ph_log_end(&line);
}

static int copy_display_name(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                             bool *is_valid)
{
    struct ph_accounts *accounts = lookup->directory->accounts;
    struct ph_bytes stored = {0};
    if (user->display_name.len == 0) {
        return PH_OK;
    }
    if (ph_display_name_check(user->display_name, NULL) != PH_OK) {
        log_invalid(lookup, user, lookup->directory->options.name_attribute, user->display_name);
        *is_valid = false;
        return PH_OK;
    }
    const struct ph_id account = ph_user_id(accounts, user->address);
    PH_TRY(ph_user_display_name(accounts, account, lookup->arena, &stored, lookup->err));
    return ph_bytes_eq(stored, user->display_name)
               ? PH_OK
               : ph_user_set_display_name(accounts, account, user->display_name, lookup->err);
}

static int copy_quota(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                      bool *is_valid)
{
    const struct ph_directory *directory = lookup->directory;
    uint64_t bytes = 0;
    if (directory->options.quota_attribute[0] == '\0') {
        return PH_OK;
    }
    if (user->quota.len > 0 &&
        !ph_ldap_quota_parse(user->quota, directory->options.quota_unit_bytes, &bytes)) {
        log_invalid(lookup, user, directory->options.quota_attribute, user->quota);
        *is_valid = false;
        return PH_OK;
    }
    return directory->hooks.set_quota(directory->hooks.ctx, ph_user_id(directory->accounts, user->address),
                                      user->quota.len > 0 ? &bytes : NULL, lookup->err);
}

/* ---- Entry points ---- */

/* Returns PH_ENOTFOUND if a local user or alias has USER's address, or if no account can have it. */
static int check_address(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                         const struct ph_stored_account *account)
{
    bool has_alias = false;
    int result = ph_directory_check_domain(lookup, user->address);
    if (result == PH_OK && account->kind == PH_NO_ACCOUNT) {
        result = ph_accounts_has_alias(lookup->directory->accounts, user->address, &has_alias, lookup->err);
    }
    const bool is_taken = has_alias || account->kind == PH_LOCAL_ACCOUNT;
    if (result == PH_ENOTFOUND ||
        (result == PH_OK && (is_taken || ph_accounts_check_name(user->address, NULL) != PH_OK))) {
        return ph_fail(lookup->err, PH_ENOTFOUND, "the directory entry's address %.120s %s",
                       ph_arena_strdup(lookup->arena, user->address),
                       is_taken ? "belongs to a local user or alias"
                                : "is not a user name in a served domain");
    }
    return result;
}

int ph_directory_sync(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user)
{
    struct ph_stored_account account;
    struct ph_id linked = {0};
    int result = read_state(lookup, user, &account, &linked);
    if (result == PH_OK) {
        result = check_address(lookup, user, &account);
    }
    if (result == PH_ENOTFOUND) {
        return result;
    }
    if (result == PH_OK && (!ph_bytes_eq(account.id, user->id) || !ph_id_eq(linked, account.user))) {
        ph_pool_blocking_begin();
        pthread_mutex_lock(&lookup->directory->account_lock);
        result = move_accounts(lookup, user);
        pthread_mutex_unlock(&lookup->directory->account_lock);
        ph_pool_blocking_end();
    }
    bool is_valid = true;
    result = result == PH_OK ? copy_display_name(lookup, user, &is_valid) : result;
    result = result == PH_OK ? copy_quota(lookup, user, &is_valid) : result;
    if (result == PH_OK && is_valid) {
        ph_problem_clear(lookup->directory->options.log, PH_PROBLEM_LDAP_ATTRIBUTE,
                         ph_arena_strdup(lookup->arena, user->address));
    }
    return result == PH_OK || ph_directory_is_ambiguity(lookup->err)
               ? result
               : ph_fail(lookup->err, PH_EUNAVAILABLE, "cannot update the account %.60s: %s",
                         ph_arena_strdup(lookup->arena, user->address),
                         lookup->err == NULL ? "" : lookup->err->text);
}

/* A link outlives its account, and so records that the entry had one. */
static int stop_at_account(struct ph_bytes id, struct ph_id linked, void *ctx)
{
    const int result = check_link(ctx, id, linked);
    return result == 1 ? PH_ECONFLICT : result;
}

bool ph_directory_has_accounts(void *directory)
{
    PH_LOCAL_ARENA(arena);
    struct ph_error err = {0};
    struct ph_directory_lookup lookup = {directory, &arena, &err};
    return ph_store_directory_link_each(lookup.directory->accounts->db, &arena, stop_at_account, &lookup,
                                        &err) != PH_OK;
}

static int link_account(const struct ph_directory_lookup *lookup, struct ph_id account)
{
    struct ph_accounts *accounts = lookup->directory->accounts;
    const struct ph_bytes address = ph_user_name(accounts, account);
    struct ph_directory_user user;
    struct ph_bytes targets;
    int result = ph_directory_find_address(lookup, address, &user, &targets);
    if (result == PH_OK) {
        result = user.id.len > 0 ? ph_directory_check_domain(lookup, address) : PH_ENOTFOUND;
    }
    if (result == PH_ENOTFOUND) {
        return ph_fail(lookup->err, result, "no directory user in a served domain has the address %.160s",
                       ph_arena_strdup(lookup->arena, address));
    }
    if (result == PH_OK) {
        const struct ph_user_row row = {.id = account, .password = user.id, .alg = PH_DIRECTORY_ALG};
        result = ph_store_user_set_password(accounts->db, &row, lookup->arena, lookup->err);
        ph_name_cache_drop(accounts->names, PH_NAME_USER, account.text);
        ph_name_cache_clear(lookup->directory->found);
        ph_name_cache_clear(lookup->directory->missing);
    }
    return result == PH_OK ? ph_directory_sync(lookup, &user) : result;
}

int ph_directory_link(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return link_account(&(struct ph_directory_lookup){accounts->directory, &arena, err}, user);
}
