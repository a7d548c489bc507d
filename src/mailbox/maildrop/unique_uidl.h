/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps imported UIDLs unique within a mailbox on Cassandra, with a constant number of reads per message. SQLite has a unique
 * index instead. Two plans that add the same UIDL concurrently are not detected. Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_UNIQUE_UIDL_H
#define PH_MAILBOX_UNIQUE_UIDL_H

#include "mailbox/mailbox.h"
#include "store/message/row.h"

/* Prepares ROW, which is about to be added to PLAN. Drops its UIDL if another message in the mailbox or in PLAN has it, and
 * reserves the UIDL otherwise. Does nothing for a row without a UIDL. */
int ph_unique_uidl_check(struct ph_mailboxes *mailboxes, struct ph_message_row *row, struct ph_plan *plan,
                         struct ph_error *err) PH_MUST_USE;

/* Sends the reads that checking UIDLS will need; see db/ahead.h. */
int ph_unique_uidl_read_ahead(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              const struct ph_bytes *uidls, size_t count, struct ph_error *err) PH_MUST_USE;

#endif
