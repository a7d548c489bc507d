/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ids that Sieve's duplicate test has seen (RFC 7352), for each user. No write is conditional, so two copies that arrive at the
 * same time may both count as the first. Threads: any. Blocking: reads of the store.
 */
#ifndef PH_MAILBOX_DUPLICATES_H
#define PH_MAILBOX_DUPLICATES_H

#include "mailbox/mailbox.h"

/* PH_OK: KEY is recorded and has not expired. PH_ENOTFOUND: it is not. */
int ph_duplicates_find(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes key,
                       struct ph_error *err) PH_MUST_USE;
/* Adds the record to PLAN. It is written only if the rest of the plan is. */
void ph_duplicates_add(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes key,
                       uint64_t seconds, struct ph_plan *plan);

#endif
