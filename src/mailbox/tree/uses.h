/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What mailboxes are for (special uses: RFC 6154, RFC 8457). A user has at most one mailbox for each use, so programs that ask
 * "where do drafts go" get one answer. Who gives a use to another mailbox moves it there.
 *
 * A use that nobody gave to any mailbox is guessed by name: "Sent" is for sent mail, unless it was given another use. One that was
 * taken away is nobody's, and is not guessed. The name of a mailbox that is marked as ordinary implies no use.
 *
 * Uses are a user's, and are given to his own mailboxes only: nobody's mail goes to others because they share a mailbox. They go
 * by the mailbox's id, so they survive RENAME, and go with DELETE. Of two that are given at the same moment the later stands.
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_USES_H
#define PH_MAILBOX_USES_H

#include "mailbox/mailbox.h"

enum ph_use { /* by | */
              PH_USE_ALL = 1,
              PH_USE_ARCHIVE = 2,
              PH_USE_DRAFTS = 4,
              PH_USE_FLAGGED = 8,
              PH_USE_IMPORTANT = 16,
              PH_USE_JUNK = 32,
              PH_USE_SENT = 64,
              PH_USE_TRASH = 128,
              /* JMAP roles of Apache James. IMAP has no attribute for them. */
              PH_USE_OUTBOX = 256,
              PH_USE_TEMPLATES = 512,
};
enum { PH_USE_COUNT = 10, PH_USES_JMAP_ONLY = PH_USE_OUTBOX | PH_USE_TEMPLATES, PH_USE_NAMES = 14 };

/* "Drafts", of one of them; NULL for what is none. */
const char *ph_use_name(unsigned use);
/* "drafts" in any case; 0: IMAP has no such use. */
unsigned ph_use_find(struct ph_bytes name);

/* Returns the use that a mailbox's name suggests, in any case and also directly below INBOX; 0: none. */
unsigned ph_use_of_name(struct ph_bytes name);

/* The uses of a user's mailboxes. */
struct ph_uses {
    struct {
        bool is_given;
        bool exists;       /* the mailbox that has it */
        struct ph_uuid id; /* all 0: nobody is to have it */
    } given[PH_USE_COUNT];
    struct {
        bool exists;
        struct ph_uuid id;
        struct ph_uuid ordinary; /* the mailbox for which this name implies nothing; all 0: none */
    } named[PH_USE_NAMES];       /* the mailboxes whose names say something */
};

/* Reads which uses were given. Then every mailbox of the user is to be shown, in any order, before ph_uses_of is asked. */
int ph_uses_read(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_uses *out_uses,
                 struct ph_error *err) PH_MUST_USE;
void ph_uses_see(struct ph_uses *uses, const struct ph_mailbox *mailbox);
/* By |; 0: none. */
unsigned ph_uses_of(const struct ph_uses *uses, const struct ph_uuid *mailbox);
/* Like ph_uses_of, but includes PH_USES_JMAP_ONLY. */
unsigned ph_uses_with_roles(const struct ph_uses *uses, const struct ph_uuid *mailbox);
/* Of one mailbox, all in one. */
int ph_uses_get(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                const struct ph_mailbox *mailbox, unsigned *out_uses, struct ph_error *err) PH_MUST_USE;

/* Whether mailboxes of this server can be for USES: not for \All and \Flagged, which would be views of others. */
bool ph_uses_are_possible(unsigned uses);
/* Adds to PLAN that MAILBOX, which may be made by the same plan, is for USES and nothing else. PH_EDENIED for another user's
 * mailbox, PH_EINVALID for INBOX, and for uses that are not possible. */
int ph_uses_set(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                const struct ph_mailbox *mailbox, unsigned uses, struct ph_plan *plan,
                struct ph_error *err) PH_MUST_USE;
/* ph_mailbox_create with uses from the start: both, or neither. */
int ph_mailbox_create_for(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                          struct ph_bytes name, unsigned uses, struct ph_error *err) PH_MUST_USE;

/* Adds to PLAN that the present name of MAILBOX implies no use for it. Adds nothing if that is so already, or if it was given a use.
 * Checks no rights. */
int ph_uses_make_ordinary(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                          struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;
bool ph_uses_is_ordinary(const struct ph_uses *uses, const struct ph_mailbox *mailbox);

/* Where MAILBOX stands among the others, for programs that let people say so; it goes with the mailbox. PH_EDENIED. */
int ph_uses_set_order(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                      const struct ph_mailbox *mailbox, uint32_t order, struct ph_error *err) PH_MUST_USE;

/* ---- For mailbox/tree/overview.h and defaults.h: the entries of the store ---- */

struct ph_record_entry;
void ph_uses_take(const struct ph_record_entry *entry, struct ph_uses *uses);
/* Reports whether USE was given to an existing mailbox, or explicitly to none. */
bool ph_uses_is_settled(const struct ph_uses *uses, unsigned use);
/* Adds to PLAN that MAILBOX has this one USE. Checks nothing, and leaves its other uses alone. */
void ph_uses_put(struct ph_id user, unsigned use, const struct ph_uuid *mailbox, struct ph_plan *plan);
bool ph_uses_take_order(const struct ph_record_entry *entry, struct ph_uuid *out_mailbox,
                        uint32_t *out_order);

#endif
