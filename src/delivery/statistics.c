/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows are JSON objects in taskprogress, which can be read only by name:
 *
 *     statistics                  {SERVER: the last day on which it wrote}
 *     statistics SERVER hour N    {"period": hours since 1970, "counts": {DOMAIN: [received, sent, refused, spam, bounced]}}
 *     statistics SERVER day N     the same for a day; in both, the domain "" is the site
 *
 * A missing count is 0, and a surplus one is ignored.
 *
 * N is the period modulo the number of periods, so a new period replaces the oldest, and a write costs the same number of
 * statements for any number of domains. Rows hold totals, so a write can be repeated. If two servers change the list of
 * servers concurrently, one change is lost until that server's next write.
 */
#include "delivery/statistics.h"

#include <jansson.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "db/trusted_date.h"
#include "store/task_progress.h"

enum { WRITE_MS = 600000, HOUR_MS = 3600000, DAY_HOURS = 24 };

static const char SERVERS_ROW[] = "statistics";

struct scale {
    const char *name;
    int64_t hours; /* of one period */
    int64_t periods;
};
static const struct scale HOURS = {"hour", 1, PH_STATISTICS_HOURS};
static const struct scale DAYS = {"day", DAY_HOURS, PH_STATISTICS_DAYS};

struct key {
    int64_t hour;
    struct ph_bytes domain;
};

/* Counts that are in no row yet. */
struct counter {
    struct ph_map_node node;
    struct key key;
    uint64_t counts[PH_STAT_COUNT];
    char domain[];
};

struct ph_statistics {
    struct ph_db *db;
    const struct ph_clock *clock;
    const struct ph_log *log;
    char *server;
    pthread_mutex_t lock; /* for the counters; never held while the store is used */
    struct ph_map counters;
    pthread_mutex_t rows_lock;
    json_t *unwritten; /* rows by name; they take precedence over the stored ones */
    struct ph_periodic *job;
};

/* ---- Counting ---- */

static int64_t current_hour(const struct ph_statistics *statistics)
{
    return (int64_t)(ph_real_us(statistics->clock) / 1000U) / HOUR_MS;
}

static bool has_key(const void *item, const void *wanted)
{
    const struct key *own = &((const struct counter *)item)->key;
    const struct key *key = wanted;
    return own->hour == key->hour && ph_bytes_eq(own->domain, key->domain);
}

static struct counter *counter_locked(struct ph_statistics *statistics, struct key key)
{
    const uint32_t hash = ph_hash_bytes(key.domain);
    struct counter *counter = ph_map_find(&statistics->counters, hash, has_key, &key);
    if (counter == NULL) {
        counter = ph_zalloc(sizeof *counter + key.domain.len + 1);
        if (key.domain.len > 0) {
            memcpy(counter->domain, key.domain.ptr, key.domain.len);
        }
        counter->key = (struct key){key.hour, ph_bytes_of(counter->domain, key.domain.len)};
        ph_map_add(&statistics->counters, &counter->node, hash);
    }
    return counter;
}

void ph_statistics_count(struct ph_statistics *statistics, struct ph_bytes domain,
                         enum ph_statistic statistic, unsigned count)
{
    const struct key key = {current_hour(statistics), domain};
    pthread_mutex_lock(&statistics->lock);
    counter_locked(statistics, key)->counts[statistic] += count;
    pthread_mutex_unlock(&statistics->lock);
}

/* ---- Rows ---- */

static const char *row_name(struct ph_arena *arena, const char *server, const struct scale *scale,
                            int64_t period)
{
    return ph_arena_printf(arena, "%s %s %s %lld", SERVERS_ROW, server, scale->name,
                           (long long)(period % scale->periods));
}

/* Returns a reference to the row, which is an empty object if it is missing or damaged. NULL after a failure. */
static int read_row(struct ph_statistics *statistics, const char *name, json_t **out_row,
                    struct ph_error *err)
{
    *out_row = json_incref(json_object_get(statistics->unwritten, name));
    if (*out_row != NULL) {
        return PH_OK;
    }
    struct ph_arena arena;
    struct ph_task_progress stored = {0};
    struct ph_error reason = {0};
    ph_arena_init(&arena, 0);
    const int result =
        ph_store_task_progress_get(statistics->db, ph_bytes_str(name), &arena, &stored, &reason);
    json_t *row =
        result == PH_OK ? json_loadb((const char *)stored.state.ptr, stored.state.len, 0, NULL) : NULL;
    ph_arena_fini(&arena);
    if (result == PH_ECORRUPT) {
        ph_log_event(statistics->log, PH_LOG_WARNING, "statistics-damaged", "the counts of `%s` are lost: %s",
                     name, reason.text);
    } else if (result != PH_OK && result != PH_ENOTFOUND) {
        return ph_fail(err, result, "%s", reason.text);
    }
    *out_row = json_is_object(row) ? json_incref(row) : json_object();
    json_decref(row);
    return PH_OK;
}

static int64_t period_of(const json_t *row)
{
    return json_integer_value(json_object_get(row, "period"));
}

/* Finds the unwritten counts of the period that has HOUR. They are NULL if a later period has replaced it. */
static int open_counts(struct ph_statistics *statistics, const struct scale *scale, int64_t hour,
                       struct ph_arena *arena, json_t **out_counts, struct ph_error *err)
{
    const int64_t period = hour / scale->hours;
    const char *name = row_name(arena, statistics->server, scale, period);
    json_t *row = NULL;
    PH_TRY(read_row(statistics, name, &row, err));
    const bool is_replaced =
        period_of(row) > period && period_of(row) <= current_hour(statistics) / scale->hours;
    if (period_of(row) != period && !is_replaced) {
        json_object_update_new(row, json_pack("{s:I, s:{}}", "period", (json_int_t)period, "counts"));
    }
    *out_counts = is_replaced ? NULL : json_object_get(row, "counts");
    json_object_set_new(statistics->unwritten, name, row);
    return PH_OK;
}

static void add_counts(json_t *counts, const char *domain, const struct counter *counter)
{
    const json_t *old = json_object_get(counts, domain);
    json_t *sums = json_array();
    for (size_t i = 0; i < PH_STAT_COUNT; i++) {
        json_array_append_new(
            sums, json_integer(json_integer_value(json_array_get(old, i)) + (json_int_t)counter->counts[i]));
    }
    json_object_set_new(counts, domain, sums);
}

static int add_to_rows(struct ph_statistics *statistics, const struct counter *counter, struct ph_error *err)
{
    json_t *counts[2] = {NULL, NULL};
    const char *at = strchr(counter->domain, '@');
    PH_LOCAL_ARENA(arena);
    PH_TRY(open_counts(statistics, &HOURS, counter->key.hour, &arena, &counts[0], err));
    PH_TRY(open_counts(statistics, &DAYS, counter->key.hour, &arena, &counts[1], err));
    for (size_t i = 0; i < 2; i++) {
        add_counts(counts[i], "", counter);
        if (counter->domain[0] != '\0') {
            add_counts(counts[i], counter->domain, counter);
        }
        if (at != NULL) {
            add_counts(counts[i], at + 1, counter);
        }
    }
    return PH_OK;
}

/* Moves the counters into the unwritten rows. Those that it cannot move are kept. */
static int collect(struct ph_statistics *statistics, struct ph_error *err)
{
    pthread_mutex_lock(&statistics->lock);
    struct ph_map taken = statistics->counters;
    statistics->counters = (struct ph_map){0};
    pthread_mutex_unlock(&statistics->lock);
    int result = PH_OK;
    for (const struct counter *one = ph_map_first(&taken); one != NULL;
         one = ph_map_next(&taken, &one->node)) {
        result = result == PH_OK ? add_to_rows(statistics, one, err) : result;
        if (result != PH_OK) {
            pthread_mutex_lock(&statistics->lock);
            struct counter *kept = counter_locked(statistics, one->key);
            for (size_t i = 0; i < PH_STAT_COUNT; i++) {
                kept->counts[i] += one->counts[i];
            }
            pthread_mutex_unlock(&statistics->lock);
        }
    }
    ph_map_fini(&taken, free);
    return result;
}

/* ---- Writing ---- */

static void put_row(const struct ph_statistics *statistics, struct ph_plan *plan, const char *name,
                    const json_t *row)
{
    const size_t len = json_dumpb(row, NULL, 0, JSON_COMPACT);
    char *text = ph_arena_alloc(plan->arena, len);
    (void)json_dumpb(row, text, len, JSON_COMPACT);
    ph_store_task_progress_put(plan, ph_arena_bytes(plan->arena, ph_bytes_str(name)),
                               &(struct ph_task_progress){PH_BYTES(""), ph_bytes_of(text, len)},
                               (int64_t)(ph_real_us(statistics->clock) / 1000U));
}

static void remove_rows(struct ph_plan *plan, const char *server, const struct scale *scale)
{
    for (int64_t i = 0; i < scale->periods; i++) {
        ph_store_task_progress_remove(plan, ph_bytes_str(row_name(plan->arena, server, scale, i)));
    }
}

/* Lists this server, and removes one that has not written for a month. */
static int update_servers(struct ph_statistics *statistics, struct ph_plan *plan, struct ph_error *err)
{
    const int64_t today = current_hour(statistics) / DAY_HOURS;
    json_auto_t *servers = NULL;
    PH_TRY(read_row(statistics, SERVERS_ROW, &servers, err));
    if (json_integer_value(json_object_get(servers, statistics->server)) != today) {
        json_object_set_new(servers, statistics->server, json_integer(today));
        const int64_t oldest =
            ph_trusted_ms(statistics->db, statistics->clock) / HOUR_MS / DAY_HOURS - DAYS.periods;
        for (void *at = json_object_iter(servers); at != NULL; at = json_object_iter_next(servers, at)) {
            if (json_integer_value(json_object_iter_value(at)) < oldest) {
                remove_rows(plan, json_object_iter_key(at), &HOURS);
                remove_rows(plan, json_object_iter_key(at), &DAYS);
                json_object_del(servers, json_object_iter_key(at));
                break;
            }
        }
        put_row(statistics, plan, SERVERS_ROW, servers);
    }
    return PH_OK;
}

static int write_rows(struct ph_statistics *statistics, struct ph_error *err)
{
    json_t *rows = statistics->unwritten;
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    for (void *at = json_object_iter(rows); at != NULL; at = json_object_iter_next(rows, at)) {
        put_row(statistics, &plan, json_object_iter_key(at), json_object_iter_value(at));
    }
    PH_TRY(update_servers(statistics, &plan, err));
    PH_TRY(ph_db_apply(statistics->db, &plan, err));
    json_object_clear(rows);
    return PH_OK;
}

int ph_statistics_write(struct ph_statistics *statistics, struct ph_error *err)
{
    pthread_mutex_lock(&statistics->rows_lock);
    int result = collect(statistics, err);
    if (result == PH_OK && json_object_size(statistics->unwritten) > 0) {
        result = write_rows(statistics, err);
    }
    pthread_mutex_unlock(&statistics->rows_lock);
    return result;
}

static int write_or_log(void *ctx, struct ph_error *err)
{
    struct ph_statistics *statistics = ctx;
    const int result = ph_statistics_write(statistics, err);
    if (result != PH_OK) {
        ph_log_event(statistics->log, PH_LOG_WARNING, "statistics-unwritten", "%s", err->text);
    }
    return result;
}

/* ---- Reading ---- */

static void add_domain(struct ph_statistics_period *period, const json_t *row, struct ph_bytes domain)
{
    const json_t *counts =
        json_object_getn(json_object_get(row, "counts"), (const char *)domain.ptr, domain.len);
    for (size_t i = 0; i < PH_STAT_COUNT; i++) {
        period->counts[i] += (uint64_t)json_integer_value(json_array_get(counts, i));
    }
}

struct reading {
    struct ph_statistics *statistics;
    struct ph_bytes domains;
    const char *server;
    int64_t end_hour; /* the server has written nothing from this hour on */
    struct ph_arena arena;
};

static int add_periods(struct reading *reading, const struct scale *scale,
                       struct ph_statistics_period *periods, struct ph_error *err)
{
    int result = PH_OK;
    for (int64_t i = 0; result == PH_OK && i < scale->periods; i++) {
        const int64_t hour = periods[i].start_ms / HOUR_MS;
        const int64_t period = hour / scale->hours;
        if (hour >= reading->end_hour) {
            break;
        }
        json_auto_t *row = NULL;
        result = read_row(reading->statistics, row_name(&reading->arena, reading->server, scale, period),
                          &row, err);
        if (period_of(row) == period && reading->domains.len == 0) {
            add_domain(&periods[i], row, PH_BYTES(""));
        }
        for (struct ph_bytes rest = reading->domains; period_of(row) == period && rest.len > 0;) {
            add_domain(&periods[i], row, ph_bytes_next_word(&rest));
        }
    }
    return result;
}

static void begin_periods(const struct scale *scale, int64_t hour, struct ph_statistics_period *periods)
{
    const int64_t first = (hour / scale->hours) - scale->periods + 1;
    for (int64_t i = 0; i < scale->periods; i++) {
        periods[i] = (struct ph_statistics_period){.start_ms = (first + i) * scale->hours * HOUR_MS};
    }
}

int ph_statistics_read(struct ph_statistics *statistics, struct ph_bytes domains,
                       struct ph_statistics_report *out_report, struct ph_error *err)
{
    const int64_t hour = current_hour(statistics);
    struct reading reading = {.statistics = statistics, .domains = domains};
    json_t *servers = NULL;
    begin_periods(&HOURS, hour, out_report->hours);
    begin_periods(&DAYS, hour, out_report->days);
    ph_arena_init(&reading.arena, 0);
    pthread_mutex_lock(&statistics->rows_lock);
    int result = collect(statistics, err);
    result = result == PH_OK ? read_row(statistics, SERVERS_ROW, &servers, err) : result;
    json_object_set_new(servers, statistics->server, json_integer(hour / DAY_HOURS));
    for (void *at = json_object_iter(servers); result == PH_OK && at != NULL;
         at = json_object_iter_next(servers, at)) {
        reading.server = json_object_iter_key(at);
        /* One more day, in case the server's last change of the list was lost. */
        reading.end_hour = (json_integer_value(json_object_iter_value(at)) + 2) * DAY_HOURS;
        result = add_periods(&reading, &HOURS, out_report->hours, err);
        result = result == PH_OK ? add_periods(&reading, &DAYS, out_report->days, err) : result;
    }
    pthread_mutex_unlock(&statistics->rows_lock);
    json_decref(servers);
    ph_arena_fini(&reading.arena);
    return result;
}

/* ---- Life cycle ---- */

struct ph_statistics *ph_statistics_new(struct ph_db *db, const struct ph_clock *clock,
                                        const struct ph_log *log, const char *server)
{
    struct ph_statistics *statistics = ph_zalloc(sizeof *statistics);
    *statistics = (struct ph_statistics){
        .db = db, .clock = clock, .log = log, .server = ph_strdup(server), .unwritten = json_object()};
    statistics->job = ph_periodic_new(&(struct ph_periodic_options){
        .name = "statistics", .interval_ms = WRITE_MS, .run = write_or_log, .ctx = statistics, .log = log});
    pthread_mutex_init(&statistics->lock, NULL);
    pthread_mutex_init(&statistics->rows_lock, NULL);
    return statistics;
}

int ph_statistics_start(struct ph_statistics *statistics, struct ph_error *err)
{
    return ph_periodic_start(statistics->job, err);
}

void ph_statistics_free(struct ph_statistics **statistics_ptr)
{
    struct ph_statistics *statistics = *statistics_ptr;
    if (statistics == NULL) {
        return;
    }
    ph_periodic_free(&statistics->job);
    (void)write_or_log(statistics, &(struct ph_error){0});
    ph_map_fini(&statistics->counters, free);
    json_decref(statistics->unwritten);
    pthread_mutex_destroy(&statistics->lock);
    pthread_mutex_destroy(&statistics->rows_lock);
    free(statistics->server);
    free(statistics);
    *statistics_ptr = NULL;
}
