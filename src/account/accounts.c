/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Accounts and their domains; users.c and mappings.c have the rest.
 *
 * The cache lives for seconds: with the embedded store all changes come through this object and drop what they
 * touch, with a store that others write to as well it bounds how long we do not notice.
 */
#include "account/accounts-private.h"

#include <sodium.h>
#include <stdlib.h>

#include "account/account_state.h"
#include "account/address.h"
#include "account/last_login.h"
#include "account/mapping/holders.h"
#include "base/local.h"
#include "base/mem.h"
#include "store/account/dkim_key.h"
#include "store/account/domain.h"

enum { CACHE_ENTRIES = 8192, CACHE_SECONDS = 30 };

static int copy_default_domain(const char *text, char **out_domain, struct ph_error *err)
{
    if (text == NULL || text[0] == '\0') {
        return PH_OK;
    }
    struct ph_arena arena;
    struct ph_bytes domain;
    ph_arena_init(&arena, 0);
    int result = ph_domain_canonical(ph_bytes_str(text), &arena, &domain, NULL);
    if (result == PH_OK) {
        *out_domain = ph_bytes_dup(domain);
    } else {
        ph_fail(err, result, "auth.default_domain: %s is not a valid domain name", text);
    }
    ph_arena_fini(&arena);
    return result;
}

int ph_accounts_new(const struct ph_accounts_options *options, struct ph_accounts **out_accounts,
                    struct ph_error *err)
{
    if (sodium_init() < 0) {
        return ph_fail(err, PH_EUNAVAILABLE, "cannot initialize libsodium");
    }
    char *default_domain = NULL;
    int result = copy_default_domain(options->default_domain, &default_domain, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_accounts *accounts = ph_zalloc(sizeof *accounts);
    accounts->default_domain = default_domain;
    accounts->db = options->db;
    accounts->is_shared_with_james = options->is_shared_with_james;
    accounts->options = *options;
    accounts->options.default_domain = default_domain;
    accounts->names = ph_name_cache_new(options->clock, options->rand, CACHE_ENTRIES, CACHE_SECONDS);
    accounts->states = ph_account_states_new(options->db, options->clock);
    accounts->last_logins = ph_last_logins_new();
    pthread_mutex_init(&accounts->rename_lock, NULL);
    pthread_mutex_init(&accounts->user_limit_lock, NULL);
    pthread_mutex_init(&accounts->subject_lock, NULL);
    *out_accounts = accounts;
    return PH_OK;
}

const struct ph_accounts_options *ph_accounts_options(const struct ph_accounts *accounts)
{
    return &accounts->options;
}

struct ph_db *ph_accounts_db(const struct ph_accounts *accounts)
{
    return accounts->db;
}

bool ph_accounts_can_send(const struct ph_accounts *accounts)
{
    return accounts->options.can_send;
}

void ph_accounts_free(struct ph_accounts **accounts)
{
    if (*accounts != NULL) {
        ph_name_cache_free(&(*accounts)->names);
        ph_account_states_free(&(*accounts)->states);
        ph_last_logins_free(&(*accounts)->last_logins);
        pthread_mutex_destroy(&(*accounts)->rename_lock);
        pthread_mutex_destroy(&(*accounts)->user_limit_lock);
        pthread_mutex_destroy(&(*accounts)->subject_lock);
        free((*accounts)->default_domain);
        free(*accounts);
        *accounts = NULL;
    }
}

void ph_accounts_clear_cache(struct ph_accounts *accounts)
{
    ph_name_cache_clear(accounts->names);
}

void ph_accounts_lock_renames(struct ph_accounts *accounts)
{
    pthread_mutex_lock(&accounts->rename_lock);
}

void ph_accounts_unlock_renames(struct ph_accounts *accounts)
{
    pthread_mutex_unlock(&accounts->rename_lock);
}

bool ph_accounts_is_reserved(struct ph_bytes address)
{
    return ph_bytes_starts(address, PH_BYTES("*@"));
}

int ph_accounts_check_domain(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    bool is_there = false;
    if (!ph_name_cache_get(accounts->names, PH_NAME_DOMAIN, domain, NULL, &is_there, NULL)) {
        uint64_t mark = ph_name_cache_mark(accounts->names);
        int result = ph_store_domain_check(accounts->db, domain, err);
        if (result == PH_OK || result == PH_ENOTFOUND) {
            ph_name_cache_put(accounts->names, mark, PH_NAME_DOMAIN, domain, result == PH_OK,
                              (struct ph_bytes){0});
        }
        return result;
    }
    return is_there ? PH_OK
                    : ph_fail(err, PH_ENOTFOUND, "domain %.*s does not exist", (int)domain.len,
                              (const char *)domain.ptr);
}

int ph_domain_check(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = ph_domain_canonical(domain, &arena, &domain, err);
    result = result == PH_OK
                 ? ph_accounts_check_domain(accounts, domain, err)
                 : ph_fail(err, PH_ENOTFOUND, "no such domain: the name is not a valid domain name");
    ph_arena_fini(&arena);
    return result;
}

int ph_domain_add(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    int result = ph_domain_canonical(domain, &arena, &domain, err);
    if (result == PH_OK) {
        ph_plan_init(&plan, &arena);
        ph_store_domain_add(&plan, domain);
        ph_account_announce_with(accounts->states, &plan, PH_ACCOUNT_DOMAIN_CHANGED, domain);
        result = ph_db_apply(accounts->db, &plan, err);
        ph_name_cache_drop(accounts->names, PH_NAME_DOMAIN, domain);
    }
    if (result == PH_OK) {
        ph_accounts_confirm_set_up(accounts);
    } else if (result == PH_ECONFLICT) {
        ph_fail(err, result, "domain %.*s already exists", (int)domain.len, (const char *)domain.ptr);
    }
    ph_arena_fini(&arena);
    return result;
}

static int count_row(struct ph_id user, void *ctx)
{
    (void)user;
    ++*(size_t *)ctx;
    return PH_OK;
}

static int refuse_user(struct ph_id user, void *ctx)
{
    (void)user;
    (void)ctx;
    return PH_EBUSY;
}

/* The rows are counted first, so a user who is added later is either listed or fails the plan. */
static int remove_domain(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_arena *arena,
                         struct ph_error *err)
{
    struct ph_plan plan;
    size_t rows = 0;
    ph_plan_init(&plan, arena);
    PH_TRY(ph_store_domain_check(accounts->db, domain, err));
    if (ph_db_traits(accounts->db)->is_local) {
        PH_TRY(ph_store_user_each(accounts->db, domain, PH_BYTES(""), count_row, &rows, err));
    }
    PH_TRY(ph_user_list(accounts, domain, refuse_user, NULL, err));
    PH_TRY(ph_mappings_remove_domain(accounts, domain, err));
    ph_store_dkim_key_remove_domain(&plan, domain);
    ph_store_domain_remove(&plan, domain, rows);
    ph_account_announce_with(accounts->states, &plan, PH_ACCOUNT_DOMAIN_CHANGED, domain);
    return ph_db_apply(accounts->db, &plan, err);
}

int ph_domain_remove(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    int result = ph_domain_canonical(domain, &arena, &domain, err);
    if (result != PH_OK) {
        return result;
    }
    ph_accounts_lock_renames(accounts);
    result = remove_domain(accounts, domain, &arena, err);
    ph_name_cache_clear(accounts->names);
    ph_accounts_unlock_renames(accounts);
    return result == PH_EBUSY ? ph_fail(err, result, "domain %.*s still has users: remove them first",
                                        (int)domain.len, (const char *)domain.ptr)
                              : result;
}

int ph_domain_list(struct ph_accounts *accounts, int (*each)(struct ph_bytes domain, void *ctx), void *ctx,
                   struct ph_error *err)
{
    struct ph_store_names page;
    struct ph_bytes after = {0};
    struct ph_arena arenas[2]; /* of this page, and of the one before, where AFTER lies */
    unsigned turn = 0;
    int result;
    ph_arena_init(&arenas[0], 0);
    ph_arena_init(&arenas[1], 0);
    do {
        ph_arena_reset(&arenas[turn]);
        result = ph_store_domain_page(accounts->db, after, &arenas[turn], &page, err);
        for (size_t i = 0; result == PH_OK && i < page.count; i++) {
            after = page.list[i];
            result = each(page.list[i], ctx);
        }
        turn = 1 - turn;
    } while (result == PH_OK && page.count == PH_STORE_PAGE_ROWS);
    ph_arena_fini(&arenas[0]);
    ph_arena_fini(&arenas[1]);
    return result;
}
