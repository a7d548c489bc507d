/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a higher layer add to every plan that contains certain statements, so that their callers need not know of it. */
#ifndef PH_DB_PLAN_OBSERVER_H
#define PH_DB_PLAN_OBSERVER_H

#include "db/db.h"

/* Runs on the thread that submits PLAN, before the engine gets it. It may add entries. */
typedef void ph_plan_observer(struct ph_plan *plan, void *ctx);

/* A database has one observer. This does nothing if it has one already. */
void ph_db_observe_plans(struct ph_db *db, ph_plan_observer *observer, void *ctx);
/* Removes the observer that has CTX. No plan that it would add to may be submitted during the call. */
void ph_db_unobserve_plans(struct ph_db *db, void *ctx);

#endif
