/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Between the registry of views (views.c) and who reads one (views_load.c).
 */
#ifndef PH_MAILBOX_VIEWS_PRIVATE_H
#define PH_MAILBOX_VIEWS_PRIVATE_H

#include "mailbox/view/views.h"

/* After that long what a node was given a number for is there, or never will be. */
enum { PH_VIEW_SETTLED_US = 30 * 1000 * 1000 };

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

/* Reads them, without the view's lock. KNOWN_UID: up to it nothing comes any more; 0: not known, or nobody else writes. LAST_UID:
 * the last that was given, if that is known. OUT_READ's list is to be released in any case. Blocking. */
int ph_view_read(struct ph_mailboxes *mailboxes, struct ph_view *view, uint32_t known_uid, uint64_t last_uid,
                 struct ph_view_read *out_read, struct ph_error *err) PH_MUST_USE;

/* All with the view's lock. */
void ph_view_apply(struct ph_view *view, const struct ph_view_event *event);
void ph_view_forget_missed(struct ph_view *view);
/* The number of the set that WORDS are; PH_KEYWORDS_UNKNOWN if there is none left. */
uint16_t ph_view_put_keywords(struct ph_view *view, struct ph_bytes words);

/* Without it. PH_EUNAVAILABLE for some seconds behind ph_view_wait_begin of this view, or of two others in a row. */
int ph_view_wait_check(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err);
void ph_view_wait_begin(struct ph_mailboxes *mailboxes, struct ph_view *view, const struct ph_error *why);

#endif
