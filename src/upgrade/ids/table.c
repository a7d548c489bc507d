/* SPDX-License-Identifier: Apache-2.0 */
#include "upgrade/ids/table.h"

#include "account/mapping/james_mappings.h"
#include "account/record_rows.h"
#include "account/records.h"
#include "admin/core/operations.h"
#include "base/array.h"
#include "base/local.h"
#include "delivery/expand/holders.h"
#include "store/account/user.h"

/* ---- States ---- */

struct ph_bytes ph_upgrade_state(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                                 struct ph_arena *arena)
{
    struct ph_bytes value = PH_BYTES("");
    (void)ph_account_state_get(ids->states, (enum ph_account_state)state, name, arena, &value);
    return value;
}

void ph_upgrade_set_state(const struct ph_upgrade_ids *ids, struct ph_plan *plan, int state,
                          struct ph_bytes name, struct ph_bytes value)
{
    const struct ph_bytes key =
        ph_bytes_str(ph_arena_printf(plan->arena, "%c/%s", (char)state, ph_arena_strdup(plan->arena, name)));
    ph_record_set(plan, PH_RECORD_STATES, PH_NO_ID, key, value);
    ph_account_states_add_row(ids->states, key, value);
}

struct copies {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_record_entry) list;
};

static void copy_state(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct copies *copies = ctx;
    ph_array_push(&copies->list, (struct ph_record_entry){ph_arena_bytes(copies->arena, name),
                                                          ph_arena_bytes(copies->arena, value)});
}

int ph_upgrade_each_state(const struct ph_upgrade_ids *ids, int state, ph_upgrade_state_each *each,
                          struct ph_error *err)
{
    enum { NAMES_PER_PLAN = 25 };
    PH_LOCAL_ARENA(arena);
    struct copies copies = {.arena = &arena};
    int result = PH_OK;
    ph_account_state_each(ids->states, (enum ph_account_state)state, PH_BYTES(""), copy_state, &copies);
    for (size_t i = 0; result == PH_OK && i < copies.list.count;) {
        PH_LOCAL_ARENA(scratch);
        struct ph_plan plan;
        ph_plan_init(&plan, &scratch);
        for (const size_t end = i + NAMES_PER_PLAN; result == PH_OK && i < end && i < copies.list.count;
             i++) {
            result = each(ids, state, copies.list.items[i].key, copies.list.items[i].value, &plan, err);
        }
        result =
            result == PH_OK && plan.count > 0 ? ph_db_apply(ids->upgrade->admin->db, &plan, err) : result;
    }
    ph_array_fini(&copies.list);
    return result;
}

/* ---- The holders of a name ---- */

enum { TENURES_MAX = 64 };

struct tenure {
    uint64_t since_us;
    struct ph_bytes key; /* empty: a vacancy */
};

struct holders {
    struct tenure list[TENURES_MAX];
    unsigned count;          /* at least 1 */
    struct ph_bytes key;     /* of the present holder, or that which the next one gets */
    struct ph_bytes earlier; /* of the last other holder */
    uint64_t since_us;       /* when that one gave up the name */
    bool is_vacant;
};

static void read_holders(const struct ph_upgrade_ids *ids, struct ph_bytes name, struct ph_arena *arena,
                         struct holders *out)
{
    struct ph_bytes rest = ph_upgrade_state(ids, PH_OLD_HOLDERS, name, arena);
    *out = (struct holders){0};
    while (rest.len > 0 && out->count < TENURES_MAX) {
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
    const struct tenure *last = &out->list[out->count - 1];
    out->is_vacant = last->key.len == 0;
    out->since_us = last->since_us;
    out->key = !out->is_vacant ? last->key
                               : ph_bytes_str(ph_arena_printf(arena, "%s#%llu", ph_arena_strdup(arena, name),
                                                              (unsigned long long)last->since_us));
    for (unsigned i = 0; i + 1 < out->count; i++) {
        if (out->list[i].key.len > 0 && !ph_bytes_eq(out->list[i].key, out->key)) {
            out->earlier = out->list[i].key;
            out->since_us = out->list[i + 1].since_us;
        }
    }
}

struct ph_id ph_upgrade_holder_at(const struct ph_upgrade_ids *ids, struct ph_bytes address, uint64_t at_us,
                                  struct ph_arena *arena)
{
    enum { GRACE_US = 60 * 1000 * 1000 };
    struct holders holders;
    read_holders(ids, address, arena, &holders);
    unsigned next = holders.count;
    while (next > 0 && holders.list[next - 1].since_us > at_us) {
        next--;
    }
    if (next > 0 && holders.list[next - 1].key.len > 0) {
        return ph_id_stored(holders.list[next - 1].key);
    }
    if (next > 0 && next == holders.count && at_us - holders.list[next - 1].since_us >= GRACE_US) {
        return ph_id_stored(holders.key);
    }
    if (next > 1) {
        return ph_id_stored(holders.list[next - 2].key);
    }
    /* It had no holder yet. This is the id that the address stood for then, unless its first holder got that later. */
    const bool is_first_holder = next < holders.count && ph_bytes_eq(holders.list[next].key, address);
    return ph_id_stored(!is_first_holder
                            ? address
                            : ph_bytes_str(ph_arena_printf(arena, "%s#0", ph_arena_strdup(arena, address))));
}

/* ---- The table ---- */

static void set_row(const struct ph_upgrade_ids *ids, struct ph_plan *plan, struct ph_bytes name,
                    struct ph_address_row row)
{
    ph_upgrade_set_state(ids, plan, PH_ACCOUNT_ADDRESS, name, ph_address_row_format(row, plan->arena));
}

/* Keeps the mailbox ids and the JMAP account id that NAME gave to ID. */
static void set_seed(const struct ph_upgrade_ids *ids, struct ph_plan *plan, struct ph_bytes id,
                     struct ph_bytes name)
{
    const char *salt = ph_arena_strdup(plan->arena, ph_upgrade_state(ids, PH_OLD_SALT, name, plan->arena));
    ph_upgrade_set_state(
        ids, plan, PH_ACCOUNT_SEED, id,
        ph_bytes_str(ph_arena_printf(plan->arena, "%s\n%s", ph_arena_strdup(plan->arena, name), salt)));
}

static int add_row(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name, struct ph_bytes value,
                   struct ph_plan *plan, struct ph_error *err)
{
    struct holders holders;
    (void)state;
    (void)value;
    (void)err;
    read_holders(ids, name, plan->arena, &holders);
    struct ph_address_row row = {ph_id_stored(holders.key), holders.since_us, ph_id_stored(holders.earlier)};
    if (ph_accounts_is_shared_with_james(ids->upgrade->admin->accounts)) {
        row.id = ph_id_stored(name);
        row.previous = ph_id_is_set(row.previous) ? row.id : PH_NO_ID;
    } else if (ph_id_is_set(row.previous) && !ph_bytes_eq(ph_id_first_address(holders.key), name)) {
        /* A rename replaces the id that the vacant name stood for, which tells when its last holder gave it up. */
        row.previous.text = ph_bytes_str(ph_arena_printf(
            plan->arena, "%s#%llu", ph_arena_strdup(plan->arena, name), (unsigned long long)row.since_us));
    }
    set_row(ids, plan, name, row);
    return PH_OK;
}

/* What an unfinished removal or a late write has left under a vacant name must not pass to the next user. It goes to the removed
 * account, or else to an id that was never used. Returns nothing if NAME is in use. */
static struct ph_bytes heir_of(const struct ph_upgrade_ids *ids, struct ph_bytes name, bool has_user,
                               struct ph_arena *arena)
{
    const struct ph_id previous = ph_address_row(ids->states, name).previous;
    struct holders holders;
    read_holders(ids, name, arena, &holders);
    if (!holders.is_vacant ||
        (has_user && ph_upgrade_state(ids, PH_ACCOUNT_REMOVING, name, arena).len == 0)) {
        return PH_BYTES("");
    }
    return ph_id_is_set(previous) && !ph_id_is_current(ids->states, previous)
               ? previous.text
               : ph_holder_ended(name, arena).text;
}

static int add_target(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                      struct ph_bytes value, struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_address_row row = ph_address_row(ids->states, name);
    const struct ph_id first = ph_id_stored(name);
    (void)state;
    (void)value;
    const struct ph_bytes to = ph_upgrade_state(ids, PH_OLD_MOVING_TO, name, plan->arena);
    const struct ph_bytes target = ph_upgrade_state(ids, PH_UPGRADE_TARGET, name, plan->arena);
    if (ph_id_eq(row.id, first) || (to.len > 0 && ph_bytes_eq(target, ph_id_of(ids->states, to).text))) {
        return PH_OK;
    }
    const int found = ph_store_user_check(ids->upgrade->admin->db, first, err);
    PH_TRY(found == PH_ENOTFOUND ? PH_OK : found);
    const struct ph_bytes heir = heir_of(ids, name, found == PH_OK, plan->arena);
    ph_upgrade_set_state(ids, plan, PH_UPGRADE_TARGET, name, heir.len > 0 ? heir : row.id.text);
    if (found == PH_OK && heir.len == 0) {
        set_seed(ids, plan, row.id.text, name);
    }
    /* A restore can bring back the first holder, whose seed this account has taken. */
    if (!ph_id_is_current(ids->states, first)) {
        ph_upgrade_set_state(
            ids, plan, PH_ACCOUNT_SEED, name,
            ph_bytes_str(ph_arena_printf(plan->arena, "%s#0\n", ph_arena_strdup(plan->arena, name))));
    }
    return PH_OK;
}

static int add_salted_seed(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                           struct ph_bytes value, struct ph_plan *plan, struct ph_error *err)
{
    (void)state;
    (void)value;
    (void)err;
    if (ph_id_eq(ph_id_of(ids->states, name), ph_id_stored(name))) {
        set_seed(ids, plan, name, name);
    }
    return PH_OK;
}

/* ---- Unfinished renames ---- */

bool ph_upgrade_rename_has_begun(const struct ph_upgrade_ids *ids, struct ph_bytes from, struct ph_bytes to)
{
    PH_LOCAL_ARENA(arena);
    struct holders old;
    struct holders new;
    read_holders(ids, from, &arena, &old);
    read_holders(ids, to, &arena, &new);
    return ph_bytes_eq(new.key, old.is_vacant ? old.earlier : old.key);
}

/* The account's rows may be under either name. Before the key was passed on, the new name had at most a copy of the user's row. */
static int settle_rename(const struct ph_upgrade_ids *ids, int state, struct ph_bytes from,
                         struct ph_bytes to, struct ph_plan *plan, struct ph_error *err)
{
    (void)state;
    const struct ph_id id = ph_id_of(ids->states, to);
    if (!ph_upgrade_rename_has_begun(ids, from, to)) {
        const bool is_reserved =
            ph_bytes_eq(ph_upgrade_state(ids, PH_OLD_MOVING_FROM, to, plan->arena), from);
        const int found =
            is_reserved ? ph_store_user_check(ids->upgrade->admin->db, ph_id_stored(to), err) : PH_ENOTFOUND;
        if (found == PH_OK) {
            ph_store_user_remove(plan, ph_id_stored(to));
        }
        ph_upgrade_say(ids->upgrade->report, "the rename of %s to %s had not begun: repeat it",
                       ph_arena_strdup(plan->arena, from), ph_arena_strdup(plan->arena, to));
        return found == PH_ENOTFOUND ? PH_OK : found;
    }
    const int found = ph_store_user_check(ids->upgrade->admin->db, ph_id_stored(from), err);
    if (found == PH_OK) {
        const uint64_t since_us = ph_address_row(ids->states, to).since_us + 1;
        const char *successor = ph_arena_printf(plan->arena, "%s#%llu", ph_arena_strdup(plan->arena, from),
                                                (unsigned long long)since_us);
        set_row(ids, plan, from,
                (struct ph_address_row){ph_id_stored(ph_bytes_str(successor)), since_us, id});
        ph_upgrade_set_state(ids, plan, PH_ACCOUNT_NAME, id.text, to);
        ph_upgrade_set_state(ids, plan, PH_UPGRADE_TARGET, from, id.text);
    }
    return found == PH_ENOTFOUND ? PH_OK : found;
}

int ph_upgrade_build_addresses(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    PH_TRY(ph_upgrade_each_state(ids, PH_OLD_HOLDERS, add_row, err));
    PH_TRY(ph_upgrade_each_state(ids, PH_OLD_MOVING_TO, settle_rename, err));
    PH_TRY(ph_upgrade_each_state(ids, PH_OLD_HOLDERS, add_target, err));
    return ph_upgrade_each_state(ids, PH_OLD_SALT, add_salted_seed, err);
}
