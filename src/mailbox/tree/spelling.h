/* SPDX-License-Identifier: Apache-2.0 */
/* Folder names that differ only in their Unicode normalization are one name. Threads: any. Blocking: for names with accents. */
#ifndef PH_MAILBOX_TREE_SPELLING_H
#define PH_MAILBOX_TREE_SPELLING_H

#include "mailbox/mailbox.h"

/* Like ph_mailbox_name_canonical, but returns the spelling that USER's mailbox has, and an exact match before any other. Levels that
 * do not exist yet are in normalization form C. */
int ph_mailbox_name_resolve(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                            struct ph_arena *arena, struct ph_bytes *out_name,
                            struct ph_error *err) PH_MUST_USE;

#endif
