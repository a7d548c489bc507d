/* SPDX-License-Identifier: Apache-2.0 */
#include "account/guards.h"

#include "account/accounts-private.h"
#include "account/records.h"
#include "db/holds.h"

/* The guards that an earlier release knows. Every other state with PH_IS_GUARD needs the newest release. */
static const struct released_guard {
    enum ph_release release;
    enum ph_account_state state;
    const char *key;   /* of a rule, of which only this one is a guard; NULL: all */
    const char *value; /* with which it is one */
} released[] = {
    {PH_RELEASE_0_2, PH_RULE_HOLD},
    {PH_RELEASE_0_2, PH_ACCOUNT_SECOND_FACTOR},
    {PH_RELEASE_0_2, PH_RULE_SETTING, "isolation", "1"},
    {PH_RELEASE_0_2, PH_RULE_SETTING, "outside-forwarding", "deny"},
};
enum { RELEASED_COUNT = sizeof released / sizeof released[0] };

/* Returns the release that a state of KIND can need. */
static enum ph_release release_of_kind(const struct ph_record_kind *kind)
{
    for (size_t i = 0; i < RELEASED_COUNT; i++) {
        if ((int)released[i].state == kind->id) {
            return released[i].release;
        }
    }
    return (kind->effects & PH_IS_GUARD) != 0 ? PH_RELEASE_AFTER_0_2 : PH_RELEASE_ANY;
}

enum ph_release ph_guard_release(enum ph_account_state state, struct ph_bytes name, struct ph_bytes value)
{
    const struct ph_record_kind *kind = ph_record_kind((int)state);
    const struct ph_bytes key = ph_bytes_from(name, ph_bytes_find(name, '\t') + 1);
    for (size_t i = 0; i < RELEASED_COUNT; i++) {
        if (released[i].state == state && released[i].key != NULL &&
            ph_bytes_eq(key, ph_bytes_str(released[i].key)) &&
            ph_bytes_eq(value, ph_bytes_str(released[i].value))) {
            return released[i].release;
        }
    }
    return value.len > 0 && (kind->effects & PH_IS_GUARD) != 0 ? release_of_kind(kind) : PH_RELEASE_ANY;
}

struct search {
    enum ph_account_state state;
    enum ph_release needed; /* ANY until a guard is found */
};

static void note_state(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct search *search = ctx;
    if (search->needed == PH_RELEASE_ANY) {
        search->needed = ph_guard_release(search->state, name, value);
    }
}

static int note_row(const struct ph_record_entry *row, void *ctx)
{
    note_state(row->key, row->value, ctx);
    return ((struct search *)ctx)->needed != PH_RELEASE_ANY;
}

static int protect_kind(struct ph_db *db, enum ph_account_state state, struct ph_error *err)
{
    const char prefix[] = {(char)state, '/', '\0'};
    struct search search = {state};
    int result =
        ph_records_list(db, PH_RECORD_STATES, PH_BYTES(""), ph_bytes_str(prefix), note_row, &search, err);
    if (result != PH_OK || search.needed == PH_RELEASE_ANY) {
        return result;
    }
    if (state == PH_RULE_HOLD) {
        return ph_db_admit_holds(db, err);
    }
    result = ph_db_lock_out(db, search.needed, err);
    return result == PH_EDENIED || result == PH_EBUSY ? PH_OK : result;
}

/* A keyspace must learn of its first hold even if it needs no lock-out. */
int ph_guards_protect(struct ph_db *db, struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < ph_record_kind_count; i++) {
        const struct ph_record_kind *kind = &ph_record_kinds[i];
        if (kind->id == PH_RULE_HOLD || release_of_kind(kind) > ph_db_oldest_release(db)) {
            result = protect_kind(db, (enum ph_account_state)kind->id, err);
        }
    }
    return result;
}

/* A keyspace that is shared with James never locks anything out, so a warning would have no remedy. */
const char *ph_guards_warning(struct ph_accounts *accounts, uint64_t mark)
{
    if (ph_account_states_mark(accounts->states) == mark || ph_db_traits(accounts->db)->is_shared) {
        return NULL;
    }
    for (size_t i = 0; i < ph_record_kind_count; i++) {
        const struct ph_record_kind *kind = &ph_record_kinds[i];
        struct search search = {(enum ph_account_state)kind->id};
        if (release_of_kind(kind) > ph_db_oldest_release(accounts->db) &&
            ph_account_state_mark_of(accounts->states, kind->id) > mark) {
            ph_account_state_each(accounts->states, search.state, PH_BYTES(""), note_state, &search);
        }
        if (search.needed != PH_RELEASE_ANY) {
            return "an older release can still open the store, and would not enforce all of this: finish the "
                   "upgrade with `posthouse schema finalize`";
        }
    }
    return NULL;
}
