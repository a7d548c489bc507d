/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The states are rows of the table annotation, under ids that are no mailbox's, so every keyspace can hold them:
 *
 *     states     "s/USER" -> value; the letter is the enum ph_account_state
 *     changes    "#MICROSECONDS +s/USER", or "-" for a cleared state: rows with a TTL, only on a shared store
 *
 * A poll reads the changes of the last minute, and then the state that each new one names. Its cost therefore depends neither on the
 * number of states nor on the number of sessions. A full reload catches changes that were replicated later than that.
 */
#include "account/account_state.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "account/accounts-private.h"
#include "account/record_rows.h"
#include "account/state_cache.h"
#include "base/array.h"
#include "base/mem.h"
#include "store/mailbox/annotation.h"

enum { WINDOW_SECONDS = 60, CHANGE_TTL_SECONDS = 600, RELOAD_SECONDS = 300, TIME_DIGITS = 17 };
static const uint64_t SECOND_US = 1000000;

struct key {
    int state;
    struct ph_bytes name;
};

struct ph_account_states {
    struct ph_db *db;
    const struct ph_clock *clock;
    pthread_mutex_t lock; /* of `items`; never held across a statement */
    struct ph_state_cache items;
    atomic_size_t counts[UINT8_MAX + 1]; /* by state */
    atomic_uint_fast64_t mark;
    atomic_uint_fast64_t marks[UINT8_MAX + 1]; /* by state */
    atomic_uint_fast64_t fresh_until_us;       /* monotonic */
    uint64_t started_us;                       /* Unix time */
    pthread_mutex_t update_lock;   /* of the rest; orders each statement with its effect on `items` */
    struct ph_state_cache applied; /* the recent changes, as the state 0 */
    uint64_t epoch;
    uint64_t loaded_us; /* monotonic */
    uint64_t polled_us;
    ph_account_state_observer *observer;
    void *observer_ctx;
};

struct ph_account_states *ph_account_states_new(struct ph_db *db, const struct ph_clock *clock)
{
    struct ph_account_states *states = ph_zalloc(sizeof *states);
    states->db = db;
    states->clock = clock;
    states->started_us = ph_real_us(clock);
    pthread_mutex_init(&states->lock, NULL);
    pthread_mutex_init(&states->update_lock, NULL);
    return states;
}

void ph_account_states_free(struct ph_account_states **states)
{
    if (*states != NULL) {
        ph_state_cache_fini(&(*states)->items);
        ph_state_cache_fini(&(*states)->applied);
        pthread_mutex_destroy(&(*states)->lock);
        pthread_mutex_destroy(&(*states)->update_lock);
        free(*states);
        *states = NULL;
    }
}

void ph_account_states_observe(struct ph_account_states *states, ph_account_state_observer *observer,
                               void *ctx)
{
    pthread_mutex_lock(&states->update_lock);
    states->observer = observer;
    states->observer_ctx = ctx;
    pthread_mutex_unlock(&states->update_lock);
}

/* ---- In memory ---- */

/* An empty VALUE removes the item. Reports whether the value changed. */
static bool remember(struct ph_account_states *states, struct key key, struct ph_bytes value)
{
    pthread_mutex_lock(&states->lock);
    struct ph_state_item *item = ph_state_cache_find(&states->items, key.state, key.name);
    const bool is_changed = item == NULL ? value.len > 0 : !ph_bytes_eq(item->value, value);
    if (is_changed) {
        const uint64_t mark = atomic_fetch_add(&states->mark, 1) + 1;
        const bool was_set = item != NULL;
        if (was_set) {
            ph_state_cache_remove(&states->items, item);
        }
        item = value.len > 0 ? ph_state_cache_add(&states->items, key.state, key.name, value) : NULL;
        if (item != NULL) {
            item->mark = mark;
        }
        /* In one step, because readers test the count without the lock. It wraps to subtract. */
        atomic_fetch_add(&states->counts[(uint8_t)key.state], (size_t)(item != NULL) - (size_t)was_set);
        atomic_store(&states->marks[(uint8_t)key.state], mark);
    }
    if (item != NULL) {
        item->epoch = states->epoch;
    }
    pthread_mutex_unlock(&states->lock);
    return is_changed;
}

static void note_applied(struct ph_account_states *states, struct ph_bytes change)
{
    if (ph_state_cache_find(&states->applied, 0, change) == NULL) {
        (void)ph_state_cache_add(&states->applied, 0, change, PH_BYTES(""));
    }
}

static void notify(const struct ph_account_states *states, struct key key, bool is_set)
{
    if (states->observer != NULL) {
        states->observer(states->observer_ctx, (enum ph_account_state)key.state, key.name, is_set);
    }
}

bool ph_account_state_get(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes user,
                          struct ph_arena *arena, struct ph_bytes *out_value)
{
    if (!ph_account_state_is_used(states, state)) {
        return false;
    }
    pthread_mutex_lock(&states->lock);
    const struct ph_state_item *item = ph_state_cache_find(&states->items, (int)state, user);
    if (item != NULL && arena != NULL) {
        *out_value = ph_arena_bytes(arena, item->value);
    }
    pthread_mutex_unlock(&states->lock);
    return item != NULL;
}

bool ph_account_state_is_used(struct ph_account_states *states, enum ph_account_state state)
{
    return atomic_load(&states->counts[(uint8_t)state]) > 0;
}

static void each_in(struct ph_account_states *states, enum ph_account_state state, enum ph_state_index index,
                    struct ph_bytes text,
                    void (*each)(struct ph_bytes name, struct ph_bytes value, void *ctx), void *ctx)
{
    if (!ph_account_state_is_used(states, state)) {
        return;
    }
    pthread_mutex_lock(&states->lock);
    for (const struct ph_state_item *item = ph_state_cache_first(&states->items, (int)state, index, text);
         item != NULL; item = LIST_NEXT(item, links[index])) {
        each(item->name, item->value, ctx);
    }
    pthread_mutex_unlock(&states->lock);
}

void ph_account_state_each(struct ph_account_states *states, enum ph_account_state state,
                           struct ph_bytes subject,
                           void (*each)(struct ph_bytes name, struct ph_bytes value, void *ctx), void *ctx)
{
    each_in(states, state, subject.len == 0 ? PH_STATES_ALL : PH_STATES_BY_SUBJECT, subject, each, ctx);
}

void ph_account_state_each_with_key(struct ph_account_states *states, enum ph_account_state state,
                                    struct ph_bytes key,
                                    void (*each)(struct ph_bytes name, struct ph_bytes value, void *ctx),
                                    void *ctx)
{
    each_in(states, state, PH_STATES_BY_KEY, key, each, ctx);
}

bool ph_account_state_has_subject(struct ph_account_states *states, enum ph_account_state state,
                                  struct ph_bytes subject, struct ph_bytes value)
{
    pthread_mutex_lock(&states->lock);
    const struct ph_state_item *item =
        ph_state_cache_first(&states->items, (int)state, PH_STATES_BY_SUBJECT, subject);
    while (item != NULL && value.len > 0 && !ph_bytes_eq(item->value, value)) {
        item = LIST_NEXT(item, links[PH_STATES_BY_SUBJECT]);
    }
    pthread_mutex_unlock(&states->lock);
    return item != NULL;
}

uint64_t ph_account_states_mark(struct ph_account_states *states)
{
    return atomic_load(&states->mark);
}

uint64_t ph_account_state_mark_of(struct ph_account_states *states, int state)
{
    return atomic_load(&states->marks[(uint8_t)state]);
}

bool ph_account_state_is_newer(struct ph_account_states *states, enum ph_account_state state,
                               struct ph_bytes user, uint64_t mark)
{
    if (atomic_load(&states->mark) == mark) {
        return false;
    }
    pthread_mutex_lock(&states->lock);
    const struct ph_state_item *item = ph_state_cache_find(&states->items, (int)state, user);
    const bool is_newer = item != NULL && item->mark > mark;
    pthread_mutex_unlock(&states->lock);
    return is_newer;
}

uint64_t ph_account_states_now_us(const struct ph_account_states *states)
{
    return ph_real_us(states->clock);
}

int ph_account_check_not_moving(struct ph_account_states *states, struct ph_bytes user, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_bytes from = user;
    struct ph_bytes to = user;
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    if (ph_account_state_get(states, PH_ACCOUNT_MOVING_TO, user, &arena, &to) ||
        ph_account_state_get(states, PH_ACCOUNT_MOVING_FROM, user, &arena, &from)) {
        result = ph_fail(
            err, PH_EBUSY,
            "the user is being renamed; if that was interrupted, run `posthouse user rename %.*s %.*s`",
            (int)from.len, (const char *)from.ptr, (int)to.len, (const char *)to.ptr);
    }
    ph_arena_fini(&arena);
    return result;
}

/* ---- In the store ---- */

static bool parse_key(struct ph_bytes text, struct key *out_key)
{
    if (text.len < 3 || text.ptr[0] > PH_RECORD_LAST_LETTER || text.ptr[1] != '/') {
        return false;
    }
    *out_key = (struct key){text.ptr[0], ph_bytes_from(text, 2)};
    return true;
}

bool ph_account_state_row_parse(struct ph_bytes key, enum ph_account_state *out_state,
                                struct ph_bytes *out_name)
{
    struct key parsed = {0};
    const bool is_valid = parse_key(key, &parsed);
    *out_state = (enum ph_account_state)parsed.state;
    *out_name = parsed.name;
    return is_valid;
}

void ph_account_states_add_row(struct ph_account_states *states, struct ph_bytes key, struct ph_bytes value)
{
    struct key parsed;
    if (parse_key(key, &parsed)) {
        (void)remember(states, parsed, value);
    }
}

/* PLAN changes the state, and NOTICE announces that. */
static int apply(struct ph_db *db, enum ph_account_state state, struct ph_plan *plan, struct ph_plan *notice,
                 struct ph_error *err)
{
    if (state == PH_RULE_HOLD && notice->count > 0) {
        const int result = ph_db_apply_whole(db, plan, err);
        return result == PH_OK ? ph_db_apply_whole(db, notice, err) : result;
    }
    ph_plan_join(plan, notice);
    return plan->count == 0 ? PH_OK : ph_db_apply(db, plan, err);
}

/* VALUE NULL: the change is only announced. */
static int publish(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes user,
                   const struct ph_bytes *value, struct ph_error *err)
{
    const bool is_set = value == NULL || value->len > 0;
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_BYTES(""));
    const struct ph_uuid changes = ph_record_rows_id(PH_RECORD_CHANGES, PH_BYTES(""));
    const struct key key = {(int)state, user};
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_plan notice;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_plan_init(&notice, &arena);
    const char *text = ph_arena_printf(&arena, "%c/%.*s", (char)state, (int)user.len, (const char *)user.ptr);
    if (value != NULL && is_set) {
        ph_store_annotation_put(&plan, &id, &(struct ph_annotation){ph_bytes_str(text), *value});
    } else if (value != NULL) {
        ph_store_annotation_remove(&plan, &id, ph_bytes_str(text));
    }
    pthread_mutex_lock(&states->update_lock);
    const uint64_t now_us = ph_real_us(states->clock);
    const struct ph_bytes change = ph_bytes_str(ph_arena_printf(
        &arena, "#%0*llu %c%s", TIME_DIGITS, (unsigned long long)now_us, is_set ? '+' : '-', text));
    const bool is_shared = !ph_db_traits(states->db)->is_local;
    if (is_shared) {
        ph_store_mark_set(states->db, &notice, &changes, change, (int64_t)(now_us / 1000),
                          CHANGE_TTL_SECONDS);
    }
    const int result = apply(states->db, state, &plan, &notice, err);
    if (result == PH_OK && is_shared) {
        note_applied(states, change);
    }
    if (result == PH_OK && value != NULL) {
        (void)remember(states, key, *value);
    }
    if (result == PH_OK || value == NULL) {
        notify(states, key, is_set);
    }
    pthread_mutex_unlock(&states->update_lock);
    ph_arena_fini(&arena);
    return result;
}

int ph_account_state_set(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes user,
                         struct ph_bytes value, struct ph_error *err)
{
    return publish(states, state, user, &value, err);
}

int ph_account_state_announce(struct ph_account_states *states, enum ph_account_state state,
                              struct ph_bytes text, struct ph_error *err)
{
    return publish(states, state, text, NULL, err);
}

/* Rows are copied first: an observer may use the store. */
struct rows {
    struct ph_arena arena;
    PH_ARRAY(struct ph_annotation) list;
};

static int copy_row(const struct ph_annotation *row, void *ctx)
{
    struct rows *rows = ctx;
    ph_array_push(&rows->list, (struct ph_annotation){ph_arena_bytes(&rows->arena, row->key),
                                                      ph_arena_bytes(&rows->arena, row->value)});
    return 0;
}

static void remove_unconfirmed(struct ph_account_states *states, struct ph_arena *arena)
{
    struct ph_state_item *next;
    for (struct ph_state_item *item = ph_map_first(&states->items.items); item != NULL; item = next) {
        next = ph_map_next(&states->items.items, &item->node);
        if (item->epoch != states->epoch) {
            const struct key key = {item->state, ph_arena_bytes(arena, item->name)};
            (void)remember(states, key, (struct ph_bytes){0});
            notify(states, key, false);
        }
    }
}

static int reload(struct ph_account_states *states, struct ph_error *err)
{
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_BYTES(""));
    struct rows rows = {0};
    ph_arena_init(&rows.arena, 0);
    int result = ph_store_annotation_list(states->db, &id, PH_BYTES(""), copy_row, &rows, err);
    if (result == PH_OK) {
        states->epoch++;
        for (size_t i = 0; i < rows.list.count; i++) {
            struct key key;
            if (parse_key(rows.list.items[i].key, &key) && remember(states, key, rows.list.items[i].value)) {
                notify(states, key, true);
            }
        }
        remove_unconfirmed(states, &rows.arena);
        states->loaded_us = states->polled_us = ph_mono_us(states->clock);
    }
    ph_array_fini(&rows.list);
    ph_arena_fini(&rows.arena);
    return result;
}

/* Reads the state that CHANGE names. The observer is told of a state that was set even if it has been cleared since. */
static int apply_change(struct ph_account_states *states, struct ph_bytes change, struct ph_error *err)
{
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_BYTES(""));
    const struct ph_bytes text = ph_bytes_from(change, TIME_DIGITS + 3);
    struct ph_bytes value = {0};
    struct ph_rows *rows;
    struct key key;
    if (!parse_key(text, &key)) {
        return PH_OK;
    }
    int result =
        ph_db_query(states->db, &rows, err, PH_STMT_ANNOTATION_GET, ph_uuid_value(&id), ph_text(text));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_bytes(rows, 0, &value);
    }
    const bool is_set = value.len > 0 || change.ptr[TIME_DIGITS + 2] == '+';
    const bool is_changed = result >= 0 && remember(states, key, value);
    ph_rows_end(&rows);
    if (result < 0) {
        return result;
    }
    /* What happened before this process started concerns none of its sessions. */
    uint64_t time_us = 0;
    (void)ph_bytes_to_u64(ph_bytes_of(change.ptr + 1, TIME_DIGITS), &time_us);
    if (is_changed || time_us >= states->started_us) {
        notify(states, key, is_set);
    }
    return PH_OK;
}

/* Reads the changes of the last WINDOW_SECONDS, and forgets older ones. */
static int read_changes(struct ph_account_states *states, struct rows *out_rows, struct ph_error *err)
{
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_CHANGES, PH_BYTES(""));
    const uint64_t now_us = ph_real_us(states->clock);
    const uint64_t window_us = WINDOW_SECONDS * SECOND_US;
    const char *from = ph_arena_printf(&out_rows->arena, "#%0*llu", TIME_DIGITS,
                                       (unsigned long long)(now_us > window_us ? now_us - window_us : 0));
    struct ph_state_item *next;
    for (struct ph_state_item *item = ph_map_first(&states->applied.items); item != NULL; item = next) {
        next = ph_map_next(&states->applied.items, &item->node);
        if (item->name.len <= TIME_DIGITS || memcmp(item->name.ptr, from, TIME_DIGITS + 1) < 0) {
            ph_state_cache_remove(&states->applied, item);
        }
    }
    struct ph_rows *rows;
    int result = ph_db_query(states->db, &rows, err, PH_STMT_ACCOUNT_CHANGES, ph_uuid_value(&id),
                             ph_text(ph_bytes_str(from)));
    if (result == PH_OK) {
        result = ph_store_annotation_take(rows, PH_BYTES("#"), copy_row, out_rows, err);
        ph_rows_end(&rows);
    }
    return result;
}

static int apply_changes(struct ph_account_states *states, struct ph_error *err)
{
    struct rows rows = {0};
    ph_arena_init(&rows.arena, 0);
    int result = read_changes(states, &rows, err);
    for (size_t i = 0; result == PH_OK && i < rows.list.count; i++) {
        const struct ph_bytes change = rows.list.items[i].key;
        if (ph_state_cache_find(&states->applied, 0, change) != NULL) {
            continue;
        }
        result = apply_change(states, change, err);
        if (result == PH_OK) {
            note_applied(states, change);
        }
    }
    ph_array_fini(&rows.list);
    ph_arena_fini(&rows.arena);
    return result;
}

static void mark_fresh(struct ph_account_states *states, uint64_t begun_us)
{
    atomic_store(&states->fresh_until_us, begun_us + (PH_ACCOUNT_FRESH_MS * UINT64_C(1000)));
}

bool ph_account_states_are_fresh(struct ph_account_states *states)
{
    return ph_mono_us(states->clock) < atomic_load(&states->fresh_until_us);
}

int ph_account_states_load(struct ph_account_states *states, struct ph_error *err)
{
    pthread_mutex_lock(&states->update_lock);
    const uint64_t now_us = ph_mono_us(states->clock);
    int result = reload(states, err);
    if (result == PH_OK) {
        mark_fresh(states, now_us);
    }
    pthread_mutex_unlock(&states->update_lock);
    return result;
}

int ph_account_states_poll(struct ph_account_states *states, struct ph_error *err)
{
    pthread_mutex_lock(&states->update_lock);
    const uint64_t now_us = ph_mono_us(states->clock);
    int result = apply_changes(states, err);
    if (result == PH_OK && (now_us - states->loaded_us >= RELOAD_SECONDS * SECOND_US ||
                            now_us - states->polled_us >= WINDOW_SECONDS / 2 * SECOND_US)) {
        result = reload(states, err);
    }
    if (result == PH_OK) {
        states->polled_us = ph_mono_us(states->clock);
        mark_fresh(states, now_us);
    }
    pthread_mutex_unlock(&states->update_lock);
    return result;
}
