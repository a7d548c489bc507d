/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The quota limits of Apache James 3.8: maxQuota, domainMaxQuota and defaultMaxQuota2.
 *
 * Earlier releases of Posthouse stored limits in quotaLimit even there. Such a limit applies unless James's is newer,
 * and is removed when Posthouse next sets it. James 3.9 copies the old tables to quotaLimit and leaves them in place,
 * so they are not read in a keyspace that has James 3.9's quotaCurrentValue.
 */
#ifndef PH_STORE_JAMES_LIMIT_H
#define PH_STORE_JAMES_LIMIT_H

#include "store/account/quota_limit.h"

/* Returns whether James 3.8's tables hold the limits. */
bool ph_store_james_limits_apply(const struct ph_db *db);

/* Sets a limit in every table where James may read it. MAX NULL removes the limit. Works on any store. */
void ph_store_limit_set(const struct ph_db *db, struct ph_plan *plan, enum ph_quota_scope scope,
                        struct ph_bytes name, enum ph_quota_type type, const uint64_t *max);

/* Moves the limit that ROW names from quotaLimit to James's table, unless that has a newer one. Only where
 * ph_store_james_limits_apply. Blocks. */
int ph_store_james_limit_move(struct ph_db *db, const struct ph_quota_limit_row *row,
                              struct ph_error *err) PH_MUST_USE;

#endif
