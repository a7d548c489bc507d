/* SPDX-License-Identifier: Apache-2.0 */
/*
 * arrivals, account / message id -> origin, digest: what identifies a message besides its id (docs/adr/0037-one-identity.md).
 *
 * Moves, copies and the vault keep a message's id, so they do not touch this table, and neither does a delivery. A merge writes a row
 * in the plan that adds the message, and for stored mail whose content it had to read. A row outlives its message, and ends with the
 * account. Other rows note removals (migrate/merge/removed.h). Threads: any. Blocking: the store.
 */
#ifndef PH_STORE_ACCOUNT_ARRIVALS_H
#define PH_STORE_ACCOUNT_ARRIVALS_H

#include "base/id.h"
#include "db/db.h"

/* Of normalized content: see migrate/merge/digest.h. All zeros: not known. */
struct ph_content_digest {
    uint8_t b[16];
};

struct ph_arrival {
    struct ph_uuid message_id;
    struct ph_uuid origin; /* the first id that the message had, in any store */
    struct ph_content_digest digest;
};

void ph_store_arrival_put(struct ph_plan *plan, struct ph_id account, const struct ph_arrival *arrival);
/* The first result of EACH that is not PH_OK ends the list, and is returned. */
int ph_store_arrivals_list(struct ph_db *db, struct ph_id account,
                           int (*each)(const struct ph_arrival *arrival, void *ctx), void *ctx,
                           struct ph_error *err) PH_MUST_USE;
/* The same for the message ID, which need not have a row. */
int ph_store_arrival_get(struct ph_db *db, struct ph_id account, const struct ph_uuid *id,
                         int (*each)(const struct ph_arrival *arrival, void *ctx), void *ctx,
                         struct ph_error *err) PH_MUST_USE;
void ph_store_arrivals_remove(struct ph_plan *plan, struct ph_id account);

#endif
