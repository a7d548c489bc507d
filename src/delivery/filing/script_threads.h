/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The threads for Sieve scripts that take long to compile or to run. The caller first tries a script itself, within
 * PH_SCRIPT_SHORT_WORK steps. If that is not enough, it repeats the attempt here. A run changes nothing, so that is safe.
 *
 * An account uses one thread at a time. Its clients take turns, and so do accounts and customers. The threads start with the first job.
 * Threads: any. Nothing here blocks.
 */
#ifndef PH_DELIVERY_SCRIPT_THREADS_H
#define PH_DELIVERY_SCRIPT_THREADS_H

#include "base/id.h"
#include "base/jobs.h"
#include "net/address.h"

enum { PH_SCRIPT_SHORT_WORK = 1000 * 1000 }; /* a few milliseconds */

struct ph_deliveries;

/* Runs JOB in the turn of USER. PEER is the client that waits for it, or NULL. PH_EUNAVAILABLE. */
int ph_script_threads_submit(struct ph_deliveries *deliveries, struct ph_job *job, struct ph_id user,
                             const struct ph_address *peer, struct ph_error *err) PH_MUST_USE;
/* A job calls it first, and ends without its work on PH_EUNAVAILABLE. */
int ph_script_threads_check(struct ph_deliveries *deliveries, struct ph_error *err) PH_MUST_USE;
/* Makes that check fail from now on, so that a shutdown does not wait for a backlog. */
void ph_script_threads_hurry(struct ph_deliveries *deliveries);

#endif
