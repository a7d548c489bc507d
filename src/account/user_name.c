/* SPDX-License-Identifier: Apache-2.0 */
#include "account/user_name.h"

#include "account/accounts-private.h"
#include "account/address.h"
#include "account/directory/directory.h"
#include "base/local.h"
#include "base/text/spelling.h"

static bool has_domain(struct ph_bytes name)
{
    return ph_bytes_find(name, '@') < name.len;
}

int ph_user_canonical(const struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                      struct ph_bytes *out_name, struct ph_error *err)
{
    return accounts->is_shared_with_james && !has_domain(name)
               ? ph_local_part_canonical(name, arena, out_name, err)
               : ph_address_canonical(name, arena, out_name, err);
}

int ph_address_respell(struct ph_accounts *accounts, struct ph_bytes *address, struct ph_arena *arena,
                       struct ph_error *err)
{
    const struct ph_spellings spellings = ph_address_spellings(*address, arena);
    struct ph_bytes local;
    struct ph_bytes domain;
    if (spellings.count == 1 || !ph_address_split(*address, &local, &domain)) {
        return PH_OK;
    }
    struct ph_error cause = {0};
    int result = ph_accounts_check_domain(accounts, domain, &cause);
    for (unsigned i = 0; result == PH_OK && i < spellings.count; i++) {
        bool has_alias = false;
        result = ph_accounts_check_user(accounts, ph_user_id(accounts, spellings.list[i]), &cause);
        const bool is_user = result == PH_OK;
        if (result == PH_ENOTFOUND) {
            result = ph_accounts_has_alias(accounts, spellings.list[i], &has_alias, &cause);
        }
        *address = is_user || has_alias ? spellings.list[i] : spellings.usual;
        if (is_user || has_alias) {
            break;
        }
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int ph_user_of_address(struct ph_accounts *accounts, struct ph_bytes address, struct ph_id *out_user,
                       struct ph_error *err)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    *out_user = ph_user_id(accounts, address);
    int result = ph_user_check_current(accounts, address, err);
    if (accounts->directory != NULL) { /* the lookup may have given the address to another account */
        *out_user = ph_user_id(accounts, address);
    }
    if (result == PH_ENOTFOUND && accounts->is_shared_with_james &&
        ph_address_split(address, &local, &domain) && local.len > 0 && !has_domain(local)) {
        *out_user = ph_user_id(accounts, local);
        result = ph_accounts_check_user(accounts, *out_user, err);
    }
    return result;
}

static struct ph_bytes with_domain(const struct ph_accounts *accounts, struct ph_bytes name,
                                   struct ph_arena *arena)
{
    return has_domain(name) || accounts->default_domain == NULL
               ? name
               : ph_address_join(name, ph_bytes_str(accounts->default_domain), arena);
}

struct ph_bytes ph_user_address(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena)
{
    return with_domain(accounts, ph_user_name(accounts, user), arena);
}

/* ---- The only user with a local part ---- */

struct candidates {
    struct ph_bytes local;
    struct ph_arena *arena;
    struct ph_bytes list[PH_LOGIN_DOMAINS_MAX];
    unsigned count;
};

static int add_candidate(struct ph_bytes domain, void *ctx)
{
    struct candidates *candidates = ctx;
    if (candidates->count == PH_LOGIN_DOMAINS_MAX) {
        return PH_ENOTFOUND;
    }
    candidates->list[candidates->count++] = ph_address_join(candidates->local, domain, candidates->arena);
    return PH_OK;
}

static int search_domains(struct ph_accounts *accounts, struct ph_bytes local, struct ph_arena *arena,
                          struct ph_bytes *out_name, struct ph_error *err)
{
    struct candidates candidates = {.local = local, .arena = arena};
    unsigned found = 0;
    PH_TRY(ph_domain_list(accounts, add_candidate, &candidates, err));
    ph_accounts_prefetch(accounts, candidates.list, candidates.count);
    for (unsigned i = 0; i < candidates.count; i++) {
        const int result = ph_accounts_check_user(accounts, ph_user_id(accounts, candidates.list[i]), err);
        if (result == PH_OK) {
            *out_name = candidates.list[i];
            found++;
        } else if (result != PH_ENOTFOUND) {
            return result;
        }
    }
    return found == 1 ? PH_OK : PH_ENOTFOUND;
}

/* Caches the result, because JMAP clients log in with every request. */
static int find_only_user(struct ph_accounts *accounts, struct ph_bytes local, struct ph_arena *arena,
                          struct ph_bytes *out_name, struct ph_error *err)
{
    bool is_there = false;
    if (ph_name_cache_get(accounts->names, PH_NAME_LOGIN, local, arena, &is_there, out_name) && is_there) {
        return PH_OK;
    }
    const uint64_t mark = ph_name_cache_mark(accounts->names);
    PH_TRY(search_domains(accounts, local, arena, out_name, err));
    ph_name_cache_put(accounts->names, mark, PH_NAME_LOGIN, local, true, *out_name);
    return PH_OK;
}

int ph_user_of_login(struct ph_accounts *accounts, struct ph_bytes local, struct ph_arena *arena,
                     struct ph_bytes *out_name, struct ph_error *err)
{
    *out_name = local;
    int result = accounts->is_shared_with_james
                     ? ph_accounts_check_user(accounts, ph_user_id(accounts, local), err)
                     : PH_ENOTFOUND;
    if (result == PH_ENOTFOUND && accounts->default_domain != NULL) {
        *out_name = with_domain(accounts, local, arena);
        result = PH_OK;
    } else if (result == PH_ENOTFOUND && accounts->is_shared_with_james) {
        result = find_only_user(accounts, local, arena, out_name, err);
    }
    return result == PH_ENOTFOUND ? ph_fail(err, result, "the user name has no domain") : result;
}
