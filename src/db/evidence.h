/* SPDX-License-Identifier: Apache-2.0 */
/* The doubts about a store (base/evidence.h). */
#ifndef PH_DB_EVIDENCE_H
#define PH_DB_EVIDENCE_H

#include "base/evidence.h"

struct ph_db;

/* The record lives as long as DB. */
struct ph_evidence *ph_db_evidence(const struct ph_db *db);

/* Returns PH_EUNAVAILABLE if the store's files were overwritten, or its keyspace has just got empty replicas. A server notices both only
 * some seconds later. Call it after reading what another copy will be made to match, or an absence for which something will be deleted.
 * It costs a few system calls, or one local statement on Cassandra. */
int ph_db_check_source(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

#endif
