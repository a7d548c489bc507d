/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The owners in names under Other Users (mailbox/acl/other_users.h). A client's name has the owner's address. A name that is kept,
 * such as a subscription, has the owner's id in its place, so it follows a rename and does not pass to the address's next holder.
 *
 * Results are in ARENA, or borrow from the arguments or the table of addresses. Threads: any. Blocking: no.
 */
#ifndef PH_MAILBOX_ACL_OWNERS_H
#define PH_MAILBOX_ACL_OWNERS_H

#include "mailbox/acl/other_users.h"
#include "mailbox/mailbox.h"

/* Finds the owner of the mailbox that SELF calls NAME, and the owner's name for it. 
 * Returns false if NAME has no valid address. The owner is then an id that no account has. */
bool ph_owners_parse(const struct ph_mailboxes *mailboxes, struct ph_id self, struct ph_bytes name,
                     struct ph_arena *arena, struct ph_id *out_owner, struct ph_bytes *out_name);
/* Appends the name of OWNER's mailbox NAME as others write it now. */
void ph_owners_put(const struct ph_mailboxes *mailboxes, struct ph_buf *out, struct ph_id owner,
                   struct ph_bytes name);

/* Returns the form in which SELF's NAME is kept. It is empty if NAME has no valid address. */
struct ph_bytes ph_owners_keep(const struct ph_mailboxes *mailboxes, struct ph_id self, struct ph_bytes name,
                               struct ph_arena *arena);
/* Returns the present name for KEPT. It is empty if the owner's id has ended, or if isolation keeps SELF from the owner. */
struct ph_bytes ph_owners_show(const struct ph_mailboxes *mailboxes, struct ph_id self, struct ph_bytes kept,
                               struct ph_arena *arena);

#endif
