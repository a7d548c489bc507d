/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads lists from the source of a pass, and applies options.selection to them.
 *
 * A chosen user is an account, not a name: the target records the account's id in its first pass, and later passes follow a
 * rename. Threads: one. Blocking: both stores.
 */
#ifndef PH_MIGRATE_STORE_SELECTION_H
#define PH_MIGRATE_STORE_SELECTION_H

#include "migrate/store/migration-private.h"

/* A partial copy has no queued mail, audit records or secrets of the site. */
static inline bool ph_selection_is_partial(const struct ph_migration_selection *selection)
{
    return selection->domain_count > 0 || selection->user_count > 0;
}

/* Finds the selected accounts. Call it before the lists are read. PH_EINVALID: a name is malformed. PH_ENOTFOUND: the source has no
 * such domain or user. */
int ph_selection_resolve(struct ph_migration *m) PH_MUST_USE;
/* Both put what is selected into the empty LIST. Read the mailboxes first, and then the tables in their order. */
int ph_selection_read_mailboxes(struct ph_migration *m, struct ph_buf *list) PH_MUST_USE;
int ph_selection_read_table(struct ph_migration *m, const struct ph_table *table, int64_t since_ms,
                            struct ph_buf *list) PH_MUST_USE;
/* Notes whom the ACL of a selected mailbox names. Call it before the tables are read. */
int ph_selection_note_acl(struct ph_migration *m, struct ph_bytes entries) PH_MUST_USE;
/* Reports whether the mailboxes of OWNER are selected. Call it after ph_selection_read_mailboxes. */
bool ph_selection_has_owner(const struct ph_migration *m, struct ph_id owner);
/* Frees what these have learned. Call it at the end of the pass. */
void ph_selection_end(struct ph_migration *m);

#endif
