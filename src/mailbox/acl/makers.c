/* SPDX-License-Identifier: Apache-2.0 */
/* The record is a state PH_RULE_AUTHOR named "u:OWNER<TAB>shares MAILBOX IDENTIFIER". Its value has "EPOCH ID" for each maker, between tabs. */
#include "mailbox/acl/makers.h"

#include "account/epoch.h"
#include "base/array.h"
#include "base/local.h"

#define OWNER_PREFIX "u:"
#define KIND "\tshares "

struct ph_bytes ph_makers_name(struct ph_id owner, const struct ph_uuid *mailbox, struct ph_bytes stored,
                               struct ph_arena *arena)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(mailbox, id);
    return ph_bytes_str(ph_arena_printf(arena, OWNER_PREFIX "%s" KIND "%s %s",
                                        ph_arena_strdup(arena, owner.text), id,
                                        ph_arena_strdup(arena, stored)));
}

static bool has_records(struct ph_account_states *states)
{
    return states != NULL && ph_account_state_is_used(states, PH_RULE_AUTHOR);
}

struct ph_bytes ph_makers_get(struct ph_account_states *states, struct ph_bytes name, struct ph_arena *arena)
{
    struct ph_bytes makers = {0};
    return has_records(states) && ph_account_state_get(states, PH_RULE_AUTHOR, name, arena, &makers)
               ? makers
               : PH_BYTES("");
}

int ph_makers_set(struct ph_account_states *states, struct ph_bytes name, struct ph_bytes makers,
                  struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return states == NULL || ph_bytes_eq(ph_makers_get(states, name, &arena), makers)
               ? PH_OK
               : ph_account_state_set(states, PH_RULE_AUTHOR, name, makers, err);
}

/* ---- Lists ---- */

struct maker {
    struct ph_bytes text;
    struct ph_id user;
    uint64_t epoch;
};

static bool next_maker(struct ph_bytes *rest, struct maker *out)
{
    const struct ph_bytes text = ph_bytes_first(*rest, ph_bytes_find(*rest, '\t'));
    const size_t space = ph_bytes_find(text, ' ');
    *rest = ph_bytes_from(*rest, text.len + 1);
    *out = (struct maker){text, ph_id_stored(ph_bytes_from(text, space + 1))};
    return ph_bytes_to_u64(ph_bytes_first(text, space), &out->epoch);
}

bool ph_makers_include(struct ph_bytes makers, struct ph_id user)
{
    for (struct maker maker; next_maker(&makers, &maker);) {
        if (ph_id_eq(maker.user, user)) {
            return true;
        }
    }
    return false;
}

struct ph_bytes ph_makers_of_user(struct ph_account_states *states, struct ph_id user, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%llu %s", (unsigned long long)ph_epoch_of(states, user),
                                        ph_arena_strdup(arena, user.text)));
}

struct ph_bytes ph_makers_join(struct ph_bytes makers, struct ph_bytes more, struct ph_arena *arena)
{
    PH_LOCAL_BUF(joined, SIZE_MAX);
    ph_buf_bytes(&joined, makers);
    for (struct maker maker; next_maker(&more, &maker);) {
        if (!ph_makers_include(makers, maker.user)) {
            ph_buf_str(&joined, joined.len > 0 ? "\t" : "");
            ph_buf_bytes(&joined, maker.text);
        }
    }
    return joined.len > 0 ? ph_arena_bytes(arena, ph_buf_view(&joined)) : PH_BYTES("");
}

bool ph_makers_hold(struct ph_account_states *states, struct ph_bytes makers, struct ph_id user)
{
    for (struct maker maker; next_maker(&makers, &maker);) {
        if ((!ph_id_is_set(user) || ph_id_eq(maker.user, user)) &&
            ph_epoch_of(states, maker.user) > maker.epoch) {
            return true;
        }
    }
    return false;
}

int ph_makers_approve(struct ph_account_states *states, struct ph_bytes name, struct ph_id user,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes makers = ph_makers_get(states, name, &arena);
    return ph_makers_include(makers, user)
               ? ph_makers_set(states, name,
                               ph_makers_join(ph_makers_of_user(states, user, &arena), makers, &arena), err)
               : PH_OK;
}

/* ---- Searches ---- */

struct search {
    struct ph_arena *arena;
    struct ph_bytes prefix; /* of the names; if it is empty, USER must be a maker */
    struct ph_id user;
    PH_ARRAY(struct ph_bytes) names;
};

static struct ph_bytes subject_of(struct ph_bytes name)
{
    return ph_bytes_first(name, ph_bytes_find(name, '\t'));
}

static void add_name(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct search *search = ctx;
    if (search->prefix.len > 0 ? ph_bytes_starts(name, search->prefix)
                               : ph_bytes_starts(ph_bytes_from(name, subject_of(name).len), PH_BYTES(KIND)) &&
                                     ph_makers_include(value, search->user)) {
        ph_array_push(&search->names, ph_arena_bytes(search->arena, name));
    }
}

int ph_makers_forget(struct ph_account_states *states, struct ph_id owner, const struct ph_uuid *mailbox,
                     struct ph_error *err)
{
    if (!has_records(states)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct search search = {&arena, ph_makers_name(owner, mailbox, PH_BYTES(""), &arena)};
    int result = PH_OK;
    ph_account_state_each(states, PH_RULE_AUTHOR, subject_of(search.prefix), add_name, &search);
    for (size_t i = 0; result == PH_OK && i < search.names.count; i++) {
        result = ph_makers_set(states, search.names.items[i], PH_BYTES(""), err);
    }
    ph_array_fini(&search.names);
    return result;
}

bool ph_makers_any_unknown(struct ph_account_states *states)
{
    PH_LOCAL_ARENA(arena);
    struct search search = {&arena, .user = PH_MAKER_UNKNOWN};
    if (has_records(states)) {
        ph_account_state_each(states, PH_RULE_AUTHOR, PH_BYTES(""), add_name, &search);
    }
    const bool is_found = search.names.count > 0;
    ph_array_fini(&search.names);
    return is_found;
}

const struct ph_id *ph_makers_held_owners(struct ph_account_states *states, struct ph_id user,
                                          struct ph_arena *arena, size_t *out_count)
{
    struct search search = {arena, .user = user};
    if (has_records(states)) {
        ph_account_state_each(states, PH_RULE_AUTHOR, PH_BYTES(""), add_name, &search);
    }
    struct ph_id *owners = ph_arena_alloc(arena, (search.names.count + 1) * sizeof *owners);
    *out_count = 0;
    for (size_t i = 0; i < search.names.count; i++) {
        const struct ph_bytes name = search.names.items[i];
        const struct ph_id owner = ph_id_stored(ph_bytes_from(subject_of(name), sizeof OWNER_PREFIX - 1));
        size_t at = 0;
        while (at < *out_count && !ph_id_eq(owners[at], owner)) {
            at++;
        }
        if (at == *out_count && ph_id_is_current(states, owner) &&
            ph_makers_hold(states, ph_makers_get(states, name, arena), user)) {
            owners[(*out_count)++] = owner;
        }
    }
    ph_array_fini(&search.names);
    return owners;
}
