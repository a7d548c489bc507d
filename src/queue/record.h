/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stored form of a queued message, shared by all engines. It starts with a format number and ends with a checksum.
 * Pure functions; any thread.
 */
#ifndef PH_QUEUE_RECORD_H
#define PH_QUEUE_RECORD_H

#include "base/buf.h"
#include "blob/blob_id.h"
#include "queue/message.h"

enum {
    PH_QUEUE_RECIPIENTS_MAX = 100000,
    PH_QUEUE_ENVELOPE_BYTES_MAX = 4 << 20, /* of the first snapshot */
    PH_QUEUE_RECORD_BYTES_MAX = 8 << 20,
};

struct ph_queue_snapshot {
    struct ph_queue_message message;
    uint64_t version;
    struct ph_blob_id content; /* may be zero */
};

bool ph_queue_is_same_result(const struct ph_queue_result *a, const struct ph_queue_result *b);

/* Replaces the contents of OUT with the record. Stored replies are shortened if a message has thousands of different ones. */
void ph_queue_record_encode(const struct ph_queue_snapshot *snapshot, struct ph_buf *out);
/* Appends the checksum. Exposed for tests. */
void ph_queue_record_seal(struct ph_buf *record);

/* The texts of the result point into RECORD. The caller frees message.recipients, which is NULL after a failure.
 * PH_ECORRUPT: the record is damaged or has a newer format. */
int ph_queue_record_decode(struct ph_bytes record, struct ph_queue_snapshot *out_snapshot,
                           struct ph_error *err) PH_MUST_USE;

#endif
