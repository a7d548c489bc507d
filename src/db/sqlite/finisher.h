/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Completes the plans of a batch after its transaction: their hooks update views and wake sessions.
 *
 * A large batch is completed on a second thread if another large one is waiting for the writer. Otherwise the writer completes it:
 * starting a small batch sooner would only cause more syncs. Plans are always completed one at a time and in order.
 *
 * A plan without statements is always completed on the writer's thread. Its hook may use the writer's connection.
 *
 * Threads: only the writer calls these functions while it runs.
 */
#ifndef PH_DB_SQLITE_FINISHER_H
#define PH_DB_SQLITE_FINISHER_H

#include "db/db.h"

enum { PH_SQLITE_BATCH_MAX = 512, PH_SQLITE_LARGE_BATCH = 16 };

struct ph_sqlite_finisher;

struct ph_sqlite_finisher *ph_sqlite_finisher_new(struct ph_db *db);
/* Waits for the last batch. */
void ph_sqlite_finisher_free(struct ph_sqlite_finisher **finisher);

/* Waits for the previous batch. WAITING plans are queued for the writer. The caller may reuse both arrays as soon as this returns. */
void ph_sqlite_finish(struct ph_sqlite_finisher *finisher, struct ph_plan *const *plans, const int *results,
                      unsigned count, unsigned waiting);

#endif
