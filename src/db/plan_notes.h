/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notes that the builders of a plan keep about what it already has. A lookup takes constant time, whereas a walk of the plan for each
 * recipient makes a delivery to a large group quadratic.
 *
 * A note is a pointer under a kind and a key. KIND is any address that identifies the caller's use. Notes live in the plan's arena, and
 * ph_plan_join does not move them. Threads: the one that builds the plan.
 */
#ifndef PH_DB_PLAN_NOTES_H
#define PH_DB_PLAN_NOTES_H

#include "db/plan.h"

/* Returns NULL if there is no such note. */
void *ph_plan_note_get(const struct ph_plan *plan, const void *kind, struct ph_bytes key);
/* Adds or replaces a note. KEY is copied. */
void ph_plan_note_set(struct ph_plan *plan, const void *kind, struct ph_bytes key, void *value);

/* Reports whether PLAN has hooks, apart from the one that holds its notes. */
bool ph_plan_has_hooks(const struct ph_plan *plan);

#endif
