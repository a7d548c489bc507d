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

#include "account/account_state_rows.h"
#include "account/accounts-private.h"
#include "base/array.h"
#include "base/map.h"
#include "base/mem.h"
#include "store/mailbox/annotation.h"

enum { WINDOW_SECONDS = 60, CHANGE_TTL_SECONDS = 600, RELOAD_SECONDS = 300, TIME_DIGITS = 17 };
static const uint64_t SECOND_US = 1000000;

struct key {
    int state; /* 0 for a change that was applied */
    struct ph_bytes name;
};

struct item {
    struct ph_map_node node;
    struct key key;
    struct ph_bytes value;
    uint64_t epoch; /* of the last read or write that confirmed it */
    uint64_t mark;  /* of its last change */
    uint8_t bytes[];
};

struct ph_account_states {
    struct ph_db *db;
    const struct ph_clock *clock;
    pthread_mutex_t lock; /* of `items`; never held across a statement */
    struct ph_map items;
    atomic_size_t counts[UINT8_MAX + 1]; /* by state */
    atomic_uint_fast64_t mark;
    atomic_uint_fast64_t marks[UINT8_MAX + 1]; /* by state */
    atomic_uint_fast64_t fresh_until_us;       /* monotonic */
    uint64_t started_us;                       /* Unix time */
    pthread_mutex_t update_lock; /* of the rest; orders each statement with its effect on `items` */
    struct ph_map applied;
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
        ph_map_fini(&(*states)->items, free);
        ph_map_fini(&(*states)->applied, free);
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

static bool has_key(const void *item, const void *wanted)
{
    const struct key *a = &((const struct item *)item)->key;
    const struct key *b = wanted;
    return a->state == b->state && ph_bytes_eq(a->name, b->name);
}

static struct ph_bytes subject_of(struct ph_bytes name)
{
    return ph_bytes_first(name, ph_bytes_find(name, '\t'));
}

static struct item *find(const struct ph_map *map, struct key key)
{
    return ph_map_find(map, ph_hash_bytes(subject_of(key.name)), has_key, &key);
}

/* Replaces the item with KEY; an empty VALUE removes it. Reports whether the value changed. */
static bool replace(struct ph_map *map, struct key key, struct ph_bytes value, uint64_t epoch)
{
    struct item *old = find(map, key);
    const bool is_changed = old == NULL ? value.len > 0 : !ph_bytes_eq(old->value, value);
    if (value.len > 0) {
        struct item *item = ph_zalloc(sizeof *item + key.name.len + value.len);
        memcpy(item->bytes, key.name.ptr, key.name.len);
        memcpy(item->bytes + key.name.len, value.ptr, value.len);
        item->key = (struct key){key.state, ph_bytes_of(item->bytes, key.name.len)};
        item->value = ph_bytes_of(item->bytes + key.name.len, value.len);
        item->epoch = epoch;
        item->mark = old == NULL ? 0 : old->mark;
        ph_map_add(map, &item->node, ph_hash_bytes(subject_of(key.name)));
    }
    if (old != NULL) {
        ph_map_remove(map, &old->node);
        free(old);
    }
    return is_changed;
}

static bool remember(struct ph_account_states *states, struct key key, struct ph_bytes value)
{
    pthread_mutex_lock(&states->lock);
    const size_t before = states->items.count;
    const bool is_changed = replace(&states->items, key, value, states->epoch);
    struct item *item = find(&states->items, key);
    const uint64_t mark = atomic_fetch_add(&states->mark, is_changed ? 1 : 0) + 1;
    if (is_changed && item != NULL) {
        item->mark = mark;
    }
    atomic_fetch_add(&states->counts[(uint8_t)key.state],
                     states->items.count - before); /* wraps to subtract */
    if (is_changed) {
        atomic_store(&states->marks[(uint8_t)key.state], mark);
    }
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
    const struct item *item = find(&states->items, (struct key){(int)state, user});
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

void ph_account_state_each(struct ph_account_states *states, enum ph_account_state state,
                           struct ph_bytes subject,
                           void (*each)(struct ph_bytes name, struct ph_bytes value, void *ctx), void *ctx)
{
    const struct ph_map *map = &states->items;
    const bool is_all = subject.len == 0;
    if (!ph_account_state_is_used(states, state)) {
        return;
    }
    pthread_mutex_lock(&states->lock);
    for (const struct item *item = is_all ? ph_map_first(map)
                                          : (void *)ph_map_bucket(map, ph_hash_bytes(subject));
         item != NULL; item = is_all ? ph_map_next(map, &item->node) : (void *)item->node.next) {
        if (item->key.state == (int)state && (is_all || ph_bytes_eq(subject_of(item->key.name), subject))) {
            each(item->key.name, item->value, ctx);
        }
    }
    pthread_mutex_unlock(&states->lock);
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
    const struct item *item = find(&states->items, (struct key){(int)state, user});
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

static struct ph_uuid id_of(const char *partition)
{
    return ph_uuid_from_name(PH_BYTES("#account"), PH_BYTES(""), ph_bytes_str(partition));
}

static bool parse_key(struct ph_bytes text, struct key *out_key)
{
    if (text.len < 3 || text.ptr[1] != '/') {
        return false;
    }
    *out_key = (struct key){text.ptr[0], ph_bytes_from(text, 2)};
    return true;
}

struct ph_uuid ph_account_state_rows_id(void)
{
    return id_of("states");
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
    const struct ph_uuid id = id_of("states");
    const struct ph_uuid changes = id_of("changes");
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
        (void)replace(&states->applied, (struct key){0, change}, PH_BYTES("1"), states->epoch);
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
    struct item *next;
    for (struct item *item = ph_map_first(&states->items); item != NULL; item = next) {
        next = ph_map_next(&states->items, &item->node);
        if (item->epoch != states->epoch) {
            const struct key key = {item->key.state, ph_arena_bytes(arena, item->key.name)};
            (void)remember(states, key, (struct ph_bytes){0});
            notify(states, key, false);
        }
    }
}

static int reload(struct ph_account_states *states, struct ph_error *err)
{
    const struct ph_uuid id = id_of("states");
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
    const struct ph_uuid id = id_of("states");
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
    const struct ph_uuid id = id_of("changes");
    const uint64_t now_us = ph_real_us(states->clock);
    const uint64_t window_us = WINDOW_SECONDS * SECOND_US;
    const char *from = ph_arena_printf(&out_rows->arena, "#%0*llu", TIME_DIGITS,
                                       (unsigned long long)(now_us > window_us ? now_us - window_us : 0));
    struct item *next;
    for (struct item *item = ph_map_first(&states->applied); item != NULL; item = next) {
        next = ph_map_next(&states->applied, &item->node);
        if (item->key.name.len <= TIME_DIGITS || memcmp(item->key.name.ptr, from, TIME_DIGITS + 1) < 0) {
            ph_map_remove(&states->applied, &item->node);
            free(item);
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
        const struct key change = {0, rows.list.items[i].key};
        if (find(&states->applied, change) != NULL) {
            continue;
        }
        result = apply_change(states, change.name, err);
        if (result == PH_OK) {
            (void)replace(&states->applied, change, PH_BYTES("1"), 0);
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
