/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A session's share of a view, for the files that make up mailbox/view/view.h.
 */
#ifndef PH_MAILBOX_VIEW_SESSION_H
#define PH_MAILBOX_VIEW_SESSION_H

#include "mailbox/view/views.h"

/* UIDs that are recent to a session. */
struct ph_view_recent {
    uint32_t first;
    uint32_t last;
};

struct ph_view_session {
    struct ph_view *view;
    struct ph_mailboxes *mailboxes;
    struct ph_mailbox mailbox; /* its texts, and the user's, are memory's */
    struct ph_access access;
    char *memory;
    struct ph_view_list *seen;
    uint64_t seen_generation; /* of the view, when it was last looked at */
    uint64_t highest_modseq;  /* told */
    unsigned seen_words;
    unsigned rights;               /* of its user, as they were when it was last looked at them */
    unsigned uid_validity_changes; /* ph_uid_validity_changes when its UIDVALIDITY was last confirmed */
    bool is_outdated;              /* the mailbox has another UIDVALIDITY */
    bool is_examine;
    bool hides_recent;
    bool owes_expunges; /* messages are gone that the client counts still */
    bool owes_flags;    /* the user's rights changed what FLAGS and PERMANENTFLAGS say */
    uint32_t uid_next;
    struct ph_view_recent *recent;
    unsigned recent_count;

    /* Under the view's lock. */
    struct ph_view_session *next;
    struct ph_view_session **place; /* NULL: it does not wait */
    void (*watch)(void *ctx);
    void *watch_ctx;
    bool was_woken;
};

/* Does the part of ph_view_check that concerns rights. */
int ph_view_check_rights(struct ph_view_session *session, struct ph_error *err) PH_MUST_USE;

/* With the view's lock: tells those who wait. */
void ph_view_sessions_wake(struct ph_view *view);

/* The messages of the session's client that are in UIDS (NULL: all): calls EACH with what the client knows and what is
 * now (NULL: gone), by UID, with a list that stays as it is. What it returns that is not PH_OK ends it. */
typedef int ph_view_pick_each(const struct ph_view_message *seen, const struct ph_view_message *now,
                              void *ctx);
int ph_view_pick(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                 ph_view_pick_each *each, void *ctx);

/* view_copy.c: as ph_check_arrived (mailbox/backend.h), of the messages that UIDS mean. */
int ph_view_check_arrived(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                          struct ph_error *err) PH_MUST_USE;

/* Of every write: nothing is done yet; whether the session may, by RIGHT; its end where nothing was begun. */
void ph_view_write_begin(struct ph_view_write *write);
int ph_view_write_check(const struct ph_view_session *session, unsigned right,
                        struct ph_error *err) PH_MUST_USE;
void ph_view_write_refuse(struct ph_view_write *write, int result);

#endif
