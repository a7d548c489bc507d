/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lookups and their cache. A cached user counts only while the account at their address has their id. Otherwise the entry
 * is read again, so that accounts are never created or renamed from cached data.
 */
#include "account/directory/directory-private.h"

#include <sodium.h>
#include <stdlib.h>

#include "account/address.h"
#include "base/local.h"
#include "base/mem.h"

enum { LOGINS_QUEUE_MAX = 1000 };

/* ---- The cache ---- */

/* The result of a search for users: one user, the targets of an alias, or nothing. */
struct answer {
    struct ph_directory_user user;
    struct ph_bytes targets;
};

/* The "@" selects the name cache's larger limit for a value. */
static struct ph_bytes key_of(const struct ph_directory_lookup *lookup, struct ph_bytes name)
{
    return ph_address_join(PH_BYTES(""), name, lookup->arena);
}

/* *OUT_VALUE is empty for a cached miss. */
static bool get_cached(const struct ph_directory_lookup *lookup, enum ph_name_kind kind, struct ph_bytes name,
                       struct ph_bytes *out_value)
{
    bool is_there = false;
    const struct ph_bytes key = key_of(lookup, name);
    return ph_name_cache_get(lookup->directory->found, kind, key, lookup->arena, &is_there, out_value) ||
           ph_name_cache_get(lookup->directory->missing, kind, key, lookup->arena, &is_there, out_value);
}

static void put_cached(const struct ph_directory_lookup *lookup, enum ph_name_kind kind, struct ph_bytes name,
                       struct ph_bytes value)
{
    struct ph_name_cache *cache = value.len > 0 ? lookup->directory->found : lookup->directory->missing;
    ph_name_cache_put(cache, ph_name_cache_mark(cache), kind, key_of(lookup, name), value.len > 0, value);
}

static char state_of(const struct ph_directory_user *user)
{
    if (user->is_disabled) {
        return '-';
    }
    return user->has_unknown_state ? '?' : '+';
}

/* A user is cached as their state, then the id, the address and the DN, separated by newlines. */
static struct ph_bytes encode(const struct answer *answer, struct ph_arena *arena)
{
    const struct ph_directory_user *user = &answer->user;
    return user->id.len == 0 ? answer->targets
                             : ph_bytes_str(ph_arena_printf(
                                   arena, "%c%s\n%s\n%s", state_of(user), ph_arena_strdup(arena, user->id),
                                   ph_arena_strdup(arena, user->address), ph_arena_strdup(arena, user->dn)));
}

static struct answer decode(struct ph_bytes value)
{
    if (value.len == 0 || (value.ptr[0] != '+' && value.ptr[0] != '-' && value.ptr[0] != '?')) {
        return (struct answer){.targets = value};
    }
    struct ph_directory_user user = {.is_disabled = value.ptr[0] == '-',
                                     .has_unknown_state = value.ptr[0] == '?'};
    value = ph_bytes_from(value, 1);
    user.id = ph_bytes_first(value, ph_bytes_find(value, '\n'));
    value = ph_bytes_from(value, user.id.len + 1);
    user.address = ph_bytes_first(value, ph_bytes_find(value, '\n'));
    user.dn = ph_bytes_from(value, user.address.len + 1);
    return (struct answer){.user = user};
}

/* Gives USER, who was not found by address, an account. Nothing makes addresses unique, so another entry may have a better claim. */
static int sync_if_owner(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user)
{
    struct ph_stored_account account = {0};
    struct answer owner = {.user = *user};
    PH_TRY(ph_directory_stored(lookup, user->address, &account));
    if (!ph_bytes_eq(account.id, user->id)) {
        PH_TRY(ph_directory_find_address(lookup, user->address, &owner.user, &owner.targets));
    }
    if (!ph_bytes_eq(owner.user.id, user->id)) {
        return ph_fail(lookup->err, PH_ENOTFOUND, "another directory entry has the address %.120s",
                       ph_arena_strdup(lookup->arena, user->address));
    }
    return ph_directory_sync(lookup, user);
}

/* No entry has the address NAME. If an account has it, its entry may have a new one, which the account then gets. */
static int follow_account(const struct ph_directory_lookup *lookup, struct ph_bytes name)
{
    struct ph_stored_account account = {0};
    struct ph_directory_user user = {0};
    int result = ph_directory_stored(lookup, name, &account);
    if (result == PH_OK && account.kind == PH_DIRECTORY_ACCOUNT &&
        !lookup->directory->accounts->is_shared_with_james) {
        result = ph_directory_find_id(lookup, account.id, &user);
    }
    result = result == PH_OK && user.id.len > 0 ? sync_if_owner(lookup, &user) : result;
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* Finds NAME as an address (PH_NAME_USER) or a login name (PH_NAME_LOGIN). A user in the answer has an account. */
static int find(const struct ph_directory_lookup *lookup, enum ph_name_kind kind, struct ph_bytes name,
                struct answer *out_answer)
{
    struct ph_directory_user *user = &out_answer->user;
    struct ph_stored_account account = {0};
    struct ph_bytes value = {0};
    if (get_cached(lookup, kind, name, &value)) {
        *out_answer = decode(value);
        PH_TRY(user->id.len == 0 ? PH_OK : ph_directory_stored(lookup, user->address, &account));
        if (ph_bytes_eq(account.id, user->id)) {
            return PH_OK;
        }
        ph_name_cache_drop(lookup->directory->found, kind, key_of(lookup, name));
    }
    *out_answer = (struct answer){0};
    PH_TRY(ph_directory_stored(lookup, name, &account));
    const struct ph_directory_lookup search = {lookup->directory, lookup->arena, lookup->err,
                                               account.kind == PH_DIRECTORY_ACCOUNT};
    PH_TRY(kind == PH_NAME_LOGIN ? ph_directory_find_login(&search, name, user)
                                 : ph_directory_find_address(&search, name, user, &out_answer->targets));
    if (user->id.len == 0) {
        PH_TRY(follow_account(lookup, name));
    } else {
        PH_TRY(ph_bytes_eq(user->address, name) ? ph_directory_sync(lookup, user)
                                                : sync_if_owner(lookup, user));
    }
    put_cached(lookup, kind, name, encode(out_answer, lookup->arena));
    return PH_OK;
}

/* ---- Precedence ---- */

int ph_directory_is_local(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                          bool *out_is_local)
{
    struct ph_stored_account account = {0};
    const int result = ph_directory_stored(lookup, address, &account);
    *out_is_local = account.kind == PH_LOCAL_ACCOUNT;
    return result == PH_OK && account.kind == PH_NO_ACCOUNT
               ? ph_accounts_has_alias(lookup->directory->accounts, address, out_is_local, lookup->err)
               : result;
}

/* Returns PH_ENOTFOUND unless the directory decides about ADDRESS. Subaddresses of local names are local too. */
static int check_served(const struct ph_directory_lookup *lookup, struct ph_bytes address)
{
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    bool is_ours = false;
    (void)ph_address_split(address, &local, &domain);
    const size_t tag = ph_bytes_find(local, (uint8_t)lookup->directory->options.subaddress_separator);
    int result = local.len == 0 ? PH_ENOTFOUND : ph_directory_check_domain(lookup, address);
    if (result == PH_OK) {
        result = ph_directory_is_local(lookup, address, &is_ours);
    }
    if (result == PH_OK && !is_ours && tag > 0 && tag < local.len) {
        result = ph_directory_is_local(
            lookup, ph_address_join(ph_bytes_first(local, tag), domain, lookup->arena), &is_ours);
    }
    return result == PH_OK && is_ours ? PH_ENOTFOUND : result;
}

/* ---- Recipients ---- */

static int check_user(const struct ph_directory_lookup *lookup, struct ph_bytes address)
{
    struct ph_stored_account account = {0};
    struct answer answer = {0};
    PH_TRY(ph_directory_stored(lookup, address, &account));
    if (account.kind == PH_LOCAL_ACCOUNT) {
        return PH_OK;
    }
    int result = check_served(lookup, address);
    if (result == PH_OK) {
        result = find(lookup, PH_NAME_USER, address, &answer);
    }
    if (result == PH_ENOTFOUND || (result == PH_OK && answer.user.id.len == 0)) {
        return ph_fail(lookup->err, PH_ENOTFOUND, "user %s does not exist",
                       ph_arena_strdup(lookup->arena, address));
    }
    return result;
}

int ph_user_check_current(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    if (accounts->directory == NULL) {
        struct ph_id user;
        return ph_user_find(accounts, address, &arena, &user, err);
    }
    return check_user(&(struct ph_directory_lookup){accounts->directory, &arena, err}, address);
}

int ph_directory_targets(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                         struct ph_bytes *out_rows, struct ph_error *err)
{
    struct ph_bytes names;
    return ph_directory_group(accounts, address, arena, out_rows, &names, err);
}

static int read_targets(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                        struct ph_bytes *out_rows)
{
    struct answer answer = {0};
    PH_TRY(find(lookup, PH_NAME_USER, address, &answer));
    *out_rows = answer.targets;
    if (answer.user.id.len == 0 && out_rows->len == 0 &&
        !get_cached(lookup, PH_NAME_MAPPINGS, address, out_rows)) {
        PH_TRY(ph_directory_find_members(lookup, address, out_rows));
        put_cached(lookup, PH_NAME_MAPPINGS, address, *out_rows);
    }
    return PH_OK;
}

/* Adds to *SUM the time at which each target in ROWS changed hands, if it is a local name now. */
static int sum_handovers(const struct ph_directory_lookup *lookup, struct ph_bytes rows, uint64_t *sum)
{
    struct ph_bytes target;
    while (ph_directory_next_target(&rows, &target)) {
        const uint64_t since_us = ph_address_row(lookup->directory->accounts->states, target).since_us;
        bool is_local = false;
        PH_TRY(since_us == 0 ? PH_OK : ph_directory_is_local(lookup, target, &is_local));
        *sum += is_local ? since_us : 0;
    }
    return PH_OK;
}

/* Cached targets may be from before a member's address passed to a local name. They are read again once after each such change. */
static int read_present_targets(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                                struct ph_bytes *out_rows)
{
    uint64_t sum = 0;
    struct ph_bytes known = {0};
    PH_TRY(read_targets(lookup, address, out_rows));
    PH_TRY(sum_handovers(lookup, *out_rows, &sum));
    if (sum == 0) {
        return PH_OK;
    }
    const struct ph_bytes key = key_of(lookup, address); /* no address starts with "@" */
    if (get_cached(lookup, PH_NAME_MAPPINGS, key, &known) &&
        ph_bytes_eq(known, ph_bytes_of(&sum, sizeof sum))) {
        return PH_OK;
    }
    ph_name_cache_drop(lookup->directory->found, PH_NAME_USER, key);
    ph_name_cache_drop(lookup->directory->found, PH_NAME_MAPPINGS, key);
    sum = 0;
    PH_TRY(read_targets(lookup, address, out_rows));
    PH_TRY(sum_handovers(lookup, *out_rows, &sum));
    put_cached(lookup, PH_NAME_MAPPINGS, key, ph_bytes_of(&sum, sizeof sum));
    return PH_OK;
}

int ph_directory_group(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                       struct ph_bytes *out_rows, struct ph_bytes *out_names, struct ph_error *err)
{
    const struct ph_directory_lookup lookup = {accounts->directory, arena, err};
    int result = accounts->directory == NULL ? PH_ENOTFOUND : check_served(&lookup, address);
    *out_rows = (struct ph_bytes){0};
    result = result == PH_OK ? read_present_targets(&lookup, address, out_rows) : result;
    *out_names = ph_directory_take_names(out_rows);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* ---- Logins ---- */

int ph_directory_login(const struct ph_directory_lookup *lookup, struct ph_bytes name,
                       struct ph_directory_user *out_user)
{
    struct ph_stored_account account = {0};
    struct answer answer = {0};
    *out_user = (struct ph_directory_user){0};
    PH_TRY(ph_directory_stored(lookup, name, &account));
    if (account.kind == PH_LOCAL_ACCOUNT) {
        return PH_OK;
    }
    PH_TRY(find(lookup, PH_NAME_LOGIN, name, &answer));
    if (answer.user.is_disabled || (answer.user.id.len == 0 && account.kind == PH_DIRECTORY_ACCOUNT)) {
        return ph_fail(lookup->err, PH_ENOTFOUND, "the user is %s the directory",
                       answer.user.is_disabled ? "disabled in" : "no longer in");
    }
    *out_user = answer.user;
    return PH_OK;
}

/* The DN may be from the cache. If the entry has moved or another one has its DN, the bind proves nothing about the account. */
int ph_directory_verify(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                        struct ph_bytes password)
{
    const int bound = ph_ldap_bind(lookup->directory->client, ph_arena_strdup(lookup->arena, user->dn),
                                   password, lookup->err);
    if (bound != PH_OK && bound != PH_EDENIED) {
        return bound;
    }
    const int result = ph_directory_check_dn(lookup, user);
    if (result == PH_ENOTFOUND) {
        ph_name_cache_clear(lookup->directory->found);
        return ph_fail(lookup->err, PH_EUNAVAILABLE, "the directory entry was moved or replaced: try again");
    }
    return result == PH_OK ? bound : result;
}

struct ph_directory *ph_accounts_directory(const struct ph_accounts *accounts)
{
    return accounts->directory;
}

struct ph_jobs *ph_directory_logins(const struct ph_accounts *accounts)
{
    return accounts->directory->logins;
}

int ph_user_for_login(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                      struct ph_id *out_user, struct ph_error *err)
{
    const struct ph_directory_lookup lookup = {accounts->directory, arena, err};
    struct ph_directory_user user = {0};
    const int result = accounts->directory == NULL ? PH_OK : ph_directory_login(&lookup, name, &user);
    *out_user = ph_id_copy(arena, ph_user_id(accounts, user.id.len > 0 ? user.address : name));
    if (user.has_unknown_state) {
        return ph_fail(err, PH_EUNAVAILABLE,
                       "cannot tell whether the user is disabled: let ldap.bind_dn read userAccountControl");
    }
    return result != PH_OK || user.id.len > 0 ? result : ph_accounts_check_user(accounts, *out_user, err);
}

int ph_user_is_in_directory(struct ph_accounts *accounts, struct ph_id user, bool *out_is_in_directory,
                            struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_user_row row = {0};
    const int result = ph_store_user_get(accounts->db, user, &arena, &row, err);
    *out_is_in_directory = accounts->directory != NULL && ph_bytes_eq(row.alg, PH_DIRECTORY_ALG);
    return result;
}

bool ph_directory_refuses(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena)
{
    struct ph_error err = {0};
    bool is_in_directory = false;
    return accounts->directory != NULL && ph_id_is_set(user) &&
           ph_user_is_in_directory(accounts, user, &is_in_directory, &err) == PH_OK && is_in_directory &&
           ph_user_for_login(accounts, ph_user_name(accounts, user), arena, &user, &err) == PH_ENOTFOUND;
}

/* ---- Set-up and administration ---- */

int ph_directory_describe(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                          struct ph_directory_report *out_report, struct ph_error *err)
{
    const struct ph_directory_lookup lookup = {accounts->directory, arena, err, true};
    struct ph_directory_user *user = &out_report->user;
    const bool is_address = ph_address_canonical(name, arena, &name, NULL) == PH_OK;
    *out_report = (struct ph_directory_report){0};
    int result = is_address ? ph_directory_find_address(&lookup, name, user, &out_report->targets) : PH_OK;
    if (result == PH_OK && is_address && user->id.len == 0 && out_report->targets.len == 0) {
        result = ph_directory_find_members(&lookup, name, &out_report->targets);
        (void)ph_directory_take_names(&out_report->targets);
        out_report->is_group = out_report->targets.len > 0;
    }
    if (result == PH_OK && user->id.len == 0 && out_report->targets.len == 0) {
        result = ph_directory_find_login(&lookup, name, user);
    }
    if (result == PH_OK) {
        result = check_served(&lookup, user->id.len > 0 ? user->address : name);
        out_report->is_used = result == PH_OK;
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

struct ph_ldap_client *ph_directory_client(const struct ph_accounts *accounts)
{
    return accounts->directory == NULL ? NULL : accounts->directory->client;
}

int ph_directory_open(struct ph_accounts *accounts, const struct ph_ldap_options *options,
                      const struct ph_directory_hooks *hooks, struct ph_error *err)
{
    struct ph_directory *directory = ph_zalloc(sizeof *directory);
    const unsigned entries = options->cache_entries_max;
    directory->accounts = accounts;
    directory->options = *options;
    directory->options.expects_users = ph_directory_has_accounts;
    directory->options.ctx = directory;
    directory->hooks = *hooks;
    directory->found =
        ph_name_cache_new(options->clock, accounts->options.rand, entries, options->cache_seconds);
    directory->missing =
        ph_name_cache_new(options->clock, accounts->options.rand, entries, options->negative_cache_seconds);
    pthread_mutex_init(&directory->account_lock, NULL);
    accounts->directory = directory;
    int result = ph_ldap_client_new(&directory->options, &directory->client, err);
    if (result == PH_OK) {
        result = ph_jobs_new(options->threads, LOGINS_QUEUE_MAX, "ph-ldap-login", &directory->logins, err);
    }
    if (result != PH_OK) {
        ph_directory_close(accounts);
    }
    return result;
}

void ph_directory_close(struct ph_accounts *accounts)
{
    struct ph_directory *directory = accounts->directory;
    if (directory == NULL) {
        return;
    }
    ph_jobs_free(&directory->logins);
    ph_ldap_client_free(&directory->client);
    ph_name_cache_free(&directory->found);
    ph_name_cache_free(&directory->missing);
    pthread_mutex_destroy(&directory->account_lock);
    free(directory);
    accounts->directory = NULL;
}
