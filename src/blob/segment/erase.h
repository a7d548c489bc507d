/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The segments' part of an erasure (docs/tasks/erasure.md): compacts every segment that has a record to which no row refers. No file is changed in
 * place. Threads: any. Blocking: until the work is done or the pace fails.
 */
#ifndef PH_BLOB_SEGMENT_ERASE_H
#define PH_BLOB_SEGMENT_ERASE_H

#include "blob/blob.h"
#include "db/erase.h"

struct ph_segment_erasure {
    const struct ph_erase_pace *pace;
    unsigned
        settle_ms; /* a segment must be unchanged for so long, so that writers have submitted their plans */
    bool is_dry_run;
    /* Called for each segment that keeps its dead records, with the cause and the remedy. */
    int (*on_left)(void *ctx, uint32_t number, const char *reason, struct ph_error *err);
    void *ctx;

    /* Of the segments that were erased, or would be. */
    uint64_t segments;
    uint64_t dead_bytes;
    uint64_t live_bytes;
};

/* Waits for backups. A segment that is damaged, missing, or too large for the free space does not fail the call. */
int ph_segment_store_erase(struct ph_blob_store *store, struct ph_segment_erasure *erasure,
                           struct ph_error *err) PH_MUST_USE;

#endif
