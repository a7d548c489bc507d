/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where the content of messages lies that will be read one after the other: one statement for several, on a store that is local.
 */
#ifndef PH_STORE_MESSAGE_AHEAD_H
#define PH_STORE_MESSAGE_AHEAD_H

#include "blob/blob.h"

struct ph_message_ahead {
    struct ph_uuid message_id;
    struct ph_blob_note header;
    struct ph_blob_note body;
};

/* Of the messages that pop3metadata has of MAILBOX_ID, from FIRST to LAST and in its order, up to MAX. One of which some row is missing
 * or lacks a column is left out. */
int ph_store_message_ahead_get(struct ph_db *db, const struct ph_uuid *mailbox_id,
                               const struct ph_uuid *first, const struct ph_uuid *last, size_t max,
                               struct ph_message_ahead *out_list, size_t *out_count,
                               struct ph_error *err) PH_MUST_USE;

#endif
