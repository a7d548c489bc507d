/* SPDX-License-Identifier: Apache-2.0 */
/*
 * aclv2: mailbox / identifier -> rights. Who was given what, the source of truth. And UserMailboxACL, its projection:
 * identifier / mailbox, by which a user finds what is shared with him.
 *
 * An identifier is a user's id, "group=" and a group's id, "anyone", or one of them behind "-": rights that are taken away.
 * In rows of James also "$group" and names of its own. Rights are letters in any order; spaces between them are ignored.
 */
#ifndef PH_STORE_ACL_H
#define PH_STORE_ACL_H

#include "db/db.h"

struct ph_acl_row {
    struct ph_bytes identifier;
    struct ph_bytes rights;
};

/* The entries of one mailbox by identifier; EACH's first result that is not 0 ends it and is returned. Views live during the
 * call. */
int ph_store_acl_list(struct ph_db *db, const struct ph_uuid *mailbox,
                      int (*each)(const struct ph_acl_row *row, void *ctx), void *ctx,
                      struct ph_error *err) PH_MUST_USE;
/* The same in two steps, for ph_db_query_each; PARAMS lives as long as the read. ROWS stands before the first. */
struct ph_db_read ph_store_acl_read(const struct ph_uuid *mailbox, struct ph_value params[1]);
int ph_store_acl_take(struct ph_rows *rows, int (*each)(const struct ph_acl_row *row, void *ctx), void *ctx,
                      struct ph_error *err) PH_MUST_USE;

/* The mailboxes that have an entry for IDENTIFIER, by id; in two steps as above. */
struct ph_db_read ph_store_acl_mailboxes_read(struct ph_bytes identifier, struct ph_value params[1]);
int ph_store_acl_mailboxes_take(struct ph_rows *rows, int (*each)(const struct ph_uuid *mailbox, void *ctx),
                                void *ctx, struct ph_error *err) PH_MUST_USE;

/* WAS: the rights that were read, ptr NULL for no entry. The plan fails with PH_ECONFLICT where the mailbox is gone, and on a
 * store that can tell also where somebody else has changed the entry since. */
void ph_store_acl_put(struct ph_plan *plan, const struct ph_uuid *mailbox, const struct ph_acl_row *row,
                      struct ph_bytes was);
void ph_store_acl_remove(struct ph_plan *plan, const struct ph_uuid *mailbox, struct ph_bytes identifier);
/* Of a mailbox that is deleted. */
void ph_store_acl_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox);

#endif
