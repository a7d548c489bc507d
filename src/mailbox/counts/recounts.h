/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the slow work on stored counts: a full count, or a long stretch of the change log. A process runs one recount per account
 * at a time; other callers wait for it. Threads: any.
 */
#ifndef PH_MAILBOX_COUNTS_RECOUNTS_H
#define PH_MAILBOX_COUNTS_RECOUNTS_H

#include "mailbox/counts/snapshot.h"

enum { PH_RECOUNT_BRIEF_MS = 3000 };

enum ph_recount_wait {
    PH_RECOUNT_NO_WAIT,
    PH_RECOUNT_BRIEFLY, /* until the recount is PH_RECOUNT_BRIEF_MS old */
    PH_RECOUNT_UNTIL_DONE,
};

struct ph_recounts;
struct ph_recounts *ph_recounts_new(struct ph_mailboxes *mailboxes);
/* Interrupts the recounts in the background and waits for their threads. */
void ph_recounts_free(struct ph_recounts **recounts);

/* Brings the stored counts of USER up to date. Counts all messages if that is needed or due, or if IS_FULL is set.
 * Returns PH_COUNT_NEEDS_TIME if the wait ended first. */
int ph_recounts_run(struct ph_recounts *recounts, struct ph_id user, bool is_full, enum ph_recount_wait wait,
                    struct ph_error *err) PH_MUST_USE;

/* Reports whether it is time for the periodic full count, which corrects whatever the log did not report. */
bool ph_recount_is_due(const struct ph_count_snapshot *snapshot);

#endif
