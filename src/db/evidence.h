/* SPDX-License-Identifier: Apache-2.0 */
/* The doubts about a store (base/evidence.h). */
#ifndef PH_DB_EVIDENCE_H
#define PH_DB_EVIDENCE_H

#include "base/evidence.h"

struct ph_db;

/* The record lives as long as DB. */
struct ph_evidence *ph_db_evidence(const struct ph_db *db);

/* Returns PH_EUNAVAILABLE if the store's files were overwritten, which the record shows only some seconds later. Call it after reading
 * what another copy will be made to match. It costs a few system calls. */
int ph_db_check_source(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

#endif
