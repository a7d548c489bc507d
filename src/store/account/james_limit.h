/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The quota limits of Apache James. 3.8 has them in maxQuota, domainMaxQuota and defaultMaxQuota2, and 3.9 in quotaLimit, with the
 * component MAILBOX.
 *
 * Posthouse reads the place that James reads. It writes the tables of 3.8 whenever they exist,
 * because James 3.9 copies them when it migrates.
 */
#ifndef PH_STORE_JAMES_LIMIT_H
#define PH_STORE_JAMES_LIMIT_H

#include "store/account/quota_limit.h"

/* Returns whether James's tables hold the limits. */
bool ph_store_james_limits_apply(const struct ph_db *db);

/* Sets a limit in every table where James may read it. MAX NULL removes the limit. Works on any store. */
void ph_store_limit_set(const struct ph_db *db, struct ph_plan *plan, enum ph_quota_scope scope,
                        struct ph_bytes name, enum ph_quota_type type, const uint64_t *max);

/* Reads the limit on the size of USER's scripts that James 3.9 has, or with PH_NO_ID its default. Leaves *BYTES unchanged if
 * there is none. Blocks. */
int ph_store_james_sieve_limit(struct ph_db *db, struct ph_id user, uint64_t *bytes,
                               struct ph_error *err) PH_MUST_USE;

/* Finds out whether James's limit is missing or older than ROW, which has the component `mailbox`. Only where
 * ph_store_james_limits_apply. Blocks. */
int ph_store_james_limit_is_older(struct ph_db *db, const struct ph_quota_limit_row *row, bool *out_is_older,
                                  struct ph_error *err) PH_MUST_USE;

#endif
