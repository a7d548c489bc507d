/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mailbox trees of the last users who have many mailboxes. Nearly every request needs the tree, and with hundreds of mailboxes
 * building it costs more than the rest of a short request. An entry is valid for one ph_overview_version.
 * Threads: any. Blocking: no.
 */
#ifndef PH_JMAP_FOLDER_CACHE_H
#define PH_JMAP_FOLDER_CACHE_H

#include "base/id.h"

struct ph_jmap_folder_cache;
struct ph_jmap_folders;

struct ph_jmap_folder_cache *ph_jmap_folder_cache_new(void);
void ph_jmap_folder_cache_free(struct ph_jmap_folder_cache **cache);

/* Returns a reference to the tree of USER at VERSION, or NULL. */
struct ph_jmap_folders *ph_jmap_folder_cache_get(struct ph_jmap_folder_cache *cache, struct ph_id user,
                                                 uint64_t version);
/* Keeps a reference to FOLDERS, a user's own mailboxes, unless they are too few or too many. They must not change any more. */
void ph_jmap_folder_cache_put(struct ph_jmap_folder_cache *cache, struct ph_jmap_folders *folders,
                              uint64_t version);

#endif
