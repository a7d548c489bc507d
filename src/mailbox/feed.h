/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What happens to the mailboxes of a user, for a session that listens to others than the one it has selected (NOTIFY). A feed says
 * where something happened, not what: whoever hears of it looks at the mailbox. So a thousand deliveries are one mark, and a
 * feed does not grow: it has 72 octets a mailbox that is watched, and up to PH_FEED_NAMES_MAX changes of names.
 *
 * It hears of every plan that this process has done, and of those that other servers announce (mailbox/notify/notifier.h). Where nobody has a feed, a plan costs one
 * look at a counter.
 *
 * Threads: a feed one at a time; different feeds at once. Nothing blocks.
 */
#ifndef PH_MAILBOX_FEED_H
#define PH_MAILBOX_FEED_H

#include "mailbox/mailbox.h"

enum { PH_FEED_MAILBOXES_MAX = 2000, PH_FEED_NAMES_MAX = 100 };

enum ph_feed_event { /* by | */
                     PH_FEED_NEW = 1,
                     PH_FEED_EXPUNGED = 2,
                     PH_FEED_FLAGS = 4,
                     PH_FEED_WATCHED = 8, /* it is watched since the last but one ph_feed_watch */
};

struct ph_feed_mailbox {
    struct ph_uuid id;
    unsigned events; /* wanted, or happened */
};

enum ph_feed_change {
    PH_FEED_CREATED,
    PH_FEED_DELETED,
    PH_FEED_RENAMED,
    PH_FEED_SUBSCRIPTION,
    PH_FEED_METADATA, /* the name is ph_metadata_feed_name's */
};

struct ph_feed_name {
    enum ph_feed_change change;
    struct ph_bytes name;
    struct ph_bytes old_name; /* of RENAMED */
};

struct ph_feed;

/* Calls WATCH once when there is something to take, on any thread, then not again before the next ph_feed_take. It must be
 * short and call nothing of this file. PH_EDENIED. */
int ph_feed_open(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                 void (*watch)(void *ctx), void *ctx, struct ph_feed **out_feed,
                 struct ph_error *err) PH_MUST_USE;
/* Once this has returned WATCH is not being called. NULL inside is allowed. */
void ph_feed_close(struct ph_feed **feed);

/* These mailboxes from now on, each once, and names as ever. Of those that were watched before nothing is forgotten. PH_ELIMIT: more than
 * PH_FEED_MAILBOXES_MAX; all is as it was. */
int ph_feed_watch(struct ph_feed *feed, const struct ph_feed_mailbox *wanted, size_t count,
                  struct ph_error *err) PH_MUST_USE;

struct ph_feed_news {
    struct ph_feed_mailbox *mailboxes; /* where something happened */
    size_t mailbox_count;
    struct ph_feed_name *names; /* in the order in which it happened */
    size_t name_count;
    bool has_overflowed; /* more names have changed than are kept */
};
/* What happened since it was called last; ARENA's. */
void ph_feed_take(struct ph_feed *feed, struct ph_arena *arena, struct ph_feed_news *out_news);
/* The last such change was made by the feed's own session, which knows. */
void ph_feed_disown(struct ph_feed *feed, enum ph_feed_change change, struct ph_bytes name);

/* ---- In a cluster ---- */

/* Makes announced changes call REMOTE, with the feed's context, instead of marking mailboxes. The rules for WATCH apply to it. */
void ph_feed_divert_remote(struct ph_feed *feed, void (*remote)(void *ctx));

/* For mailbox/notify/feed_poll.h. After ph_feed_omit_names, a change of a name only wakes the feed and sets the flag that
 * ph_feed_take_user_change returns and clears. */
void ph_feed_omit_names(struct ph_feed *feed);
bool ph_feed_take_user_change(struct ph_feed *feed);
bool ph_feed_is_watching(struct ph_feed *feed, const struct ph_uuid *mailbox);
void ph_feed_add_name(struct ph_feed *feed, const struct ph_feed_name *what);
/* Marks every watched mailbox with all its wanted events, without waking the feed. */
void ph_feed_mark_all(struct ph_feed *feed);

/* Returns the id that stands for USER in notifications. */
struct ph_uuid ph_feed_user_id(struct ph_id user);

/* ---- For news.c: what a plan has done ---- */

struct ph_feeds;

struct ph_feeds *ph_feeds_new(void);
void ph_feeds_free(struct ph_feeds **feeds);
void ph_feeds_tell(struct ph_feeds *feeds, const struct ph_uuid *mailbox, enum ph_feed_event event);
void ph_feeds_tell_name(struct ph_feeds *feeds, struct ph_id user, const struct ph_feed_name *name);
/* Report changes that another server announced. EVENTS is a set of enum ph_feed_event. */
void ph_feeds_notify(struct ph_feeds *feeds, const struct ph_uuid *mailbox, unsigned events);
void ph_feeds_notify_user(struct ph_feeds *feeds, const struct ph_uuid *user);

#endif
