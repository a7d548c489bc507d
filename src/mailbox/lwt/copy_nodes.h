/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies and moves where several nodes have the store and count UIDs (profile lwt).
 *
 * A row comes on condition that the row it is copied from is there, and the source of a move goes on condition that its copy is:
 * each by one conditional statement, a message at a time. So no two who copy, move and expunge a message at the same moment
 * can lose it, whatever they do in which order; and one that breaks in between has left it in both.
 */
#ifndef PH_MAILBOX_COPY_NODES_H
#define PH_MAILBOX_COPY_NODES_H

#include "mailbox/message/transfer.h"

/* Up to PH_EXPUNGE_CHUNK messages. PH_EBUSY: others move the same messages all the time. Blocking. */
int ph_transfer_between_nodes(struct ph_transfer *transfer, struct ph_error *err) PH_MUST_USE;

#endif
