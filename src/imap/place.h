/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names of mailboxes as clients know them, and whose mailboxes they are: one's own, and others' below Other Users
 * (mailbox/acl/other_users.h).
 */
#ifndef PH_IMAP_PLACE_H
#define PH_IMAP_PLACE_H

#include "imap/session.h"

struct ph_imap_place {
    struct ph_bytes user; /* whose it is */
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

/* The name of MAILBOX as the client knows it, UTF-8, in the command arena; and written as ph_imap_put_mailbox does. */
struct ph_bytes ph_imap_name_of(struct ph_imap_session *session, const struct ph_mailbox *mailbox);
void ph_imap_put_name_of(struct ph_buf *out, struct ph_imap_session *session,
                         const struct ph_mailbox *mailbox);

#endif
