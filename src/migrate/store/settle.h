/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an unfinished pass leaves in a copy, and a server must not see.
 *
 * Any pass can leave temporary mailboxes, which the release empties, and the mailboxes of removed accounts. A pass that does not write
 * all accounts in one commit, as into Cassandra, can also leave a rename half written. Threads: one. Blocking.
 */
#ifndef PH_MIGRATE_STORE_SETTLE_H
#define PH_MIGRATE_STORE_SETTLE_H

#include "migrate/store/migration.h"

/* Reports whether STORE is an unreleased copy. */
int ph_settle_is_needed(const struct ph_migration_store *store, bool *out_is_copy,
                        struct ph_error *err) PH_MUST_USE;

/* Completes the renames of which the copy has the new address. */
struct ph_accounts;
int ph_settle_renames(struct ph_accounts *accounts, struct ph_error *err) PH_MUST_USE;

/* The two steps of the release. The first deletes the mail of removed accounts, and precedes the baseline. */
int ph_settle_drop_removed(const struct ph_migration_store *store, struct ph_error *err) PH_MUST_USE;
/* Moves the last copies of messages from temporary mailboxes to their owner's others, and deletes the former. This assigns UIDs. */
int ph_settle_return_mail(const struct ph_migration_store *store, struct ph_error *err) PH_MUST_USE;

#endif
