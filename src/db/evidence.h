/* SPDX-License-Identifier: Apache-2.0 */
/* The doubts about a store (base/evidence.h). */
#ifndef PH_DB_EVIDENCE_H
#define PH_DB_EVIDENCE_H

#include "base/evidence.h"

struct ph_db;

/* The record lives as long as DB. */
struct ph_evidence *ph_db_evidence(const struct ph_db *db);

#endif
