/* SPDX-License-Identifier: Apache-2.0 */
#include "task/denormalize.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/cluster.h"
#include "mailbox/message/summary.h"
#include "store/cluster/fill_time.h"
#include "store/message/metadata_walk.h"
#include "task/long_walk.h"

static const char *const table_names[PH_METADATA_TABLE_COUNT] = {
    [PH_METADATA_TRUTH] = "imapUidTable",
    [PH_METADATA_PROJECTION] = "messageIdTable",
};

struct denormalizing {
    const struct ph_denormalize_options *options;
    struct ph_denormalize_counts *counts;
    struct ph_db *db;
    enum ph_metadata_table table;
    uint8_t position[PH_METADATA_POSITION_BYTES]; /* behind it the next attempt begins */
    unsigned position_len;
    struct ph_metadata_row last; /* the row before */
    struct ph_summary summary;
    struct ph_arena arena;
    struct ph_long_walk walk; /* its pass is the table */
};

/* ---- Progress ---- */

static int tell(void *ctx, struct ph_error *err)
{
    (void)err;
    const struct denormalizing *d = ctx;
    return d->options->went_on == NULL ? PH_OK : d->options->went_on(d->counts, d->options->ctx);
}

static int save(struct denormalizing *d, struct ph_error *err)
{
    const struct ph_bytes position = ph_bytes_of(d->position, d->position_len);
    d->walk.saved_ms = ph_mono_ms(d->options->clock);
    d->walk.pass = d->table;
    return ph_long_walk_write_checkpoint(&d->walk, d->table < PH_METADATA_TABLE_COUNT ? &position : NULL,
                                         err);
}

static int find_place(struct denormalizing *d, struct ph_error *err)
{
    struct ph_task_progress progress = {0};
    bool exists = false;
    const int result = ph_long_walk_read_checkpoint(&d->walk, &d->arena, &progress, &exists, err);
    if (exists && progress.position.len <= sizeof d->position) {
        for (int i = 0; i < PH_METADATA_TABLE_COUNT; i++) {
            if (ph_bytes_eq(progress.state, ph_bytes_str(table_names[i]))) {
                d->table = (enum ph_metadata_table)i;
                d->position_len = (unsigned)progress.position.len;
                memcpy(d->position, progress.position.ptr, progress.position.len);
                d->counts->was_resumed = true;
            }
        }
    }
    return result;
}

/* ---- One row ---- */

static bool is_incomplete(const struct ph_message_row *row)
{
    return !ph_message_row_is_complete(row) || row->envelope.ptr == NULL || row->bodystructure.ptr == NULL;
}

/* Completes a primary row from its listing row, which is the only other copy where there is no messageV3. Returns PH_ENOTFOUND
 * only if the message was deleted. */
static int complete_from_listing(struct denormalizing *d, struct ph_message_row *row, struct ph_error *err)
{
    struct ph_metadata_row listed;
    struct ph_metadata_row primary;
    bool is_listed;
    bool exists = false;
    int result = ph_store_metadata_get(d->db, PH_METADATA_PROJECTION, row, &listed, &is_listed, err);
    result = result == PH_OK ? ph_store_metadata_get(d->db, PH_METADATA_TRUTH, row, &primary, &exists, err)
                             : result;
    if (result != PH_OK || !exists) {
        return result != PH_OK ? result : ph_fail(err, PH_ENOTFOUND, "the message was deleted");
    }
    if (is_listed) {
        ph_message_row_merge(row, &listed.row);
    }
    return ph_message_row_is_complete(row)
               ? PH_OK
               : ph_fail(err, PH_ECORRUPT,
                         "no table has the date, the sizes and the content ids of the message");
}

static int complete(struct denormalizing *d, const struct ph_metadata_row *found,
                    struct ph_message_row *out_full, struct ph_error *err)
{
    struct ph_bytes envelope = {NULL, 0};
    struct ph_bytes structure = {NULL, 0};
    *out_full = found->row;
    int result = ph_message_places_complete(d->options->mailboxes, out_full, err);
    if (result == PH_ENOTFOUND && d->table == PH_METADATA_TRUTH && !ph_db_traits(d->db)->is_local) {
        result = complete_from_listing(d, out_full, err);
    }
    if (result == PH_OK && (out_full->envelope.ptr == NULL || out_full->bodystructure.ptr == NULL)) {
        result = ph_message_summary(d->options->mailboxes, out_full, out_full->bodystructure.ptr == NULL,
                                    &d->summary, &envelope, &structure, err);
        out_full->envelope = ph_summary_column(envelope);
        out_full->bodystructure = ph_summary_column(structure);
    }
    return result;
}

/* Reads FOUND back, and repeats the write with later timestamps while tombstones hide it. PH_ENOTFOUND: the row was deleted. */
static int verify(struct denormalizing *d, const struct ph_metadata_row *found,
                  const struct ph_message_row *full, bool *out_is_filled, struct ph_error *err)
{
    for (unsigned attempt = 1;; attempt++) {
        const uint64_t at_us = ph_fill_time_us(attempt, found->written_us, ph_db_message_time_us(d->db));
        struct ph_metadata_row stored;
        bool exists;
        int result = ph_store_metadata_get(d->db, d->table, &found->row, &stored, &exists, err);
        if (result != PH_OK || !exists) {
            return result != PH_OK ? result : ph_fail(err, PH_ENOTFOUND, "the message was deleted");
        }
        *out_is_filled = !is_incomplete(&stored.row);
        if (*out_is_filled || attempt == PH_FILL_ATTEMPTS) {
            return PH_OK;
        }
        struct ph_plan plan;
        ph_plan_init(&plan, &d->arena);
        ph_store_metadata_fill_at(&plan, d->table, &stored, full, at_us);
        result = ph_db_apply(d->db, &plan, err);
        if (result != PH_OK) {
            return result;
        }
    }
}

static int write_columns(struct denormalizing *d, const struct ph_metadata_row *found,
                         const struct ph_message_row *full, struct ph_error *err)
{
    struct ph_plan plan;
    ph_arena_reset(&d->arena);
    ph_plan_init(&plan, &d->arena);
    ph_store_metadata_fill(&plan, found, full);
    if (plan.count == 0) {
        return PH_OK;
    }
    bool is_filled = true;
    int result = ph_db_apply(d->db, &plan, err);
    if (result == PH_OK && !ph_db_traits(d->db)->is_local) {
        result = verify(d, found, full, &is_filled, err);
    }
    d->counts->filled += result == PH_OK && is_filled ? 1 : 0;
    return result;
}

static int fill(struct denormalizing *d, const struct ph_metadata_row *found, struct ph_error *err)
{
    struct ph_message_row full;
    struct ph_error why = {0};
    if (d->options->is_dry_run) {
        d->counts->incomplete++;
        return PH_OK;
    }
    int result = complete(d, found, &full, &why);
    result = result == PH_OK ? write_columns(d, found, &full, &why) : result;
    if (result == PH_ENOTFOUND) {
        return PH_OK; /* deleted meanwhile */
    }
    if (result == PH_ECORRUPT) {
        d->counts->unreadable++;
        result = d->options->unreadable == NULL
                     ? PH_OK
                     : d->options->unreadable(&found->row.mailbox_id, &found->row.message_id, &why,
                                              d->options->ctx);
    }
    if (result != PH_OK) {
        *err = why;
    } else {
        d->counts->incomplete++; /* not before: it is met again behind trouble */
    }
    return result;
}

static int each_row(const struct ph_metadata_row *row, void *ctx, struct ph_error *err)
{
    struct denormalizing *d = ctx;
    int result = PH_OK;
    /* Everything before a first row is done, and may be passed over next time. */
    if (row->is_first && d->last.position_len > 0) {
        memcpy(d->position, d->last.position, d->last.position_len);
        d->position_len = d->last.position_len;
        if (ph_long_walk_wants_save(&d->walk)) {
            result = save(d, err);
        }
    }
    d->last = *row;
    d->counts->rows++;
    d->counts->part = ((double)d->table + row->part) / (double)PH_METADATA_TABLE_COUNT;
    if (result == PH_OK && is_incomplete(&row->row)) {
        result = fill(d, row, err);
    }
    d->walk.headway = d->counts->filled;
    return result == PH_OK ? ph_long_walk_pace(&d->walk, 1, err) : result;
}

/* ---- The tables ---- */

/* Reads the current table from the last position. */
static int run_table(void *ctx, struct ph_error *err)
{
    struct denormalizing *d = ctx;
    d->last = (struct ph_metadata_row){.position_len = 0};
    return ph_store_metadata_walk(d->db, d->table, ph_bytes_of(d->position, d->position_len), each_row, d,
                                  err);
}

int ph_denormalize_run(const struct ph_denormalize_options *options, struct ph_denormalize_counts *out_counts,
                       struct ph_error *err)
{
    *out_counts = (struct ph_denormalize_counts){0};
    struct denormalizing *d = ph_zalloc(sizeof *d);
    d->options = options;
    d->counts = out_counts;
    d->db = ph_mailboxes_db(options->mailboxes);
    const uint64_t now_ms = ph_mono_ms(options->clock);
    d->walk = (struct ph_long_walk){.clock = options->clock,
                                    .rows_per_second = options->rows_per_second,
                                    .tell = tell,
                                    .ctx = d,
                                    .db = d->db,
                                    .task = "denormalize-metadata",
                                    .passes = table_names,
                                    .is_dry_run = options->is_dry_run,
                                    .starts_anew = options->starts_anew,
                                    .save_ms = options->save_ms,
                                    .told_ms = now_ms,
                                    .saved_ms = now_ms};
    ph_summary_init(&d->summary);
    ph_arena_init(&d->arena, 16U << 10);
    int result = find_place(d, err);
    while (result == PH_OK && d->table < PH_METADATA_TABLE_COUNT) {
        result = ph_long_walk_retry(&d->walk, run_table, err);
        if (result == PH_OK) {
            d->table++;
            d->position_len = 0;
            result = save(d, err);
        }
    }
    if (result != PH_OK && d->table < PH_METADATA_TABLE_COUNT) {
        struct ph_error ignored;
        (void)save(d, &ignored); /* the next run finds it; if not, it has more to read */
    }
    ph_arena_fini(&d->arena);
    ph_summary_fini(&d->summary);
    free(d);
    return result;
}
