/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lists of maildrops that were opened lately: most programs ask again every few minutes, and mostly find what they found before.
 *
 * A list is kept with the version that the store had of it before it was read (db/lists.h), and only given to who knows the same.
 * Memory: as much as was said at the beginning. Threads: any.
 */
#ifndef PH_MAILBOX_LIST_CACHE_H
#define PH_MAILBOX_LIST_CACHE_H

#include "store/message/pop3_listing.h"

struct ph_list_cache;

struct ph_list_cache *ph_list_cache_new(size_t bytes_max);
void ph_list_cache_free(struct ph_list_cache **cache);

/* A copy of MAILBOX's list, the caller's to free (NULL where it is empty). False: it is to be read. */
bool ph_list_cache_find(struct ph_list_cache *cache, const struct ph_uuid *mailbox, uint64_t version,
                        struct ph_pop3_entry **out_entries, size_t *out_count);
/* VERSION: from before ENTRIES were read. */
void ph_list_cache_put(struct ph_list_cache *cache, const struct ph_uuid *mailbox, uint64_t version,
                       const struct ph_pop3_entry *entries, size_t count);

#endif
