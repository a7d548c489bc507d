/* SPDX-License-Identifier: Apache-2.0 */
/*
 * countpages, account / page: the rows in which an account's message counts are stored (mailbox/counts/snapshot.h).
 * Rows are read only by their full key, so no read meets the tombstones of other rows. Cassandra only.
 */
#ifndef PH_STORE_COUNT_PAGE_H
#define PH_STORE_COUNT_PAGE_H

#include "base/id.h"
#include "db/db.h"

enum { PH_COUNT_PAGE_TTL_DAYS = 45 };

/* Returns the partition key of USER. */
struct ph_uuid ph_store_count_account(struct ph_id user);

/* Reads COUNT pages in parallel and calls EACH for each in order. DATA is empty if the page is missing, and lives during the
 * call. The first result of EACH that is not PH_OK ends the read and is returned. */
int ph_store_count_pages_get(struct ph_db *db, const struct ph_uuid *account, const uint64_t *pages,
                             size_t count, int (*each)(size_t index, struct ph_bytes data, void *ctx),
                             void *ctx, struct ph_error *err) PH_MUST_USE;

void ph_store_count_page_put(struct ph_plan *plan, enum ph_plan_stage stage, const struct ph_uuid *account,
                             uint64_t page, struct ph_bytes data, uint64_t timestamp_us);
void ph_store_count_page_remove(struct ph_plan *plan, const struct ph_uuid *account, uint64_t page);
void ph_store_count_pages_remove(struct ph_plan *plan, const struct ph_uuid *account);

#endif
