/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Both metadata tables, row by row, for the task that fills what old rows lack.
 *
 * Promised of the filling: only columns that are absent are written, and a row that was deleted meanwhile does not come
 * back. SQLite updates what is there. On Cassandra an update makes a row, so it has the time at which the row was made: any
 * deletion since is later and hides it. A column that was deleted needs a later time: see store/cluster/fill_time.h.
 */
#ifndef PH_STORE_METADATA_WALK_H
#define PH_STORE_METADATA_WALK_H

#include "base/arena.h"
#include "store/message/row.h"

enum ph_metadata_table { PH_METADATA_TRUTH, PH_METADATA_PROJECTION, PH_METADATA_TABLE_COUNT };

enum { PH_METADATA_POSITION_BYTES = 32 };

struct ph_metadata_row {
    struct ph_message_row row; /* envelope and bodystructure: whether they are there; not what they are */
    uint64_t written_us;       /* when it was made; of Cassandra */
    uint8_t position[PH_METADATA_POSITION_BYTES]; /* behind it a walk may go on; see is_first */
    unsigned position_len;
    double part;   /* how much of the table is behind it, from 0 to 1 */
    bool is_first; /* of what a walk can go on at: on Cassandra, of its partition */
};

/* EACH sees every row behind POSITION (empty: all), and may take its time; what it returns that is not PH_OK ends it. */
int ph_store_metadata_walk(struct ph_db *db, enum ph_metadata_table table, struct ph_bytes position,
                           int (*each)(const struct ph_metadata_row *row, void *ctx, struct ph_error *err),
                           void *ctx, struct ph_error *err) PH_MUST_USE;

/* Of FOUND's message in its mailbox: what FOUND lacks and FULL has, in both tables. */
void ph_store_metadata_fill(struct ph_plan *plan, const struct ph_metadata_row *found,
                            const struct ph_message_row *full);

/* Cassandra only: fills FOUND's row in TABLE alone, with the write timestamp AT_US. */
void ph_store_metadata_fill_at(struct ph_plan *plan, enum ph_metadata_table table,
                               const struct ph_metadata_row *found, const struct ph_message_row *full,
                               uint64_t at_us);
/* Replaces the preview in FOUND's row of TABLE, as promised of the filling. */
void ph_store_metadata_set_preview(struct ph_plan *plan, enum ph_metadata_table table,
                                   const struct ph_metadata_row *found, struct ph_bytes preview);
/* Reads the id of the oldest message on SQLite, and of any on Cassandra. PH_ENOTFOUND: there is none. */
int ph_store_metadata_first_id(struct ph_db *db, struct ph_uuid *out_id, struct ph_error *err) PH_MUST_USE;
/* Cassandra only: reads the row of TABLE that has the message, mailbox and UID of KEY. */
int ph_store_metadata_get(struct ph_db *db, enum ph_metadata_table table, const struct ph_message_row *key,
                          struct ph_metadata_row *out_row, bool *out_exists,
                          struct ph_error *err) PH_MUST_USE;

#endif
