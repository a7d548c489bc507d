/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an unfinished pass leaves in a copy, and a server must not see.
 *
 * Any pass can leave temporary mailboxes, which the release empties. A pass that does not write all accounts in one commit, as into Cassandra, can also leave
 * an account half renamed. The source is gone by now, so that is recognized from the copy alone: the id of an INBOX is derived from the name
 * of its first owner. admin/recovery/copy_release.h corrects those accounts. Threads: one. Blocking.
 */
#ifndef PH_MIGRATE_STORE_SETTLE_H
#define PH_MIGRATE_STORE_SETTLE_H

#include "migrate/store/migration.h"

/* Reports whether STORE is an unreleased copy, and whether its accounts may be half written. */
int ph_settle_is_needed(const struct ph_migration_store *store, bool *out_is_copy, bool *out_may_be_torn,
                        struct ph_error *err) PH_MUST_USE;

/* Finds the user who has the INBOX that belongs to NAME's account. *OUT_OWNER is ARENA's, and empty if that is NAME or nobody. */
int ph_settle_find_successor(const struct ph_migration_store *store, struct ph_bytes name,
                             struct ph_arena *arena, struct ph_bytes *out_owner,
                             struct ph_error *err) PH_MUST_USE;
/* Reports whether USER was removed and added again, while the copy may still have the settings of the removed account. */
int ph_settle_was_replaced(const struct ph_migration_store *store, struct ph_bytes user,
                           bool *out_was_replaced, struct ph_error *err) PH_MUST_USE;

/* The two steps of the release. The first deletes the mail of removed accounts, and precedes the baseline. */
int ph_settle_drop_removed(const struct ph_migration_store *store, struct ph_error *err) PH_MUST_USE;
/* Moves the last copies of messages from temporary mailboxes to their owner's others, and deletes the former. This assigns UIDs. */
int ph_settle_return_mail(const struct ph_migration_store *store, struct ph_error *err) PH_MUST_USE;

#endif
