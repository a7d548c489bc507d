/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The states are rows of the table annotation, under an id that is no mailbox's, so every keyspace can hold them. The key is
 * "s/USER", where the letter is the enum ph_account_state. They are loaded once, and then follow the feed (account/change_feed.h).
 */
#include "account/account_state.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "account/accounts-private.h"
#include "account/change_feed.h"
#include "account/record_rows.h"
#include "account/records.h"
#include "account/state_cache.h"
#include "account/state_rows.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/thread.h"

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
    atomic_uint_fast64_t awaited_until_us;     /* monotonic; the end of the wait after the last freeze */
    atomic_uint_fast64_t beat_us;              /* monotonic; when the process was last known to run */
    struct ph_change_feed *feed;               /* NULL: no other process has the store */
    pthread_mutex_t update_lock; /* of the rest; orders each statement with its effect on `items` */
    uint64_t epoch;
    ph_account_state_observer *observer;
    void *observer_ctx;
};

void ph_account_states_free(struct ph_account_states **states)
{
    if (*states != NULL) {
        ph_state_cache_fini(&(*states)->items);
        ph_change_feed_free(&(*states)->feed);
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

/* An empty VALUE removes the item. Reports whether the value changed. The caller holds the lock. */
static bool replace_item(struct ph_account_states *states, struct key key, struct ph_bytes value)
{
    struct ph_state_item *item = ph_state_cache_find(&states->items, key.state, key.name);
    const bool is_changed = item == NULL ? value.len > 0 : !ph_bytes_eq(item->value, value);
    if (is_changed) {
        const uint64_t mark = atomic_fetch_add(&states->mark, 1) + 1;
        const bool was_set = item != NULL;
        if (was_set) {
            const struct ph_record_kind *kind = ph_record_kind(key.state);
            if (kind != NULL && (kind->effects & PH_IS_KEPT) != 0) {
                ph_state_cache_retire(&states->items, item);
            } else {
                ph_state_cache_remove(&states->items, item);
            }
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
    return is_changed;
}

static bool remember(struct ph_account_states *states, struct key key, struct ph_bytes value)
{
    pthread_mutex_lock(&states->lock);
    const bool is_changed = replace_item(states, key, value);
    pthread_mutex_unlock(&states->lock);
    return is_changed;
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

struct ph_bytes ph_account_state_view(struct ph_account_states *states, enum ph_account_state state,
                                      struct ph_bytes name)
{
    if (!ph_account_state_is_used(states, state)) {
        return PH_BYTES("");
    }
    pthread_mutex_lock(&states->lock);
    const struct ph_state_item *item = ph_state_cache_find(&states->items, (int)state, name);
    const struct ph_bytes value = item == NULL ? PH_BYTES("") : item->value;
    pthread_mutex_unlock(&states->lock);
    return value;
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

static struct ph_account_change change_of(enum ph_account_state state, struct ph_bytes name,
                                          struct ph_bytes value, struct ph_arena *arena)
{
    const char *text = ph_arena_printf(arena, "%c/%s", (char)state, ph_arena_strdup(arena, name));
    return (struct ph_account_change){state, name, ph_bytes_str(text), value.len > 0,
                                      ph_change_feed_hash(value)};
}

static bool is_stored(enum ph_account_state state)
{
    return (ph_record_kind((int)state)->effects & PH_IS_ANNOUNCED) == 0;
}

/* The rows are in one partition, so they are written together. The caller holds the update lock. */
static int set_locked(struct ph_account_states *states, const struct ph_state_change *changes, size_t count,
                      struct ph_error *err)
{
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    struct ph_plan plan;
    PH_LOCAL_ARENA(arena);
    ph_plan_init(&plan, &arena);
    struct ph_bytes *notices = ph_arena_zalloc(&arena, count * sizeof *notices);
    for (size_t i = 0; i < count; i++) {
        const struct ph_state_change *one = &changes[i];
        const struct ph_account_change change = change_of(one->state, one->name, one->value, &arena);
        plan.is_everywhere |=
            (ph_record_kind((int)one->state)->effects & PH_IS_EVERYWHERE) != 0 && ph_db_may_lag(states->db);
        if (is_stored(one->state)) {
            ph_store_annotation_change(&plan, PH_STAGE_TRUTH, &id, change.text,
                                       change.is_set ? &one->value : NULL);
        }
        notices[i] = states->feed == NULL ? PH_BYTES("") : ph_change_feed_add(states->feed, &change, &plan);
    }
    const int result = plan.count == 0 ? PH_OK : ph_db_apply(states->db, &plan, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if (states->feed != NULL) {
            ph_change_feed_skip(states->feed, notices[i]);
        }
        if (is_stored(changes[i].state)) {
            (void)remember(states, (struct key){(int)changes[i].state, changes[i].name}, changes[i].value);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (result == PH_OK || !is_stored(changes[i].state)) {
            notify(states, (struct key){(int)changes[i].state, changes[i].name}, changes[i].value.len > 0);
        }
    }
    return result;
}

int ph_account_states_set(struct ph_account_states *states, const struct ph_state_change *changes,
                          size_t count, struct ph_error *err)
{
    pthread_mutex_lock(&states->update_lock);
    const int result = set_locked(states, changes, count, err);
    pthread_mutex_unlock(&states->update_lock);
    return result;
}

int ph_account_state_update(struct ph_account_states *states, ph_account_state_decider *decide, void *ctx,
                            struct ph_error *err)
{
    struct ph_state_change change = {0};
    pthread_mutex_lock(&states->update_lock);
    int result = decide(ctx, &change, err);
    result = result == 1 ? set_locked(states, &change, 1, err) : result;
    pthread_mutex_unlock(&states->update_lock);
    return result;
}

int ph_account_state_set(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes user,
                         struct ph_bytes value, struct ph_error *err)
{
    return ph_account_states_set(states, &(struct ph_state_change){state, user, value}, 1, err);
}

int ph_account_state_announce(struct ph_account_states *states, enum ph_account_state state,
                              struct ph_bytes text, struct ph_error *err)
{
    return ph_account_state_set(states, state, text, PH_BYTES("1"), err);
}

void ph_account_announce_with(struct ph_account_states *states, struct ph_plan *plan,
                              enum ph_account_state state, struct ph_bytes name)
{
    if (states != NULL && states->feed != NULL) {
        const struct ph_account_change change = change_of(state, name, PH_BYTES("1"), plan->arena);
        ph_change_feed_skip(states->feed, ph_change_feed_add(states->feed, &change, plan));
    }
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

/* The rows are not in the order of their writes, so all of them take effect at once. */
static void remember_rows(struct ph_account_states *states, struct ph_state_rows *rows)
{
    struct key *changed = ph_arena_alloc(&rows->arena, (rows->list.count + 1) * sizeof *changed);
    size_t count = 0;
    pthread_mutex_lock(&states->lock);
    for (size_t i = 0; i < rows->list.count; i++) {
        const struct ph_annotation *row = &rows->list.items[i];
        count +=
            parse_key(row->key, &changed[count]) && replace_item(states, changed[count], row->value) ? 1 : 0;
    }
    pthread_mutex_unlock(&states->lock);
    for (size_t i = 0; i < count; i++) {
        notify(states, changed[i], true);
    }
}

/* Rows are copied first: an observer may use the store. */
static int reload(struct ph_account_states *states, bool is_everywhere, struct ph_error *err)
{
    struct ph_state_rows rows = {0};
    ph_arena_init(&rows.arena, 0);
    const bool was_everywhere = ph_db_set_everywhere(is_everywhere);
    const int result = ph_state_rows_read(states->db, &rows, err);
    (void)ph_db_set_everywhere(was_everywhere);
    if (result == PH_OK) {
        states->epoch++;
        remember_rows(states, &rows);
        remove_unconfirmed(states, &rows.arena);
    }
    ph_state_rows_fini(&rows);
    return result;
}

static int reload_everywhere(void *ctx, struct ph_error *err)
{
    return reload(ctx, true, err);
}

/* The observer is called for a state that was set, even if it has been cleared since. */
static int apply_change(void *ctx, const struct ph_account_change *change, bool is_news,
                        uint64_t *out_value_hash, struct ph_error *err)
{
    struct ph_account_states *states = ctx;
    const struct ph_record_kind *kind = ph_record_kind((int)change->state);
    const struct key key = {(int)change->state, change->name};
    struct ph_bytes value = {0};
    PH_LOCAL_ARENA(arena);
    int result = PH_OK;
    if (kind == NULL || (kind->effects & PH_IS_ANNOUNCED) == 0) {
        result = ph_record_get(states->db, PH_RECORD_STATES, PH_NO_ID, change->text, &arena, &value, err);
    }
    if (result == PH_OK && (remember(states, key, value) || is_news)) {
        notify(states, key, value.len > 0 || (is_news && change->is_set));
    }
    *out_value_hash = ph_change_feed_hash(value);
    return result;
}

struct ph_account_states *ph_account_states_new(struct ph_db *db, const struct ph_clock *clock)
{
    struct ph_account_states *states = ph_zalloc(sizeof *states);
    states->db = db;
    states->clock = clock;
    pthread_mutex_init(&states->lock, NULL);
    pthread_mutex_init(&states->update_lock, NULL);
    if (db != NULL && !ph_db_traits(db)->is_local) {
        const struct ph_change_feed_reader reader = {apply_change, reload_everywhere, states,
                                                     &states->update_lock};
        states->feed = ph_change_feed_new(db, clock, &reader);
    }
    return states;
}

static int mark_fresh(struct ph_account_states *states, uint64_t begun_us, int result)
{
    if (result == PH_OK) {
        atomic_store(&states->fresh_until_us, begun_us + (PH_ACCOUNT_FRESH_MS * UINT64_C(1000)));
    }
    return result;
}

bool ph_account_states_are_fresh(struct ph_account_states *states)
{
    return ph_mono_us(states->clock) < atomic_load(&states->fresh_until_us);
}

void ph_account_states_beat(struct ph_account_states *states)
{
    const uint64_t now_us = ph_mono_us(&ph_clock_system);
    if (now_us > atomic_load(&states->beat_us) + (PH_ACCOUNT_BEAT_MS * UINT64_C(2000))) {
        atomic_store(&states->awaited_until_us, now_us + (PH_ACCOUNT_FRESH_MS * UINT64_C(1000)));
    }
    atomic_store(&states->beat_us, now_us);
}

void ph_account_states_await_fresh(struct ph_account_states *states)
{
    enum { PAUSE_MS = 10 };
    while (states->feed != NULL && !ph_account_states_are_fresh(states)) {
        ph_account_states_beat(states);
        if (atomic_load(&states->awaited_until_us) <= ph_mono_us(&ph_clock_system)) {
            return;
        }
        ph_sleep_ms(PAUSE_MS);
    }
}

int ph_account_states_load(struct ph_account_states *states, struct ph_error *err)
{
    pthread_mutex_lock(&states->update_lock);
    const uint64_t now_us = ph_mono_us(states->clock);
    int result = states->feed == NULL ? PH_OK : ph_change_feed_start(states->feed, err);
    result = mark_fresh(states, now_us, result == PH_OK ? reload(states, false, err) : result);
    pthread_mutex_unlock(&states->update_lock);
    return result;
}

int ph_account_states_poll(struct ph_account_states *states, struct ph_error *err)
{
    const uint64_t now_us = ph_mono_us(states->clock);
    return mark_fresh(states, now_us, states->feed == NULL ? PH_OK : ph_change_feed_poll(states->feed, err));
}

int ph_account_states_confirm(struct ph_account_states *states, struct ph_error *err)
{
    struct ph_error cause = {0};
    const int result = states->feed == NULL ? PH_OK : ph_change_feed_confirm(states->feed, &cause);
    return result == PH_OK
               ? PH_OK
               : ph_fail(err, result, "cannot read the account changes of every datacenter: %.180s",
                         cause.text);
}

uint64_t ph_account_states_confirmed_us(struct ph_account_states *states)
{
    return states->feed == NULL ? UINT64_MAX : ph_change_feed_position_us(states->feed);
}

bool ph_account_states_need_confirming(struct ph_account_states *states)
{
    return states->feed != NULL && ph_change_feed_needs_confirming(states->feed);
}
