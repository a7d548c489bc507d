/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ACL entries for groups. Their identifier is "group=ADDRESS", or "-group=ADDRESS" for negative rights. The store has the id
 * in the place of the address, so the rights end with the group.
 *
 * Every group that has an entry is recorded as an account state, so a site without such entries looks up no membership. The record
 * may outlive the entries. A cluster never removes it, because a grant may be on its way from another datacenter.
 *
 * Threads: any. Blocking: the store, and for ph_memberships_read the directory.
 */
#ifndef PH_MAILBOX_ACL_GROUP_RIGHTS_H
#define PH_MAILBOX_ACL_GROUP_RIGHTS_H

#include "mailbox/mailbox.h"
#include "store/mailbox/path.h"

#define PH_ACL_GROUP "group="

/* Reports whether IDENTIFIER, positive or negative, names a group. *OUT_GROUP is the rest: an address, or the text of an id. */
bool ph_acl_is_group(struct ph_bytes identifier, struct ph_bytes *out_group);
/* Returns the stored identifier of GROUP. SIGN is "" or "-". */
struct ph_bytes ph_acl_group(const char *sign, struct ph_id group, struct ph_arena *arena);

/* Records GROUP. Call it before an entry is written, and again afterwards in case ph_granted_groups_prune ran in between. */
int ph_granted_group_add(struct ph_mailboxes *mailboxes, struct ph_id group,
                         struct ph_error *err) PH_MUST_USE;
/* Calls EACH with every mailbox that may have an entry for the identifier STORED. */
int ph_granted_mailboxes(struct ph_mailboxes *mailboxes, struct ph_bytes stored,
                         int (*each)(const struct ph_mailbox_row *row, void *ctx), void *ctx,
                         struct ph_error *err) PH_MUST_USE;
/* Calls EACH with the owner of every mailbox that grants rights to GROUP. */
int ph_granted_group_owners(struct ph_mailboxes *mailboxes, struct ph_id group,
                            void (*each)(struct ph_id user, void *ctx), void *ctx,
                            struct ph_error *err) PH_MUST_USE;
/* Removes the records of groups that have no entries left. */
int ph_granted_groups_prune(struct ph_mailboxes *mailboxes, struct ph_error *err) PH_MUST_USE;

struct ph_membership {
    struct ph_membership *next;
    struct ph_id group;
    bool gives; /* the group's positive entries apply */
    bool takes; /* its negative entries apply */
};

/* Lists the recorded groups that have not ended in ARENA, with only `gives` set. */
struct ph_membership *ph_granted_groups(struct ph_mailboxes *mailboxes, struct ph_arena *arena);
/* Lists the recorded groups of USER in ARENA. If a lookup fails, the group is listed with only `takes` set. */
struct ph_membership *ph_memberships_read(struct ph_mailboxes *mailboxes, struct ph_id user,
                                          struct ph_arena *arena);
/* Returns a number that changes when memberships or deputies may have changed. It is 0 if there are neither. */
uint64_t ph_memberships_mark(struct ph_mailboxes *mailboxes);

#endif
