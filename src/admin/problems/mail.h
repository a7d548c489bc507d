/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mails digests of new, worse and resolved problems to the site's addresses and to the customers' administrators.
 * docs/tasks/monitoring.md has the rules.
 *
 * Each recipient has a ledger (mail_ledger.h) in the store, so a restart or another reporter repeats nothing. It is written after the
 * digest, so a crash between the two repeats that digest. While the store refuses writes, the ledgers are kept in memory.
 *
 * Threads: the job of admin/problems/watch.h only. Blocking: the store.
 */
#ifndef PH_ADMIN_PROBLEMS_MAIL_H
#define PH_ADMIN_PROBLEMS_MAIL_H

#include "admin/problems/watch.h"

struct ph_periodic;
struct ph_problem_mail;

/* OPTIONS are borrowed. Returns NULL if they name no recipient. */
struct ph_problem_mail *ph_problem_mail_new(const struct ph_problem_watch_options *options);
void ph_problem_mail_free(struct ph_problem_mail **mail);

struct ph_problem_mail_run {
    const json_t *items;           /* of all servers, the worst first */
    bool is_partial;               /* the store could not be read, so a missing problem may still be open */
    bool may_send;                 /* otherwise the changes are only noted */
    const struct ph_periodic *job; /* the run ends early when it stops */
};
void ph_problem_mail_run(struct ph_problem_mail *mail, const struct ph_problem_mail_run *run);
/* Drops the ledgers in memory, because another server is the reporter. */
void ph_problem_mail_forget(struct ph_problem_mail *mail);

#endif
