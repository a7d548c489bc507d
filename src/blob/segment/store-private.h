/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of the segment store, for its own files.
 */
#ifndef PH_BLOB_SEGMENT_STORE_PRIVATE_H
#define PH_BLOB_SEGMENT_STORE_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/array.h"
#include "base/periodic.h"
#include "blob/blob-private.h"
#include "blob/format/codec.h"
#include "blob/segment/appender.h"
#include "blob/segment/store.h"
#include "db/erase.h"
#include "db/reserve.h"

/* Where the compactor writes. Its own: only the thread that compacts uses it. */
struct ph_compact_output {
    struct ph_segment_file *file; /* NULL: none yet */
    uint64_t end;
};

/* See blob/segment/damage.h. */
struct ph_damage_list {
    PH_ARRAY(struct ph_uuid) ids; /* ascending */
    uint64_t unlisted;
    uint64_t noted;
    bool is_unsaved;
    size_t next_verified; /* only the store's job uses it */
};

struct ph_segment_store {
    struct ph_blob_store base;
    struct ph_segment_options options; /* with the defaults filled in */
    char *directory;                   /* the options' texts */
    char *spool_directory;
    struct ph_db *db;
    struct ph_reserve *reserve; /* the database's; NULL: none */
    struct ph_segment_files *files;
    struct ph_codec *codec;
    struct ph_appender *appender;
    uint32_t newest_at_open; /* the highest number of a segment when the store was opened */
    uint64_t removed_lost;
    int witness; /* see blob/segment/rollback.h; -1: not open */
    atomic_uint_fast64_t compacted;

    atomic_uint holds;          /* while there are any, nothing is compacted */
    pthread_mutex_t compacting; /* held for one segment */
    struct ph_compact_output output;

    pthread_mutex_t lock; /* of the damage */
    struct ph_damage_list damage;

    /* The job that prepares, seals and compacts segments. */
    struct ph_periodic *job;
    atomic_bool is_care_wanted;
    atomic_bool is_space_wanted; /* the disk has become full: ends a pause */
    /* The job's own. The errors are those of the last attempts, so that a lasting one is logged once. */
    struct ph_error care_error;
    struct ph_error compact_error;
    bool was_full;
    uint64_t compact_due_us; /* 0: the job has not run yet */
    uint64_t scanned_us;     /* for missing segments */
    uint32_t settled;
    uint32_t settling;
    uint64_t settling_since_us;
};

/* ---- segment_store.c ---- */

/* Wakes the thread for ph_appender_care. CTX: the store. */
void ph_segment_wants_care(void *ctx);
/* For the job: sleeps until UNTIL_US or until the store closes, and calls ph_appender_care when that is wanted. */
void ph_segment_pause(struct ph_segment_store *store, uint64_t until_us);

/* ---- segment_put.c ---- */

int ph_segment_put(struct ph_blob_store *base, struct ph_plan *plan, struct ph_blob_item *items,
                   unsigned count, struct ph_error *err) PH_MUST_USE;

/* ---- segment_get.c ---- */

/* PLACE as a reader has it. */
void ph_segment_note(const struct ph_uuid *id, const struct ph_blob_place *place,
                     struct ph_blob_note *out_note);
int ph_segment_open_blob(struct ph_blob_store *base, struct ph_blob_reader *reader,
                         struct ph_error *err) PH_MUST_USE;
int ph_segment_open_blobs(struct ph_blob_store *base, struct ph_blob_reader *const *readers, unsigned count,
                          struct ph_error *err) PH_MUST_USE;
int ph_segment_read_blob(struct ph_blob_store *base, struct ph_blob_reader *reader, size_t len,
                         struct ph_buf *out, struct ph_error *err) PH_MUST_USE;

/* Reads all of the record at PLACE, ID's, and checks it, without decompressing. PH_ECORRUPT. */
int ph_segment_verify(struct ph_segment_store *store, struct ph_segment_file *file, const struct ph_uuid *id,
                      const struct ph_blob_place *place, struct ph_error *err) PH_MUST_USE;

int ph_segment_look_blob(struct ph_blob_store *base, struct ph_blob_reader *reader,
                         struct ph_error *err) PH_MUST_USE;

/* ---- damage.c ---- */

/* Lists ID, unless SEGMENT is known to be missing or truncated. */
void ph_segment_damage_note_at(struct ph_segment_store *store, const struct ph_uuid *id, uint32_t segment);
void ph_segment_damage_forget(struct ph_segment_store *store, const struct ph_uuid *id);
/* For the job: removes the blobs that were deleted, and verifies some of the others again. */
void ph_segment_damage_review(struct ph_segment_store *store);
/* A list that cannot be loaded is empty until the next scrub. One that cannot be saved is saved by a later call. */
void ph_segment_damage_load(struct ph_segment_store *store);
void ph_segment_damage_save(struct ph_segment_store *store);

/* ---- erase.c ---- */

/* Closes segment NUMBER for deliveries, waits for the writes in flight, and seals it. */
int ph_segment_seal_active(struct ph_segment_store *store, uint32_t number, const struct ph_erase_pace *pace,
                           struct ph_error *err) PH_MUST_USE;

/* ---- segment_recovery.c ---- */

/* Brings database and files together after whatever ended the last run, and gives the appender what to go on with. */
int ph_segment_recover(struct ph_segment_store *store, struct ph_error *err) PH_MUST_USE;

/* ---- segment_away.c ---- */

/* Is the file of ROW there, with all that must be in it? *OUT_LACK says what is wrong with it, NULL: nothing. The
 * caller releases *OUT_FILE. PH_EINVALID: its format is above ours. */
int ph_segment_look(struct ph_segment_store *store, const struct ph_segment_row *row,
                    struct ph_segment_file **out_file, uint64_t *out_size, const char **out_lack,
                    struct ph_error *err) PH_MUST_USE;
/* Logs that, and has nothing more done with it. */
int ph_segment_put_away(struct ph_segment_store *store, const struct ph_segment_row *row, uint64_t size,
                        const char *lack, struct ph_error *err) PH_MUST_USE;
/* Which of those that nobody appends to have gone, and which are back? */
int ph_segment_look_for_away(struct ph_segment_store *store, struct ph_error *err) PH_MUST_USE;

/* ---- segment_compactor.c ---- */

/* Compacts what PERCENT asks for among the segments up to SEGMENT_MAX, with the rate limited or not. */
int ph_segment_compact(struct ph_segment_store *store, unsigned percent, uint32_t segment_max,
                       bool is_limited, struct ph_error *err) PH_MUST_USE;
/* Compacts segment NUMBER, to which deliveries no longer write, at PACE. Does nothing if it is gone or away. *OUT_WAS_HELD: a
 * backup may have prevented or interrupted it. */
int ph_segment_drain(struct ph_segment_store *store, uint32_t number, const struct ph_erase_pace *pace,
                     bool *out_was_held, struct ph_error *err) PH_MUST_USE;
/* Frees space on a full disk: compacts every segment with garbage, including those that are still being written,
 * until space is ample. PH_EFULL: the live content of no such segment fits into the reserve. */
int ph_segment_reclaim(struct ph_segment_store *store, struct ph_error *err) PH_MUST_USE;
/* Opens an output segment with room for LENGTH bytes. The caller holds `compacting`. */
int ph_segment_prepare_output(struct ph_segment_store *store, uint64_t length,
                              struct ph_error *err) PH_MUST_USE;
/* Removes the file of a segment to which nothing points any more, then its row. */
int ph_segment_bury(struct ph_segment_store *store, uint32_t number, struct ph_error *err) PH_MUST_USE;

#endif
