/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names of mailboxes as clients know them, and whose mailboxes they are: one's own, and others' below Other Users
 * (mailbox/acl/other_users.h).
 */
#ifndef PH_IMAP_PLACE_H
#define PH_IMAP_PLACE_H

#include "imap/session.h"

struct ph_imap_place {
    struct ph_id user;    /* whose it is */
    struct ph_bytes name; /* as he knows it; empty: the level that stands for him, where no mailbox is */
};

/* Texts are the command arena's. */
struct ph_imap_place ph_imap_place_of(struct ph_imap_session *session, struct ph_bytes name);

/* ph_mailbox_open and ph_mailbox_open_made of the mailbox that the client calls NAME. */
int ph_imap_open(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes name,
                 struct ph_arena *arena, struct ph_mailbox *out_mailbox, struct ph_error *err) PH_MUST_USE;
int ph_imap_open_made(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes name,
                      struct ph_arena *arena, struct ph_mailbox *out_mailbox,
                      struct ph_error *err) PH_MUST_USE;

/* Returns the name of MAILBOX as LIST has it, in the command arena. */
struct ph_bytes ph_imap_name_of(struct ph_imap_session *session, const struct ph_mailbox *mailbox);
/* Returns the client's NAME with INBOX and the namespace as LIST has them. The mailbox need not exist. */
struct ph_bytes ph_imap_canonical(struct ph_imap_session *session, struct ph_bytes name);
/* Does the same, and also returns the Unicode normalization that the user's mailbox has or would get. */
struct ph_bytes ph_imap_resolve(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes name);
/* Sends an IMAP4rev2 client the LIST response for NAME, with OLDNAME if it wrote GIVEN instead (RFC 9051 section 6.3.9.7).
 * Equal names get a response only if IS_REQUIRED. */
void ph_imap_put_old_name(struct ph_conn *conn, const struct ph_imap_session *session, struct ph_bytes name,
                          struct ph_bytes given, bool is_required);

#endif
