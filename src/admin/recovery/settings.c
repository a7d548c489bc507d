/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which changes of the old store the live one takes. If both have changed a row, the live store wins, unless the old one has
 * ended access. Everything is decided before the first write, so a dry run gives the same answers.
 */
#include <inttypes.h>

#include "account/record_rows.h"
#include "admin/account/rule_types.h"
#include "admin/recovery/settings-private.h"
#include "admin/recovery/settings_write.h"
#include "auth/password/foreign_hash.h"
#include "base/json.h"
#include "base/local.h"
#include "store/account/directory_link.h"

enum { BATCH_BYTES = 256 * 1024 };

#define CHANGED_HERE "it was changed here too"
#define TAKEN "the address belongs to another account here"

/* The order of the writes. No interruption leaves more access than one of the two stores gave. */
enum stage {
    DOMAINS,
    NEW_ADDRESSES, /* these three are one write, in the order of ph_id_rename */
    NAMES,
    OLD_ADDRESSES,
    RESTRICTIONS,
    SETTINGS,
    USERS,
    GRANTS,
    REMOVALS,
    LATE_SHARES,
};

static bool has(const struct ph_comparison *s, struct ph_id id, unsigned facts)
{
    return (ph_comparison_facts(s, id) & facts) != 0;
}

static bool is_domain(struct ph_id id)
{
    return ph_bytes_starts(id.text, PH_BYTES("@"));
}

static bool is_state(const struct ph_difference *item)
{
    return item->kind != NULL && ph_record_is_state(item->kind);
}

static bool is_of_addresses(const struct ph_difference *item)
{
    return is_state(item) && (item->kind->effects & PH_IS_KEPT) != 0;
}

static bool is_new_user(const struct ph_comparison *s, struct ph_id id)
{
    return !is_domain(id) &&
           (ph_comparison_facts(s, id) & (PH_IN_OLD | PH_IN_LIVE | PH_IS_COMMON)) == PH_IN_OLD;
}

/* Reports whether the live store has given ID to something of its own. */
static bool is_taken(const struct ph_comparison *s, struct ph_id id)
{
    return !has(s, id, PH_IS_COMMON) &&
           (has(s, id, PH_IN_LIVE | PH_IS_ELSEWHERE) ||
            (has(s, id, PH_HAS_LIVE_LINK) && (has(s, id, PH_IN_OLD) || !has(s, id, PH_HAS_COMMON_LINK))));
}

static void set_kept(struct ph_comparison *s, struct ph_difference *item, bool is_kept)
{
    item->is_kept = is_kept;
    if (is_state(item)) {
        const struct ph_bytes old = item->is_put ? item->row.at[2].bytes : PH_BYTES("");
        ph_account_states_add_row(s->merged, item->row.at[1].bytes, is_kept ? old : item->live.at[2].bytes);
    }
}

/* Adds a state that neither store has. It moves the items. */
static void add_state(struct ph_comparison *s, enum ph_account_state state, struct ph_bytes name,
                      struct ph_bytes value)
{
    struct ph_arena *arena = s->run->arena;
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    const char *key = ph_arena_printf(arena, "%c/%s", (char)state, ph_arena_strdup(arena, name));
    struct ph_difference item = {"annotation",
                                 .row.at = {ph_uuid_value(&id), ph_text_str(key), ph_text(value), ph_null()},
                                 .kind = ph_record_kind((int)state),
                                 .name = ph_bytes_str(key + 2),
                                 .is_put = true,
                                 .is_quiet = true};
    item.effect = item.kind->access.effect;
    set_kept(s, &item, true);
    ph_array_push(&s->items, item);
}

/* ---- One row ---- */

static const char *check_domain(const struct ph_comparison *s, struct ph_id domain, bool ends_access)
{
    if (has(s, domain, PH_IN_OLD) && !has(s, domain, PH_IN_LIVE | PH_IS_ADDED)) {
        return "the domain does not exist here";
    }
    return has(s, domain, PH_IS_LOCKED) && !ends_access ? "the domain has changed hands here" : NULL;
}

/* Returns why the old store's ID does not mean the same in the live one, or NULL. */
static const char *check_id(const struct ph_comparison *s, const struct ph_difference *item, struct ph_id id)
{
    const bool ends_access = ph_difference_ends_access(item);
    if (!ph_id_is_set(id) || is_domain(id)) {
        return ph_id_is_set(id) ? check_domain(s, id, ends_access) : NULL;
    }
    if (is_taken(s, id)) {
        return has(s, id, PH_IS_ELSEWHERE) ? "that person has another account here" : TAKEN;
    }
    if (!ph_id_is_current(s->run->states, id)) {
        return NULL; /* it leads nowhere, or to a user who is closed here */
    }
    if (!ph_id_is_current(s->merged, id) || (has(s, id, PH_IS_COMMON) && !has(s, id, PH_IN_LIVE))) {
        return ph_id_has_ended(s->live, id) && !ph_comparison_is_skipped(s, id)
                   ? "the account or address was removed here"
                   : TAKEN;
    }
    if (is_new_user(s, id) && !has(s, id, PH_IS_ADDED) && !ph_difference_is(item, PH_RECORD_USER)) {
        return "the user does not exist here";
    }
    return check_domain(s, ph_comparison_domain(s, ph_id_address(s->merged, id)),
                        ends_access || (item->effect == 0 && !is_new_user(s, id)));
}

/* Returns a name for the rows that make sense only together, or NULL. */
static const char *unit_of(const struct ph_comparison *s, const struct ph_difference *item)
{
    const int kind = item->kind == NULL || item->is_quiet ? 0
                     : item->kind->part_of != 0           ? item->kind->part_of
                                                          : item->kind->id;
    return kind == PH_ACCOUNT_SECOND_FACTOR || kind == PH_RECORD_VACATION
               ? ph_arena_printf(s->run->arena, "%d\n%s", kind,
                                 ph_arena_strdup(s->run->arena, item->ids[0].text))
               : NULL;
}

static bool is_lockdown(const struct ph_difference *item)
{
    return ph_difference_is(item, PH_ACCOUNT_EPOCH) || ph_difference_is(item, PH_ACCOUNT_VALID_AFTER) ||
           ph_difference_is(item, PH_ACCOUNT_BARRED);
}

/* The value of such a row starts with a time, which never goes back. The rows without a kind include the notes of removals. */
static bool only_rises(const struct ph_difference *item)
{
    return is_lockdown(item) || ph_difference_is(item, PH_ACCOUNT_APPROVED) ||
           ph_difference_is(item, PH_DOMAIN_TENURE) || ph_difference_is(item, PH_ACCOUNT_CHANGED_HANDS) ||
           (item->kind == NULL && ph_bytes_eq(item->row.at[1].bytes, PH_BYTES("/time")));
}

static void note_live_change(struct ph_comparison *s, const struct ph_difference *item)
{
    const char *unit = unit_of(s, item);
    if (unit != NULL && (item->is_in_live || !ph_difference_is(item, PH_RECORD_FACTOR_SECRETS))) {
        ph_comparison_add_facts(s, ph_id_stored(ph_bytes_str(unit)), PH_IS_LOCKED);
    }
    if (ph_difference_is(item, PH_ACCOUNT_ADDRESS)) {
        ph_comparison_add_facts(s, ph_id_of(s->live, item->name), PH_IS_ISSUED);
    }
    if (ph_difference_is(item, PH_DOMAIN_CUSTOMER) ||
        (item->is_in_live &&
         (ph_difference_is(item, PH_ACCOUNT_EPOCH) || ph_difference_is(item, PH_ACCOUNT_CLOSED) ||
          ph_difference_is(item, PH_DOMAIN_TENURE)))) {
        ph_comparison_add_facts(s, item->ids[0], PH_IS_LOCKED);
    }
}

/* A lockdown suspends the user, and removes what they have granted. A note of a removal does not show whose it is, so all count. */
static bool is_part_of_lockdown(const struct ph_comparison *s, const struct ph_difference *item)
{
    if (item->is_put && (is_lockdown(item) || (s->has_lockdown && item->kind == NULL && only_rises(item)))) {
        return true;
    }
    return has(s, item->ids[0], PH_IS_LOCKED_DOWN) && has(s, item->ids[0], PH_IN_LIVE) &&
           ph_difference_ends_access(item) &&
           (item->is_put ? ph_difference_is(item, PH_ACCOUNT_SUSPENDED)
                         : !ph_difference_is(item, PH_RECORD_USER));
}

static bool is_in_scope(const struct ph_comparison *s, const struct ph_difference *item)
{
    const enum ph_recovery_scope scope = s->run->recovery->scope;
    if (scope == PH_RECOVER_ALL || is_part_of_lockdown(s, item) || strcmp(item->table, "auditLog") == 0) {
        return true;
    }
    const bool is_of_new = is_new_user(s, item->ids[0]) ||
                           (ph_difference_is(item, PH_RECORD_SHARES) && is_new_user(s, item->ids[1]));
    const bool grants =
        (item->effect & (PH_GRANTS | PH_RESTRICTS)) == PH_GRANTS && !ph_difference_is(item, PH_RECORD_USER);
    return scope == PH_RECOVER_MAIL && item->is_put &&
           (strcmp(item->table, "domains") == 0 || (is_of_new && !grants));
}

/* Reports whether ITEM, of a store that a rollback has dropped, still counts. A grant or a password that it replaces ends without a
 * successor. A row without a kind counts only if it is an audit record or the note of a removal. */
static bool still_counts(const struct ph_comparison *s, struct ph_difference *item)
{
    if (item->kind == NULL || is_part_of_lockdown(s, item)) {
        return item->kind != NULL || only_rises(item) || strcmp(item->table, "auditLog") == 0;
    }
    const bool is_user = ph_difference_is(item, PH_RECORD_USER);
    if (!item->is_back || is_of_addresses(item) || ph_difference_is(item, PH_ACCOUNT_APPROVED)) {
        return false;
    }
    if (!item->is_put || !item->is_in_live) {
        return ph_difference_ends_access(item) && (!is_user || has(s, item->ids[0], PH_IS_BACK));
    }
    if (is_user && !item->is_quiet) { /* a hash that a login has renewed is taken as it is */
        item->row = (struct ph_flat_row){.at = {item->row.at[0], ph_text_str(PH_FOREIGN_HASH_NONE),
                                                ph_text_str(ph_foreign_hash_alg), ph_null(), ph_null(),
                                                ph_null(), ph_null()}};
        item->is_void = !item->by_live && !ph_bytes_eq(item->live.at[2].bytes, PH_DIRECTORY_ALG);
        return item->is_void;
    }
    if (!is_user && (item->effect & (PH_GRANTS | PH_RESTRICTS)) == PH_GRANTS) {
        item->is_put = false;
        item->row = item->live;
    }
    return item->effect != 0;
}

/* Returns why the live store has a say against ITEM, or NULL. */
static const char *object(const struct ph_comparison *s, const struct ph_difference *item)
{
    const bool ends_access = ph_difference_ends_access(item);
    const bool is_credential = item->kind != NULL && (item->kind->events & PH_ACCOUNT_REVOKE) != 0;
    const bool opens =
        (item->effect & (item->is_put && !item->is_in_live ? PH_GRANTS : PH_GRANTS | PH_RESTRICTS)) != 0 &&
        !ends_access && !only_rises(item) && !ph_difference_is(item, PH_RECORD_USER);
    for (size_t i = 0; i < PH_DIFFERENCE_IDS; i++) {
        /* A party may be a foreign domain, or a customer. */
        const char *why = (item->is_put && (i == 0 || !is_domain(item->ids[i]))) || (i == 0 && !ends_access)
                              ? check_id(s, item, item->ids[i])
                              : NULL;
        if (why != NULL) {
            return why;
        }
        if (opens && !is_domain(item->ids[i]) && has(s, item->ids[i], PH_IS_LOCKED)) {
            return "the account was locked down or closed here";
        }
    }
    if (opens && is_credential && has(s, item->ids[0], PH_IS_RESET)) {
        return "the password was changed here";
    }
    if (opens && !item->is_in_live && (is_credential || ph_difference_is(item, PH_RULE_ADMINISTRATOR)) &&
        !ph_baseline_has(&s->run->common, PH_BASELINE_KEY, PH_BYTES(""))) {
        return "this store cannot tell whether it has revoked it";
    }
    const char *unit = unit_of(s, item);
    const bool is_changed =
        item->by_live || (unit != NULL && has(s, ph_id_stored(ph_bytes_str(unit)), PH_IS_LOCKED));
    return is_changed && !ends_access && !(only_rises(item) && item->is_put)
               ? (item->is_in_live ? CHANGED_HERE : "it was removed here")
               : NULL;
}

static int decide(struct ph_comparison *s, struct ph_difference *item)
{
    const struct ph_id owner = item->ids[0];
    /* What is left of a removed user or domain keeps its restrictions. */
    const bool is_gone = has(s, owner, PH_IS_CLOSED) ||
                         (ph_id_is_set(owner) && !is_domain(owner) &&
                          !ph_id_is_current(s->run->states, owner) && has(s, owner, PH_IN_OLD | PH_IN_LIVE));
    const bool is_behind =
        only_rises(item) && item->is_put && item->is_in_live &&
        ph_comparison_number(item->row.at[2].bytes) <= ph_comparison_number(item->live.at[2].bytes);
    if (is_behind || (is_gone && !ph_difference_ends_access(item) && !(item->is_put && only_rises(item)))) {
        item->by_old = false;
        return PH_OK;
    }
    item->is_quiet |= is_gone;
    if (!is_in_scope(s, item)) {
        item->why = NULL;
        return PH_OK;
    }
    item->why = item->why != NULL ? item->why : object(s, item);
    PH_TRY(item->why == NULL && item->is_put ? ph_comparison_offer(s, item) : PH_OK);
    if (item->why != NULL && ph_difference_is(item, PH_RECORD_APP_PASSWORDS) && item->is_in_live &&
        !item->by_live) {
        item->is_put = false; /* the one that had its name was revoked */
        item->why = NULL;
    }
    set_kept(s, item, item->why == NULL);
    return PH_OK;
}

/* ---- Users, domains and the table of addresses ---- */

/* Returns the id to which ITEM, a row of that table, gives an address or an owner. */
static struct ph_id subject_of(const struct ph_comparison *s, const struct ph_difference *item)
{
    return ph_difference_is(item, PH_ACCOUNT_ADDRESS) ? ph_id_of(s->run->states, item->name) : item->ids[0];
}

/* Reports whether the old store has brought back ID, a user who was removed before the baseline. */
static bool has_returned(const struct ph_comparison *s, struct ph_id id)
{
    const struct ph_bytes address = ph_id_address(s->live, id);
    const struct ph_address_row end = ph_address_row(s->live, address);
    return is_new_user(s, id) && !has(s, end.id, PH_IS_ISSUED) &&
           !ph_baseline_has(&s->run->own, PH_BASELINE_ACCOUNT, id.text) &&
           ph_address_row(s->run->states, address).since_us >= end.since_us;
}

static void propose_address(struct ph_comparison *s, struct ph_difference *item)
{
    const struct ph_id id = subject_of(s, item);
    const bool is_name = ph_difference_is(item, PH_ACCOUNT_NAME);
    const bool is_new = is_new_user(s, id);
    const enum ph_recovery_scope scope = s->run->recovery->scope;
    item->is_quiet = !is_name || !has(s, id, PH_IN_LIVE) || !ph_id_is_current(s->run->states, id);
    if (!is_new && json_object_getn(s->run->named, (const char *)id.text.ptr, id.text.len) != NULL) {
        item->by_old = false;
    } else if (scope != PH_RECOVER_ALL && !(scope == PH_RECOVER_MAIL && is_new)) {
        return;
    } else if (is_taken(s, id)) {
        item->is_quiet = true;
    } else if (ph_id_has_ended(s->live, id) && !ph_comparison_is_skipped(s, id) && !has_returned(s, id)) {
        item->why = "the account was removed here";
    } else if (item->by_live) {
        item->why = CHANGED_HERE;
    } else {
        item->why = is_name ? check_domain(s, ph_comparison_domain(s, item->row.at[2].bytes), false) : NULL;
        set_kept(s, item, item->why == NULL);
    }
}

/* A kept row must fit the others, and must not take the address from anything that the live store has. */
static bool fits(const struct ph_comparison *s, const struct ph_difference *item)
{
    if (ph_difference_is(item, PH_ACCOUNT_NAME)) {
        const struct ph_bytes from = ph_id_address(s->live, item->ids[0]);
        const struct ph_bytes to = ph_id_address(s->merged, item->ids[0]);
        return ph_id_is_current(s->merged, item->ids[0])
                   ? ph_bytes_eq(from, to) || !ph_id_eq(ph_id_of(s->merged, from), item->ids[0])
                   : !has(s, item->ids[0], PH_IN_LIVE | PH_IN_OLD | PH_HAS_LIVE_LINK | PH_HAS_OLD_LINK);
    }
    const struct ph_id displaced = ph_id_of(s->live, item->name);
    return !ph_difference_is(item, PH_ACCOUNT_ADDRESS) ||
           (ph_bytes_eq(ph_id_address(s->merged, ph_id_of(s->merged, item->name)), item->name) &&
            (ph_id_is_current(s->merged, displaced) || !has(s, displaced, PH_IN_LIVE | PH_HAS_LIVE_LINK)));
}

/* A removed user keeps their mail here, and so an address. They get another one if the old store has used theirs again. */
static void park(struct ph_comparison *s, struct ph_id user)
{
    struct ph_arena *arena = s->run->arena;
    const struct ph_bytes address = ph_id_address(s->live, user);
    const struct ph_bytes domain = ph_term_domain(address);
    const struct ph_id next = ph_id_of(s->merged, address);
    if (ph_id_eq(next, user) || !has(s, next, PH_IN_OLD | PH_HAS_OLD_LINK)) {
        return;
    }
    for (unsigned i = 1;; i++) {
        const struct ph_bytes spare = ph_bytes_str(ph_arena_printf(
            arena, "%s.former%u%s",
            ph_arena_strdup(arena, ph_bytes_first(ph_bytes_first(address, address.len - domain.len), 48)), i,
            ph_arena_strdup(arena, domain)));
        const struct ph_id id = ph_id_of(s->merged, spare);
        if (ph_comparison_facts(s, id) == 0 && ph_id_eq(id, ph_id_of(s->live, spare))) {
            add_state(s, PH_ACCOUNT_ADDRESS, spare,
                      ph_address_row_format((struct ph_address_row){user, ph_real_us(s->run->old.clock), id},
                                            arena));
            add_state(s, PH_ACCOUNT_NAME, user.text, spare);
            return;
        }
    }
}

static void decide_addresses(struct ph_comparison *s)
{
    const size_t count = s->items.count;
    for (struct ph_difference *item = s->items.items; item < s->items.items + count; item++) {
        if (ph_difference_is(item, PH_ACCOUNT_NAME) && has(s, item->ids[0], PH_IS_CLOSED)) {
            item->by_old = false;
        } else if (item->by_old && is_of_addresses(item)) {
            propose_address(s, item);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (ph_difference_is(&s->items.items[i], PH_RECORD_USER) && s->items.items[i].is_kept) {
            park(s, s->items.items[i].ids[0]);
        }
    }
    for (bool is_settled = false; !is_settled;) {
        is_settled = true;
        for (struct ph_difference *item = s->items.items; item < s->items.items + count; item++) {
            if (item->is_kept && is_of_addresses(item) && !fits(s, item)) {
                set_kept(s, item, false);
                item->why = TAKEN;
                is_settled = false;
            }
        }
    }
}

static bool has_users(const struct ph_comparison *s, struct ph_id domain)
{
    for (void *at = json_object_iter(s->facts); at != NULL; at = json_object_iter_next(s->facts, at)) {
        const struct ph_id id = ph_id_stored(ph_bytes_str(json_object_iter_key(at)));
        if (!is_domain(id) && has(s, id, PH_IN_LIVE) &&
            ph_bytes_eq(ph_term_domain(ph_id_address(s->merged, id)), domain.text)) {
            return true;
        }
    }
    return false;
}

/* Decides the rows of TABLE, which has users or domains, that the old store has or lacks. */
static int decide_holders(struct ph_comparison *s, const char *table, bool is_put)
{
    for (size_t i = 0; i < s->items.count; i++) {
        struct ph_difference *item = &s->items.items[i];
        const struct ph_id id = item->ids[0];
        if (!item->by_old || item->is_put != is_put || strcmp(item->table, table) != 0 ||
            !is_in_scope(s, item)) {
            continue;
        }
        if (is_put) {
            item->why = is_domain(id) ? (item->by_live ? "it was removed here" : NULL) : object(s, item);
            PH_TRY(item->why == NULL && !item->is_in_live ? ph_comparison_offer(s, item) : PH_OK);
        }
        item->is_kept = item->why == NULL;
        if (item->is_kept && is_put && !item->is_in_live) {
            ph_comparison_add_facts(s, id, PH_IS_ADDED);
        } else if (!is_put && (!is_domain(id) || has_users(s, id))) {
            ph_comparison_add_facts(s, id, PH_IS_CLOSED);
            if (is_domain(id)) {
                add_state(s, PH_DOMAIN_SUSPENDED, id.text, PH_BYTES("1"));
            }
        }
    }
    return PH_OK;
}

/* A group without posters is open to all. It stays closed if both stores have it closed. */
static void guard_groups(struct ph_comparison *s)
{
    for (size_t i = 0; i < s->items.count; i++) {
        const struct ph_difference *item = &s->items.items[i];
        const struct ph_bytes group = ph_bytes_first(item->name, ph_bytes_find(item->name, '\t'));
        if (item->by_old && ph_difference_is(item, PH_RULE_POSTER) &&
            s->run->recovery->scope == PH_RECOVER_ALL &&
            (item->is_kept || (item->is_put && !item->by_live && check_id(s, item, item->ids[0]) == NULL)) &&
            ph_account_state_has_subject(s->run->states, PH_RULE_POSTER, group, PH_BYTES("")) &&
            !ph_account_state_has_subject(s->merged, PH_RULE_POSTER, group, PH_BYTES(""))) {
            const struct ph_rule_job job = {s->run->recovery->old, s->run->arena, s->run->err};
            const struct ph_bytes nobody =
                ph_rule_removed_term(&job, ph_rule_name_of(&job, ph_bytes_from(item->name, group.len + 1)));
            add_state(s, PH_RULE_POSTER,
                      ph_bytes_str(ph_arena_printf(job.arena, "%s\t%s", ph_arena_strdup(job.arena, group),
                                                   ph_arena_strdup(job.arena, nobody))),
                      PH_BYTES(PH_RULE_YES));
        }
    }
}

/* Ends the ids of the users that a restore leaves out, so that no later user is taken for one of them. */
static void skip_ids(struct ph_comparison *s)
{
    struct ph_arena *arena = s->run->arena;
    for (void *at = json_object_iter(s->facts); at != NULL; at = json_object_iter_next(s->facts, at)) {
        const struct ph_id id = ph_id_stored(ph_bytes_str(json_object_iter_key(at)));
        if (is_new_user(s, id) && !has(s, id, PH_IS_ADDED | PH_HAS_LIVE_LINK | PH_HAS_COMMON_LINK) &&
            ph_id_is_current(s->merged, id)) {
            const struct ph_bytes address = ph_id_address(s->merged, id);
            const uint64_t now_us = ph_real_us(s->run->old.clock);
            const uint64_t time_us = now_us > ph_id_made_us(id) ? now_us : ph_id_made_us(id) + 1;
            const char *next =
                ph_arena_printf(arena, "%s#%" PRIu64, ph_arena_strdup(arena, address), time_us);
            add_state(s, PH_ACCOUNT_ADDRESS, address,
                      ph_address_row_format(
                          (struct ph_address_row){ph_id_stored(ph_bytes_str(next)), time_us, id}, arena));
            ph_baseline_put(&s->run->recovered, PH_BASELINE_SKIPPED, id.text);
        }
    }
}

static int decide_all(struct ph_comparison *s)
{
    for (size_t i = 0; i < s->items.count; i++) {
        const struct ph_difference *item = &s->items.items[i];
        if (item->by_live) {
            note_live_change(s, item);
        }
        if (item->by_old && item->is_put && ph_difference_is(item, PH_ACCOUNT_EPOCH)) {
            ph_comparison_add_facts(s, item->ids[0], PH_IS_LOCKED_DOWN);
            s->has_lockdown = true;
        }
    }
    for (size_t i = 0; s->run->recovery->present != NULL && i < s->items.count; i++) {
        struct ph_difference *item = &s->items.items[i];
        item->by_old = item->by_old && still_counts(s, item);
    }
    PH_TRY(decide_holders(s, "domains", true));
    PH_TRY(decide_holders(s, "user", false));
    decide_addresses(s);
    PH_TRY(decide_holders(s, "domains", false));
    PH_TRY(decide_holders(s, "user", true));
    for (size_t i = 0; i < s->items.count; i++) {
        struct ph_difference *item = &s->items.items[i];
        const bool is_decided = is_of_addresses(item) || ph_difference_is(item, PH_RECORD_USER) ||
                                strcmp(item->table, "domains") == 0;
        PH_TRY(item->by_old && !is_decided ? decide(s, item) : PH_OK);
    }
    guard_groups(s);
    if (s->run->restore != NULL) {
        skip_ids(s);
    }
    return PH_OK;
}

/* ---- Writing ---- */

static enum stage stage_of(const struct ph_comparison *s, const struct ph_difference *item)
{
    if (is_of_addresses(item)) {
        const bool is_new = ph_difference_is(item, PH_ACCOUNT_ADDRESS) &&
                            ph_id_is_renamed(s->merged, ph_id_of(s->merged, item->name));
        return is_new ? NEW_ADDRESSES : ph_difference_is(item, PH_ACCOUNT_ADDRESS) ? OLD_ADDRESSES : NAMES;
    }
    if (item->is_late) {
        return LATE_SHARES;
    }
    if (strcmp(item->table, "domains") == 0) {
        return item->is_put ? DOMAINS : REMOVALS;
    }
    if (ph_difference_ends_access(item) || (item->is_put && only_rises(item))) {
        return RESTRICTIONS;
    }
    if (!item->is_put) {
        return REMOVALS;
    }
    return ph_difference_is(item, PH_RECORD_USER) ? USERS : item->effect == PH_GRANTS ? GRANTS : SETTINGS;
}

static int send_batch(struct ph_recovery_run *run, struct ph_buf *batch)
{
    json_auto_t *answer = NULL;
    PH_TRY(batch->len == 0 ? PH_OK
                           : ph_recovery_ask(run, json_pack("{s:s}", "step", "write"), batch, NULL, &answer));
    for (void *at = json_object_iter(answer); at != NULL; at = json_object_iter_next(answer, at)) {
        run->recovery->problem(run->recovery->ctx, json_object_iter_key(at),
                               json_string_value(json_object_iter_value(at)));
    }
    ph_buf_clear(batch);
    return PH_OK;
}

static int write_stages(struct ph_comparison *s, enum stage first, enum stage last)
{
    struct ph_recovery_run *run = s->run;
    PH_LOCAL(ph_buf_wipe) struct ph_buf batch = PH_BUF(SIZE_MAX);
    for (enum stage stage = first; stage <= last; stage++) {
        for (const struct ph_difference *item = s->items.items; item < s->items.items + s->items.count;
             item++) {
            if (!item->is_kept || stage_of(s, item) != stage) {
                continue;
            }
            if (strcmp(item->table, "domains") != 0 || !has(s, item->ids[0], PH_IS_CLOSED)) {
                const bool replaces = item->is_in_live && !item->is_quiet;
                ph_settings_write_put(&batch, &(struct ph_setting_write){ph_bytes_str(item->table), item->row,
                                                                         item->kind, item->ids[0],
                                                                         item->is_put, replaces});
            }
            PH_TRY(batch.len >= BATCH_BYTES && !is_of_addresses(item) ? send_batch(run, &batch) : PH_OK);
        }
    }
    PH_TRY(send_batch(run, &batch));
    for (const struct ph_difference *item = s->items.items; item < s->items.items + s->items.count; item++) {
        if (!item->by_old || item->is_late != (first == LATE_SHARES) ||
            strcmp(item->table, "auditLog") == 0) {
            continue;
        }
        if (item->is_kept || (item->why != NULL && item->by_live)) {
            ph_baseline_put(&run->recovered, item->is_kept ? PH_BASELINE_APPLIED : PH_BASELINE_DECLINED,
                            item->mark);
        }
        if (item->is_kept && item->is_put && ph_difference_is(item, PH_RECORD_USER)) {
            ph_baseline_put(&run->recovered, PH_BASELINE_ACCOUNT, item->ids[0].text);
        }
    }
    return ph_recovery_note(run);
}

/* ---- The whole ---- */

/* Tells the other parts of the run which ids need no lookup in the live store. A dry run may ask about users that it has not added. */
static void share_ids(const struct ph_comparison *s)
{
    struct ph_recovery_run *run = s->run;
    for (void *at = json_object_iter(s->facts); at != NULL; at = json_object_iter_next(s->facts, at)) {
        const char *key = json_object_iter_key(at);
        const struct ph_id id = ph_id_stored(ph_bytes_str(key));
        const bool is_dropped = run->recovery->scope == PH_RECOVER_NOTHING && is_new_user(s, id);
        if (!is_domain(id) && (has(s, id, PH_IS_ADDED) || is_dropped)) {
            json_object_set_new_nocheck(run->added, key, json_true());
        } else if (has(s, id, PH_HAS_OLD_LINK) && !has(s, id, PH_IN_OLD) && !is_taken(s, id) &&
                   ph_id_is_current(s->merged, id)) {
            json_object_set_new_nocheck(run->mapped, key, json_true());
        }
    }
}

static void settings_fini(struct ph_comparison *s)
{
    for (size_t i = 0; i < 2; i++) {
        ph_buf_wipe(&s->lists[i]);
        json_decref(s->mailboxes[i]);
    }
    ph_array_fini(&s->items);
    json_decref(s->facts);
    ph_account_states_free(&s->live);
    ph_account_states_free(&s->merged);
}

int ph_recovery_settings(struct ph_recovery_run *run, int (*add_mail)(struct ph_recovery_run *run))
{
    const bool writes = !run->recovery->is_dry;
    PH_LOCAL(settings_fini)
    struct ph_comparison s = {run,
                              {PH_BUF(SIZE_MAX), PH_BUF(SIZE_MAX)},
                              .as_of_us = 1,
                              .facts = json_object(),
                              .mailboxes = {json_object(), json_object()},
                              .live = ph_account_states_new(NULL, run->old.clock),
                              .merged = ph_account_states_new(NULL, run->old.clock)};
    const int result = ph_comparison_read(&s);
    if (result != PH_OK) {
        PH_TRY(ph_recovery_skip_damage(run, result, "changes of settings"));
        return add_mail(run);
    }
    PH_TRY(decide_all(&s));
    share_ids(&s);
    for (size_t i = 0; i < s.items.count; i++) {
        ph_comparison_report(&s, &s.items.items[i]);
    }
    PH_TRY(ph_recovery_note(run));
    PH_TRY(writes ? write_stages(&s, DOMAINS, REMOVALS) : PH_OK);
    if (run->recovery->scope == PH_RECOVER_ALL && run->has_absences && run->recovery->present == NULL) {
        /* A row that both stores have removed leaves no trace, and may be added here again. */
        ph_baseline_put(&run->recovered, PH_BASELINE_APPLIED, ph_buf_view(&s.lists[0]));
        PH_TRY(ph_recovery_note(run));
    }
    PH_TRY(add_mail(run));
    return writes ? write_stages(&s, LATE_SHARES, LATE_SHARES) : PH_OK;
}
