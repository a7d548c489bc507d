/* SPDX-License-Identifier: Apache-2.0 */
/* What is done to messages: where they are put, which keywords and mailboxes they get. */
#ifndef PH_JMAP_EMAIL_WRITE_H
#define PH_JMAP_EMAIL_WRITE_H

#include "jmap/email/compose.h"
#include "jmap/mailbox/folders.h"
#include "mailbox/email/emails.h"

/* mailboxIds, keywords and receivedAt of a new message. */
struct ph_jmap_placing {
    struct ph_bytes *names; /* of the mailboxes; at least one */
    size_t name_count;
    unsigned flags;
    struct ph_bytes keywords;
    bool has_received; /* false: the current time is used */
    int64_t received_ms;
};
/* PH_EINVALID with *OUT_REFUSAL. */
int ph_jmap_take_placing(struct ph_jmap_call *call, const json_t *record, struct ph_jmap_placing *out_placing,
                         struct ph_jmap_refusal *out_refusal) PH_MUST_USE;
int ph_jmap_place(struct ph_jmap_call *call, const struct ph_jmap_placing *placing, struct ph_spool *content,
                  struct ph_uuid *out_id) PH_MUST_USE;

/* A patch (RFC 8620 section 5.3) of keywords and mailboxIds. */
struct ph_jmap_change {
    bool replaces_keywords;
    unsigned added_flags; /* all that there are to be, where it replaces them */
    unsigned removed_flags;
    struct ph_bytes added_keywords; /* likewise */
    struct ph_bytes removed_keywords;
    bool replaces_mailboxes;
    const struct ph_mailbox **added; /* likewise */
    size_t added_count;
    const struct ph_mailbox **removed;
    size_t removed_count;
};
/* What else stands in PATCH has to be as it is: EMAILS are looked at for that. */
int ph_jmap_take_change(struct ph_jmap_call *call, const json_t *patch, struct ph_email *emails, size_t count,
                        struct ph_jmap_change *out_change, struct ph_jmap_refusal *out_refusal) PH_MUST_USE;
/* If CHANGE takes a message out of a mailbox that it is not in, or adds it only to mailboxes that have it, the client may
 * have seen part of an earlier copy or move. This completes that, and reads EMAILS again. */
int ph_jmap_catch_up(struct ph_jmap_call *call, const struct ph_jmap_change *change, struct ph_email *emails,
                     size_t count) PH_MUST_USE;
/* Whether the rights to all mailboxes that it touches allow it (RFC 8621 section 2, myRights); to be asked before anything is done. CHANGE NULL: that the
 * message is destroyed. FOLDERS: those by which the others were read. */
bool ph_jmap_may_change(const struct ph_jmap_folders *folders, const struct ph_jmap_change *change,
                        const struct ph_email *email);
/* Writes the keywords of the Emails in LEAVING, one of FOLDERS, to their other copies. PH_EINVALID: one has too many. */
int ph_jmap_preserve_keywords(struct ph_jmap_call *call, const struct ph_jmap_folders *folders,
                              const struct ph_mailbox *leaving) PH_MUST_USE;
/* Reports whether CHANGE can alter keywords that it does not name, because the user may not set them in one of the mailboxes. */
bool ph_jmap_may_alter_keywords(const struct ph_jmap_folders *folders, const struct ph_jmap_change *change,
                                const struct ph_email *email);
/* Of messages that are there. PH_EINVALID with *OUT_REFUSAL, before anything is done: one of them would be in no mailbox.
 * Sets OUT_MISSED, which the caller zeroes, for each message that another session has moved or deleted before it reached an added mailbox. */
int ph_jmap_change(struct ph_jmap_call *call, const struct ph_jmap_change *change,
                   const struct ph_email *emails, size_t count, bool *out_missed,
                   struct ph_jmap_refusal *out_refusal) PH_MUST_USE;
int ph_jmap_destroy(struct ph_jmap_call *call, const struct ph_email *emails, size_t count) PH_MUST_USE;

#endif
