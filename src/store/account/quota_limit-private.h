/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the table quotaLimit and the quota tables of Apache James 3.8 have in common.
 */
#ifndef PH_STORE_QUOTA_LIMIT_PRIVATE_H
#define PH_STORE_QUOTA_LIMIT_PRIVATE_H

#include "store/account/quota_limit.h"

/* The start of a user's quota root. */
#define PH_QUOTA_ROOT_PREFIX "#private&"

/* Returns the key of NAME in quotaLimit. For a user, that is the quota root. */
struct ph_bytes ph_quota_identifier(struct ph_arena *arena, enum ph_quota_scope scope, struct ph_bytes name);
/* Return the name of SCOPE or TYPE in quotaLimit. */
const char *ph_quota_scope_word(enum ph_quota_scope scope);
const char *ph_quota_type_word(enum ph_quota_type type);

/* These do the work of ph_store_quota_limits_get and ph_store_quota_limits_list where James's limits apply. */
int ph_james_limits_get(struct ph_db *db, struct ph_id user, struct ph_bytes domain,
                        struct ph_quota_limits out_limits[PH_QUOTA_SCOPE_COUNT],
                        struct ph_error *err) PH_MUST_USE;
int ph_james_limits_list(struct ph_db *db, int (*each)(const struct ph_quota_limit_row *row, void *ctx),
                         void *ctx, struct ph_error *err) PH_MUST_USE;

#endif
