/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects a database that has lost its newest commits: a write-ahead log that was removed or not checkpointed, or a database file that
 * was replaced by an older copy. Such a database is consistent in itself, but the segments hold records after its last row.
 *
 * A crash, a refused delivery and a restored backup also leave such records, so the records alone prove nothing. A rollback is
 * assumed only on one of three kinds of evidence:
 *  - The witness. DATA_DIRECTORY/segment-mark holds the newest segment's verified mark and size, as they were committed. Only an
 *    open lowers the size, and it then rewrites the witness. A database with lower values has therefore gone back in time. The witness may
 *    lag after a power failure, or be missing, and backups do not contain it.
 *  - The history. It names a message as stored that has no row and is newer than a record beyond the segment's recorded size. The
 *    commit of that message would have recorded a size that covers the record. This needs no witness, so it also covers stores of earlier
 *    versions. The history is written only after a commit, and a backup copies it before the database.
 *  - The option is_older. The witness and the history cover only mail and can lag, so both can miss a loss that the caller knows of,
 *    for example from damage to the write-ahead log.
 *
 * A power failure can take the first two, and a log that was cut off looks like an interrupted commit. So without evidence the records
 * are saved too, but as unconfirmed, and nothing else changes.
 */
#ifndef PH_BLOB_SEGMENT_ROLLBACK_H
#define PH_BLOB_SEGMENT_ROLLBACK_H

#include "blob/segment/rows.h"

struct ph_segment_store;

/* Where the rows of an active segment end. */
struct ph_segment_end {
    uint32_t number;
    uint64_t size; /* as its row records it */
    uint64_t
        verified; /* the same; deliveries commit in any order, so a lost record may be anywhere after it */
    uint64_t *end;
};

/* Runs while the store opens, before anything is truncated. After a rollback it skips numbers (db/restored.h), saves the unnamed records of each of ENDS
 * (blob/segment/unnamed.h), advances the end past them, and flags the segment files that are newer than all of LIST. */
int ph_segment_rollback_recover(struct ph_segment_store *store, const struct ph_segment_list *list,
                                const struct ph_segment_end *ends, size_t count,
                                struct ph_error *err) PH_MUST_USE;

/* Reports whether the witness in DATA_DIRECTORY is newer than the database that has the segments LIST. */
bool ph_segment_rollback_is_witnessed(const char *data_directory, const struct ph_segment_list *list);

/* Opens the witness, and updates it from the database, while the appender commits nothing. A failure only weakens detection, and is ignored. */
void ph_segment_rollback_note(struct ph_segment_store *store);
/* Updates it for the appender's option `committed`. CTX is the store. */
void ph_segment_rollback_committed(void *ctx, const struct ph_segment_row *row);

#endif
