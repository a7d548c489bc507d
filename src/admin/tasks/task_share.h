/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whose a task is: the site's, or that of the customer whose administrator has submitted it. Limits and turns apply to each
 * of these submitters. Threads: any.
 */
#ifndef PH_ADMIN_TASK_SHARE_H
#define PH_ADMIN_TASK_SHARE_H

#include "account/accounts.h"
#include "store/task_row.h"

/* Returns the customer of a task with ARGUMENTS, in ARENA, or nothing for the site. */
struct ph_bytes ph_task_submitter(struct ph_accounts *accounts, struct ph_bytes arguments,
                                  struct ph_arena *arena);

struct ph_task_turn {
    const struct ph_task_row *row;
    struct ph_bytes submitter;
    int64_t served_ms; /* when the submitter's last task started */
    size_t position;   /* in the list */
};

/* Returns the tasks of the list ROWS that have not ended, in ARENA. The submitter that has waited longest comes first, and the
 * tasks of one submitter keep their order. */
struct ph_task_turn *ph_task_turns(struct ph_accounts *accounts, const struct ph_task_row *rows,
                                   struct ph_arena *arena, size_t *out_count);

/* The argument that holds the domains of a task's submitter, if those are limited. The task runs with that limit. */
#define PH_TASK_DOMAINS "within"
/* The argument that holds the text of the id of the account that a task acts on. It is never shown. */
#define PH_TASK_ACCOUNT "account_id"

/* Returns the first domain of the customer who submitted a task with ARGUMENTS; nothing for the site. */
struct ph_bytes ph_task_first_domain(struct ph_bytes arguments, struct ph_arena *arena);

#endif
