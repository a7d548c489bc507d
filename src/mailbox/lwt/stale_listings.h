/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A move in profile `lwt` removes the primary row by a conditional statement, and the listing rows afterwards. If it fails
 * in between, the source mailbox still lists a message that cannot be read there.
 *
 * Threads: any. Never blocks.
 */
#ifndef PH_MAILBOX_LWT_STALE_LISTINGS_H
#define PH_MAILBOX_LWT_STALE_LISTINGS_H

#include "mailbox/news.h"

/* Removes, in the background, the IMAP and POP3 listing rows of those ITEMS that have no primary row in MAILBOX. */
void ph_stale_listings_queue(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                             const struct ph_news_item *items, size_t count);

#endif
