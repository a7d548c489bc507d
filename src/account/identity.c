/* SPDX-License-Identifier: Apache-2.0 */
/* The state PH_ACCOUNT_HOLDERS of a name has one line for each tenure, oldest first: "MICROSECONDS KEY", without a key for a vacancy. */
#include "account/identity.h"

#include <stdio.h>

#include "account/name_guard.h"
#include "base/local.h"

/* Another server may serve a removed user for a moment, and its clock may be ahead. Later records under a vacant name are from a
 * user that was added without a claim of the name, as James does. */
static const uint64_t GRACE_US = UINT64_C(60) * 1000 * 1000;

struct tenure {
    uint64_t since_us;
    struct ph_bytes key; /* empty: a vacancy */
};

struct tenures {
    struct ph_bytes name;
    struct tenure list[PH_IDENTITY_TENURES_MAX + 2];
    unsigned count; /* at least 1 */
    bool is_stored;
};

static void read_tenures(struct ph_account_states *states, struct ph_bytes name, struct ph_arena *arena,
                         struct tenures *out)
{
    struct ph_bytes rest = {0};
    out->name = name;
    out->count = 0;
    out->is_stored = ph_account_state_get(states, PH_ACCOUNT_HOLDERS, name, arena, &rest);
    while (rest.len > 0 && out->count < PH_IDENTITY_TENURES_MAX) {
        const struct ph_bytes line = ph_bytes_first(rest, ph_bytes_find(rest, '\n'));
        const size_t space = ph_bytes_find(line, ' ');
        struct tenure *tenure = &out->list[out->count];
        tenure->key = ph_bytes_from(line, space + 1);
        out->count += ph_bytes_to_u64(ph_bytes_first(line, space), &tenure->since_us) ? 1 : 0;
        rest = ph_bytes_from(rest, line.len + 1);
    }
    if (out->count == 0) {
        out->list[out->count++] = (struct tenure){0, name};
    }
}

static const struct tenure *last_of(const struct tenures *tenures)
{
    return &tenures->list[tenures->count - 1];
}

static struct ph_bytes present_key(const struct tenures *tenures, struct ph_arena *arena)
{
    const struct tenure *last = last_of(tenures);
    return last->key.len > 0 ? last->key
                             : ph_bytes_str(ph_arena_printf(arena, "%.*s#%llu", (int)tenures->name.len,
                                                            (const char *)tenures->name.ptr,
                                                            (unsigned long long)last->since_us));
}

/* ---- Lookups ---- */

struct ph_holder ph_identity_at(struct ph_account_states *states, struct ph_bytes name, uint64_t at_us,
                                struct ph_arena *arena)
{
    struct tenures tenures;
    read_tenures(states, name, arena, &tenures);
    unsigned next = tenures.count;
    while (next > 0 && tenures.list[next - 1].since_us > at_us) {
        next--;
    }
    if (next > 0 && tenures.list[next - 1].key.len > 0) {
        return (struct ph_holder){.key = tenures.list[next - 1].key};
    }
    const struct ph_bytes next_key =
        next < tenures.count ? tenures.list[next].key : present_key(&tenures, arena);
    if (next == tenures.count && at_us >= last_of(&tenures)->since_us + GRACE_US) {
        return (struct ph_holder){next_key, true, next_key};
    }
    return (struct ph_holder){next > 1 ? tenures.list[next - 2].key : PH_BYTES("#"), true, next_key};
}

struct ph_bytes ph_identity_key(struct ph_account_states *states, struct ph_bytes user,
                                struct ph_arena *arena)
{
    struct tenures tenures;
    read_tenures(states, user, arena, &tenures);
    return present_key(&tenures, arena);
}

int64_t ph_identity_earliest_ms(struct ph_account_states *states, struct ph_bytes user)
{
    enum { CLOCK_ERROR_MS = 5 * 60 * 1000 };
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes key = ph_identity_key(states, user, &arena);
    const uint8_t *hash = key.len == 0 ? NULL : memrchr(key.ptr, '#', key.len);
    uint64_t given_up_us = 0;
    const bool is_known = hash != NULL &&
                          ph_bytes_to_u64(ph_bytes_from(key, (size_t)(hash - key.ptr) + 1), &given_up_us) &&
                          given_up_us <= ph_account_states_now_us(states);
    return is_known && given_up_us / 1000 > CLOCK_ERROR_MS ? (int64_t)(given_up_us / 1000) - CLOCK_ERROR_MS
                                                           : 0;
}

struct ph_uuid ph_identity_id(struct ph_bytes key)
{
    return ph_uuid_from_name(PH_BYTES("#account"), key, PH_BYTES("id"));
}

bool ph_identity_find(struct ph_account_states *states, struct ph_bytes key, struct ph_arena *arena,
                      struct ph_bytes *out_name)
{
    if (!ph_account_state_get(states, PH_ACCOUNT_NAME, key, arena, out_name)) {
        const uint8_t *hash = key.len == 0 ? NULL : memrchr(key.ptr, '#', key.len);
        const size_t end = hash == NULL ? key.len : (size_t)(hash - key.ptr);
        uint64_t time_us;
        *out_name = ph_bytes_to_u64(ph_bytes_from(key, end + 1), &time_us) ? ph_bytes_first(key, end) : key;
    }
    return !ph_bytes_eq(key, PH_BYTES("#")) && ph_bytes_eq(ph_identity_key(states, *out_name, arena), key);
}

bool ph_identity_follow(struct ph_account_states *states, struct ph_bytes name, uint64_t at_us,
                        struct ph_arena *arena, struct ph_bytes *out_name)
{
    *out_name = name;
    struct ph_bytes found;
    if (!ph_account_state_get(states, PH_ACCOUNT_HOLDERS, name, NULL, NULL)) {
        return true;
    }
    const bool exists =
        ph_identity_find(states, ph_identity_at(states, name, at_us, arena).key, arena, &found);
    *out_name = exists ? found : name;
    return exists;
}

bool ph_identity_was_removed(struct ph_account_states *states, struct ph_bytes key, struct ph_arena *arena)
{
    struct ph_former_holders former;
    struct ph_bytes name;
    if (ph_identity_find(states, key, arena, &name)) {
        return false;
    }
    ph_identity_former(states, name, arena, &former);
    for (unsigned i = 0; i < former.count; i++) {
        if (ph_bytes_eq(former.keys[i], key)) {
            return true;
        }
    }
    return false;
}

bool ph_identity_is_vacant(struct ph_account_states *states, struct ph_bytes name)
{
    PH_LOCAL_ARENA(arena);
    struct tenures tenures;
    read_tenures(states, name, &arena, &tenures);
    return last_of(&tenures)->key.len == 0;
}

struct ph_bytes ph_identity_latest(struct ph_account_states *states, struct ph_bytes name,
                                   struct ph_arena *arena)
{
    struct tenures tenures;
    read_tenures(states, name, arena, &tenures);
    return last_of(&tenures)->key.len > 0 || tenures.count == 1 ? present_key(&tenures, arena)
                                                                : tenures.list[tenures.count - 2].key;
}

bool ph_identity_has_changed(struct ph_account_states *states, struct ph_bytes name, uint64_t mark)
{
    return ph_account_states_mark(states) != mark &&
           (ph_account_state_is_newer(states, PH_ACCOUNT_HOLDERS, name, mark) ||
            ph_account_state_is_newer(states, PH_ACCOUNT_REMOVED, name, mark));
}

void ph_identity_former(struct ph_account_states *states, struct ph_bytes name, struct ph_arena *arena,
                        struct ph_former_holders *out_holders)
{
    struct tenures tenures;
    read_tenures(states, name, arena, &tenures);
    out_holders->count = 0;
    out_holders->until_us = 0;
    for (unsigned i = 0; i + 1 < tenures.count; i++) {
        const struct ph_bytes key = tenures.list[i].key;
        if (key.len > 0 && !ph_bytes_eq(key, last_of(&tenures)->key)) {
            out_holders->keys[out_holders->count++] = key;
            out_holders->until_us = tenures.list[i + 1].since_us;
        }
    }
}

/* ---- Changes ---- */

static void append(struct tenures *tenures, struct ph_bytes key, uint64_t since_us)
{
    const uint64_t earliest_us = last_of(tenures)->since_us + 1;
    tenures->list[tenures->count++] = (struct tenure){since_us > earliest_us ? since_us : earliest_us, key};
}

static int store(struct ph_account_states *states, const struct tenures *tenures, struct ph_error *err)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    const unsigned first =
        tenures->count > PH_IDENTITY_TENURES_MAX ? tenures->count - PH_IDENTITY_TENURES_MAX : 0;
    for (unsigned i = first; i < tenures->count; i++) {
        ph_buf_u64(&text, tenures->list[i].since_us);
        ph_buf_byte(&text, ' ');
        ph_buf_bytes(&text, tenures->list[i].key);
        ph_buf_byte(&text, '\n');
    }
    ph_name_guard_release(tenures->name);
    return ph_account_state_set(states, PH_ACCOUNT_HOLDERS, tenures->name, ph_buf_view(&text), err);
}

/* KEY empty: the key that is due. */
static int occupy(struct ph_account_states *states, struct ph_bytes name, struct ph_bytes key,
                  struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct tenures tenures;
    read_tenures(states, name, &arena, &tenures);
    key = key.len > 0 ? key : present_key(&tenures, &arena);
    if (!ph_bytes_eq(last_of(&tenures)->key, key)) {
        if (!tenures.is_stored) {
            tenures.list[0].key = PH_BYTES(""); /* it had no holder */
        }
        append(&tenures, key, ph_account_states_now_us(states));
        PH_TRY(store(states, &tenures, err));
    }
    return PH_OK;
}

int ph_identity_vacate(struct ph_account_states *states, struct ph_bytes name, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct tenures tenures;
    const uint64_t now_us = ph_account_states_now_us(states);
    read_tenures(states, name, &arena, &tenures);
    if (last_of(&tenures)->key.len == 0) {
        const uint64_t added_us = last_of(&tenures)->since_us + GRACE_US;
        append(&tenures, present_key(&tenures, &arena), added_us < now_us ? added_us : now_us);
    }
    append(&tenures, PH_BYTES(""), now_us);
    return store(states, &tenures, err);
}

int ph_identity_claim(struct ph_account_states *states, struct ph_bytes name, uint64_t tenure_start_us,
                      struct ph_error *err)
{
    if (tenure_start_us == 0 || ph_account_state_get(states, PH_ACCOUNT_HOLDERS, name, NULL, NULL)) {
        return occupy(states, name, PH_BYTES(""), err);
    }
    return store(states, &(struct tenures){name, {{0, PH_BYTES("")}, {tenure_start_us, name}}, 2}, err);
}

/* The key that is due has the start of the vacancy in it, so that moves by up to a millisecond. */
int ph_identity_skip_key(struct ph_account_states *states, struct ph_bytes name, struct ph_error *err)
{
    enum { SHIFT_MAX_US = 1000 };
    PH_LOCAL_ARENA(arena);
    struct tenures tenures;
    read_tenures(states, name, &arena, &tenures);
    struct tenure *last = &tenures.list[tenures.count - 1];
    if (!tenures.is_stored || last->key.len == 0) {
        *last = (struct tenure){last->since_us + 1 + (ph_account_states_now_us(states) % SHIFT_MAX_US),
                                PH_BYTES("")};
        PH_TRY(store(states, &tenures, err));
    }
    return PH_OK;
}

int ph_identity_assign(struct ph_account_states *states, struct ph_bytes name, struct ph_bytes key,
                       struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes known;
    PH_TRY(occupy(states, name, key, err));
    if (!ph_identity_find(states, key, &arena, &known)) {
        return ph_account_state_set(states, PH_ACCOUNT_NAME, key, name, err);
    }
    return PH_OK;
}

int ph_identity_rename(struct ph_account_states *states, struct ph_bytes from, struct ph_bytes to,
                       struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct tenures old;
    read_tenures(states, from, &arena, &old);
    const bool is_done = last_of(&old)->key.len == 0 && old.count > 1 &&
                         ph_bytes_eq(old.list[old.count - 2].key, ph_identity_key(states, to, &arena));
    const struct ph_bytes key = present_key(&old, &arena);
    PH_TRY(is_done ? PH_OK : occupy(states, to, key, err));
    if (!is_done) {
        PH_TRY(ph_account_state_set(states, PH_ACCOUNT_NAME, key, to, err));
        PH_TRY(ph_identity_vacate(states, from, err));
    }
    return PH_OK;
}

int ph_identity_note_removal(struct ph_account_states *states, struct ph_bytes name, struct ph_error *err)
{
    char now[24];
    (void)snprintf(now, sizeof now, "%llu", (unsigned long long)ph_account_states_now_us(states));
    return ph_account_state_set(states, PH_ACCOUNT_REMOVED, name, ph_bytes_str(now), err);
}
