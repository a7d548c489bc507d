/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The counters in which Apache James keeps a user's quota usage: currentQuota in 3.8, quotaCurrentValue from 3.9 on.
 * TABLE is PH_JAMES_USAGE_3_8 or PH_JAMES_USAGE_3_9, and the keyspace must have it.
 */
#ifndef PH_STORE_JAMES_USAGE_H
#define PH_STORE_JAMES_USAGE_H

#include "base/id.h"
#include "db/james_tables.h"

/* A counter can be negative. */
struct ph_james_usage {
    int64_t messages;
    int64_t bytes;
};

/* A user without a row has a usage of zero. */
int ph_store_james_usage_get(struct ph_db *db, enum ph_james_tables table, struct ph_id user,
                             struct ph_james_usage *out_usage, struct ph_error *err) PH_MUST_USE;
/* The plan does not wait for this update and ignores its failure. It is not idempotent. */
void ph_store_james_usage_add(struct ph_plan *plan, enum ph_plan_stage stage, enum ph_james_tables table,
                              struct ph_id user, struct ph_james_usage change);

#endif
