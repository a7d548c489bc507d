/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Derives the rows of a salvaged database (db/sqlite/salvage.h) from the segment files. Deleted content gets rows too, and references
 * are not counted, so the store may afterwards only be read.
 *
 * Threads: one, before the segment store is opened. Blocking.
 */
#ifndef PH_BLOB_SEGMENT_REINDEX_H
#define PH_BLOB_SEGMENT_REINDEX_H

#include "db/db.h"

/* Adds a sealed segment for each file in DIRECTORY that has no row. DIRECTORY may be read-only. */
int ph_segment_reindex_files(struct ph_db *db, const char *directory, struct ph_error *err) PH_MUST_USE;

/* Reads every segment in DIRECTORY, and adds a row for each record that has none. It skips what cannot be read. */
int ph_segment_reindex_records(struct ph_db *db, const char *directory, struct ph_error *err) PH_MUST_USE;

#endif
