/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a store without transactions may leave of changes that meet, or break: rows that list a mailbox and have no
 * message, and messages that no row lists. Whoever comes upon them takes them away, or writes them anew. Blocking.
 */
#ifndef PH_MAILBOX_MEND_H
#define PH_MAILBOX_MEND_H

#include "mailbox/news.h"
#include "store/message/state.h"

/* Of the messages LISTED, by id and UID, those that are not there any more leave the mailbox's list. */
int ph_mend_listed(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                   const struct ph_news_item *listed, size_t count, struct ph_error *err) PH_MUST_USE;

/* The same of those that are known not to be there. */
int ph_mend_unlist(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                   const struct ph_news_item *listed, size_t count, struct ph_error *err) PH_MUST_USE;

/* Adds that to PLAN. */
int ph_mend_plan_unlist(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                        const struct ph_news_item *listed, size_t count, struct ph_plan *plan,
                        struct ph_error *err) PH_MUST_USE;

/* Which of STATES are there and are missing in the list of their mailbox, as a plan leaves them that broke off. Of Cassandra. */
int ph_mend_find_unlisted(struct ph_mailboxes *mailboxes, const struct ph_message_state *states, size_t count,
                          bool *out_is_unlisted, struct ph_error *err) PH_MUST_USE;

/* For PLAN, which mends the rows of CHANGED: by a mark or a MODSEQ all nodes find that what they know of the mailbox is out of date. */
int ph_mend_announce(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                     const struct ph_news_item *changed, size_t count, struct ph_plan *plan,
                     struct ph_error *err) PH_MUST_USE;

/* Where the store is deferred a message may have its UID here before its truth has come, and is not to be taken for one that is gone.
 * PH_EUNAVAILABLE: that may be so of one of LISTED, whose uid is the key of the row. Blocking. */
int ph_mend_check_arrived(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                          const struct ph_news_item *listed, size_t count, struct ph_error *err) PH_MUST_USE;

#endif
