/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The MIME property columns of messageV3 (mime/james_properties.h). Only Apache James reads them.
 */
#ifndef PH_STORE_PROPERTIES_H
#define PH_STORE_PROPERTIES_H

#include "mime/james_properties.h"
#include "store/message/row.h"

struct ph_properties_row {
    int64_t token;
    struct ph_message_row message; /* without a mailbox; written_us is the time of its insertion */
    bool has_properties;
};

/* Returns whether the keyspace is shared and has the columns. Later versions of James do without them. */
bool ph_store_has_properties(struct ph_db *db);
/* Adds the messageV3 row of ROW, with ROW's properties, to PLAN. */
void ph_store_properties_insert(struct ph_plan *plan, const struct ph_message_row *row);
/* Adds the properties of ROW to its existing messageV3 row. AT_US is the write timestamp. */
void ph_store_properties_fill(struct ph_plan *plan, const struct ph_message_row *row, uint64_t at_us);
/* Sets *OUT_EXISTS, and *OUT_ROW if the message exists. */
int ph_store_properties_get(struct ph_db *db, const struct ph_uuid *message,
                            struct ph_properties_row *out_row, bool *out_exists,
                            struct ph_error *err) PH_MUST_USE;
/* Scans messageV3 like the functions of store/cluster/walk.h. */
int ph_store_properties_walk(struct ph_db *db, int64_t after,
                             int (*each)(const struct ph_properties_row *row, void *ctx,
                                         struct ph_error *err),
                             void *ctx, struct ph_error *err) PH_MUST_USE;

#endif
