/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The access control list of a mailbox (RFC 4314): who was given which rights to it. What follows from it is decided in
 * mailbox/acl/rights.h.
 *
 * An identifier is a user of this server, a group (mailbox/acl/group_rights.h), or "anyone", which is every user. A leading "-"
 * makes the rights negative. Callers give and get addresses, and the store holds ids. An entry whose id has ended gives nothing,
 * and is not listed.
 * The owner has no entry, and always has all rights. A list goes with its mailbox: kept when that is renamed, deleted when it is
 * deleted, and what was given to a user when the user is removed.
 *
 * Changes take effect at once in this process, for mailboxes that are selected too; other nodes follow the feed of changes.
 * In a keyspace that an Apache James works on lists are read and not changed (PH_EINVALID): there they follow from its events.
 * Threads: any. Blocking: yes. Errors, of each: as ph_rights_check says.
 */
#ifndef PH_MAILBOX_ACL_H
#define PH_MAILBOX_ACL_H

#include "mailbox/acl/rights.h"

struct ph_mailbox_row;

enum { PH_ACL_ENTRIES_MAX = 1000 }; /* of one mailbox */

/* Makes the address in IDENTIFIER canonical. Without a domain it gets that of OWNER_ADDRESS. PH_EINVALID: nobody can have such a name. */
int ph_acl_identifier(struct ph_bytes identifier, struct ph_bytes owner_address, struct ph_arena *arena,
                      struct ph_bytes *out_identifier, struct ph_error *err) PH_MUST_USE;

/* Returns the entry, without rights, for the identifier STORED. Its `identifier` is empty if the id has ended. Does not block. */
struct ph_acl_entry ph_acl_entry_of(const struct ph_mailboxes *mailboxes, struct ph_bytes stored,
                                    struct ph_arena *arena);

/* Reports whether a lockdown of OWNER (account/epoch.h) or of a maker (mailbox/acl/makers.h) holds the entry. It then gives nothing, and is
 * not listed. Does not block. */
bool ph_acl_is_held(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *mailbox,
                    struct ph_bytes stored, unsigned rights);
/* Returns the item of the approval of an entry. */
struct ph_bytes ph_acl_item(const struct ph_uuid *mailbox, struct ph_bytes stored, unsigned rights,
                            struct ph_arena *arena);
typedef int ph_acl_each(const struct ph_mailbox *mailbox, const struct ph_acl_entry *entry, void *ctx);
/* Lists the entries of all mailboxes of USER that are not negative, also the held ones. */
int ph_acl_list_given(struct ph_mailboxes *mailboxes, struct ph_id user, ph_acl_each *each, void *ctx,
                      struct ph_error *err) PH_MUST_USE;
/* Lists the entries of other users' mailboxes that USER has made, and that their lockdown holds. */
int ph_acl_list_made(struct ph_mailboxes *mailboxes, struct ph_id user, ph_acl_each *each, void *ctx,
                     struct ph_error *err) PH_MUST_USE;
/* James gives rights without asking for an approval, so beside it this removes those entries. Elsewhere the new epoch holds them. */
int ph_acl_lock_down(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err) PH_MUST_USE;

/* The list of USER's mailbox NAME, ARENA's; its first entry says what the owner has. */
int ph_acl_get(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
               struct ph_bytes name, struct ph_arena *arena, struct ph_acl_entry **out_entries,
               size_t *out_count, struct ph_error *err) PH_MUST_USE;

enum ph_acl_how { PH_ACL_REPLACE, PH_ACL_ADD, PH_ACL_REMOVE };

/* An entry without rights is removed. PH_EINVALID: an identifier as above, or of no user or group here, or the owner, to whom
 * nothing can be given or taken; PH_EDENIED also: only an administrator may give something to anyone here; PH_ELIMIT; PH_EBUSY: others change it all the time. */
int ph_acl_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
               struct ph_bytes name, struct ph_bytes identifier, enum ph_acl_how how, unsigned rights,
               struct ph_error *err) PH_MUST_USE;
/* Does the same for an identifier that already holds the id, such as the `stored` of an entry. */
int ph_acl_set_stored(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_bytes stored, enum ph_acl_how how, unsigned rights,
                      struct ph_error *err) PH_MUST_USE;
/* Adds the rights of the stored identifier FROM to those of TO, in each mailbox that TO can reach. Does nothing beside James. */
int ph_acl_copy_entries(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                        struct ph_error *err) PH_MUST_USE;

/* ---- For the mailbox layer ---- */

/* Reports whether USER's account was made by `shared-mailbox create`. Does not block. */
bool ph_acl_is_shared_account(const struct ph_mailboxes *mailboxes, struct ph_id user);
/* MAILBOX, which is new, gets the list of PARENT, without what is held; none where James has the lists. */
int ph_acl_inherit(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *parent,
                   const struct ph_uuid *mailbox, struct ph_error *err) PH_MUST_USE;
/* Gives a mailbox that was just created again negative entries for its owner's deputies, because the deleted one may have had them. */
int ph_acl_hide_from_deputies(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                              struct ph_error *err) PH_MUST_USE;
/* Whatever was given to USER, or taken from him: the account is removed. */
int ph_acl_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err) PH_MUST_USE;

#endif
