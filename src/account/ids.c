/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table is made of account states, so every process has it in memory. Their values have one field on each line:
 *
 *     PH_ACCOUNT_ADDRESS of an address   since, id, previous id
 *     PH_ACCOUNT_NAME of an id           its address, once it has been renamed
 *     PH_ACCOUNT_ATTACHED of an id       its owner's id, and the id that replaces it when that has ended
 *     PH_ACCOUNT_SEED of an id           name, salt
 *
 * A reference with a subaddress is the id's text with the subaddress after its local part, "/", and the length of that local part:
 * "al+bank@example.org/2". It splits into a local part and a domain as an address does.
 */
#include "account/ids.h"

#include <assert.h>
#include <stdlib.h>

#include "account/accounts-private.h"
#include "account/address.h"
#include "account/domain_settings.h"
#include "account/records.h"
#include "account/unclaimed.h"
#include "base/array.h"
#include "base/local.h"

static_assert(PH_ID_MAX > PH_ADDRESS_MAX + 20, "an id is an address and a number");

enum { OWNERS_MAX = 2 }; /* in a chain of attachments */

static struct ph_bytes next_line(struct ph_bytes *rest)
{
    const struct ph_bytes line = ph_bytes_first(*rest, ph_bytes_find(*rest, '\n'));
    *rest = ph_bytes_from(*rest, line.len + 1);
    return line;
}

static struct ph_bytes get(struct ph_account_states *states, enum ph_account_state state,
                           struct ph_bytes name)
{
    return states == NULL ? PH_BYTES("") : ph_account_state_view(states, state, name);
}

/* ---- Lookups ---- */

static struct ph_address_row stored_row(struct ph_account_states *states, struct ph_bytes address)
{
    struct ph_address_row row = {.id = {address}};
    struct ph_bytes rest = get(states, PH_ACCOUNT_ADDRESS, address);
    if (ph_bytes_to_u64(next_line(&rest), &row.since_us)) {
        row.id.text = next_line(&rest);
        row.previous.text = next_line(&rest);
    }
    return row;
}

static struct ph_id owner_of(struct ph_account_states *states, struct ph_id id)
{
    struct ph_bytes rest = get(states, PH_ACCOUNT_ATTACHED, id.text);
    return (struct ph_id){next_line(&rest)};
}

struct ph_bytes ph_id_address(struct ph_account_states *states, struct ph_id id)
{
    const struct ph_bytes name = get(states, PH_ACCOUNT_NAME, id.text);
    return name.len > 0 ? name : ph_id_first_address(id.text);
}

/* ph_address_attach stores the row before it attaches a replacement. An owner is a user, or the alias at a user's old address,
 * which may be attached to a user in turn. */
struct ph_address_row ph_address_row(struct ph_account_states *states, struct ph_bytes address)
{
    const struct ph_address_row row = stored_row(states, address);
    struct ph_bytes replacement = get(states, PH_ACCOUNT_ATTACHED, row.id.text);
    struct ph_id owner = {next_line(&replacement)};
    for (unsigned i = 0; i < OWNERS_MAX && ph_id_is_set(owner); i++) {
        const struct ph_address_row of_owner = stored_row(states, ph_id_address(states, owner));
        if (!ph_id_eq(of_owner.id, owner)) {
            return (struct ph_address_row){{replacement}, of_owner.since_us, row.id};
        }
        owner = owner_of(states, owner);
    }
    return row;
}

struct ph_id ph_id_of(struct ph_account_states *states, struct ph_bytes address)
{
    return ph_address_row(states, address).id;
}

/* Returns the row of the address that ID has or last had. A rename between the two lookups must not make ID look ended. */
static struct ph_address_row row_of(struct ph_account_states *states, struct ph_id id)
{
    for (struct ph_bytes address = ph_id_address(states, id);;) {
        const struct ph_address_row row = ph_address_row(states, address);
        const struct ph_bytes latest = ph_id_eq(row.id, id) ? address : ph_id_address(states, id);
        if (ph_bytes_eq(latest, address)) {
            return row;
        }
        address = latest;
    }
}

bool ph_id_is_current(struct ph_account_states *states, struct ph_id id)
{
    return ph_id_is_set(id) && ph_id_eq(row_of(states, id).id, id);
}

bool ph_id_survives(struct ph_account_states *states, struct ph_id id, uint64_t made_us)
{
    const struct ph_address_row row = row_of(states, id);
    return ph_id_is_set(id) && ph_id_eq(row.id, id) &&
           (!ph_id_eq(row.previous, id) || made_us >= row.since_us);
}

uint64_t ph_id_made_us(struct ph_id id)
{
    uint64_t time_us = 0;
    return ph_bytes_to_u64(ph_bytes_from(id.text, ph_id_first_address(id.text).len + 1), &time_us) ? time_us
                                                                                                   : 0;
}

bool ph_id_has_ended(struct ph_account_states *states, struct ph_id id)
{
    const struct ph_address_row row = row_of(states, id);
    const uint64_t made_us = ph_id_made_us(id);
    const bool is_replaced = ph_id_eq(row.previous, id) || made_us < ph_id_made_us(row.id) ||
                             (ph_id_is_set(row.previous) && made_us < row.since_us);
    return is_replaced && !ph_id_eq(row.id, id) && !ph_user_is_unclaimed(states, id);
}

struct ph_bytes ph_address_row_format(struct ph_address_row row, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%llu\n%s\n%s", (unsigned long long)row.since_us,
                                        ph_arena_strdup(arena, row.id.text),
                                        ph_arena_strdup(arena, row.previous.text)));
}

struct ph_id ph_user_id(struct ph_accounts *accounts, struct ph_bytes address)
{
    return ph_id_of(accounts->states, address);
}

struct ph_bytes ph_user_name(struct ph_accounts *accounts, struct ph_id user)
{
    return ph_id_address(accounts->states, user);
}

bool ph_user_is_current(struct ph_accounts *accounts, struct ph_id user)
{
    return ph_id_is_current(accounts->states, user);
}

bool ph_id_is_renamed(struct ph_account_states *states, struct ph_id id)
{
    return !ph_bytes_eq(ph_id_address(states, id), ph_id_first_address(id.text));
}

struct renamed_ids {
    struct ph_bytes domain;
    PH_ARRAY(struct ph_renamed) list;
};

static void add_renamed(struct ph_bytes id, struct ph_bytes address, void *ctx)
{
    struct renamed_ids *ids = ctx;
    if (!ph_bytes_eq(address, ph_id_first_address(id)) &&
        (ids->domain.len == 0 || ph_bytes_eq(ph_domain_of(address), ids->domain))) {
        ph_array_push(&ids->list, (struct ph_renamed){address, {id}});
    }
}

static int compare_renamed(const void *a, const void *b)
{
    return ph_bytes_compare(((const struct ph_renamed *)a)->address, ((const struct ph_renamed *)b)->address);
}

const struct ph_renamed *ph_ids_renamed(struct ph_account_states *states, struct ph_bytes domain,
                                        struct ph_arena *arena, size_t *out_count)
{
    struct renamed_ids ids = {.domain = domain};
    if (states != NULL) {
        ph_account_state_each(states, PH_ACCOUNT_NAME, PH_BYTES(""), add_renamed, &ids);
    }
    struct ph_renamed *current = ph_arena_alloc(arena, (ids.list.count + 1) * sizeof *current);
    *out_count = 0;
    for (size_t i = 0; i < ids.list.count; i++) {
        if (ph_id_eq(ph_id_of(states, ids.list.items[i].address), ids.list.items[i].id)) {
            current[(*out_count)++] = ids.list.items[i];
        }
    }
    ph_array_fini(&ids.list);
    qsort(current, *out_count, sizeof *current, compare_renamed);
    return current;
}

struct attached_ids {
    struct ph_id owner;
    PH_ARRAY(struct ph_id) list;
};

static void add_attached(struct ph_bytes id, struct ph_bytes value, void *ctx)
{
    struct attached_ids *ids = ctx;
    if (ph_bytes_eq(next_line(&value), ids->owner.text)) {
        ph_array_push(&ids->list, ph_id_stored(id));
    }
}

const struct ph_id *ph_ids_attached(struct ph_account_states *states, struct ph_id owner,
                                    struct ph_arena *arena, size_t *out_count)
{
    struct attached_ids ids = {.owner = owner};
    if (states != NULL) {
        ph_account_state_each(states, PH_ACCOUNT_ATTACHED, PH_BYTES(""), add_attached, &ids);
    }
    struct ph_id *current = ph_arena_alloc(arena, (ids.list.count + 1) * sizeof *current);
    *out_count = 0;
    for (size_t i = 0; i < ids.list.count; i++) {
        if (ph_id_is_current(states, ids.list.items[i])) {
            current[(*out_count)++] = ids.list.items[i];
        }
    }
    ph_array_fini(&ids.list);
    return current;
}

struct ph_id_seed ph_id_seed(struct ph_account_states *states, struct ph_id id)
{
    struct ph_bytes rest = get(states, PH_ACCOUNT_SEED, id.text);
    const struct ph_bytes name = next_line(&rest);
    return (struct ph_id_seed){name.len > 0 ? name : id.text, rest};
}

/* ---- References ---- */

static size_t local_length(struct ph_bytes text)
{
    const uint8_t *at = text.len == 0 ? NULL : memrchr(text.ptr, '@', text.len);
    return at == NULL ? text.len : (size_t)(at - text.ptr);
}

/* Returns TEXT with SUBADDRESS after its local part. */
static struct ph_bytes with_subaddress(struct ph_bytes text, struct ph_bytes subaddress,
                                       struct ph_arena *arena)
{
    const size_t length = local_length(text);
    return subaddress.len == 0
               ? text
               : ph_bytes_str(ph_arena_printf(arena, "%s%s%s",
                                              ph_arena_strdup(arena, ph_bytes_first(text, length)),
                                              ph_arena_strdup(arena, subaddress),
                                              ph_arena_strdup(arena, ph_bytes_from(text, length))));
}

struct ph_bytes ph_reference_of(struct ph_accounts *accounts, struct ph_bytes address, struct ph_bytes base,
                                struct ph_arena *arena)
{
    const struct ph_bytes local = ph_bytes_first(address, local_length(address));
    const struct ph_bytes base_local = ph_bytes_first(base, local_length(base));
    if (accounts->is_shared_with_james || local.len == base_local.len ||
        !ph_bytes_starts(local, base_local)) {
        return ph_user_id(accounts, address).text;
    }
    const struct ph_bytes id = ph_user_id(accounts, base).text;
    const struct ph_bytes text = with_subaddress(id, ph_bytes_from(local, base_local.len), arena);
    return ph_bytes_str(ph_arena_printf(arena, "%s/%zu", ph_arena_strdup(arena, text), local_length(id)));
}

static struct ph_id split_reference(struct ph_bytes reference, struct ph_arena *arena,
                                    struct ph_bytes *out_subaddress)
{
    const struct ph_bytes local = ph_bytes_first(reference, local_length(reference));
    const struct ph_bytes rest = ph_bytes_from(reference, local.len);
    const size_t slash = ph_bytes_find(rest, '/');
    uint64_t length = 0;
    *out_subaddress = PH_BYTES("");
    if (!ph_bytes_to_u64(ph_bytes_from(rest, slash + 1), &length) || length > local.len) {
        return ph_id_stored(reference);
    }
    *out_subaddress = ph_bytes_from(local, length);
    return ph_id_stored(
        ph_bytes_str(ph_arena_printf(arena, "%s%s", ph_arena_strdup(arena, ph_bytes_first(local, length)),
                                     ph_arena_strdup(arena, ph_bytes_first(rest, slash)))));
}

struct ph_id ph_reference_id(struct ph_bytes reference, struct ph_arena *arena)
{
    struct ph_bytes subaddress;
    return split_reference(reference, arena, &subaddress);
}

struct ph_bytes ph_reference_follow(struct ph_account_states *states, struct ph_bytes reference,
                                    struct ph_arena *arena)
{
    struct ph_bytes subaddress;
    const struct ph_id id = split_reference(reference, arena, &subaddress);
    return ph_id_is_current(states, id) ? with_subaddress(ph_id_address(states, id), subaddress, arena)
                                        : PH_BYTES("");
}

/* ---- Changes ---- */

/* The number is a time, so that a restored store does not give out an id of the store that it replaced. It rises even if the clock does not. */
static uint64_t next_time_us(struct ph_accounts *accounts, struct ph_bytes address)
{
    const uint64_t now_us = ph_account_states_now_us(accounts->states);
    const uint64_t since_us = ph_address_row(accounts->states, address).since_us;
    return now_us > since_us ? now_us : since_us + 1;
}

/* Returns a new id for ADDRESS, with a higher number than LAST_ID has. */
static struct ph_id id_after(struct ph_accounts *accounts, struct ph_bytes address, struct ph_id last_id,
                             struct ph_arena *arena)
{
    const uint64_t last = ph_id_made_us(last_id);
    const uint64_t time_us = next_time_us(accounts, address);
    return ph_id_stored(
        ph_bytes_str(ph_arena_printf(arena, "%s#%llu", ph_arena_strdup(arena, address),
                                     (unsigned long long)(time_us > last ? time_us : last + 1))));
}

struct ph_id ph_id_new(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena)
{
    return accounts->is_shared_with_james ? ph_id_stored(address)
                                          : id_after(accounts, address, ph_user_id(accounts, address), arena);
}

static struct ph_state_change row_change(struct ph_accounts *accounts, struct ph_bytes address,
                                         struct ph_id id, struct ph_id previous, struct ph_arena *arena)
{
    const struct ph_address_row row = {id, next_time_us(accounts, address), previous};
    return (struct ph_state_change){PH_ACCOUNT_ADDRESS, address, ph_address_row_format(row, arena)};
}

static struct ph_state_change retirement(struct ph_accounts *accounts, struct ph_id id,
                                         struct ph_arena *arena)
{
    const struct ph_bytes address = ph_user_name(accounts, id);
    return row_change(accounts, address, ph_id_new(accounts, address, arena), id, arena);
}

int ph_id_retire(struct ph_accounts *accounts, struct ph_id id, struct ph_error *err)
{
    if (!ph_user_is_current(accounts, id)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    const struct ph_state_change change = retirement(accounts, id, &arena);
    return ph_account_states_set(accounts->states, &change, 1, err);
}

/* Checks that the rows that make ID current are unchanged in the store. A missing row cannot end an id. */
static int check_rows(struct ph_accounts *accounts, struct ph_id id, struct ph_arena *arena,
                      struct ph_error *err)
{
    enum { ROWS_MAX = 2 * (1 + OWNERS_MAX) };
    const struct ph_id site[ROWS_MAX] = {0};
    struct ph_bytes keys[ROWS_MAX] = {0};
    struct ph_bytes known[ROWS_MAX];
    struct ph_bytes stored[ROWS_MAX];
    size_t count = 0;
    for (; count < ROWS_MAX && ph_id_is_set(id); count++) {
        const enum ph_account_state state = count % 2 == 0 ? PH_ACCOUNT_ADDRESS : PH_ACCOUNT_ATTACHED;
        const struct ph_bytes name = state == PH_ACCOUNT_ADDRESS ? ph_user_name(accounts, id) : id.text;
        keys[count] =
            ph_bytes_str(ph_arena_printf(arena, "%c/%s", (char)state, ph_arena_strdup(arena, name)));
        known[count] = get(accounts->states, state, name);
        id = state == PH_ACCOUNT_ADDRESS ? id : owner_of(accounts->states, id);
    }
    PH_TRY(ph_records_get(accounts->db, PH_RECORD_STATES, site, keys, count, arena, stored, err));
    for (size_t i = 0; i < count; i++) {
        if (stored[i].len > 0 && !ph_bytes_eq(stored[i], known[i])) {
            return ph_fail(err, PH_EBUSY, "another server is changing the address: try again");
        }
    }
    return PH_OK;
}

struct unclaimed_end {
    struct ph_accounts *accounts;
    struct ph_id id;
    struct ph_arena *arena;
    const _Atomic uint64_t *outer_deadline_us;
    _Atomic uint64_t deadline_us;
};

static int decide_end(void *ctx, struct ph_state_change *out_change, struct ph_error *err)
{
    struct unclaimed_end *end = ctx;
    struct ph_accounts *accounts = end->accounts;
    const uint64_t deadline_us = ph_mono_us(accounts->options.clock) + (PH_ACCOUNT_FRESH_MS * UINT64_C(1000));
    const uint64_t outer_us = end->outer_deadline_us != NULL ? *end->outer_deadline_us : UINT64_MAX;
    end->deadline_us = outer_us < deadline_us ? outer_us : deadline_us;
    const int result = ph_store_user_check(accounts->db, end->id, err);
    if (result != PH_ENOTFOUND) {
        return result != PH_OK ? result
                               : ph_fail(err, PH_EBUSY, "the address has become a user's: try again");
    }
    if (!ph_user_is_current(accounts, end->id)) {
        return PH_OK;
    }
    PH_TRY(check_rows(accounts, end->id, end->arena, err));
    *out_change = retirement(accounts, end->id, end->arena);
    return 1;
}

/* A server that was frozen could take the address from a user who has it by now. A user gets an address only when its row is older than
 * PH_ACCOUNT_FRESH_MS, so the write must follow a read of the rows within that time. A poll cannot be that read, because it takes longer
 * the more has changed. */
int ph_id_retire_unclaimed(struct ph_accounts *accounts, struct ph_id id, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    int result = PH_EBUSY;
    for (unsigned attempt = 0; result == PH_EBUSY && attempt < 2; attempt++) {
        struct unclaimed_end end = {accounts, id, &arena};
        const int polled = ph_account_states_poll(accounts->states, err);
        if (polled != PH_OK) {
            return polled;
        }
        end.outer_deadline_us = ph_db_set_lease(&end.deadline_us);
        result = ph_account_state_update(accounts->states, decide_end, &end, err);
        (void)ph_db_set_lease(end.outer_deadline_us);
    }
    return result;
}

/* Attaches ID, which has or gets ADDRESS, to OWNER. */
static struct ph_state_change attachment(struct ph_accounts *accounts, struct ph_id id,
                                         struct ph_bytes address, struct ph_id owner, struct ph_arena *arena)
{
    const struct ph_id next = id_after(accounts, address, id, arena);
    const char *value = !ph_id_is_set(owner)
                            ? ""
                            : ph_arena_printf(arena, "%s\n%s", ph_arena_strdup(arena, owner.text),
                                              ph_arena_strdup(arena, next.text));
    return (struct ph_state_change){PH_ACCOUNT_ATTACHED, id.text, ph_bytes_str(value)};
}

struct changes {
    PH_ARRAY(struct ph_state_change) list;
};

/* Passes what is attached to FROM on to TO, or ends it if TO is not set. The same write gives the address TAKEN another id. */
static void pass_on_attached(struct ph_accounts *accounts, struct ph_id from, struct ph_id to,
                             struct ph_bytes taken, struct ph_arena *arena, struct changes *changes)
{
    size_t count = 0;
    const struct ph_id *ids = ph_ids_attached(accounts->states, from, arena, &count);
    for (size_t i = 0; i < count; i++) {
        const struct ph_bytes address = ph_user_name(accounts, ids[i]);
        if (!ph_bytes_eq(address, taken)) {
            ph_array_push(&changes->list,
                          ph_id_is_set(to) ? attachment(accounts, ids[i], address, to, arena)
                                           : row_change(accounts, address,
                                                        ph_id_new(accounts, address, arena), ids[i], arena));
        }
    }
}

/* Readers see the changes one by one. In this order, ID and what stays attached are current after each. */
int ph_id_rename(struct ph_accounts *accounts, struct ph_id id, struct ph_bytes to, struct ph_id successor,
                 struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes from = ph_user_name(accounts, id);
    const struct ph_address_row replaced = ph_address_row(accounts->states, to);
    const struct ph_id owner = owner_of(accounts->states, id);
    const bool leaves = !ph_bytes_eq(from, to) && ph_user_is_current(accounts, id);
    struct changes changes = {0};
    if (leaves && ph_id_eq(replaced.previous, id)) {
        pass_on_attached(accounts, replaced.id, id, to, &arena, &changes);
    }
    if (leaves && !ph_id_is_set(successor)) {
        pass_on_attached(accounts, id, PH_NO_ID, to, &arena, &changes);
    }
    if (!ph_id_eq(replaced.id, id)) {
        ph_array_push(&changes.list, row_change(accounts, to, id, replaced.id, &arena));
    }
    if (!ph_bytes_eq(from, to)) {
        ph_array_push(&changes.list, (struct ph_state_change){PH_ACCOUNT_NAME, id.text, to});
    }
    if (!ph_bytes_eq(from, to) && ph_id_is_set(owner)) {
        ph_array_push(&changes.list, attachment(accounts, id, to, owner, &arena));
    }
    if (leaves) {
        const struct ph_id next = ph_id_is_set(successor) ? successor : ph_id_new(accounts, from, &arena);
        ph_array_push(&changes.list, row_change(accounts, from, next, id, &arena));
    }
    if (leaves && ph_id_is_set(successor)) {
        pass_on_attached(accounts, id, successor, to, &arena, &changes);
        if (ph_id_is_set(owner)) {
            ph_array_push(&changes.list, attachment(accounts, successor, from, owner, &arena));
        }
    }
    const int result = changes.list.count == 0 ? PH_OK
                                               : ph_account_states_set(accounts->states, changes.list.items,
                                                                       changes.list.count, err);
    ph_array_fini(&changes.list);
    return result;
}

int ph_address_attach(struct ph_accounts *accounts, struct ph_bytes address, struct ph_id owner,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_address_row row = ph_address_row(accounts->states, address);
    if (accounts->is_shared_with_james || ph_id_eq(owner_of(accounts->states, row.id), owner)) {
        return PH_OK;
    }
    struct ph_state_change changes[2];
    size_t count = 0;
    if (!ph_id_eq(row.id, stored_row(accounts->states, address).id)) {
        changes[count++] = row_change(accounts, address, row.id, row.previous, &arena);
    }
    changes[count++] = attachment(accounts, row.id, address, owner, &arena);
    return ph_account_states_set(accounts->states, changes, count, err);
}
