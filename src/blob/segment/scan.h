/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the record headers of a segment file in order, without consulting the database.
 */
#ifndef PH_BLOB_SEGMENT_SCAN_H
#define PH_BLOB_SEGMENT_SCAN_H

#include "blob/format/record.h"
#include "blob/segment/files.h"
#include "blob/segment/rows.h"

/* A result other than PH_OK ends the scan and is returned. */
typedef int ph_segment_scan_each(const struct ph_record *record, const struct ph_blob_place *place, void *ctx,
                                 struct ph_error *err);

/* Calls EACH for every record from offset FROM that has a valid header and ends inside the file. Skips holes. Does not verify content. */
int ph_segment_scan(struct ph_segment_file *file, uint64_t from, ph_segment_scan_each *each, void *ctx,
                    struct ph_error *err) PH_MUST_USE;

#endif
