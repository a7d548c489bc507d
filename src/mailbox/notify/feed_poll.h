/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a feed (mailbox/feed.h) complete in a cluster, for IMAP NOTIFY.
 *
 * A notification says only that something may have changed, and there are times without notifications. The poller therefore keeps
 * a snapshot of the user's mailboxes, and reports the differences. Each change is reported once, however it was noticed.
 *
 * Threads: as the feed. Blocking: yes. After a failed read the poller tries again at its next interval. All functions accept NULL.
 */
#ifndef PH_MAILBOX_NOTIFY_FEED_POLL_H
#define PH_MAILBOX_NOTIFY_FEED_POLL_H

#include "base/id.h"
#include "mailbox/feed.h"
#include "mailbox/tree/metadata.h"

struct ph_feed_poll;

/* Takes the first snapshot. FEED already watches its mailboxes. FEED and METADATA are borrowed; without METADATA no entries are
 * compared. *OUT_POLL is NULL if this process sees all changes. */
int ph_feed_poll_new(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_feed *feed,
                     const struct ph_metadata_rules *metadata, struct ph_feed_poll **out_poll,
                     struct ph_error *err) PH_MUST_USE;
void ph_feed_poll_free(struct ph_feed_poll **poll);

/* Returns the interval at which ph_feed_poll_run must be called, or 0. */
unsigned ph_feed_poll_interval_ms(const struct ph_feed_poll *poll);
/* Adds changed names to the feed, and marks all its mailboxes if a poll is due. Call it before ph_feed_take and ph_feed_disown. */
void ph_feed_poll_run(struct ph_feed_poll *poll);
/* Removes from NEWS the mailboxes whose status has not changed. */
void ph_feed_poll_filter(struct ph_feed_poll *poll, struct ph_feed_news *news);

#endif
