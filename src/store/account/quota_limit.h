/* SPDX-License-Identifier: Apache-2.0 */
/*
 * quotaLimit: (quotaScope, identifier) / quotaComponent, quotaType -> quotaLimit. How much mail a user, each user of a domain,
 * or each user of all may have. The table and its words are those of Apache James, except that it writes the component in capitals: a user is named by his quota root,
 * "#private&alice@example.org", everybody is "global", and no limit is -1. Other components than mailboxes are James's.
 */
#ifndef PH_STORE_QUOTA_LIMIT_H
#define PH_STORE_QUOTA_LIMIT_H

#include "base/id.h"
#include "db/db.h"

/* From the one that counts first on. */
enum ph_quota_scope { PH_QUOTA_USER, PH_QUOTA_DOMAIN, PH_QUOTA_GLOBAL, PH_QUOTA_SCOPE_COUNT };
enum ph_quota_type { PH_QUOTA_MESSAGES, PH_QUOTA_OCTETS, PH_QUOTA_TYPE_COUNT };

#define PH_QUOTA_UNLIMITED UINT64_MAX

/* What is set for one user, one domain, or everybody. */
struct ph_quota_limits {
    bool is_set[PH_QUOTA_TYPE_COUNT];
    uint64_t max[PH_QUOTA_TYPE_COUNT];
};

/* Reads the limits of USER, of DOMAIN and of everybody. USER may be PH_NO_ID, and DOMAIN empty. */
int ph_store_quota_limits_get(struct ph_db *db, struct ph_id user, struct ph_bytes domain,
                              struct ph_quota_limits out_limits[PH_QUOTA_SCOPE_COUNT],
                              struct ph_error *err) PH_MUST_USE;
/* Whether anything is set for anybody. */
int ph_store_quota_limits_any(struct ph_db *db, bool *out_any, struct ph_error *err) PH_MUST_USE;

struct ph_quota_limit_row {
    enum ph_quota_scope scope;
    struct ph_bytes name; /* the text of a user's id, a domain, or empty */
    enum ph_quota_type type;
    uint64_t max;
    bool is_james; /* it is in quotaLimit, in the spelling of James 3.9 */
};
/* Every limit, those of one name behind each other; EACH's first result that is not 0 ends it and is returned. The row's view lives
 * during the call. */
int ph_store_quota_limits_list(struct ph_db *db, int (*each)(const struct ph_quota_limit_row *row, void *ctx),
                               void *ctx, struct ph_error *err) PH_MUST_USE;
/* Like ph_store_quota_limits_list, but only the rows of quotaLimit, in both spellings (store/account/james_limit.h). */
int ph_store_quota_limit_rows(struct ph_db *db, int (*each)(const struct ph_quota_limit_row *row, void *ctx),
                              void *ctx, struct ph_error *err) PH_MUST_USE;

void ph_store_quota_limit_put(struct ph_plan *plan, const struct ph_quota_limit_row *row);
void ph_store_quota_limit_remove(struct ph_plan *plan, enum ph_quota_scope scope, struct ph_bytes name,
                                 enum ph_quota_type type);

#endif
