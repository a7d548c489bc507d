/* SPDX-License-Identifier: Apache-2.0 */
/*
 * messageIdTable as a mailbox's view reads it: all of a mailbox, with what fits in memory.
 */
#ifndef PH_STORE_MESSAGE_VIEW_H
#define PH_STORE_MESSAGE_VIEW_H

#include "store/message/row.h"

struct ph_message_viewed {
    struct ph_uuid message_id;
    uint64_t uid;
    uint64_t modseq;          /* 0: none */
    uint64_t size;            /* UINT64_MAX: the row does not say */
    int64_t internal_date_ms; /* INT64_MIN: the row does not say */
    int64_t save_date_ms;     /* only of a store that others have too; 0: not known */
    unsigned flags;           /* of enum ph_flag */
    struct ph_bytes keywords; /* lives during the call */
};

/* The row that stands. False: it is none of a message. */
bool ph_store_message_view_row(const struct ph_rows *rows, struct ph_message_viewed *out_message);

/* Every message of a mailbox behind UID AFTER and up to LAST, by UID, in one read. EACH's first result that is not PH_OK ends it and is
 * returned. */
int ph_store_message_view_up_to(struct ph_db *db, const struct ph_uuid *mailbox_id, uint64_t after,
                                uint64_t last,
                                int (*each)(const struct ph_message_viewed *message, void *ctx,
                                            struct ph_error *err),
                                void *ctx, struct ph_error *err) PH_MUST_USE;

/* Up to the last, which may have a key that is no UID. */
PH_MUST_USE static inline int ph_store_message_view(struct ph_db *db, const struct ph_uuid *mailbox_id,
                                                    uint64_t after,
                                                    int (*each)(const struct ph_message_viewed *message,
                                                                void *ctx, struct ph_error *err),
                                                    void *ctx, struct ph_error *err)
{
    return ph_store_message_view_up_to(db, mailbox_id, after, INT64_MAX, each, ctx, err);
}

/* The same, of all of a mailbox, for who reads several side by side (ph_db_query_each). */
struct ph_db_read ph_store_message_view_read(const struct ph_uuid *mailbox_id, struct ph_value out_params[3]);
int ph_store_message_view_take(struct ph_rows *rows,
                               int (*each)(const struct ph_message_viewed *message, void *ctx,
                                           struct ph_error *err),
                               void *ctx, struct ph_error *err) PH_MUST_USE;

#endif
