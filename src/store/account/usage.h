/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How much mail there is: sums over the rows, for nobody keeps them. In mailboxes of Cassandra by mailbox, where a keyspace is ours alone
 * from its floor on (store/cluster/pop3_floor.h).
 */
#ifndef PH_STORE_USAGE_H
#define PH_STORE_USAGE_H

#include "base/id.h"
#include "db/db.h"

struct ph_usage {
    uint64_t messages;
    uint64_t octets;
};

/* Of all mailboxes of USER. Only of a store that is local. */
int ph_store_usage_of_user(struct ph_db *db, struct ph_id user, struct ph_usage *out_usage,
                           struct ph_error *err) PH_MUST_USE;

/* Of one mailbox, for ph_db_query_each; PARAMS lives as long as the read. FLOOR NULL: there are none. */
struct ph_db_read ph_store_usage_read(const struct ph_uuid *mailbox, const struct ph_uuid *floor,
                                      struct ph_value params[2]);
/* Adds what ROWS says to *USAGE. */
int ph_store_usage_take(struct ph_rows *rows, struct ph_usage *usage, struct ph_error *err) PH_MUST_USE;

#endif
