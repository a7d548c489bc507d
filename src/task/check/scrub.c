/* SPDX-License-Identifier: Apache-2.0 */
/* The position is a row of taskprogress. A failure to read or write it only repeats work, so a scrub also runs on a full disk. */
#include "task/check/scrub.h"

#include <stdio.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/pace.h"
#include "base/thread.h"
#include "blob/segment/damage.h"
#include "db/statement_ids.h"
#include "store/task_progress.h"
#include "task/check/check-private.h"

enum { SAVE_MS = 10000 };
static const int64_t DAY_MS = INT64_C(86400000);

#define ROW_NAME PH_BYTES("content scrub")

struct position {
    bool is_unfinished;
    struct ph_uuid after;
    uint64_t started_ms;
    uint64_t unlisted; /* of struct ph_segment_damage, at the start */
};

/* ---- The saved position ---- */

static struct position load(struct ph_db *db)
{
    struct position position = {0};
    struct ph_task_progress row;
    PH_LOCAL_ARENA(arena);
    if (ph_store_task_progress_get(db, ROW_NAME, &arena, &row, &(struct ph_error){0}) == PH_OK) {
        const size_t space = ph_bytes_find(row.state, ' ');
        position.is_unfinished = row.position.len == sizeof position.after;
        if (position.is_unfinished) {
            memcpy(&position.after, row.position.ptr, sizeof position.after);
        }
        (void)!ph_bytes_to_u64(ph_bytes_first(row.state, space), &position.started_ms);
        (void)!ph_bytes_to_u64(ph_bytes_from(ph_bytes_from(row.state, space), 1), &position.unlisted);
    }
    return position;
}

static void save(struct ph_db *db, const struct position *position)
{
    char state[48];
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    (void)snprintf(state, sizeof state, "%llu %llu", (unsigned long long)position->started_ms,
                   (unsigned long long)position->unlisted);
    const struct ph_task_progress row = {
        ph_bytes_of(&position->after, position->is_unfinished ? sizeof position->after : 0),
        ph_bytes_str(state)};
    ph_plan_init(&plan, &arena);
    ph_store_task_progress_put(&plan, ROW_NAME, &row, (int64_t)position->started_ms);
    (void)!ph_db_apply(db, &plan, &(struct ph_error){0});
}

/* ---- Reading ---- */

static int verify(struct ph_check *check, const struct ph_uuid *id, struct ph_pace *pace)
{
    struct ph_segment_look seen;
    struct ph_error reason = {0};
    const int result = ph_segment_store_verify(check->options->blobs, id, true, &seen, &reason);
    check->counts->octets += seen.octets;
    ph_pace_sleep(pace, seen.octets);
    return result == PH_OK || result == PH_ENOTFOUND || result == PH_ECORRUPT
               ? PH_OK
               : ph_fail(check->err, result, "%s", reason.text);
}

static int read_rest(const struct ph_check_options *options, struct position *position,
                     struct ph_check_counts *counts, struct ph_error *err)
{
    static const struct ph_check_pass blobs = {
        .page = PH_STMT_CHECK_BLOB_PAGE, .key_count = 1, .columns = "u"};
    struct ph_check check = {
        .options = options, .counts = counts, .err = err, .rested_us = ph_mono_us(&ph_clock_system)};
    struct ph_pace pace = {.per_second = options->bytes_per_second, .pause_min_us = PH_PACE_SLICE_US};
    PH_LOCAL_HEAP struct ph_check_row *rows = ph_alloc(PH_CHECK_PAGE_ROWS * sizeof *rows);
    uint64_t save_due_us = ph_after_ms(SAVE_MS);
    size_t count = PH_CHECK_PAGE_ROWS;
    /* If this fails, the blobs of a missing segment are listed one by one. */
    (void)!ph_segment_store_look_for_away(options->blobs, &(struct ph_error){0});
    int result = PH_OK;
    while (result == PH_OK && count == PH_CHECK_PAGE_ROWS) {
        const struct ph_value key = ph_uuid_value(&position->after);
        result = ph_check_page(&check, &blobs, &key, PH_CHECK_PAGE_ROWS, NULL, rows, &count, err);
        for (size_t i = 0; result == PH_OK && i < count; i++) {
            result = verify(&check, &rows[i].cells[0].uuid, &pace);
            if (result == PH_OK) {
                position->after = rows[i].cells[0].uuid;
                result = ph_check_went_on(&check);
            }
            if (position->is_unfinished && ph_now_us() >= save_due_us) {
                save(options->db, position);
                save_due_us = ph_after_ms(SAVE_MS);
            }
        }
    }
    return result;
}

uint64_t ph_check_unlisted(const struct ph_check_options *options)
{
    struct ph_segment_damage damage;
    return ph_segment_damage_get(options->blobs, &damage, &(struct ph_error){0}) == PH_OK ? damage.unlisted
                                                                                          : 0;
}

int ph_scrub_read(const struct ph_check_options *options, struct ph_uuid *after,
                  struct ph_check_counts *counts, struct ph_error *err)
{
    struct position position = {.after = *after};
    const uint64_t unlisted = ph_uuid_eq(after, &(struct ph_uuid){0}) ? ph_check_unlisted(options) : 0;
    const int result = read_rest(options, &position, counts, err);
    if (result == PH_OK) {
        ph_segment_damage_confirm(options->blobs, unlisted);
    }
    *after = position.after;
    return result;
}

int ph_scrub_continue(const struct ph_check_options *options, int64_t now_ms, struct ph_check_counts *counts,
                      struct ph_error *err)
{
    struct position position = load(options->db);
    if (!position.is_unfinished) {
        position = (struct position){
            .is_unfinished = true, .started_ms = (uint64_t)now_ms, .unlisted = ph_check_unlisted(options)};
    }
    const int result = read_rest(options, &position, counts, err);
    save(options->db, &position);
    if (result == PH_OK) {
        ph_segment_damage_confirm(options->blobs, position.unlisted);
    }
    return result;
}

void ph_scrub_finish(const struct ph_check_options *options)
{
    struct position position = load(options->db);
    position.is_unfinished = false;
    save(options->db, &position);
}

bool ph_scrub_is_due(struct ph_db *db, int64_t now_ms, unsigned days)
{
    const struct position position = load(db);
    /* A start in the future makes the difference wrap around, so it does not count. */
    return position.is_unfinished || (uint64_t)now_ms - position.started_ms >= (uint64_t)(days * DAY_MS);
}
