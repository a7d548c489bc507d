/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The datacenters, clock and timeout of the cluster, as the driver knows them. A store on SQLite has no datacenters.
 * Threads: any.
 */
#ifndef PH_DB_CLUSTER_H
#define PH_DB_CLUSTER_H

#include "db/db.h"

/* Fills OUT_IDS with a hash of the name of up to MAX datacenters, the local one first, and returns how many. Does not block. */
size_t ph_db_datacenters(struct ph_db *db, uint32_t *out_ids, size_t max);

/* Returns the time by which the rows of messages are timestamped now. That is Cassandra's clock, on which all servers agree, and
 * which also dates conditional writes. Does not block. */
uint64_t ph_db_message_time_us(struct ph_db *db);

/* Looks for a change of the keyspace's replication (db/cassandra/replication.h). A server calls it every second. *OUT_UNSAFE_US is the
 * monotonic time at which reads were last found to have been unreliable, or 0: what was cached before that may be wrong. Blocks. */
int ph_db_poll_replication(struct ph_db *db, uint64_t *out_unsafe_us, struct ph_error *err) PH_MUST_USE;

/* Returns how long one request may take after it is sent, including its retries. 0 on SQLite. */
unsigned ph_db_request_timeout_ms(const struct ph_db *db);

/* Must precede the storing of a legal hold (account/holds.h). PH_EDENIED: the keyspace is shared with James. Blocks. */
int ph_db_admit_holds(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

enum ph_db_reach {
    PH_DB_THIS_DATACENTER,
    PH_DB_EVERY_DATACENTER_IF_USED, /* only this one until the first ph_db_admit_holds, as no other can have a hold */
    PH_DB_EVERY_DATACENTER,
};

/* Looks for an annotation of ID whose key starts with PREFIX, which ends in an ASCII character other than DEL.
 * Only for a store that is not local. PH_EUNAVAILABLE also if a datacenter within REACH does not respond. Blocks. */
int ph_db_find_annotation(struct ph_db *db, const struct ph_uuid *id, struct ph_bytes prefix,
                          enum ph_db_reach reach, bool *out_is_found, struct ph_error *err) PH_MUST_USE;

#endif
