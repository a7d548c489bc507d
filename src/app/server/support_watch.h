/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Audits each login under a support grant (auth/support_login.h), and closes its session when the grant no longer applies.
 * It has no thread until the first such login. Threads: any.
 */
#ifndef PH_APP_SUPPORT_WATCH_H
#define PH_APP_SUPPORT_WATCH_H

#include "admin/core/operations.h"

struct ph_support_watch;

/* ADMIN, which has a pool, is borrowed. Call both while no login runs. */
struct ph_support_watch *ph_support_watch_new(const struct ph_admin *admin);
void ph_support_watch_free(struct ph_support_watch **watch);

/* Checks the sessions now, after an account state has changed. Never blocks on the store. */
void ph_support_watch_check(struct ph_support_watch *watch);
/* Closes the sessions that ADMINISTRATOR has as other users. REASON is for the log. */
void ph_support_watch_end(struct ph_support_watch *watch, struct ph_id administrator, const char *reason);

#endif
