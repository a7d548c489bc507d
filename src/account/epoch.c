/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state PH_ACCOUNT_EPOCH of an id is the Unix time of its last lockdown in microseconds. PH_ACCOUNT_APPROVED has the name
 * "u:ID\tHASH" and the epoch as its value. A server that has not learned of a lockdown approves for the old epoch, which has no effect.
 */
#include "account/epoch.h"

#include "base/array.h"
#include "base/local.h"

static uint64_t number_of(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes name)
{
    if (states == NULL || !ph_account_state_is_used(states, state)) {
        return 0;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_bytes value = {0};
    uint64_t number = 0;
    return ph_account_state_get(states, state, name, &arena, &value) && ph_bytes_to_u64(value, &number)
               ? number
               : 0;
}

static struct ph_bytes text_of(uint64_t number, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%llu", (unsigned long long)number));
}

uint64_t ph_epoch_of(struct ph_account_states *states, struct ph_id user)
{
    return number_of(states, PH_ACCOUNT_EPOCH, user.text);
}

struct ph_state_change ph_epoch_next(struct ph_account_states *states, struct ph_id user,
                                     struct ph_arena *arena)
{
    const uint64_t now_us = ph_account_states_now_us(states);
    const uint64_t last = ph_epoch_of(states, user);
    return (struct ph_state_change){PH_ACCOUNT_EPOCH, user.text,
                                    text_of(now_us > last ? now_us : last + 1, arena)};
}

int ph_epoch_restore(struct ph_account_states *states, struct ph_id user, uint64_t epoch,
                     struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return epoch > ph_epoch_of(states, user)
               ? ph_account_state_set(states, PH_ACCOUNT_EPOCH, user.text, text_of(epoch, &arena), err)
               : PH_OK;
}

/* ---- Approvals ---- */

static struct ph_bytes subject_of(struct ph_id user, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "u:%s", ph_arena_strdup(arena, user.text)));
}

/* The hash has the kind's name, because the numbers of kinds without a letter are not stable. */
static struct ph_bytes name_of(struct ph_id user, int kind, struct ph_bytes item, struct ph_arena *arena)
{
    const struct ph_uuid hash = ph_uuid_from_name(ph_bytes_str(ph_record_kind(kind)->name), user.text, item);
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&hash, text);
    return ph_bytes_str(ph_arena_printf(arena, "%s\t%s", (const char *)subject_of(user, arena).ptr, text));
}

bool ph_epoch_allows(struct ph_account_states *states, struct ph_id user, int kind, struct ph_bytes item)
{
    const uint64_t epoch = ph_epoch_of(states, user);
    if (epoch == 0) {
        return true;
    }
    PH_LOCAL_ARENA(arena);
    return number_of(states, PH_ACCOUNT_APPROVED, name_of(user, kind, item, &arena)) == epoch;
}

int ph_epoch_approve(struct ph_account_states *states, struct ph_id user, int kind, struct ph_bytes item,
                     struct ph_error *err)
{
    if (ph_epoch_allows(states, user, kind, item)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    return ph_account_state_set(states, PH_ACCOUNT_APPROVED, name_of(user, kind, item, &arena),
                                text_of(ph_epoch_of(states, user), &arena), err);
}

int ph_epoch_withdraw(struct ph_account_states *states, struct ph_id user, int kind, struct ph_bytes item,
                      struct ph_error *err)
{
    if (ph_epoch_of(states, user) == 0) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes name = name_of(user, kind, item, &arena);
    return number_of(states, PH_ACCOUNT_APPROVED, name) == 0
               ? PH_OK
               : ph_account_state_set(states, PH_ACCOUNT_APPROVED, name, PH_BYTES(""), err);
}

struct stale {
    struct ph_arena *arena;
    struct ph_bytes kept; /* the epoch whose approvals stay */
    PH_ARRAY(struct ph_bytes) names;
};

static void add_stale(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct stale *stale = ctx;
    if (!ph_bytes_eq(value, stale->kept)) {
        ph_array_push(&stale->names, ph_arena_bytes(stale->arena, name));
    }
}

int ph_epoch_forget(struct ph_account_states *states, struct ph_id user, bool is_all, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct stale stale = {&arena, is_all ? PH_BYTES("") : text_of(ph_epoch_of(states, user), &arena)};
    int result = PH_OK;
    ph_account_state_each(states, PH_ACCOUNT_APPROVED, subject_of(user, &arena), add_stale, &stale);
    for (size_t i = 0; result == PH_OK && i < stale.names.count; i++) {
        result = ph_account_state_set(states, PH_ACCOUNT_APPROVED, stale.names.items[i], PH_BYTES(""), err);
    }
    ph_array_fini(&stale.names);
    return result;
}
