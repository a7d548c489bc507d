/* SPDX-License-Identifier: Apache-2.0 */
/*
 * messageIdTable as a listing reads it: rows by UID, each with what it says of its message; absent columns are absent.
 */
#ifndef PH_STORE_MESSAGE_LISTING_H
#define PH_STORE_MESSAGE_LISTING_H

#include "store/message/row.h"

/* The UIDs from FIRST to LAST. Where the store is deferred runs of one UID each are read by name: so whoever knows which rows he wants reads over
 * no tombstones between them. */
struct ph_listing_run {
    uint64_t first;
    uint64_t last;
};

/* Columns beyond those of every row, by |. */
enum ph_listing_want { PH_LISTING_ENVELOPE = 1, PH_LISTING_STRUCTURE = 2, PH_LISTING_PREVIEW = 4 };

/* The rows of all RUNS, side by side, each of the mailbox of its own place in MAILBOX_IDS: EACH is called for one after the other, in order; the row's views live during the
 * call. What it returns that is not PH_OK ends it. */
int ph_store_message_listings(struct ph_db *db, const struct ph_uuid *const *mailbox_ids,
                              const struct ph_listing_run *runs, size_t count, unsigned wants,
                              int (*each)(const struct ph_message_row *row, void *ctx, struct ph_error *err),
                              void *ctx, struct ph_error *err) PH_MUST_USE;
/* Of one mailbox. */
int ph_store_message_listing(struct ph_db *db, const struct ph_uuid *mailbox_id,
                             const struct ph_listing_run *runs, size_t count, unsigned wants,
                             int (*each)(const struct ph_message_row *row, void *ctx, struct ph_error *err),
                             void *ctx, struct ph_error *err) PH_MUST_USE;

#endif
