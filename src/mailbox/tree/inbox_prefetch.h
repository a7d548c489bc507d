/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetch of INBOX paths for a delivery to many users. Threads: any. Blocks on the store.
 */
#ifndef PH_MAILBOX_INBOX_PREFETCH_H
#define PH_MAILBOX_INBOX_PREFETCH_H

#include "mailbox/mailbox.h"

/* Loads the INBOX paths of USERS into the path cache, in parallel. Does nothing on a local store or for a few users.
 * Errors are left for the lookups that follow to report. */
void ph_inboxes_prefetch(struct ph_mailboxes *mailboxes, const struct ph_id *users, unsigned count);

#endif
