/* SPDX-License-Identifier: Apache-2.0 */
#include "account/name_guard.h"

#include "account/accounts-private.h"
#include "account/records.h"
#include "account/unclaimed.h"
#include "base/clock.h"
#include "base/local.h"

static _Thread_local struct ph_name_guard *innermost;

/* Reads STATE from the store or from memory. *OUT_VALUE is empty if it is not set. */
static int get_state(const struct ph_name_guard *guard, bool asks_store, enum ph_account_state state,
                     struct ph_bytes name, struct ph_arena *arena, struct ph_bytes *out_value,
                     struct ph_error *err)
{
    *out_value = PH_BYTES("");
    if (!asks_store) {
        (void)ph_account_state_get(guard->accounts->states, state, name, arena, out_value);
        return PH_OK;
    }
    const char *key = ph_arena_printf(arena, "%c/%s", (char)state, ph_arena_strdup(arena, name));
    return ph_record_get(guard->accounts->db, PH_RECORD_STATES, PH_BYTES(""), ph_bytes_str(key), arena,
                         out_value, err);
}

static int refuse(struct ph_bytes name, struct ph_error *err)
{
    return ph_fail(
        err, PH_EUNKNOWN_OUTCOME,
        "%.*s was added, renamed or removed during the command: check the account, and repeat the command",
        (int)ph_bytes_first(name, 150).len, (const char *)name.ptr);
}

static bool has_changed_hands(const struct ph_name_guard *guard, const struct ph_guarded_name *one)
{
    return ph_account_state_is_newer(guard->accounts->states, PH_ACCOUNT_HOLDERS, one->name, one->mark);
}

/* The caller may hold the lock of the account states, so this does not poll them. */
static int check_names(struct ph_name_guard *guard, struct ph_error *err)
{
    const uint64_t now_us = ph_mono_us(&ph_clock_system);
    const bool asks_store = !ph_account_states_are_fresh(guard->accounts->states);
    if (asks_store && now_us < guard->checked_until_us) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    for (const struct ph_guarded_name *one = guard->names; one != NULL; one = one->next) {
        struct ph_bytes holders;
        struct ph_bytes known;
        struct ph_bytes moving;
        PH_TRY(get_state(guard, asks_store, PH_ACCOUNT_MOVING_TO, one->name, &arena, &moving, err));
        PH_TRY(get_state(guard, asks_store, PH_ACCOUNT_HOLDERS, one->name, &arena, &holders, err));
        PH_TRY(get_state(guard, false, PH_ACCOUNT_HOLDERS, one->name, &arena, &known, err));
        if (moving.len > 0 || !ph_bytes_eq(holders, known) || has_changed_hands(guard, one)) {
            return refuse(one->name, err);
        }
    }
    guard->checked_until_us = asks_store ? now_us + (PH_ACCOUNT_POLL_MS * UINT64_C(1000)) : 0;
    return PH_OK;
}

static const struct ph_error *check(struct ph_write_guard *base)
{
    struct ph_name_guard *guard = (struct ph_name_guard *)base;
    if (guard->result == PH_OK && guard->names != NULL) {
        const bool was_everywhere = ph_db_set_everywhere(false);
        guard->result = check_names(guard, &guard->refusal);
        (void)ph_db_set_everywhere(was_everywhere);
    }
    return guard->result == PH_OK ? NULL : &guard->refusal;
}

void ph_name_guard_begin(struct ph_name_guard *guard, struct ph_accounts *accounts, struct ph_arena *arena)
{
    *guard =
        (struct ph_name_guard){.base = {check}, .outer = innermost, .accounts = accounts, .arena = arena};
    innermost = guard;
    ph_db_set_write_guard(&guard->base);
}

int ph_name_guard_begin_session(struct ph_name_guard *guard, struct ph_accounts *accounts,
                                struct ph_bytes user, uint64_t mark, struct ph_error *err)
{
    ph_name_guard_begin(guard, accounts, NULL);
    if (user.len == 0 || ph_db_traits(accounts->db)->is_local) {
        return PH_OK;
    }
    guard->user = (struct ph_guarded_name){user, mark};
    guard->names = &guard->user;
    return has_changed_hands(guard, &guard->user) ? refuse(user, err) : PH_OK;
}

/* A rename waits for every server's next poll, but a removal does not. So this asks the store for one. */
int ph_name_guard_add(struct ph_name_guard *guard, struct ph_bytes name, struct ph_error *err)
{
    struct ph_account_states *states = guard->accounts->states;
    if (ph_db_traits(guard->accounts->db)->is_local) {
        return ph_account_check_settled(guard->accounts, name, err);
    }
    struct ph_bytes removing;
    PH_TRY(get_state(guard, true, PH_ACCOUNT_REMOVING, name, guard->arena, &removing, err));
    PH_TRY(removing.len == 0 && ph_account_states_are_fresh(states) ? PH_OK
                                                                    : ph_account_states_poll(states, err));
    struct ph_guarded_name *one = ph_arena_zalloc(guard->arena, sizeof *one);
    *one = (struct ph_guarded_name){name, ph_account_states_mark(states), guard->names};
    PH_TRY(ph_account_check_settled(guard->accounts, name, err));
    guard->names = one;
    return PH_OK;
}

void ph_name_guard_drop(struct ph_name_guard *guard)
{
    innermost = guard->outer;
    ph_db_set_write_guard(innermost == NULL ? NULL : &innermost->base);
}

int ph_name_guard_end(struct ph_name_guard *guard, int result, struct ph_error *err)
{
    const bool is_refused =
        result == PH_OK || result == PH_ENOTFOUND ? check(&guard->base) != NULL : guard->result != PH_OK;
    ph_name_guard_drop(guard);
    return is_refused ? ph_fail(err, PH_EUNKNOWN_OUTCOME, "%s", guard->refusal.text) : result;
}

void ph_name_guard_release(struct ph_bytes name)
{
    for (struct ph_name_guard *guard = innermost; guard != NULL; guard = guard->outer) {
        for (struct ph_guarded_name **link = &guard->names; *link != NULL;) {
            if (ph_bytes_eq((*link)->name, name)) {
                *link = (*link)->next;
            } else {
                link = &(*link)->next;
            }
        }
    }
}
