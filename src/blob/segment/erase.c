/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The segments are chosen once, at the start, so that an erasure ends although users keep deleting. Compaction copies only live
 * records, so what was dead at the start reaches no other segment.
 */
#include "blob/segment/erase.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/local.h"
#include "blob/format/record.h"
#include "blob/segment/store-private.h"
#include "db/statement_ids.h"

enum { SEAL_TRIES_WITHOUT_PAUSE = 2 };

static uint64_t dead_bytes(const struct ph_segment_row *row)
{
    const uint64_t used = row->live + PH_SEGMENT_HEADER_BYTES;
    return row->size > used ? row->size - used : 0;
}

/* Any commit syncs the open segments and records their sizes. No segment has the number 0. */
static int commit(struct ph_segment_store *store, struct ph_error *err)
{
    return ph_segment_apply_one(store->db, err, PH_STMT_SEGMENT_DELETE, ph_i64(0));
}

int ph_segment_seal_active(struct ph_segment_store *store, uint32_t number, const struct ph_erase_pace *pace,
                           struct ph_error *err)
{
    struct ph_loan loan = {.reserve = store->reserve, .limit = PH_LOAN_MOST};
    int result;
    do {
        result = ph_appender_retire(store->appender, number, err);
    } while (ph_loan_retry(&loan, result));
    ph_loan_end(&loan);
    struct ph_segment_row row = {.number = result == PH_OK ? number : 0, .state = PH_SEGMENT_ACTIVE};
    for (unsigned tries = 0; result == PH_OK && row.state == PH_SEGMENT_ACTIVE; tries++) {
        result =
            tries < SEAL_TRIES_WITHOUT_PAUSE ? PH_OK : pace->wait(pace->ctx, "deliveries in flight", err);
        result = result == PH_OK ? commit(store, err) : result;
        result = result == PH_OK ? ph_appender_care(store->appender, err) : result;
        result = result == PH_OK ? ph_segment_get(store->db, number, &row, err) : result;
    }
    return result == PH_ENOTFOUND && row.number == number ? PH_OK : result; /* the compactor was faster */
}

/* Returns the size and the age of a segment's file; 0 and UINT64_MAX if it cannot be opened. */
static uint64_t stat_segment(struct ph_segment_store *store, uint32_t number, uint64_t *out_age_ms)
{
    struct ph_segment_file *file = NULL;
    struct stat info = {0};
    *out_age_ms = UINT64_MAX;
    if (ph_segment_hold(store->files, number, &file, &(struct ph_error){0}) == PH_OK &&
        fstat(file->fd, &info) == 0) {
        const int64_t changed_ms = (info.st_mtim.tv_sec * 1000) + (info.st_mtim.tv_nsec / 1000000);
        *out_age_ms = (uint64_t)llabs((int64_t)(ph_real_us(store->options.clock) / 1000) - changed_ms);
    }
    ph_segment_release(store->files, &file);
    return (uint64_t)info.st_size;
}

/* A plan whose content is in a segment fails temporarily once that segment is being drained. */
static int wait_until_settled(struct ph_segment_store *store, uint32_t number,
                              const struct ph_segment_erasure *erasure, struct ph_error *err)
{
    uint64_t age_ms = 0;
    while (stat_segment(store, number, &age_ms) > 0 && age_ms < erasure->settle_ms) {
        PH_TRY(erasure->pace->wait(erasure->pace->ctx, "deliveries in flight", err));
    }
    return PH_OK;
}

static int drain(struct ph_segment_store *store, const struct ph_segment_row *row,
                 const struct ph_segment_erasure *erasure, struct ph_error *err)
{
    const struct ph_erase_pace *pace = erasure->pace;
    PH_TRY(row->state == PH_SEGMENT_ACTIVE ? ph_segment_seal_active(store, row->number, pace, err) : PH_OK);
    if (row->state != PH_SEGMENT_OUTPUT) {
        PH_TRY(wait_until_settled(store, row->number, erasure, err));
    }
    for (bool was_held = true; was_held;) {
        PH_TRY(ph_segment_drain(store, row->number, pace, &was_held, err));
        PH_TRY(was_held ? pace->wait(pace->ctx, "a backup", err) : PH_OK);
    }
    return PH_OK;
}

static const char *reason_for(const struct ph_segment_row *row)
{
    return row->state == PH_SEGMENT_AWAY
               ? "it is missing or truncated: bring it back, or delete the messages that `posthouse check` lists"
               : "it has damaged mail: delete the messages that `posthouse check --full` lists";
}

static int erase_segment(struct ph_segment_store *store, const struct ph_segment_row *chosen,
                         struct ph_segment_erasure *erasure, struct ph_error *err)
{
    if (!erasure->is_dry_run) {
        struct ph_segment_row row;
        struct ph_error cause = {0};
        int result = drain(store, chosen, erasure, &cause);
        if (result != PH_OK) {
            return result == PH_EFULL ? erasure->on_left(erasure->ctx, chosen->number, cause.text, err)
                                      : ph_fail(err, result, "%s", cause.text);
        }
        result = ph_segment_get(store->db, chosen->number, &row, &cause);
        if (result != PH_ENOTFOUND) {
            return result == PH_OK ? erasure->on_left(erasure->ctx, chosen->number, reason_for(&row), err)
                                   : ph_fail(err, result, "%s", cause.text);
        }
    }
    erasure->segments++;
    erasure->dead_bytes += dead_bytes(chosen);
    erasure->live_bytes += chosen->live;
    return PH_OK;
}

/* Extends the size in ROW to the end of the file if something was written there: by the compactor, which records no size, or by a
 * write that failed. */
static void include_tail(struct ph_segment_store *store, struct ph_segment_row *row)
{
    struct ph_segment_file *file = NULL;
    struct ph_error ignored = {0};
    uint8_t tail[PH_RECORD_ALIGN] = {0};
    size_t len = 0;
    if (ph_segment_hold(store->files, row->number, &file, &ignored) == PH_OK &&
        ph_segment_read_some(file, row->size, tail, sizeof tail, &len, &ignored) == PH_OK &&
        (row->state == PH_SEGMENT_OUTPUT || !ph_record_is_unwritten(ph_bytes_of(tail, sizeof tail)))) {
        (void)!ph_segment_size(file, &row->size, &ignored);
    }
    ph_segment_release(store->files, &file);
}

/* A file without a row may be the only copy of mail (rollback.h), so it is reported and kept. */
static int report_unknown(struct ph_segment_store *store, const struct ph_segment_erasure *erasure,
                          struct ph_error *err)
{
    PH_LOCAL_HEAP uint32_t *numbers = NULL;
    size_t count = 0;
    PH_TRY(ph_segment_files_list(store->files, &numbers, &count, err));
    for (size_t i = 0; i < count; i++) {
        struct ph_segment_row row;
        uint64_t age_ms = 0;
        /* A new file gets its row before its content, and an old one loses its row last. */
        const bool has_content = stat_segment(store, numbers[i], &age_ms) > PH_SEGMENT_HEADER_BYTES;
        if (has_content &&
            ph_segment_get(store->db, numbers[i], &row, &(struct ph_error){0}) == PH_ENOTFOUND &&
            stat_segment(store, numbers[i], &age_ms) > 0) {
            PH_TRY(erasure->on_left(
                erasure->ctx, numbers[i],
                "the database does not know it: run `posthouse check`, then remove the file", err));
        }
    }
    return PH_OK;
}

/* The compactor's output comes first, because it must not receive more records. The others follow by cost, which frees space
 * soonest, and the segments that deliveries write come last. */
static int compare_urgency(const void *a, const void *b)
{
    const struct ph_segment_row *one = a;
    const struct ph_segment_row *other = b;
    const int rank = (one->state == PH_SEGMENT_ACTIVE) - (one->state == PH_SEGMENT_OUTPUT) -
                     (other->state == PH_SEGMENT_ACTIVE) + (other->state == PH_SEGMENT_OUTPUT);
    return rank != 0 ? rank : (one->live > other->live) - (one->live < other->live);
}

int ph_segment_store_erase(struct ph_blob_store *store, struct ph_segment_erasure *erasure,
                           struct ph_error *err)
{
    struct ph_segment_store *segments = (struct ph_segment_store *)store;
    struct ph_segment_list list = {0};
    PH_LOCAL_ARENA(arena);
    PH_TRY(erasure->is_dry_run ? PH_OK : commit(segments, err));
    PH_TRY(ph_segment_list(segments->db, &arena, &list, err));
    for (size_t i = 0; i < list.count; i++) {
        include_tail(segments, &list.rows[i]);
    }
    if (list.count > 0) {
        qsort(list.rows, list.count, sizeof *list.rows, compare_urgency);
    }
    for (size_t i = 0; i < list.count; i++) {
        PH_TRY(dead_bytes(&list.rows[i]) > 0 ? erase_segment(segments, &list.rows[i], erasure, err) : PH_OK);
    }
    return report_unknown(segments, erasure, err);
}
