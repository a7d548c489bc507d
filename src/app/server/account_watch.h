/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies account states (account/account_state.h) to a running server: it closes the connections of a user who is suspended or
 * renamed, and drops the cached data. In a cluster, its thread polls for the changes of other nodes.
 */
#ifndef PH_APP_ACCOUNT_WATCH_H
#define PH_APP_ACCOUNT_WATCH_H

#include "admin/core/operations.h"

struct ph_account_watch;

/* ADMIN, which has a pool, is borrowed. */
int ph_account_watch_new(const struct ph_admin *admin, struct ph_account_watch **out_watch,
                         struct ph_error *err) PH_MUST_USE;
void ph_account_watch_free(struct ph_account_watch **watch);

#endif
