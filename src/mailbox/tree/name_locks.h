/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the creations and renames of one user's mailboxes one at a time in this process. Without transactions, each reads the
 * names and then writes, so two at once could give one name to two mailboxes, or two names to one.
 *
 * Threads: any.
 */
#ifndef PH_MAILBOX_TREE_NAME_LOCKS_H
#define PH_MAILBOX_TREE_NAME_LOCKS_H

#include "base/bytes.h"
#include "base/id.h"

struct ph_name_locks;

struct ph_name_locks *ph_name_locks_new(void);
void ph_name_locks_free(struct ph_name_locks **locks);

/* Blocks. Users share locks, so a thread may hold only one. Both functions do nothing if LOCKS is NULL. */
void ph_names_lock(struct ph_name_locks *locks, struct ph_id user);
void ph_names_unlock(struct ph_name_locks *locks, struct ph_id user);

#endif
