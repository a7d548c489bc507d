/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Unnamed records: intact records in a segment whose id has no row in the database. Most belong to deleted or refused mail. When the
 * database has lost commits, they are also the only copy of acknowledged mail, and are saved for the administrator.
 *
 * Saved records are in DATA_DIRECTORY/lost/NNNNNNNN/, one directory per segment and one uncompressed file per record: OFFSET-ID.eml for a
 * whole message, .header and .body for a message in two parts. The directory is the lasting report of the loss. Only the
 * administrator removes it. An encrypted record is saved as it is stored, with the further suffix .encrypted, so saving needs no key.
 *
 * Without evidence of a loss, the newest unnamed records are saved in the same way in DATA_DIRECTORY/unconfirmed/, which reports nothing.
 *
 * Threads: any. Every call blocks on the disk.
 */
#ifndef PH_BLOB_SEGMENT_UNNAMED_H
#define PH_BLOB_SEGMENT_UNNAMED_H

#include "blob/blob.h"

struct ph_segment_unnamed {
    uint64_t records;
    uint64_t bytes;     /* that they take in the segment */
    uint64_t shortest;  /* bytes of the shortest; 0: there is none */
    uint64_t end;       /* offset after the last */
    uint64_t first_us;  /* when the first was written, in Unix time */
    uint64_t newest_us; /* when the newest was written, in Unix time */
};

/* Counts the unnamed records of segment NUMBER from offset FROM. With IS_SAVING it also saves them, durably. A missing file has none. */
int ph_segment_unnamed_scan(struct ph_blob_store *store, uint32_t number, uint64_t from, bool is_saving,
                            struct ph_segment_unnamed *out_unnamed, struct ph_error *err) PH_MUST_USE;

/* The same, but saves them in unconfirmed/. */
int ph_segment_unnamed_keep(struct ph_blob_store *store, uint32_t number, uint64_t from,
                            struct ph_segment_unnamed *out_unnamed, struct ph_error *err) PH_MUST_USE;

/* Creates the directory for segment NUMBER, durably, without saving records. */
int ph_segment_unnamed_flag(struct ph_blob_store *store, uint32_t number, struct ph_error *err) PH_MUST_USE;

/* Lists the segments that have such a directory, in ascending order. The caller frees *OUT_NUMBERS. */
int ph_segment_unnamed_list(struct ph_blob_store *store, uint32_t **out_numbers, size_t *out_count,
                            struct ph_error *err) PH_MUST_USE;

/* Records a doubt about the store (base/evidence.h) while there is such a directory, and ends it when there is none. */
void ph_segment_unnamed_doubt(struct ph_blob_store *store);

/* Counts the files in the directory for segment NUMBER. */
uint64_t ph_segment_unnamed_saved(struct ph_blob_store *store, uint32_t number);

#endif
