/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The kinds of account/records.def: how to make an item of each, and how to observe it. The site's `kinds` adds a domain for this.
 * The mail model does not follow its users until the audit, so their items may send mail anywhere.
 */
#ifndef SIM_WORLD_KINDS_H
#define SIM_WORLD_KINDS_H

#include "simulation/world/plan.h"

#define SIM_KINDS_DOMAIN "kinds.example"
/* These two are not in the history. The first gets the grants, and the second forwards to everybody. */
#define SIM_PAL "pal@" SIM_KINDS_DOMAIN
#define SIM_FAN "fan@" SIM_KINDS_DOMAIN

/* Gives SIM_PAL a new password and a role. */
void sim_kinds_admit_pal(unsigned server);
/* Makes an item of each kind in NAMES for the holder of ADDRESS. With NULL, of all that leave the others visible. */
void sim_kinds_make(unsigned server, const char *address, const char *names);
/* Declare that EVENT starts an epoch of its people, or approves what that holds. */
void sim_kinds_lock(const struct sim_event *event);
void sim_kinds_review(const struct sim_event *event);
/* Removes each route that came after its user had gone, and so belongs to the free address. */
void sim_kinds_remove_late_routes(void);

struct sim_inspection;
/* Observes every kind. BEFORE_RENAME may be NULL; all that it has found must be found again. Returns NULL if there is no such user. */
const struct sim_inspection *sim_kinds_inspect(unsigned server, const char *address,
                                               const struct sim_inspection *before_rename);
void sim_judge_kinds(void);

#endif
