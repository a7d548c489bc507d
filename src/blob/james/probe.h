/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects content that James stores in a way that Posthouse cannot share. James records none of these settings in the keyspace,
 * so the content of a few messages is compared with their rows.
 */
#ifndef PH_BLOB_JAMES_PROBE_H
#define PH_BLOB_JAMES_PROBE_H

#include "blob/blob.h"

enum { PH_JAMES_PROBE_BYTES = 256 };

enum ph_james_format {
    PH_JAMES_PLAIN,
    PH_JAMES_ENCRYPTED,
    PH_JAMES_COMPRESSED,
    PH_JAMES_UNREADABLE, /* binary and of the wrong size, in no known format */
    PH_JAMES_MISSING,
    PH_JAMES_FORMAT_COUNT
};

/* Classifies a blob of STORED bytes that begins with START, and whose message row gives EXPECTED bytes. A blob of the right
 * size is always plain, so no message that a user stores can look encrypted. */
enum ph_james_format ph_james_format_of(struct ph_bytes start, uint64_t stored, uint64_t expected);

/* The blobs examined so far, by format. Starts zeroed. */
struct ph_james_findings {
    unsigned counts[PH_JAMES_FORMAT_COUNT];
    struct ph_blob_id examples[PH_JAMES_FORMAT_COUNT];
};
void ph_james_findings_add(struct ph_james_findings *findings, enum ph_james_format format,
                           const struct ph_blob_id *id);
/* PH_EINVALID, with the cause and what to do, if the keyspace cannot be shared. */
int ph_james_findings_check(const struct ph_james_findings *findings, struct ph_error *err) PH_MUST_USE;

/* Reads the beginning of blob ID of MESSAGE, and adds it to FINDINGS. Skips a blob that is damaged or was just deleted. Blocks. */
int ph_james_probe(struct ph_blob_store *store, struct ph_db *db, const struct ph_uuid *message,
                   const struct ph_blob_id *id, uint64_t expected, struct ph_james_findings *findings,
                   struct ph_error *err) PH_MUST_USE;

#endif
