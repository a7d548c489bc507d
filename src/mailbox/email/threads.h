/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which thread a message belongs to (RFC 8621 section 3): that of its oldest ancestor and its subject.
 *
 * It follows from the message's own header: the first id of References, else of In-Reply-To, else its own; and the subject without
 * "Re:" and the like. So it is the same on every node and for ever, whatever came first, and nothing has to be written or agreed on for
 * it. The price: where a program names the parent alone, a reply to a reply begins a thread of its own.
 *
 * What was found is kept in memory, 32 octets a message, up to PH_THREADS_MAX messages; which were not asked for longest go first.
 * Threads (of a processor): any. Blocking: reads rows of messages that are not known yet.
 */
#ifndef PH_MAILBOX_THREADS_H
#define PH_MAILBOX_THREADS_H

#include "mailbox/email/roll.h"

enum { PH_THREADS_MAX = 1 << 19 };

/* Of a message with this header; FIELDS may be an `envelope` (ph_summary_fields). */
struct ph_uuid ph_thread_id(struct ph_bytes fields, const struct ph_uuid *message);

/* Returns false, and leaves *OUT_THREAD alone, if ROW has no envelope. */
bool ph_thread_of_row(const struct ph_message_row *row, struct ph_uuid *out_thread);

/* Of each message of ROLL, which is MAILBOX's, into OUT_THREADS. */
int ph_threads_find(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                    const struct ph_roll *roll, struct ph_uuid *out_threads,
                    struct ph_error *err) PH_MUST_USE;

/* What was found is kept in memory, and may be of messages that are gone since. False: MESSAGE is not known, or was not OWNER's: who asks
 * may have made the id up. */
bool ph_thread_recall(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *message,
                      struct ph_uuid *out_thread);
void ph_thread_learn(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *message,
                     const struct ph_uuid *thread);

/* The expunge log does not record threads. After this call they are cached before messages leave MAILBOX, which costs a read for each
 * message that is not cached yet. Returns whether MAILBOX was watched already. Does not block. */
bool ph_threads_watch(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox);
/* Caches the threads of COUNT messages that are about to leave MAILBOX, if it is watched. A failure leaves them unknown. */
struct ph_news_item;
void ph_threads_remember(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                         const struct ph_news_item *items, size_t count);

struct ph_threads;
struct ph_threads *ph_threads_new(void);
void ph_threads_free(struct ph_threads **threads);

#endif
