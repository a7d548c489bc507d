/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the MIME properties of a message for a keyspace that is shared with Apache James.
 */
#ifndef PH_MAILBOX_MESSAGE_PROPERTIES_H
#define PH_MAILBOX_MESSAGE_PROPERTIES_H

#include "mailbox/mailbox.h"
#include "mime/james_properties.h"

/* Parses MESSAGE, which is about to be stored. The result is allocated in ARENA. In any other store, reads nothing and
 * sets the result to NULL. */
int ph_message_properties(struct ph_mailboxes *mailboxes, const struct ph_blob_content *message,
                          struct ph_arena *arena, const struct ph_james_properties **out_properties,
                          struct ph_error *err) PH_MUST_USE;

#endif
