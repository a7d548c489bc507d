/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The name of the state PH_RULE_HOLD is "SUBJECT\tID", and its value is "MILLISECONDS\tAUTHOR\tORIGIN\tREASON".
 * DELEGATED_MARK follows the milliseconds of a delegated hold.
 *
 * Servers do not acknowledge a hold. Instead, a process trusts its cache only for PH_ACCOUNT_FRESH_MS after the start of its last
 * successful poll, and otherwise reads the store. So that time after the write, no process can miss the hold.
 */
#include "account/holds.h"

#include <stdlib.h>

#include "account/accounts-private.h"
#include "account/domain_settings.h"
#include "account/record_rows.h"
#include "account/records.h"
#include "base/array.h"
#include "base/local.h"

#define ACCOUNT_PREFIX "u:"
#define DELEGATED_MARK "delegated"

/* ---- Subjects ---- */

static struct ph_bytes prefixed(const char *prefix, struct ph_bytes text, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%s%s", prefix, ph_arena_strdup(arena, text)));
}

struct ph_bytes ph_hold_subject(struct ph_id user, struct ph_arena *arena)
{
    return prefixed(ACCOUNT_PREFIX, user.text, arena);
}

struct ph_bytes ph_hold_domain_subject(struct ph_bytes domain, struct ph_arena *arena)
{
    return prefixed("@", domain, arena);
}

struct ph_id ph_hold_user(struct ph_bytes subject)
{
    return ph_bytes_starts(subject, PH_BYTES(ACCOUNT_PREFIX))
               ? ph_id_stored(ph_bytes_from(subject, sizeof ACCOUNT_PREFIX - 1))
               : PH_NO_ID;
}

struct ph_bytes ph_hold_name(struct ph_account_states *states, struct ph_bytes subject)
{
    const struct ph_id user = ph_hold_user(subject);
    return ph_id_is_set(user) ? ph_id_address(states, user) : ph_bytes_from(subject, 1);
}

struct subjects {
    struct ph_bytes list[2];
    unsigned count;
};

static struct subjects subjects_of(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena)
{
    return (struct subjects){{ph_hold_subject(user, arena),
                              ph_hold_domain_subject(ph_domain_of(ph_user_name(accounts, user)), arena)},
                             2};
}

static struct subjects subjects_of_domain(struct ph_bytes domain, struct ph_arena *arena)
{
    return (struct subjects){{ph_hold_domain_subject(domain, arena)}, 1};
}

/* ---- The cache ---- */

struct listing {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_legal_hold) holds;
};

static struct ph_bytes take_field(struct ph_bytes *rest)
{
    const struct ph_bytes field = ph_bytes_first(*rest, ph_bytes_find(*rest, '\t'));
    *rest = ph_bytes_from(*rest, field.len + 1);
    return field;
}

/* A row with a malformed value is still a hold. */
static void list_hold(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct listing *listing = ctx;
    ph_array_push(&listing->holds, (struct ph_legal_hold){0});
    struct ph_legal_hold *hold = &listing->holds.items[listing->holds.count - 1];
    hold->id = ph_arena_bytes(listing->arena, name);
    hold->subject = take_field(&hold->id);
    hold->reason = ph_arena_bytes(listing->arena, value);
    struct ph_bytes words = take_field(&hold->reason);
    (void)ph_bytes_to_u64(ph_bytes_next_word(&words), &hold->since_ms);
    hold->is_delegated = ph_bytes_has_word(words, PH_BYTES(DELEGATED_MARK));
    hold->author = take_field(&hold->reason);
    hold->origin = take_field(&hold->reason);
}

static int compare_holds(const void *a, const void *b)
{
    const struct ph_legal_hold *one = a;
    const struct ph_legal_hold *other = b;
    if (one->since_ms != other->since_ms) {
        return one->since_ms < other->since_ms ? -1 : 1;
    }
    const int order = ph_bytes_compare(one->id, other->id);
    return order != 0 ? order : ph_bytes_compare(one->subject, other->subject);
}

static struct ph_legal_hold *list_holds(struct ph_accounts *accounts, struct subjects subjects,
                                        struct ph_arena *arena)
{
    struct listing listing = {.arena = arena};
    for (unsigned i = 0; i < subjects.count; i++) {
        ph_account_state_each(accounts->states, PH_RULE_HOLD, subjects.list[i], list_hold, &listing);
    }
    const size_t count = listing.holds.count;
    if (count == 0) {
        return NULL;
    }
    struct ph_legal_hold *holds = ph_arena_copy(arena, listing.holds.items, count * sizeof *holds);
    ph_array_fini(&listing.holds);
    qsort(holds, count, sizeof *holds, compare_holds);
    for (size_t i = 1; i < count; i++) {
        holds[i - 1].next = &holds[i];
    }
    return holds;
}

struct ph_legal_hold *ph_holds_of(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena)
{
    return list_holds(accounts,
                      ph_id_is_set(user) ? subjects_of(accounts, user, arena)
                                         : (struct subjects){{PH_BYTES("")}, 1},
                      arena);
}

struct ph_legal_hold *ph_holds_of_domain(struct ph_accounts *accounts, struct ph_bytes domain,
                                         struct ph_arena *arena)
{
    return list_holds(accounts, subjects_of_domain(domain, arena), arena);
}

/* ---- Is a user held ---- */

static bool needs_store(struct ph_accounts *accounts, enum ph_db_reach reach)
{
    const struct ph_db_traits *traits = ph_db_traits(accounts->db);
    return !traits->is_local && !traits->is_shared &&
           (reach != PH_DB_THIS_DATACENTER || !ph_account_states_are_fresh(accounts->states));
}

/* A poll updates the cache before it marks it fresh, so the order of the two tests matters. */
bool ph_holds_may_exist(struct ph_accounts *accounts)
{
    return needs_store(accounts, PH_DB_THIS_DATACENTER) ||
           ph_account_state_is_used(accounts->states, PH_RULE_HOLD);
}

static int find_stored(struct ph_accounts *accounts, struct subjects subjects, enum ph_db_reach reach,
                       struct ph_arena *arena, bool *out_is_held, struct ph_error *err)
{
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    const char *all = ph_arena_printf(arena, "%c/", PH_RULE_HOLD);
    bool has_any = false;
    PH_TRY(ph_db_find_annotation(accounts->db, &id, ph_bytes_str(all), reach, &has_any, err));
    for (unsigned i = 0; has_any && !*out_is_held && i < subjects.count; i++) {
        const char *prefix = ph_arena_printf(arena, "%s%s\t", all, ph_arena_strdup(arena, subjects.list[i]));
        PH_TRY(ph_db_find_annotation(accounts->db, &id, ph_bytes_str(prefix), reach, out_is_held, err));
    }
    return PH_OK;
}

static int find(struct ph_accounts *accounts, struct subjects subjects, enum ph_db_reach reach,
                struct ph_arena *arena, bool *out_is_held, struct ph_error *err)
{
    *out_is_held = false;
    if (needs_store(accounts, reach)) {
        return find_stored(accounts, subjects, reach, arena, out_is_held, err);
    }
    for (unsigned i = 0; i < subjects.count && !*out_is_held; i++) {
        *out_is_held =
            ph_account_state_has_subject(accounts->states, PH_RULE_HOLD, subjects.list[i], PH_BYTES(""));
    }
    return PH_OK;
}

int ph_holds_apply(struct ph_accounts *accounts, struct ph_id user, enum ph_db_reach reach, bool *out_is_held,
                   struct ph_error *err)
{
    *out_is_held = false;
    if (reach == PH_DB_THIS_DATACENTER && !ph_holds_may_exist(accounts)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    return find(accounts, subjects_of(accounts, user, &arena), reach, &arena, out_is_held, err);
}

static int check_free(struct ph_accounts *accounts, struct subjects subjects, enum ph_db_reach reach,
                      struct ph_arena *arena, struct ph_error *err)
{
    const struct ph_bytes name = ph_hold_name(accounts->states, subjects.list[0]);
    bool is_held = false;
    const int result = find(accounts, subjects, reach, arena, &is_held, err);
    if (result != PH_OK && err != NULL) {
        const struct ph_error cause = *err;
        return ph_fail(err, result, "cannot read the legal holds from every datacenter: %.160s", cause.text);
    }
    return is_held ? ph_fail(err, PH_EDENIED, "%.*s is under a legal hold: see `posthouse hold list`",
                             (int)name.len, (const char *)name.ptr)
                   : result;
}

int ph_holds_check_free(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return check_free(accounts, subjects_of(accounts, user, &arena), PH_DB_EVERY_DATACENTER_IF_USED, &arena,
                      err);
}

int ph_holds_check_free_everywhere(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return check_free(accounts, subjects_of(accounts, user, &arena), PH_DB_EVERY_DATACENTER, &arena, err);
}

int ph_holds_check_domain_free(struct ph_accounts *accounts, struct ph_bytes domain, enum ph_db_reach reach,
                               struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return check_free(accounts, subjects_of_domain(domain, &arena), reach, &arena, err);
}

/* ---- Changes ---- */

static int store(struct ph_accounts *accounts, const struct ph_legal_hold *hold, bool is_set,
                 struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *name = ph_arena_printf(&arena, "%s\t%s", ph_arena_strdup(&arena, hold->subject),
                                       ph_arena_strdup(&arena, hold->id));
    const char *value =
        ph_arena_printf(&arena, "%llu%s\t%s\t%s\t%s", (unsigned long long)hold->since_ms,
                        hold->is_delegated ? " " DELEGATED_MARK : "", ph_arena_strdup(&arena, hold->author),
                        ph_arena_strdup(&arena, hold->origin), ph_arena_strdup(&arena, hold->reason));
    return ph_account_state_set(accounts->states, PH_RULE_HOLD, ph_bytes_str(name),
                                ph_bytes_str(is_set ? value : ""), err);
}

int ph_hold_add(struct ph_accounts *accounts, const struct ph_legal_hold *hold, struct ph_error *err)
{
    PH_TRY(ph_db_admit_holds(accounts->db, err));
    return store(accounts, hold, true, err);
}

static int note_hold(const struct ph_record_entry *row, void *ctx)
{
    bool *has_hold = ctx;
    *has_hold = row->value.len > 0;
    return *has_hold;
}

int ph_holds_admit_copied(struct ph_db *db, struct ph_error *err)
{
    const char prefix[] = {(char)PH_RULE_HOLD, '/', '\0'};
    bool has_hold = false;
    PH_TRY(ph_records_list(db, PH_RECORD_STATES, PH_NO_ID, ph_bytes_str(prefix), note_hold, &has_hold, err));
    return has_hold ? ph_db_admit_holds(db, err) : PH_OK;
}

int ph_hold_remove(struct ph_accounts *accounts, const struct ph_legal_hold *hold, struct ph_error *err)
{
    PH_TRY(ph_account_state_set(accounts->states, PH_ACCOUNT_HOLD_ENDED, hold->subject, PH_BYTES("1"), err));
    return store(accounts, hold, false, err);
}

bool ph_holds_has_domain(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes id)
{
    PH_LOCAL_ARENA(arena);
    const char *name =
        ph_arena_printf(&arena, "@%s\t%s", ph_arena_strdup(&arena, domain), ph_arena_strdup(&arena, id));
    return ph_account_state_get(accounts->states, PH_RULE_HOLD, ph_bytes_str(name), NULL, NULL);
}

/* A domain that is being renamed has its holds under both names. */
int ph_holds_follow_rename(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes to,
                           struct ph_error *err)
{
    const struct ph_bytes domain = ph_domain_of(ph_user_name(accounts, user));
    PH_LOCAL_ARENA(arena);
    struct ph_legal_hold *hold =
        ph_bytes_eq(domain, ph_domain_of(to)) ? NULL : ph_holds_of_domain(accounts, domain, &arena);
    for (; hold != NULL; hold = hold->next) {
        hold->subject = ph_hold_subject(user, &arena);
        hold->origin = domain;
        if (!ph_holds_has_domain(accounts, ph_domain_of(to), hold->id)) {
            PH_TRY(store(accounts, hold, true, err));
        }
    }
    return PH_OK;
}
