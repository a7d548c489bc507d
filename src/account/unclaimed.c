/* SPDX-License-Identifier: Apache-2.0 */
/* The state PH_ACCOUNT_UNCLAIMED of "NAME\tID" is the datacenter. */
#include "account/unclaimed.h"

#include "account/accounts-private.h"
#include "base/local.h"
#include "db/cluster.h"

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
        *item =
            (struct ph_unclaimed){.user = ph_id_stored(ph_arena_bytes(
                                      listing->arena, ph_bytes_from(name, ph_bytes_find(name, '\t') + 1)))};
        (void)ph_bytes_to_u64(ph_bytes_next_word(&value), &item->datacenter);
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

static int store(struct ph_accounts *accounts, struct ph_bytes name, struct ph_id user, bool is_set,
                 struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *subject =
        ph_arena_printf(&arena, "%s\t%s", ph_arena_strdup(&arena, name), ph_arena_strdup(&arena, user.text));
    const char *value =
        is_set ? ph_arena_printf(&arena, "%lu", (unsigned long)local_datacenter(accounts)) : "";
    return ph_account_state_set(accounts->states, PH_ACCOUNT_UNCLAIMED, ph_bytes_str(subject),
                                ph_bytes_str(value), err);
}

int ph_unclaimed_add(struct ph_accounts *accounts, struct ph_bytes name, struct ph_id user,
                     struct ph_error *err)
{
    return store(accounts, name, user, true, err);
}

int ph_unclaimed_remove(struct ph_accounts *accounts, struct ph_bytes name, struct ph_id user,
                        struct ph_error *err)
{
    return store(accounts, name, user, false, err);
}

bool ph_user_is_unclaimed(struct ph_account_states *states, struct ph_id user)
{
    return states != NULL && ph_account_state_is_used(states, PH_ACCOUNT_UNCLAIMED) &&
           ph_unclaimed_list(states, ph_id_address(states, user), NULL, NULL) > 0;
}

/* A rival's rows arrive in any order, so the name may stand for its id before its state is here. */
int ph_unclaimed_check(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    if (!ph_user_is_unclaimed(accounts->states, user)) {
        return PH_OK;
    }
    struct ph_unclaimed list[PH_UNCLAIMED_MAX];
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes name = ph_user_name(accounts, user);
    const size_t count = ph_unclaimed_list(accounts->states, name, &arena, list);
    const bool is_usable = count == 0 || (count == 1 && list[0].datacenter == local_datacenter(accounts) &&
                                          ph_id_eq(list[0].user, user) && ph_user_is_current(accounts, user));
    return is_usable
               ? PH_OK
               : ph_fail(
                     err, PH_EBUSY,
                     "user %.*s was added while a datacenter was unreachable: wait until all of them respond",
                     (int)name.len, (const char *)name.ptr);
}

int ph_account_check_settled(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    if (ph_account_state_get(accounts->states, PH_ACCOUNT_REMOVING, user.text, NULL, NULL)) {
        const struct ph_bytes name = ph_user_name(accounts, user);
        return ph_fail(err, PH_EBUSY,
                       "the user is being removed; if that was interrupted, run `posthouse user remove %.*s`",
                       (int)name.len, (const char *)name.ptr);
    }
    return ph_unclaimed_check(accounts, user, err);
}
