/* SPDX-License-Identifier: Apache-2.0 */
/* A mail program adds the Bcc and Reply-To addresses of a JMAP identity to every message, so a lockdown holds them (account/epoch.h). */
#ifndef PH_MAILBOX_IDENTITY_ITEM_H
#define PH_MAILBOX_IDENTITY_ITEM_H

#include "mailbox/tree/metadata.h"

/* Returns the item of the approval of an entry below PH_METADATA_IDENTITIES. */
static inline struct ph_bytes ph_identity_item(const struct ph_metadata_entry *entry, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%s %s", ph_arena_strdup(arena, entry->name),
                                        ph_arena_strdup(arena, entry->value)));
}

#endif
