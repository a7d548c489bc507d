/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A change is a row of the table annotation, in the partition of its day:
 *
 *     "#MICROSECONDS +s/NAME" -> "DATACENTER HASH FIRST"     "-" for a state that was cleared
 *
 * If one plan changes several states, each change but the first has the time of the first one as FIRST, and is in its partition. A
 * reader applies it only once it has found the new values of the earlier ones.
 *
 * The time is Cassandra's, so the clocks of the servers do not matter.
 */
#include "account/change_feed.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <xxhash.h>

#include "account/address.h"
#include "account/feed_writes.h"
#include "account/record_rows.h"
#include "account/records.h"
#include "account/state_cache.h"
#include "account/state_rows.h"
#include "base/local.h"
#include "base/mem.h"
#include "db/cluster.h"
#include "db/plan_notes.h"
#include "db/plan_observer.h"
#include "db/statement_ids.h"
#include "store/cluster/change_log.h"

#define SECONDS(count) ((uint64_t)(count)*1000 * 1000)

enum {
    DAY_SECONDS = 86400,
    KEPT_SECONDS = 24 * DAY_SECONDS,
    WRITE_SECONDS = 30,    /* a writer sends nothing later than this after it took the time */
    LATE_SECONDS = 60,     /* by then, a write has been applied or dropped */
    IN_FLIGHT_SECONDS = 5, /* a slower write is found by a confirmation, not by a poll */
    SLOW_SECONDS = 3,      /* so a writer that took this long asks for one */
    CONFIRM_SECONDS = 10,
    STORE_SECONDS = 120,  /* between writes of the datacenter's position */
    OUTAGE_SECONDS = 120, /* polls from an older position are paced */
    US_PER_PACED_ROW = 1000,
    REPEAT_SECONDS =
        600, /* a removal that is confirmed later than this is repeated, even without a failure */
    REPEATS_PER_PLAN = 100,
    TIME_DIGITS = 17,
    TEXT_AT = TIME_DIGITS + 3,
};
#define SLOW_WRITE "slow"
enum { SEEN_KEYS, NEWEST_BY_TEXT }; /* the kinds of items in `seen`; the mark of each is a time */

struct pending {
    char *key;
    struct ph_account_change change; /* borrows from the key */
    uint64_t time_us;
    uint64_t first_us; /* of the first change in its plan */
    uint64_t serial;
    bool was_applied;
    bool is_visible;   /* the last read found the change's value */
    bool is_remote;    /* its data may not have arrived */
    bool is_caught_up; /* its data has been read from every datacenter since it was last applied */
};

struct ph_change_feed {
    struct ph_db *db;
    const struct ph_clock *clock;
    struct ph_change_feed_reader reader;
    atomic_uint_fast64_t confirm_at_us; /* monotonic */

    pthread_mutex_t lock; /* of this group; never held across a statement */
    uint64_t measured_us; /* Cassandra's time, or 0 */
    uint64_t measured_mono_us;
    uint64_t measured_real_us;
    uint64_t last_key_us;
    struct ph_state_cache seen;

    /* The reader's lock protects the rest. Times are Cassandra's. */
    uint64_t started_us;
    uint64_t position_us;
    uint64_t stored_us; /* the datacenter's position as last read or written; 0: not read yet */
    uint64_t wide_poll_at_us;
    uint64_t serial;
    bool has_failed;                  /* the last confirmation */
    bool has_slow_write;              /* one was reported after the last confirmation began */
    PH_ARRAY(struct pending) pending; /* in the order of arrival */
};

uint64_t ph_change_feed_hash(struct ph_bytes value)
{
    return XXH3_64bits(value.ptr, value.len) | 1U;
}

static void name_writes(struct ph_plan *plan, void *ctx);

struct ph_change_feed *ph_change_feed_new(struct ph_db *db, const struct ph_clock *clock,
                                          const struct ph_change_feed_reader *reader)
{
    struct ph_change_feed *feed = ph_zalloc(sizeof *feed);
    feed->db = db;
    feed->clock = clock;
    feed->reader = *reader;
    pthread_mutex_init(&feed->lock, NULL);
    ph_db_observe_plans(db, name_writes, feed);
    return feed;
}

void ph_change_feed_free(struct ph_change_feed **feed)
{
    if (*feed != NULL) {
        ph_db_unobserve_plans((*feed)->db, *feed);
        for (size_t i = 0; i < (*feed)->pending.count; i++) {
            free((*feed)->pending.items[i].key);
        }
        ph_array_fini(&(*feed)->pending);
        ph_state_cache_fini(&(*feed)->seen);
        pthread_mutex_destroy(&(*feed)->lock);
        free(*feed);
        *feed = NULL;
    }
}

/* ---- Cassandra's clock ---- */

static uint64_t now_us(struct ph_change_feed *feed)
{
    pthread_mutex_lock(&feed->lock);
    const uint64_t time_us = feed->measured_us == 0
                                 ? ph_real_us(feed->clock)
                                 : feed->measured_us + (ph_mono_us(feed->clock) - feed->measured_mono_us);
    pthread_mutex_unlock(&feed->lock);
    return time_us;
}

/* Measures again after an hour, or if this machine's clocks have moved apart: it was suspended, or its time was set. */
static int measure(struct ph_change_feed *feed, struct ph_error *err)
{
    const uint64_t mono_us = ph_mono_us(feed->clock);
    const uint64_t real_us = ph_real_us(feed->clock);
    pthread_mutex_lock(&feed->lock);
    const int64_t age_us = (int64_t)(mono_us - feed->measured_mono_us);
    const bool is_valid = feed->measured_us != 0 && age_us < (int64_t)SECONDS(3600) &&
                          llabs((int64_t)(real_us - feed->measured_real_us) - age_us) < (int64_t)SECONDS(1);
    pthread_mutex_unlock(&feed->lock);
    uint64_t time_us = 0;
    const int result = is_valid ? PH_OK : ph_store_change_log_clock(feed->db, &time_us, err);
    const bool was_slow = ph_mono_us(feed->clock) - mono_us > SECONDS(1);
    pthread_mutex_lock(&feed->lock);
    if (result == PH_OK && !is_valid) {
        feed->measured_us = time_us;
        feed->measured_mono_us = ph_mono_us(feed->clock);
        feed->measured_real_us = was_slow ? 0 : ph_real_us(feed->clock);
    }
    pthread_mutex_unlock(&feed->lock);
    return result;
}

int ph_change_feed_start(struct ph_change_feed *feed, struct ph_error *err)
{
    const int result = measure(feed, err);
    if (feed->started_us == 0) {
        feed->started_us = feed->position_us = now_us(feed);
    }
    return result;
}

/* ---- Writing ---- */

static bool is_announcement(enum ph_account_state state)
{
    const struct ph_record_kind *kind = ph_record_kind((int)state);
    return kind != NULL && (kind->effects & PH_IS_ANNOUNCED) != 0;
}

static uint32_t local_datacenter(const struct ph_change_feed *feed)
{
    uint32_t id = 0;
    (void)ph_db_datacenters(feed->db, &id, 1);
    return id;
}

static struct ph_uuid day_id(uint64_t day)
{
    return ph_record_shard_id(PH_RECORD_FEED,
                              (unsigned)(day % ph_record_kind(PH_RECORD_FEED)->partition.shards));
}

static void put(struct ph_plan *plan, enum ph_plan_stage stage, struct ph_uuid id, struct ph_annotation row,
                unsigned seconds)
{
    ph_plan_add(plan, stage, PH_STMT_ANNOTATION_PUT_EXPIRING, ph_uuid_value(&id), ph_text(row.key),
                ph_text(row.value), ph_i64(seconds));
}

/* *FIRST_US is the time of the plan's first change of a state, or 0. */
static struct ph_bytes put_change(struct ph_change_feed *feed, const struct ph_account_change *change,
                                  uint64_t *first_us, struct ph_plan *plan)
{
    uint64_t time_us = now_us(feed);
    pthread_mutex_lock(&feed->lock);
    const bool is_repeat = time_us <= feed->last_key_us && feed->last_key_us - time_us < SECONDS(1);
    time_us = feed->last_key_us = is_repeat ? feed->last_key_us + 1 : time_us;
    pthread_mutex_unlock(&feed->lock);
    const bool is_announced = is_announcement(change->state);
    const bool follows = !is_announced && *first_us != 0;
    const char *first = follows ? ph_arena_printf(plan->arena, " %llu", (unsigned long long)*first_us) : "";
    const struct ph_annotation row = {
        ph_bytes_str(ph_arena_printf(plan->arena, "#%0*llu %c%s", TIME_DIGITS, (unsigned long long)time_us,
                                     change->is_set ? '+' : '-', ph_arena_strdup(plan->arena, change->text))),
        ph_bytes_str(ph_arena_printf(plan->arena, "%lu %llu%s", (unsigned long)local_datacenter(feed),
                                     (unsigned long long)change->value_hash, first))};
    put(plan, is_announced ? PH_STAGE_END : PH_STAGE_CONTENT,
        day_id((follows ? *first_us : time_us) / SECONDS(DAY_SECONDS)), row, KEPT_SECONDS);
    if (!is_announced && !follows) {
        *first_us = time_us;
    }
    return row.key;
}

struct stopwatch {
    struct ph_plan_hook hook;
    struct ph_change_feed *feed;
    uint64_t begun_us; /* monotonic */
    uint64_t first_us; /* for put_change */
};

static void free_plan(struct ph_plan *plan, int result, void *ctx)
{
    (void)plan;
    (void)result; /* the regular confirmation finds the change too */
    ph_arena_fini(ctx);
    free(ctx);
}

static void report_if_slow(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    const struct stopwatch *watch = (const struct stopwatch *)hook;
    if (result != PH_OK || ph_mono_us(watch->feed->clock) - watch->begun_us < SECONDS(SLOW_SECONDS)) {
        return;
    }
    struct ph_arena *arena = ph_alloc(sizeof *arena);
    ph_arena_init(arena, 0);
    plan = ph_arena_alloc(arena, sizeof *plan);
    ph_plan_init(plan, arena);
    const char *text = ph_arena_printf(arena, "%c/" SLOW_WRITE, (char)PH_ACCOUNT_WRITE);
    const struct ph_account_change change = {PH_ACCOUNT_WRITE, PH_BYTES(SLOW_WRITE), ph_bytes_str(text),
                                             true};
    (void)put_change(watch->feed, &change, &(uint64_t){0}, plan);
    ph_db_submit(watch->feed->db, plan, free_plan, arena);
}

struct ph_bytes ph_change_feed_add(struct ph_change_feed *feed, const struct ph_account_change *change,
                                   struct ph_plan *plan)
{
    (void)measure(feed, &(struct ph_error){0}); /* the last measurement will do */
    struct stopwatch *watch = ph_plan_note_get(plan, feed, PH_BYTES(""));
    if (watch == NULL) {
        watch = ph_arena_alloc(plan->arena, sizeof *watch);
        *watch = (struct stopwatch){{.done = report_if_slow}, feed, ph_mono_us(feed->clock)};
        ph_plan_hook_add(plan, &watch->hook);
        ph_plan_note_set(plan, feed, PH_BYTES(""), watch);
    }
    ph_plan_expire(plan, ph_real_us(feed->clock) + SECONDS(WRITE_SECONDS));
    return put_change(feed, change, &watch->first_us, plan);
}

/* ---- What has been seen ---- */

static uint64_t time_of(struct ph_bytes key)
{
    uint64_t time_us = 0;
    (void)ph_bytes_to_u64(ph_bytes_first(ph_bytes_from(key, 1), TIME_DIGITS), &time_us);
    return time_us;
}

/* Reports whether KEY is new. */
static bool see(struct ph_change_feed *feed, struct ph_bytes key)
{
    const struct ph_bytes text = ph_bytes_from(key, TEXT_AT);
    const uint64_t time_us = time_of(key);
    pthread_mutex_lock(&feed->lock);
    const bool is_new = ph_state_cache_find(&feed->seen, SEEN_KEYS, key) == NULL;
    if (is_new) {
        struct ph_state_item *newest = ph_state_cache_find(&feed->seen, NEWEST_BY_TEXT, text);
        newest =
            newest != NULL ? newest : ph_state_cache_add(&feed->seen, NEWEST_BY_TEXT, text, PH_BYTES(""));
        newest->mark = newest->mark > time_us ? newest->mark : time_us;
        ph_state_cache_add(&feed->seen, SEEN_KEYS, key, PH_BYTES(""))->mark = time_us;
    }
    pthread_mutex_unlock(&feed->lock);
    return is_new;
}

void ph_change_feed_skip(struct ph_change_feed *feed, struct ph_bytes key)
{
    (void)see(feed, key);
}

static bool is_change(const struct ph_plan_entry *entry)
{
    return entry->stmt == PH_STMT_ANNOTATION_PUT_EXPIRING && entry->params[3].i64 == KEPT_SECONDS &&
           ph_bytes_starts(entry->params[1].bytes, PH_BYTES("#"));
}

/* Sees every plan of the process. One that is submitted again gets its changes again, with the later time. */
static void name_writes(struct ph_plan *plan, void *ctx)
{
    struct ph_change_feed *feed = ctx;
    bool is_announced = false;
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        is_announced = is_announced || is_change(entry);
    }
    for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        const char *write = ph_feed_write_describe(feed->db, entry, is_announced, plan->arena);
        if (write != NULL) {
            const char *text = ph_arena_printf(plan->arena, "%c/%s", (char)PH_ACCOUNT_WRITE, write);
            const struct ph_account_change change = {PH_ACCOUNT_WRITE, ph_bytes_str(write),
                                                     ph_bytes_str(text), true};
            ph_change_feed_skip(feed, ph_change_feed_add(feed, &change, plan));
        }
    }
}

static bool is_superseded(struct ph_change_feed *feed, const struct pending *pending)
{
    pthread_mutex_lock(&feed->lock);
    const struct ph_state_item *newest =
        ph_state_cache_find(&feed->seen, NEWEST_BY_TEXT, pending->change.text);
    const bool has_newer = newest != NULL && newest->mark > pending->time_us;
    pthread_mutex_unlock(&feed->lock);
    return has_newer;
}

static void forget_before(struct ph_change_feed *feed, uint64_t time_us)
{
    struct ph_state_item *next;
    pthread_mutex_lock(&feed->lock);
    for (struct ph_state_item *item = ph_map_first(&feed->seen.items); item != NULL; item = next) {
        next = ph_map_next(&feed->seen.items, &item->node);
        if (item->mark < time_us) {
            ph_state_cache_remove(&feed->seen, item);
        }
    }
    pthread_mutex_unlock(&feed->lock);
}

/* ---- Reading ---- */

static int copy_rows(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_annotation_take(rows, PH_BYTES("#"), ph_state_rows_add, ctx, err);
}

static struct ph_db_read read_of(ph_stmt_id stmt, struct ph_value first, struct ph_value second,
                                 struct ph_arena *arena)
{
    const struct ph_value params[] = {first, second};
    return (struct ph_db_read){stmt, second.type == PH_VALUE_NULL ? 1 : 2,
                               ph_arena_copy(arena, params, sizeof params)};
}

static int read_from(struct ph_change_feed *feed, uint64_t from_us, struct ph_state_rows *rows,
                     struct ph_error *err)
{
    const uint64_t until_us = now_us(feed) + SECONDS(IN_FLIGHT_SECONDS);
    from_us = from_us + SECONDS(KEPT_SECONDS) < until_us ? until_us - SECONDS(KEPT_SECONDS) : from_us;
    const struct ph_value from =
        ph_text_str(ph_arena_printf(&rows->arena, "#%0*llu", TIME_DIGITS, (unsigned long long)from_us));
    PH_LOCAL_HEAP PH_ARRAY(struct ph_db_read) reads = {0};
    for (uint64_t day = from_us / SECONDS(DAY_SECONDS); day <= until_us / SECONDS(DAY_SECONDS); day++) {
        const struct ph_uuid id = day_id(day);
        ph_array_push(&reads, read_of(PH_STMT_ACCOUNT_CHANGES, ph_uuid_value(&id), from, &rows->arena));
    }
    return ph_db_query_each(feed->db, reads.items, reads.count, NULL, copy_rows, rows, err);
}

static void take(struct ph_change_feed *feed, const struct ph_annotation *row)
{
    struct pending pending = {.time_us = time_of(row->key)};
    struct ph_account_change *change = &pending.change;
    if (!ph_account_state_row_parse(ph_bytes_from(row->key, TEXT_AT), &change->state, &change->name) ||
        !see(feed, row->key)) {
        return;
    }
    struct ph_bytes rest = row->value;
    uint64_t datacenter = 0;
    const bool has_origin = ph_bytes_to_u64(ph_bytes_next_word(&rest), &datacenter) &&
                            ph_bytes_to_u64(ph_bytes_next_word(&rest), &change->value_hash);
    if (!ph_bytes_to_u64(rest, &pending.first_us)) {
        pending.first_us = pending.time_us;
    }
    pending.is_remote = ph_db_may_lag(feed->db) && (!has_origin || datacenter != local_datacenter(feed));
    const uint64_t visible_us =
        pending.time_us + (is_announcement(change->state) ? 0 : SECONDS(WRITE_SECONDS));
    if (!pending.is_remote && visible_us < feed->started_us) {
        return;
    }
    pending.key = ph_bytes_dup(row->key);
    pending.serial = ++feed->serial;
    change->text = ph_bytes_from(ph_bytes_of(pending.key, row->key.len), TEXT_AT);
    change->name = ph_bytes_from(change->text, 2);
    change->is_set = pending.key[TEXT_AT - 1] == '+';
    ph_array_push(&feed->pending, pending);
    feed->has_slow_write |=
        change->state == PH_ACCOUNT_WRITE && ph_bytes_eq(change->name, PH_BYTES(SLOW_WRITE));
    if (pending.is_remote || feed->has_slow_write) {
        atomic_store(&feed->confirm_at_us, 0);
    }
}

/* Applies PENDING if that is due. Returns 1 once its data is known to be here, or cannot come any more. */
static int advance(struct ph_change_feed *feed, struct pending *pending, struct ph_error *err)
{
    const struct ph_account_change *change = &pending->change;
    const bool is_announced = is_announcement(change->state);
    const bool is_final = pending->time_us + SECONDS(LATE_SECONDS) < now_us(feed);
    if (change->state == PH_ACCOUNT_WRITE) { /* nothing caches its rows, or they are announced too */
        pending->is_visible = true;
    } else if (!pending->is_visible || pending->is_caught_up) {
        /* A state that was set and cleared before this process started concerns none of its sessions. */
        const bool is_news = is_announced || (!pending->was_applied && pending->time_us >= feed->started_us);
        uint64_t hash = 0;
        PH_TRY(feed->reader.apply(feed->reader.ctx, change, is_news, &hash, err));
        pending->was_applied = true;
        pending->is_visible = is_announced || change->value_hash == 0 || hash == change->value_hash ||
                              is_superseded(feed, pending);
    }
    const bool is_done = (!pending->is_remote || pending->is_caught_up) && (pending->is_visible || is_final);
    pending->is_caught_up = false;
    return is_done ? 1 : PH_OK;
}

/* Reports whether an earlier change of the same plan is among the first COUNT pending ones, and its value has not been found. */
static bool must_wait(const struct ph_change_feed *feed, const struct pending *pending, size_t count)
{
    for (size_t i = 0; pending->first_us != pending->time_us && i < count; i++) {
        if (feed->pending.items[i].first_us == pending->first_us && !feed->pending.items[i].is_visible) {
            return true;
        }
    }
    return false;
}

/* The caller holds the reader's lock. */
static int apply_rows(struct ph_change_feed *feed, const struct ph_state_rows *rows, struct ph_error *err)
{
    for (size_t i = 0; i < rows->list.count; i++) {
        take(feed, &rows->list.items[i]);
    }
    int result = PH_OK;
    size_t kept = 0;
    for (size_t i = 0; i < feed->pending.count; i++) {
        struct pending *pending = &feed->pending.items[i];
        result = result == PH_OK && !must_wait(feed, pending, kept) ? advance(feed, pending, err) : result;
        if (result == 1) {
            free(pending->key);
            result = PH_OK;
        } else {
            feed->pending.items[kept++] = *pending;
        }
    }
    feed->pending.count = kept;
    return result;
}

/* While a datacenter is down, the rows after the position pile up, so not every poll reads them all. */
int ph_change_feed_poll(struct ph_change_feed *feed, struct ph_error *err)
{
    struct ph_state_rows rows = {0};
    ph_arena_init(&rows.arena, 0);
    pthread_mutex_lock(feed->reader.lock);
    const uint64_t time_us = now_us(feed);
    const uint64_t recent_us = time_us - SECONDS(OUTAGE_SECONDS);
    const bool is_wide = feed->position_us > recent_us || time_us >= feed->wide_poll_at_us;
    int result =
        read_from(feed, (is_wide ? feed->position_us : recent_us) - SECONDS(IN_FLIGHT_SECONDS), &rows, err);
    if (result == PH_OK && is_wide) {
        feed->wide_poll_at_us = time_us + (rows.list.count * US_PER_PACED_ROW);
    }
    result = result == PH_OK ? apply_rows(feed, &rows, err) : result;
    pthread_mutex_unlock(feed->reader.lock);
    ph_state_rows_fini(&rows);
    return result;
}

/* ---- Confirming ---- */

struct reads {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_db_read) list;
};

static void add_read(struct reads *reads, ph_stmt_id stmt, struct ph_value first, struct ph_value second)
{
    ph_array_push(&reads->list, read_of(stmt, first, second, reads->arena));
}

/* Adds the reads that copy the data of CHANGE to this datacenter. Quota limits and DKIM keys are left to the expiry of their caches. */
static void add_reads(const struct ph_change_feed *feed, const struct ph_account_change *change,
                      struct reads *reads)
{
    const struct ph_bytes name =
        ph_arena_bytes(reads->arena, ph_bytes_first(change->name, ph_bytes_find(change->name, '\n')));
    const struct ph_uuid states = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    const struct ph_uuid vacations = ph_record_rows_id(PH_RECORD_VACATION_INDEX, ph_id_stored(name));
    struct ph_bytes local = name;
    struct ph_bytes domain = PH_BYTES("");
    struct ph_db_read written[PH_FEED_WRITE_READS_MAX];
    const size_t count =
        change->state == PH_ACCOUNT_WRITE
            ? ph_feed_write_reads(!ph_db_traits(feed->db)->is_shared, name, reads->arena, written)
            : 0;
    for (size_t i = 0; i < count; i++) {
        ph_array_push(&reads->list, written[i]);
    }
    if (!is_announcement(change->state)) {
        add_read(reads, PH_STMT_ANNOTATION_GET, ph_uuid_value(&states),
                 ph_text(ph_arena_bytes(reads->arena, change->text)));
    }
    if (change->state == PH_ACCOUNT_USER_CHANGED || change->state == PH_ACCOUNT_END_SESSIONS) {
        add_read(reads, PH_STMT_USER_GET, ph_text(name), ph_null());
    }
    if (change->state == PH_ACCOUNT_END_SESSIONS) {
        add_read(reads, PH_STMT_APP_PASSWORD_LIST, ph_text(name), ph_null());
    }
    if (change->state == PH_ACCOUNT_USER_CHANGED || change->state == PH_ACCOUNT_MAPPINGS_CHANGED) {
        (void)ph_address_split(name, &local, &domain);
        add_read(reads, PH_STMT_MAPPING_GET, ph_text(local.len > 0 ? local : PH_BYTES("*")), ph_text(domain));
    }
    if (change->state == PH_ACCOUNT_DOMAIN_CHANGED) {
        add_read(reads, PH_STMT_DOMAIN_GET, ph_text(name), ph_null());
    }
    struct ph_uuid mailbox;
    if (change->state == PH_ACCOUNT_RIGHTS_CHANGED && ph_uuid_parse(name, &mailbox) == PH_OK) {
        add_read(reads, PH_STMT_ACL_LIST, ph_uuid_value(&mailbox), ph_null());
    }
    if (change->state == PH_ACCOUNT_SCRIPTS_CHANGED) {
        ph_array_push(&reads->list,
                      ph_records_read(PH_RECORD_SCRIPTS, ph_id_stored(name), PH_BYTES(""), reads->arena));
    }
    if (change->state == PH_ACCOUNT_SUBJECT_CHANGED) {
        ph_array_push(&reads->list, ph_records_read(PH_RECORD_OIDC_SUBJECT, ph_id_stored(name), PH_BYTES(""),
                                                    reads->arena));
    }
    if (change->state == PH_ACCOUNT_VACATION_CHANGED) {
        add_read(reads, PH_STMT_ANNOTATION_GET, ph_uuid_value(&vacations),
                 ph_text_str(ph_arena_printf(reads->arena, "/%s", ph_arena_strdup(reads->arena, name))));
    }
}

/* The caller holds the reader's lock, which is released during the reads. */
static int catch_up(struct ph_change_feed *feed, struct ph_arena *arena, struct ph_error *err)
{
    struct reads reads = {.arena = arena};
    const uint64_t serial = feed->serial;
    for (size_t i = 0; i < feed->pending.count; i++) {
        if (feed->pending.items[i].is_remote) {
            add_reads(feed, &feed->pending.items[i].change, &reads);
        }
    }
    int result = PH_OK;
    if (reads.list.count > 0) {
        pthread_mutex_unlock(feed->reader.lock);
        result = ph_db_replicate(feed->db, reads.list.items, reads.list.count, err);
        pthread_mutex_lock(feed->reader.lock);
    }
    for (size_t i = 0; result == PH_OK && i < feed->pending.count; i++) {
        struct pending *pending = &feed->pending.items[i];
        pending->is_caught_up = pending->is_remote && pending->serial <= serial;
    }
    ph_array_fini(&reads.list);
    return result == PH_OK ? apply_rows(feed, &(struct ph_state_rows){0}, err) : result;
}

/* Repeats the removals among ROWS that are older than UNTIL_US. If one datacenter has purged a tombstone that another never got, a read
 * of both would bring the row back. So this precedes those reads. */
static int repeat_removals(struct ph_change_feed *feed, const struct ph_state_rows *rows, uint64_t until_us,
                           struct ph_error *err)
{
    for (size_t i = 0; i < rows->list.count;) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        for (; i < rows->list.count && plan.count < REPEATS_PER_PLAN; i++) {
            const struct ph_bytes key = rows->list.items[i].key;
            enum ph_account_state state;
            struct ph_bytes description;
            if (time_of(key) < until_us &&
                ph_account_state_row_parse(ph_bytes_from(key, TEXT_AT), &state, &description) &&
                state == PH_ACCOUNT_WRITE) {
                ph_feed_write_repeat(description, &plan);
            }
        }
        PH_TRY(plan.count == 0 ? PH_OK : ph_db_apply(feed->db, &plan, err));
    }
    return PH_OK;
}

static struct ph_bytes position_key(const struct ph_change_feed *feed, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "/position/%lu", (unsigned long)local_datacenter(feed)));
}

/* A process that starts while the link is down must not skip what its datacenter has not received. */
static int resume_position(struct ph_change_feed *feed, struct ph_arena *arena, struct ph_error *err)
{
    uint64_t stored_us = 0;
    if (feed->stored_us != 0 || !ph_db_may_lag(feed->db)) {
        return PH_OK;
    }
    PH_TRY(ph_record_get_number(feed->db, PH_RECORD_CHANGES, PH_NO_ID, position_key(feed, arena), &stored_us,
                                err));
    feed->stored_us = stored_us != 0 ? stored_us : feed->started_us - SECONDS(2 * STORE_SECONDS);
    feed->position_us = feed->stored_us < feed->position_us ? feed->stored_us : feed->position_us;
    return PH_OK;
}

/* The caller holds the reader's lock. */
static int move_position(struct ph_change_feed *feed, uint64_t to_us, struct ph_arena *arena,
                         struct ph_error *err)
{
    const bool has_gap = feed->position_us + SECONDS(KEPT_SECONDS) < to_us + SECONDS(LATE_SECONDS);
    PH_TRY(has_gap ? feed->reader.reload(feed->reader.ctx, err) : PH_OK);
    if (to_us <= feed->position_us) {
        return PH_OK;
    }
    forget_before(feed, feed->position_us - SECONDS(2 * LATE_SECONDS));
    feed->position_us = to_us;
    if (feed->stored_us != 0 && feed->stored_us + SECONDS(STORE_SECONDS) < to_us) {
        struct ph_plan plan;
        ph_plan_init(&plan, arena);
        ph_record_put(&plan, PH_RECORD_CHANGES, PH_NO_ID, position_key(feed, arena),
                      ph_bytes_str(ph_arena_printf(arena, "%llu", (unsigned long long)to_us)));
        /* An older position only costs the next process some reads. */
        feed->stored_us =
            ph_db_apply(feed->db, &plan, &(struct ph_error){0}) == PH_OK ? to_us : feed->stored_us;
    }
    return PH_OK;
}

int ph_change_feed_confirm(struct ph_change_feed *feed, struct ph_error *err)
{
    struct ph_state_rows rows = {0};
    const bool was_everywhere = ph_db_set_everywhere(false);
    const uint64_t begun_us = ph_mono_us(feed->clock);
    ph_arena_init(&rows.arena, 0);
    int result = measure(feed, err);
    const uint64_t time_us = now_us(feed);
    pthread_mutex_lock(feed->reader.lock);
    result = result == PH_OK ? resume_position(feed, &rows.arena, err) : result;
    feed->has_slow_write = false;
    const uint64_t from_us = feed->position_us - SECONDS(LATE_SECONDS);
    const uint64_t repeat_until_us = feed->has_failed ? UINT64_MAX : time_us - SECONDS(REPEAT_SECONDS);
    pthread_mutex_unlock(feed->reader.lock);

    (void)ph_db_set_everywhere(true);
    result = result == PH_OK ? read_from(feed, from_us, &rows, err) : result;
    (void)ph_db_set_everywhere(false);
    result = result == PH_OK ? repeat_removals(feed, &rows, repeat_until_us, err) : result;

    pthread_mutex_lock(feed->reader.lock);
    result = result == PH_OK ? apply_rows(feed, &rows, err) : result;
    result = result == PH_OK ? catch_up(feed, &rows.arena, err) : result;
    result = result == PH_OK ? move_position(feed, time_us, &rows.arena, err) : result;
    feed->has_failed = result != PH_OK;
    bool is_behind = result != PH_OK || feed->has_slow_write;
    for (size_t i = 0; i < feed->pending.count; i++) {
        is_behind = is_behind || feed->pending.items[i].is_remote;
    }
    atomic_store(&feed->confirm_at_us, is_behind ? 0 : begun_us + SECONDS(CONFIRM_SECONDS));
    pthread_mutex_unlock(feed->reader.lock);
    (void)ph_db_set_everywhere(was_everywhere);
    ph_state_rows_fini(&rows);
    return result;
}

uint64_t ph_change_feed_position_us(struct ph_change_feed *feed)
{
    pthread_mutex_lock(feed->reader.lock);
    const uint64_t position_us = feed->position_us;
    pthread_mutex_unlock(feed->reader.lock);
    return position_us;
}

bool ph_change_feed_needs_confirming(struct ph_change_feed *feed)
{
    return ph_mono_us(feed->clock) >= atomic_load(&feed->confirm_at_us);
}
