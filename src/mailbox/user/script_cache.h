/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A bounded cache of which script, if any, each user has activated. Only for scripts.c. Threads: any.
 */
#ifndef PH_MAILBOX_SCRIPT_CACHE_H
#define PH_MAILBOX_SCRIPT_CACHE_H

#include "mailbox/user/scripts.h"

struct ph_script_cache;

/* TTL_US may be PH_CACHE_FOREVER. */
struct ph_script_cache *ph_script_cache_new(uint64_t ttl_us);
void ph_script_cache_free(struct ph_script_cache **cache);

/* Returns whether USER is cached. After a miss, read the store and pass *OUT_GENERATION to ph_script_cache_put. */
bool ph_script_cache_get(struct ph_script_cache *cache, struct ph_id user, uint64_t now_us,
                         struct ph_active_script *out_active, uint64_t *out_generation);
/* Does nothing if an entry was invalidated since GENERATION, because ACTIVE may predate that change. */
void ph_script_cache_put(struct ph_script_cache *cache, struct ph_id user, uint64_t now_us,
                         const struct ph_active_script *active, uint64_t generation);
void ph_script_cache_invalidate(struct ph_script_cache *cache, struct ph_id user);
void ph_script_cache_clear(struct ph_script_cache *cache);

#endif
