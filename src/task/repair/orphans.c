/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The check and the recheck of a portion each scan all messages. After a temporary failure a scan resumes from the last message
 * it read. That is safe because a scan only adds references.
 */
#include "task/repair/orphans.h"

#include <stdlib.h>

#include "base/local.h"
#include "db/trusted_date.h"
#include "store/cluster/walk.h"
#include "task/id_filter.h"
#include "task/repair/repair-private.h"

enum { GRACE_MS = 24 * 3600 * 1000, FILTER_BYTES = 64 << 20 };

static const char *const pass_names[] = {"content", NULL};

static const struct ph_repair_kind kinds[] = {
    {"content-orphaned", "no message refers to this content", "removes it"},
};

struct doubt {
    struct ph_uuid blob;
    bool is_named; /* the recheck found a message that refers to it */
};

struct sweep {
    struct ph_repair_run run;
    struct ph_id_filter filter;
    uint64_t oldest_us;   /* what was made since then is left alone */
    struct doubt *doubts; /* the sorted suspects being verified; NULL while the filter is filled */
    size_t doubt_count;
    int64_t message_token;
    uint8_t position[PH_BLOB_POSITION_MAX]; /* of the last blob */
    size_t position_len;
    bool is_portion_full;
};

/* Counts one row of TABLE and applies the rate limit. */
static int end_row(struct sweep *sweep, unsigned table, struct ph_error *err)
{
    sweep->run.counts->rows[table]++;
    sweep->run.walk.headway++;
    return ph_long_walk_pace(&sweep->run.walk, 1, err);
}

/* ---- Messages ---- */

static int compare_doubts(const void *a, const void *b)
{
    return memcmp(&((const struct doubt *)a)->blob, &((const struct doubt *)b)->blob, sizeof(struct ph_uuid));
}

static void note_named(struct sweep *sweep, const struct ph_blob_id *id)
{
    if (!id->has_uuid) {
        return; /* not one of ours */
    }
    if (sweep->doubts == NULL) {
        ph_id_filter_add(&sweep->filter, &id->uuid);
        return;
    }
    const struct doubt key = {.blob = id->uuid};
    struct doubt *doubt =
        bsearch(&key, sweep->doubts, sweep->doubt_count, sizeof *sweep->doubts, compare_doubts);
    if (doubt != NULL) {
        doubt->is_named = true;
    }
}

static int each_message(const struct ph_walk_content *row, void *ctx, struct ph_error *err)
{
    struct sweep *sweep = ctx;
    if (row->is_remnant && sweep->doubts == NULL && !sweep->run.options->is_dry_run) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_store_remnant_remove(&plan, row, sweep->oldest_us);
        const int result = ph_db_apply(sweep->run.options->db, &plan, err);
        if (result != PH_OK) {
            return result;
        }
    }
    note_named(sweep, &row->header);
    note_named(sweep, &row->body);
    /* Its partition may have more rows: a scan resumes from the previous message. */
    sweep->message_token = row->token == INT64_MIN ? row->token : row->token - 1;
    return end_row(sweep, PH_ORPHANS_MESSAGE_ROWS, err);
}

static int walk_messages(void *ctx, struct ph_error *err)
{
    struct sweep *sweep = ctx;
    return ph_store_imap_uid_content_walk(sweep->run.options->db, sweep->message_token, each_message, sweep,
                                          err);
}

static int scan_messages(struct sweep *sweep, struct ph_error *err)
{
    sweep->message_token = PH_WALK_START;
    return ph_long_walk_retry(&sweep->run.walk, walk_messages, err);
}

/* ---- Content ---- */

/* Require the minimum age by both the writer's clock and the store's clock. */
static bool is_old(const struct sweep *sweep, const struct ph_blob_seen *seen)
{
    return ph_uuid_unix_us(&seen->id) < sweep->oldest_us && seen->since_us < sweep->oldest_us;
}

static int each_blob(const struct ph_blob_seen *seen, void *ctx, struct ph_error *err)
{
    struct sweep *sweep = ctx;
    if (sweep->run.suspect_count == sweep->run.suspects_max) {
        sweep->is_portion_full = true;
        return ph_fail(err, PH_EDENIED, "the list of suspected orphans is full");
    }
    if (is_old(sweep, seen) && !ph_id_filter_may_have(&sweep->filter, &seen->id)) {
        const struct doubt suspect = {.blob = seen->id};
        ph_repair_add_suspect(&sweep->run, &suspect);
    }
    memcpy(sweep->position, seen->position.ptr, seen->position.len);
    sweep->position_len = seen->position.len;
    return end_row(sweep, PH_ORPHANS_BLOBS, err);
}

static int walk_blobs(void *ctx, struct ph_error *err)
{
    struct sweep *sweep = ctx;
    int result = ph_blob_walk(sweep->run.options->blobs, ph_bytes_of(sweep->position, sweep->position_len),
                              each_blob, sweep, err);
    if (sweep->is_portion_full) {
        *err = (struct ph_error){0};
        return PH_OK;
    }
    return result;
}

static int verify(struct ph_repair_run *run, void *suspects, size_t count, struct ph_error *err)
{
    struct sweep *sweep = (struct sweep *)run;
    qsort(suspects, count, sizeof *sweep->doubts, compare_doubts);
    sweep->doubts = suspects;
    sweep->doubt_count = count;
    int result = scan_messages(sweep, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        const struct doubt *doubt = &sweep->doubts[i];
        /* Both tables of a blob may have shown it. */
        bool is_repeated = i > 0 && ph_uuid_eq(&doubt->blob, &doubt[-1].blob);
        if (doubt->is_named || is_repeated) {
            continue;
        }
        const struct ph_repair_finding finding = {.is_repaired = !run->options->is_dry_run,
                                                  .blob = doubt->blob};
        result = run->options->is_dry_run ? PH_OK : ph_blob_discard(run->options->blobs, &doubt->blob, err);
        result = result == PH_OK ? ph_repair_report(run, &finding, err) : result;
    }
    return result;
}

/* ---- The scan ---- */

/* Loads the checkpoint. It is a position in the content store, not a token, so the driver does not manage it. */
static int resume(struct sweep *sweep, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_task_progress checkpoint = {0};
    bool exists = false;
    ph_arena_init(&arena, 512);
    int result = ph_long_walk_read_checkpoint(&sweep->run.walk, &arena, &checkpoint, &exists, err);
    if (exists && checkpoint.position.len <= sizeof sweep->position) {
        memcpy(sweep->position, checkpoint.position.ptr, checkpoint.position.len);
        sweep->position_len = checkpoint.position.len;
        sweep->run.walk.was_resumed = true;
    }
    ph_arena_fini(&arena);
    return result;
}

/* Scans content until the list of suspects is full or the content ends, verifies the suspects and saves a checkpoint. */
static int scan_portion(struct sweep *sweep, struct ph_error *err)
{
    sweep->is_portion_full = false;
    int result = ph_long_walk_retry(&sweep->run.walk, walk_blobs, err);
    result = result == PH_OK ? ph_repair_verify(&sweep->run, err) : result;
    const struct ph_bytes position = ph_bytes_of(sweep->position, sweep->position_len);
    return result == PH_OK ? ph_long_walk_write_checkpoint(&sweep->run.walk,
                                                           sweep->is_portion_full ? &position : NULL, err)
                           : result;
}

static int scan(struct ph_repair_run *run, struct ph_error *err)
{
    struct sweep *sweep = (struct sweep *)run;
    int result = resume(sweep, err);
    result = result == PH_OK ? scan_messages(sweep, err) : result;
    for (bool has_more = true; result == PH_OK && has_more; has_more = sweep->is_portion_full) {
        result = scan_portion(sweep, err);
    }
    return result;
}

static void init(struct ph_repair_run *run)
{
    struct sweep *sweep = (struct sweep *)run;
    const struct ph_repair_options *options = run->options;
    uint64_t grace_ms = options->content_age_ms == 0 ? GRACE_MS : options->content_age_ms;
    sweep->oldest_us = ph_trusted_us(options->db, ph_real_us(options->clock)) - grace_ms * 1000;
    ph_id_filter_init(&sweep->filter, options->filter_bytes == 0 ? FILTER_BYTES : options->filter_bytes);
}

static void fini(struct ph_repair_run *run)
{
    ph_id_filter_fini(&((struct sweep *)run)->filter);
}

const struct ph_repair ph_repair_orphans = {
    .name = "remove-orphaned-content",
    .scope = PH_REPAIR_OWN_CONTENT,
    .kinds = kinds,
    .members = PH_REPAIR_HAS_BLOB,
    .row_names = {"message_rows", "blobs"},
    .total_name = "contents",
    .repaired_name = "removed",
    .passes = pass_names,
    .recheck_ms = 120 * 1000,
    .has_fixed_recheck = true, /* a shorter delay could remove content that a copy in flight refers to */
    .suspects_max = 256 << 10,
    .suspect_bytes = sizeof(struct doubt),
    .state_bytes = sizeof(struct sweep),
    .init = init,
    .fini = fini,
    .scan = scan,
    .verify = verify,
};
