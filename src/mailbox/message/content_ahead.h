/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Content that will be wanted soon: who reads one message of a list whole most often reads the next as well, and where the store is
 * far away that is a round trip for each. So the next few small ones are fetched together with the one that is wanted now.
 * A local store fetches nothing, but finds their places with one statement.
 *
 * Memory: up to 128 KiB for a client that is reading, twice that while content is shared by header and body: no more than one large message holds.
 */
#ifndef PH_MAILBOX_CONTENT_AHEAD_H
#define PH_MAILBOX_CONTENT_AHEAD_H

#include "mailbox/mailbox-private.h"

enum { PH_CONTENT_AHEAD_OCTETS = 128 << 10 };

struct ph_content_ahead {
    struct ph_uuid ids[PH_MESSAGES_AT_ONCE];
    struct ph_message_reader readers[PH_MESSAGES_AT_ONCE]; /* in the order of IDS */
    unsigned count;
    unsigned at;    /* those before it were taken */
    unsigned alone; /* so many are read one by one: of them some could not be */
};

/* Whether PART of ROW, which would make TOTAL octets, may be fetched with others. */
bool ph_content_ahead_fits(const struct ph_message_row *row, enum ph_message_part part, uint64_t *total);
/* Opens PART of ROWS, COUNT up to PH_MESSAGES_AT_ONCE, in place of what was not taken. Where that fails there is none: who opens
 * each by itself finds which one it was, and nothing more is fetched until he has come past them. */
int ph_content_ahead_fetch(struct ph_content_ahead *ahead, struct ph_mailboxes *mailboxes,
                           const struct ph_message_row *const *rows, unsigned count,
                           enum ph_message_part part, struct ph_error *err);
/* Completes ROWS, COUNT up to PH_MESSAGES_AT_ONCE, and fetches the leading ones that fit. Fails only with PH_EUNAVAILABLE, so that the
 * caller does not wait twice; other failures show when the message is opened by itself. */
int ph_content_ahead_fill(struct ph_content_ahead *ahead, struct ph_mailboxes *mailboxes,
                          struct ph_message_row *const *rows, unsigned count,
                          struct ph_error *err) PH_MUST_USE;
/* Returns the reader of the message ID, which stays in AHEAD, or NULL. */
struct ph_message_reader *ph_content_ahead_peek(struct ph_content_ahead *ahead, const struct ph_uuid *id);
/* The reader of the message ID, from then on the caller's. Those before it are closed. */
bool ph_content_ahead_take(struct ph_content_ahead *ahead, const struct ph_uuid *id,
                           struct ph_message_reader *out_reader);
void ph_content_ahead_fini(struct ph_content_ahead *ahead);

#endif
