/* SPDX-License-Identifier: Apache-2.0 */
/* The search is breadth first, so a direct member costs one cached lookup. */
#include "account/mapping/groups.h"

#include "account/account_state.h"
#include "account/directory/directory-private.h"
#include "account/domain_settings.h"
#include "account/user_name.h"
#include "base/array.h"
#include "base/map.h"

struct seen {
    struct ph_map_node node;
    struct ph_bytes address;
};

struct search {
    struct ph_accounts *accounts;
    struct ph_arena arena;
    struct ph_map seen;
    PH_ARRAY(struct ph_bytes) addresses;
    struct ph_id user;
    struct ph_bytes wanted; /* the user's address */
    unsigned mappings;
    bool follows_domain;
    bool is_found;
};

static bool has_address(const void *item, const void *key)
{
    return ph_bytes_eq(((const struct seen *)item)->address, *(const struct ph_bytes *)key);
}

static void add_address(struct search *search, struct ph_bytes address)
{
    const uint32_t hash = ph_hash_bytes(address);
    if (ph_map_find(&search->seen, hash, has_address, &address) == NULL) {
        struct seen *seen = ph_arena_alloc(&search->arena, sizeof *seen);
        seen->address = ph_arena_bytes(&search->arena, address);
        ph_map_add(&search->seen, &seen->node, hash);
        ph_array_push(&search->addresses, seen->address);
        search->is_found = search->is_found || ph_bytes_eq(address, search->wanted);
    }
}

bool ph_domain_group_includes(struct ph_accounts *accounts, struct ph_id user)
{
    return !ph_account_state_get(accounts->states, PH_ACCOUNT_CLOSED, user.text, NULL, NULL) &&
           !ph_account_state_get(accounts->states, PH_ACCOUNT_SHARED, user.text, NULL, NULL);
}

static int add_target(const struct ph_mapping *mapping, void *ctx)
{
    struct search *search = ctx;
    struct ph_bytes target;
    if (ph_mapping_follows_domain(mapping)) {
        search->mappings++;
        search->follows_domain = true;
        search->is_found |= ph_bytes_eq(ph_domain_of(search->wanted), ph_bytes_from(mapping->target, 1)) &&
                            ph_domain_group_includes(search->accounts, search->user);
    } else if (mapping->type != PH_MAPPING_FORWARD) {
        search->mappings++;
        if (ph_address_canonical(mapping->target, &search->arena, &target, NULL) == PH_OK) {
            add_address(search, target);
        }
    }
    return PH_OK;
}

static int add_targets(struct search *search, struct ph_bytes address, struct ph_error *err)
{
    struct ph_bytes rows = {0};
    struct ph_bytes target;
    search->mappings = 0;
    int result = ph_mapping_list(search->accounts, address, add_target, search, err);
    if (result == PH_OK && search->mappings == 0) {
        result = ph_directory_targets(search->accounts, address, &search->arena, &rows, err);
    }
    while (result == PH_OK && ph_directory_next_target(&rows, &target)) {
        add_address(search, target);
    }
    return result == PH_EUNAVAILABLE && err != NULL && ph_directory_is_ambiguity(err) ? PH_OK : result;
}

int ph_group_has_member(struct ph_accounts *accounts, struct ph_id group, struct ph_id user,
                        struct ph_error *err)
{
    if (!ph_user_is_current(accounts, group) || !ph_user_is_current(accounts, user)) {
        return PH_ENOTFOUND;
    }
    struct search search = {.accounts = accounts, .user = user, .seen.arena = &search.arena};
    int result = PH_OK;
    ph_arena_init(&search.arena, 0);
    add_address(&search,
                ph_user_name(accounts, group)); /* before `wanted` is set: a user is no group of one */
    search.wanted = ph_user_address(accounts, user, &search.arena);
    for (size_t i = 0, prefetched = 1; result == PH_OK && !search.is_found && i < search.addresses.count;
         i++) {
        if (i == prefetched) {
            const size_t left = search.addresses.count - i;
            prefetched += left < PH_ACCOUNTS_PREFETCH_MAX ? left : PH_ACCOUNTS_PREFETCH_MAX;
            ph_accounts_prefetch(accounts, &search.addresses.items[i], (unsigned)(prefetched - i));
        }
        result = add_targets(&search, search.addresses.items[i], err);
    }
    ph_array_fini(&search.addresses);
    ph_arena_fini(&search.arena);
    return result != PH_OK || search.is_found ? result : PH_ENOTFOUND;
}

int ph_group_check(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err)
{
    struct search search = {.accounts = accounts, .seen.arena = &search.arena};
    ph_arena_init(&search.arena, 0);
    const int result = add_targets(&search, address, err);
    const bool has_targets = search.addresses.count > 0 || search.follows_domain;
    ph_array_fini(&search.addresses);
    ph_arena_fini(&search.arena);
    return result != PH_OK || has_targets ? result : PH_ENOTFOUND;
}

uint64_t ph_groups_mark(struct ph_accounts *accounts)
{
    return ph_name_cache_mark(accounts->names) + ph_account_states_mark(accounts->states);
}

unsigned ph_groups_cache_ms(const struct ph_accounts *accounts, unsigned max_ms)
{
    enum { MIN_MS = 1000 }; /* one command checks rights many times */
    const unsigned ms =
        accounts->directory == NULL ? max_ms : accounts->directory->options.cache_seconds * 1000;
    return ms < MIN_MS ? MIN_MS : ms < max_ms ? ms : max_ms;
}
