/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a content store needs in a keyspace shared with Apache James: ids that James's garbage collector respects
 * (blob/james/name.h), and a check that James's content is readable (blob/james/probe.h).
 */
#ifndef PH_BLOB_JAMES_SHARING_H
#define PH_BLOB_JAMES_SHARING_H

#include "base/log.h"
#include "blob/blob.h"

struct ph_james_sharing_options {
    uint32_t generation_family;  /* 0: detect it */
    uint32_t generation_seconds; /* 0: detect it */
    const struct ph_log *log;
};

/* Samples messageV3, before STORE is first used. A thread samples again every ten minutes. Blocks.
 * PH_EINVALID: the keyspace cannot be shared. */
int ph_james_sharing_start(struct ph_blob_store *store, struct ph_db *db,
                           const struct ph_james_sharing_options *options, struct ph_error *err) PH_MUST_USE;
/* Call it before STORE is closed. Does nothing if sharing was not started. */
void ph_james_sharing_stop(struct ph_blob_store *store);

/* Returns whether James may have written the message with this header blob. NULL: the blob is not known. */
bool ph_james_may_have_written(const struct ph_blob_store *store, const struct ph_blob_id *header);
/* Does what ph_blob_remove does, for such messages. It also removes the copies of their attachments that James stores.
 * Blocks, because only messageV3 names all their blobs. */
int ph_james_remove(struct ph_blob_store *store, struct ph_plan *plan, const struct ph_uuid *messages,
                    size_t count, struct ph_error *err) PH_MUST_USE;

#endif
