/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Completes the removals that were interrupted in a cluster, and settles the names that were given without a claim
 * (account/unclaimed.h). Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_ACCOUNT_INTERRUPTED_H
#define PH_ADMIN_ACCOUNT_INTERRUPTED_H

#include "admin/account/account_data.h"

/* Reports whether any such command is in progress, or was interrupted. Does not block. */
bool ph_interrupted_may_exist(const struct ph_admin *admin);
/* Tries each one whose name is not claimed. Returns the last error. */
int ph_interrupted_complete(const struct ph_admin *admin, struct ph_error *err) PH_MUST_USE;

/* The caller has claimed NAME, and the user of JOB is ignored. If several people were given it, each keeps their mail in a suspended account with another
 * name, and the name is free again. */
int ph_interrupted_settle_name(const struct ph_account_job *job, struct ph_bytes name) PH_MUST_USE;
/* Suspends USER, removes their password, and gives them another name than NAME. */
int ph_interrupted_set_aside(const struct ph_account_job *job, struct ph_bytes name,
                             struct ph_id user) PH_MUST_USE;

#endif
