/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mailbox names as users and administrators write them: with the store's hierarchy separator. See mailbox/name.h for the stored form.
 */
#ifndef PH_MAILBOX_SEPARATOR_H
#define PH_MAILBOX_SEPARATOR_H

#include "base/arena.h"

struct ph_mailboxes;

/* Returns the store's separator, '.' or '/'. */
char ph_mailboxes_separator(struct ph_mailboxes *mailboxes);

/* Converts a name written with SEPARATOR to its stored form, and back. The result is in ARENA and NUL-terminated. */
struct ph_bytes ph_mailbox_name_stored(struct ph_bytes shown, char separator, struct ph_arena *arena);
struct ph_bytes ph_mailbox_name_shown(struct ph_bytes stored, char separator, struct ph_arena *arena);

#endif
