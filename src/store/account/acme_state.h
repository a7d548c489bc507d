/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table acmeState: JSON texts by kind and name (acme/state.h). On Cassandra the last write wins.
 */
#ifndef PH_STORE_ACME_STATE_H
#define PH_STORE_ACME_STATE_H

#include "db/db.h"

/* NAME and DATA are valid only during the call. */
typedef void ph_acme_state_each(const char *name, struct ph_bytes data, void *ctx);

/* Calls EACH for the row NAME of KIND if it exists. With a NULL NAME, calls it for all rows of KIND, ordered by name. */
int ph_store_acme_state_read(struct ph_db *db, const char *kind, const char *name, ph_acme_state_each *each,
                             void *ctx, struct ph_error *err) PH_MUST_USE;
void ph_store_acme_state_put(struct ph_plan *plan, const char *kind, const char *name, const char *data);
void ph_store_acme_state_remove(struct ph_plan *plan, const char *kind, const char *name);

#endif
