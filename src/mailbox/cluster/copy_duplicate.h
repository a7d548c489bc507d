/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies with new message ids on Cassandra. Each gets its own content: there, content is removed with the last row of its message
 * id, by Posthouse and by James, so a second id cannot keep it alive (docs/adr/0014).
 *
 * Threads: any. Blocking.
 */
#ifndef PH_MAILBOX_COPY_DUPLICATE_H
#define PH_MAILBOX_COPY_DUPLICATE_H

#include "mailbox/message/transfer.h"

/* Copy or move up to PH_EXPUNGE_CHUNK messages; TRANSFER is as for ph_transfer_imap. A source is removed only after its copy is
 * durable. */
int ph_transfer_duplicate(struct ph_transfer *transfer, struct ph_error *err) PH_MUST_USE;

#endif
