/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Other Users (RFC 2342): how others' mailboxes are named beside one's own.
 *
 *     Other Users.bob@example_org.Work.Old     mailbox Work.Old of bob@example.org
 *
 * A user's name is one level, so its dots are written "_"; what else would be misread there is written "=" and two hexadecimal
 * digits: "_", "=", and "%" and "*", which are wildcards in LIST. Each name has one spelling. Pure functions, which know only
 * addresses: mailbox/acl/owners.h has those for ids.
 *
 * A name under Other Users whose second level is no user's name is one's own, like any: mail that came from elsewhere under such
 * a name can be reached.
 */
#ifndef PH_MAILBOX_OTHER_USERS_H
#define PH_MAILBOX_OTHER_USERS_H

#include "base/arena.h"
#include "base/buf.h"

#define PH_OTHER_USERS "Other Users"

/* Whose mailbox NAME is, as the user with the address SELF writes it, and its name there, which is empty for the level of the user itself. Texts are ARENA's,
 * or those that were given. */
void ph_other_users_parse(struct ph_bytes self, struct ph_bytes name, struct ph_arena *arena,
                          struct ph_bytes *out_address, struct ph_bytes *out_name);
/* Appends the name of the mailbox NAME of ADDRESS as others write it. */
void ph_other_users_put(struct ph_buf *out, struct ph_bytes address, struct ph_bytes name);
/* Returns NAME, which has an owner's level, with ADDRESS in that level. The result is in ARENA. */
struct ph_bytes ph_other_users_replace(struct ph_bytes name, struct ph_bytes address, struct ph_arena *arena);

/*
 * Convert between a stored name and the name in IMAP, like ph_mailbox_name_parse and ph_mailbox_name_format. With the separator '/'
 * a user's name keeps its dots and underscores: Other Users/bob@example.org/Work/Old.
 */
void ph_other_users_from_client(struct ph_bytes shown, char separator, struct ph_buf *out);
void ph_other_users_to_client(struct ph_bytes stored, char separator, struct ph_buf *out);
/* As ph_other_users_from_client. The result is SHOWN itself or is in ARENA. */
struct ph_bytes ph_other_users_stored(struct ph_bytes shown, char separator, struct ph_arena *arena);

#endif
