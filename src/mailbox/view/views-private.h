/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Shared by the registry of views (views.c), the loader (views_load.c) and the backends.
 */
#ifndef PH_MAILBOX_VIEWS_PRIVATE_H
#define PH_MAILBOX_VIEWS_PRIVATE_H

#include "mailbox/view/views.h"
#include "store/message/view.h"

/* STATUS of a smaller mailbox always uses its view. */
enum { PH_VIEW_SMALL_MESSAGES = 64 };
enum { PH_VIEWS_IDLE_BYTES_MAX = 32 << 20 }; /* of the messages in views that nobody has open */

/* An event that came while the view was read. */
struct ph_view_missed {
    struct ph_view_missed *next;
    struct ph_view_event event;
    struct ph_arena arena;
};

/* The view of MAILBOX, in whatever state, to be released; NULL: there is none, and CAN_MAKE is false. */
struct ph_view *ph_views_take(struct ph_views *views, const struct ph_uuid *mailbox, bool can_make);

/* What the rows of a mailbox say. */
struct ph_view_read {
    struct ph_view_list *list;
    size_t loose; /* messages that the mailbox's index has not */
    uint32_t last_uid;
    bool is_holding; /* the rest waits for what may come before it */
    uint64_t highest_modseq;
};

/* Add the message VIEWED to READ. Called without the view's lock. */
void ph_view_read_put(struct ph_view *view, struct ph_view_read *read,
                      const struct ph_message_viewed *viewed);

/* All with the view's lock. */
void ph_view_apply(struct ph_view *view, const struct ph_view_event *event);
void ph_view_forget_missed(struct ph_view *view);
/* The number of the set that WORDS are; PH_KEYWORDS_UNKNOWN if there is none left. */
uint16_t ph_view_put_keywords(struct ph_view *view, struct ph_bytes words);

/* Wait until no other thread is loading VIEW. */
void ph_view_wait_loaded(struct ph_view *view);
/* Move the list of LOADED into VIEW. UID and MODSEQ are the mailbox's counters from before the rows were read. */
void ph_view_take_loaded(struct ph_view *view, struct ph_view_read *loaded, uint64_t uid, uint64_t modseq);
/* Apply the events that arrived during a load, and wake waiting threads. With HAS_NEWS also wake the sessions. */
void ph_view_finish_loading(struct ph_view *view, bool has_news);

#endif
