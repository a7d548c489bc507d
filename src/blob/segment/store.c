/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The embedded store of content, put together from its parts:
 *
 *   segment_files.c      descriptors of the files, and octets in and out
 *   record.c, codec.c    how content lies in a segment, and compression
 *   segment_appender.c   where new content goes; the sync beside the commit
 *   segment_put.c        content into the segment, rows into the plan
 *   segment_get.c        and back
 *   segment_recovery.c   opening after whatever ended the last run
 *   damage.c             the record of damaged content
 *   replace.c            replacing that content from another copy
 *   segment_salvage.c    finding content that has lost its row
 *   segment_rollback.c   detecting a database that has lost commits
 *   segment_unnamed.c    saving the records of those commits
 *   segment_scan.c       reading the record headers of a file
 *   segment_away.c       segments that are missing, and their coming back
 *   segment_compactor.c  giving the space of deleted content back
 *   segment_rows.c       the rows of both tables
 *
 * Here: opening, closing, and the thread that takes care of what nobody should wait for.
 */
#include "blob/segment/store.h"

#include <errno.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "base/mem.h"
#include "blob/segment/open_files.h"
#include "blob/segment/rollback.h"
#include "blob/segment/store-private.h"
#include "db/encryption.h"
#include "db/statement_ids.h"

enum {
    DEFAULT_COMPACT_PERCENT = 50,
    DEFAULT_COMPACT_INTERVAL_SECONDS = 60,
    LOW_SPACE_PERCENT = 90, /* the least compact_percent while space is low */
    FULL_INTERVAL_MS = 1000,
    CARE_NICE = 10,
    CARE_POLL_MS = 20,    /* during a pause */
    SETTLE_SECONDS = 900, /* longer than anybody takes from put to submit */
};
static const uint64_t default_segment_bytes = UINT64_C(64) << 20;
static const uint64_t default_compact_rate = UINT64_C(16) << 20;

static int check(struct ph_blob_store *base, struct ph_error *err)
{
    const struct ph_segment_store *store = (struct ph_segment_store *)base;
    return ph_appender_is_broken(store->appender)
               ? ph_fail(err, PH_EUNAVAILABLE,
                         "cannot sync message content to disk: check the disk, then restart the server")
               : PH_OK;
}

static const struct ph_blob_functions functions = {
    .put = ph_segment_put,
    .open = ph_segment_open_blob,
    .open_all = ph_segment_open_blobs,
    .read = ph_segment_read_blob,
    .look = ph_segment_look_blob,
    .add_reference = ph_blob_row_add_reference,
    .check = check,
};

/* ---- The job ---- */

void ph_segment_wants_care(void *ctx)
{
    struct ph_segment_store *store = ctx;
    atomic_store(&store->is_care_wanted, true);
    ph_periodic_wake(store->job);
}

static void on_full_disk(void *ctx)
{
    struct ph_segment_store *store = ctx;
    atomic_store(&store->is_space_wanted, true);
    ph_periodic_wake(store->job);
}

static void log_trouble(const struct ph_segment_store *store, const char *event, const struct ph_error *err)
{
    struct ph_log_line line;
    ph_log_begin(&line, store->options.log, PH_LOG_ERROR, event);
    ph_log_error(&line, err);
    ph_log_end(&line);
}

static void take_care(struct ph_segment_store *store)
{
    if (atomic_exchange(&store->is_care_wanted, false)) {
        struct ph_error err = {0};
        err.code = ph_appender_care(store->appender, &err);
        if (err.code != PH_OK && err.code != store->care_error.code) {
            log_trouble(store, "segment_care_failed", &err);
        }
        store->care_error = err;
        ph_segment_damage_save(store);
    }
}

void ph_segment_pause(struct ph_segment_store *store, uint64_t until_us)
{
    while (ph_now_us() < until_us && !atomic_exchange(&store->is_space_wanted, false)) {
        take_care(store);
        const uint64_t poll_us = ph_after_ms(CARE_POLL_MS);
        if (!ph_periodic_pause(store->job, poll_us < until_us ? poll_us : until_us)) {
            return;
        }
    }
}

/* Compacts the segments up to SETTLED, or more where disk space is short. */
static int compact_as_needed(struct ph_segment_store *store, uint32_t settled, struct ph_error *err)
{
    unsigned percent = store->options.compact_percent;
    const enum ph_space space = ph_reserve_space(store->reserve);
    if (space == PH_SPACE_FULL && !store->was_full && store->options.log_disk_holders != NULL) {
        store->options.log_disk_holders(store->db, store->options.data_directory, store->options.log);
    }
    store->was_full = space == PH_SPACE_FULL;
    switch (space) {
    case PH_SPACE_FULL: return ph_segment_reclaim(store, err);
    case PH_SPACE_LOW: percent = percent > LOW_SPACE_PERCENT ? percent : LOW_SPACE_PERCENT; break;
    case PH_SPACE_AMPLE: break;
    }
    return ph_segment_compact(store, percent, settled, true, err);
}

static uint64_t interval_ms(const struct ph_segment_store *store)
{
    return store->options.compact_interval_seconds * UINT64_C(1000);
}

/* Compacts only what was full at the look before the last SETTLE_SECONDS: whoever put content there has submitted
 * the plan by now. What was full when the store was opened is settled at once. */
static void compact_settled(struct ph_segment_store *store)
{
    const uint64_t now_us = ph_now_us();
    if (store->settling == 0) {
        store->settling = ph_appender_active(store->appender);
        store->settling_since_us = ph_now_us();
    } else if (now_us - store->settling_since_us >= SETTLE_SECONDS * UINT64_C(1000000)) {
        store->settled = store->settling - 1;
        store->settling = 0;
    }
    struct ph_error err = {0};
    if (now_us - store->scanned_us >= interval_ms(store) * 1000) {
        store->scanned_us = now_us;
        err.code = ph_segment_look_for_away(store, &err);
        ph_segment_damage_review(store);
        ph_segment_damage_save(store);
    }
    if (err.code == PH_OK && !ph_periodic_is_stopping(store->job)) {
        err.code = compact_as_needed(store, store->settled, &err);
    }
    if (err.code != PH_OK && err.code != store->compact_error.code) {
        log_trouble(store, "compaction_failed", &err);
    }
    store->compact_error = err;
}

static void schedule_compaction(struct ph_segment_store *store)
{
    store->compact_due_us = ph_after_ms(
        ph_reserve_space(store->reserve) == PH_SPACE_FULL ? FULL_INTERVAL_MS : interval_ms(store));
}

static int maintain(void *ctx, struct ph_error *err)
{
    struct ph_segment_store *store = ctx;
    if (store->compact_due_us == 0) {
        setpriority(PRIO_PROCESS, (id_t)syscall(SYS_gettid), CARE_NICE);
        store->settled = store->newest_at_open;
        store->scanned_us = ph_now_us();
        schedule_compaction(store);
    }
    take_care(store);
    if (atomic_exchange(&store->is_space_wanted, false) || ph_now_us() >= store->compact_due_us) {
        compact_settled(store);
        schedule_compaction(store);
    }
    ph_periodic_set_next(store->job, store->compact_due_us);
    *err = store->care_error.code != PH_OK ? store->care_error : store->compact_error;
    return err->code;
}

/* ---- Life ---- */

static struct ph_segment_store *new_store(const struct ph_segment_options *options, struct ph_db *db)
{
    struct ph_segment_store *store = ph_zalloc(sizeof *store);
    store->base = (struct ph_blob_store){.functions = &functions, .shares = true};
    store->options = *options;
    store->directory = ph_strdup(options->directory);
    store->spool_directory = ph_strdup(options->spool_directory);
    store->options.directory = store->directory;
    store->options.spool_directory = store->spool_directory;
    if (options->segment_bytes == 0) {
        store->options.segment_bytes = default_segment_bytes;
    }
    if (options->compact_percent == 0) {
        store->options.compact_percent = DEFAULT_COMPACT_PERCENT;
    }
    if (options->compact_interval_seconds == 0) {
        store->options.compact_interval_seconds = DEFAULT_COMPACT_INTERVAL_SECONDS;
    }
    if (options->compact_bytes_per_second == 0) {
        store->options.compact_bytes_per_second = default_compact_rate;
    }
    store->db = db;
    store->witness = -1;
    store->reserve = ph_reserve_of(db);
    store->options.segment_bytes = ph_reserve_fit(store->reserve, store->options.segment_bytes);
    pthread_mutex_init(&store->compacting, NULL);
    pthread_mutex_init(&store->lock, NULL);
    store->job = ph_periodic_new(&(struct ph_periodic_options){.name = "compaction",
                                                               .interval_ms = interval_ms(store),
                                                               .runs_at_start = true,
                                                               .run = maintain,
                                                               .ctx = store,
                                                               .log = options->log});
    return store;
}

static int open_codec(struct ph_segment_store *store, struct ph_error *err)
{
    const struct ph_codec_options options = {
        .compress_headers = store->options.compress_headers,
        .compress_bodies = store->options.compress_bodies,
        .cipher = ph_db_cipher(store->db),
    };
    return ph_codec_new(&options, &store->codec, err);
}

static int open_parts(struct ph_segment_store *store, struct ph_error *err)
{
    const struct ph_segment_options *options = &store->options;
    if (mkdir(options->spool_directory, 0700) != 0 && errno != EEXIST) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%s", options->spool_directory);
    }
    int result = open_codec(store, err);
    if (result == PH_OK) {
        result = ph_segment_files_open(options->directory, options->file_ops, 0, &store->files, err);
    }
    if (result == PH_OK) {
        ph_segment_damage_load(store);
        result = ph_segment_recover(store, err);
    }
    if (result == PH_OK) {
        struct ph_db_companion companion = ph_appender_companion(store->appender);
        ph_db_set_companion(store->db, &companion);
        ph_reserve_listen(store->reserve, on_full_disk, store);
        result = ph_periodic_start(store->job, err);
    }
    return result;
}

int ph_segment_store_open(const struct ph_segment_options *options, struct ph_db *db,
                          struct ph_blob_store **out_store, struct ph_error *err)
{
    struct ph_blob_store *store = &new_store(options, db)->base;
    int result = open_parts((struct ph_segment_store *)store, err);
    if (result != PH_OK) {
        ph_segment_store_close(&store);
        return result;
    }
    *out_store = store;
    return PH_OK;
}

/* So that the next opening knows what must be there. */
static void mark_all(struct ph_segment_store *store)
{
    struct ph_error err = {0};
    if (ph_appender_mark(store->appender, &err) != PH_OK) {
        struct ph_log_line line;
        ph_log_begin(&line, store->options.log, PH_LOG_ERROR, "segment-mark-failed");
        ph_log_error(&line, &err);
        ph_log_end(&line);
    }
}

void ph_segment_store_close(struct ph_blob_store **base)
{
    if (*base == NULL) {
        return;
    }
    struct ph_segment_store *store = (struct ph_segment_store *)*base;
    ph_reserve_listen(store->reserve, NULL, NULL);
    ph_periodic_join(store->job);
    ph_db_set_companion(store->db, NULL);
    if (ph_periodic_is_started(store->job)) {
        ph_segment_damage_save(store);
        mark_all(store);
        ph_segment_rollback_note(store);
    }
    ph_appender_free(&store->appender);
    if (store->witness >= 0) {
        close(store->witness);
    }
    if (store->files != NULL) {
        ph_segment_release(store->files, &store->output.file);
    }
    ph_segment_files_close(&store->files);
    ph_codec_free(&store->codec);
    ph_periodic_free(&store->job);
    ph_array_fini(&store->damage.ids);
    pthread_mutex_destroy(&store->lock);
    pthread_mutex_destroy(&store->compacting);
    free(store->directory);
    free(store->spool_directory);
    free(store);
    *base = NULL;
}

void ph_segment_store_watch_open_files(struct ph_blob_store *base)
{
    ph_appender_watch_paths(((struct ph_segment_store *)base)->appender);
}

int ph_segment_store_check_open_files(struct ph_blob_store *base, struct ph_error *err)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    int result = ph_segment_check_path(store->files, NULL, err);
    result = result == PH_OK ? ph_appender_check_paths(store->appender, err) : result;
    /* A compaction can take minutes, and must not delay the checks above. */
    if (result == PH_OK && pthread_mutex_trylock(&store->compacting) == 0) {
        result =
            store->output.file == NULL ? PH_OK : ph_segment_check_path(store->files, store->output.file, err);
        pthread_mutex_unlock(&store->compacting);
    }
    return result;
}

/* ---- Figures ---- */

int ph_segment_store_stats(struct ph_blob_store *base, struct ph_segment_stats *out_stats,
                           struct ph_error *err)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_segment_list list;
    int result = ph_segment_list(store->db, &arena, &list, err);
    if (result == PH_OK) {
        *out_stats = (struct ph_segment_stats){
            .segments = list.count,
            .removed_lost = store->removed_lost,
            .compacted = atomic_load(&store->compacted),
            .is_broken = ph_appender_is_broken(store->appender),
        };
        for (size_t i = 0; i < list.count; i++) {
            out_stats->octets += list.rows[i].size;
            out_stats->live_octets += list.rows[i].live;
            out_stats->kept_segments += list.rows[i].state == PH_SEGMENT_KEPT;
            out_stats->away_segments += list.rows[i].state == PH_SEGMENT_AWAY;
        }
    }
    ph_arena_fini(&arena);
    return result;
}

/* ---- For whoever copies the files ---- */

void ph_segment_store_hold(struct ph_blob_store *base)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    atomic_fetch_add(&store->holds, 1);
    /* One that is being compacted is left soon, or removed by then. */
    pthread_mutex_lock(&store->compacting);
    pthread_mutex_unlock(&store->compacting);
}

void ph_segment_store_unhold(struct ph_blob_store *base)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    atomic_fetch_sub(&store->holds, 1);
}

int ph_segment_store_look_for_away(struct ph_blob_store *base, struct ph_error *err)
{
    return ph_segment_look_for_away((struct ph_segment_store *)base, err);
}

int ph_segment_store_compact_now(struct ph_blob_store *base, unsigned percent, struct ph_error *err)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    int result = ph_appender_care(store->appender, err);
    if (result == PH_OK) {
        result = ph_segment_look_for_away(store, err);
    }
    if (result == PH_OK) {
        result = ph_segment_compact(store, percent, UINT32_MAX, false, err);
    }
    return result;
}
