/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PH_MAILBOX_EMAIL_INDEX_PRIVATE_H
#define PH_MAILBOX_EMAIL_INDEX_PRIVATE_H

#include <stdatomic.h>

#include "mailbox/email/email_index.h"
#include "mailbox/email/roll.h"
#include "mailbox/email/rows.h"
#include "store/message/email_index.h"

enum { PH_INDEX_VERIFY_MAX = 256 };

/* Completes the index of MAILBOX. Returns false after a failure, which it logs, or once STOP is set. STOP may be NULL. */
bool ph_email_index_build(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                          const atomic_bool *stop);

/* Checks up to PH_INDEX_VERIFY_MAX entries of the mailboxes in LIST against their primary rows. With NEEDS_THREADS it also fills
 * in unknown threads. The rows are loaded into ROWS. */
int ph_email_index_verify(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t list_count,
                          struct ph_index_entry *entries, size_t count, bool needs_threads,
                          struct ph_email_rows *rows, bool *out_is_visible, struct ph_error *err) PH_MUST_USE;

#endif
