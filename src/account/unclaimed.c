/* SPDX-License-Identifier: Apache-2.0 */
/* The state PH_ACCOUNT_UNCLAIMED of "NAME\tKEY" is "DATACENTER MICROSECONDS". */
#include "account/unclaimed.h"

#include "account/accounts-private.h"
#include "account/identity.h"
#include "base/local.h"
#include "db/cluster.h"
#include "store/account/created.h"

struct listing {
    struct ph_arena *arena;
    struct ph_unclaimed *items;
    size_t count;
};

static void take(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct listing *listing = ctx;
    if (listing->count < PH_UNCLAIMED_MAX && listing->items != NULL) {
        struct ph_unclaimed *item = &listing->items[listing->count];
        *item = (struct ph_unclaimed){
            .key = ph_arena_bytes(listing->arena, ph_bytes_from(name, ph_bytes_find(name, '\t') + 1))};
        (void)(ph_bytes_to_u64(ph_bytes_next_word(&value), &item->datacenter) &&
               ph_bytes_to_u64(value, &item->created_us));
    }
    listing->count += listing->count < PH_UNCLAIMED_MAX ? 1 : 0;
}

size_t ph_unclaimed_list(struct ph_account_states *states, struct ph_bytes name, struct ph_arena *arena,
                         struct ph_unclaimed out[PH_UNCLAIMED_MAX])
{
    struct listing listing = {arena, out, 0};
    if (states != NULL && name.len > 0) {
        ph_account_state_each(states, PH_ACCOUNT_UNCLAIMED, name, take, &listing);
    }
    return listing.count;
}

static uint32_t local_datacenter(struct ph_accounts *accounts)
{
    uint32_t id = 0;
    (void)ph_db_datacenters(accounts->db, &id, 1);
    return id;
}

static int store(struct ph_accounts *accounts, struct ph_bytes name, struct ph_bytes key,
                 const int64_t *created_us, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *subject =
        ph_arena_printf(&arena, "%s\t%s", ph_arena_strdup(&arena, name), ph_arena_strdup(&arena, key));
    const char *value = created_us == NULL
                            ? ""
                            : ph_arena_printf(&arena, "%lu %lld", (unsigned long)local_datacenter(accounts),
                                              (long long)*created_us);
    return ph_account_state_set(accounts->states, PH_ACCOUNT_UNCLAIMED, ph_bytes_str(subject),
                                ph_bytes_str(value), err);
}

int ph_unclaimed_add(struct ph_accounts *accounts, struct ph_bytes name, struct ph_bytes key,
                     struct ph_error *err)
{
    int64_t created_us = 0;
    const int result = ph_store_user_created(accounts->db, name, &created_us, err);
    return result == PH_OK || result == PH_ENOTFOUND ? store(accounts, name, key, &created_us, err) : result;
}

int ph_unclaimed_remove(struct ph_accounts *accounts, struct ph_bytes name, struct ph_bytes key,
                        struct ph_error *err)
{
    return store(accounts, name, key, NULL, err);
}

/* A rival's rows arrive in any order, so its password or its key may be here before its state. */
int ph_unclaimed_check(struct ph_accounts *accounts, struct ph_bytes name, bool is_login,
                       struct ph_error *err)
{
    if (!ph_account_state_is_used(accounts->states, PH_ACCOUNT_UNCLAIMED)) {
        return PH_OK;
    }
    struct ph_unclaimed list[PH_UNCLAIMED_MAX];
    PH_LOCAL_ARENA(arena);
    const size_t count = ph_unclaimed_list(accounts->states, name, &arena, list);
    bool is_usable =
        count == 0 || (count == 1 && list[0].datacenter == local_datacenter(accounts) &&
                       ph_bytes_eq(list[0].key, ph_identity_key(accounts->states, name, &arena)));
    if (is_usable && is_login && count == 1) {
        int64_t created_us = 0;
        is_usable = ph_store_user_created(accounts->db, name, &created_us, NULL) == PH_OK &&
                    (uint64_t)created_us == list[0].created_us;
    }
    return is_usable
               ? PH_OK
               : ph_fail(
                     err, PH_EBUSY,
                     "user %.*s was added while a datacenter was unreachable: wait until all of them respond",
                     (int)name.len, (const char *)name.ptr);
}

int ph_account_check_settled(struct ph_accounts *accounts, struct ph_bytes user, struct ph_error *err)
{
    if (ph_account_state_get(accounts->states, PH_ACCOUNT_REMOVING, user, NULL, NULL)) {
        return ph_fail(err, PH_EBUSY,
                       "the user is being removed; if that was interrupted, run `posthouse user remove %.*s`",
                       (int)user.len, (const char *)user.ptr);
    }
    PH_TRY(ph_account_check_not_moving(accounts->states, user, err));
    return ph_unclaimed_check(accounts, user, false, err);
}
