/* SPDX-License-Identifier: Apache-2.0 */
/* The Cassandra engine's part of legal holds (db/cluster.h). */
#ifndef PH_DB_CASSANDRA_HOLDS_H
#define PH_DB_CASSANDRA_HOLDS_H

#include "db/cluster.h"

int ph_cassandra_admit_holds(struct ph_db *db, struct ph_error *err) PH_MUST_USE;
int ph_cassandra_find_annotation(struct ph_db *db, const struct ph_uuid *id, struct ph_bytes prefix,
                                 enum ph_db_reach reach, bool *out_is_found,
                                 struct ph_error *err) PH_MUST_USE;

#endif
