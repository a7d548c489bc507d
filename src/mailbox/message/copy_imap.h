/* SPDX-License-Identifier: Apache-2.0 */
/*
 * IMAP COPY and MOVE (RFC 9051 sections 6.4.7 and 6.4.8): each source adds one message to the target, with a new UID and its own
 * flags. The target may be the source mailbox, or hold the message already. Messages in the target are never changed.
 *
 * A copy keeps the message id if that id is free in the target. Otherwise it gets a new id, so that UIDLs and JMAP ids stay unique
 * within a mailbox. A race or a retry may leave an extra copy; it never removes a message that no client asked to remove.
 *
 * Threads: any. Blocking.
 */
#ifndef PH_MAILBOX_COPY_IMAP_H
#define PH_MAILBOX_COPY_IMAP_H

#include "mailbox/message/transfer.h"

/* TRANSFER has keys, copy_ids and zeroed numbers. A source that no longer exists is skipped. After a failure the numbers show
 * what was copied before it. */
int ph_transfer_imap(struct ph_transfer *transfer, struct ph_error *err) PH_MUST_USE;

#endif
