/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/user/script_cache.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"

enum { ENTRIES_MAX = 65536, WAYS = 8 };

struct entry {
    struct ph_cache_entry header;
    char *user; /* the text of an id */
    char *name; /* NULL: no active script */
    uint64_t state;
    uint64_t version;
};

struct ph_script_cache {
    pthread_mutex_t lock;
    struct ph_cache entries;
    uint64_t generation;
};

static bool has_user(const void *item, const void *key)
{
    return ph_bytes_eq(ph_bytes_str(((const struct entry *)item)->user), ((const struct ph_id *)key)->text);
}

static void release(void *item)
{
    const struct entry *entry = item;
    free(entry->user);
    free(entry->name);
}

struct ph_script_cache *ph_script_cache_new(uint64_t ttl_us)
{
    struct ph_script_cache *cache = ph_zalloc(sizeof *cache);
    const struct ph_cache_options options = {
        .entry_size = sizeof(struct entry), .entries_max = ENTRIES_MAX, .ways = WAYS, .ttl = ttl_us};
    pthread_mutex_init(&cache->lock, NULL);
    ph_cache_init(&cache->entries, &options);
    return cache;
}

void ph_script_cache_free(struct ph_script_cache **cache)
{
    if (*cache != NULL) {
        if ((*cache)->entries.count > 0) {
            ph_cache_clear(&(*cache)->entries, release);
        }
        ph_cache_fini(&(*cache)->entries);
        pthread_mutex_destroy(&(*cache)->lock);
        free(*cache);
        *cache = NULL;
    }
}

bool ph_script_cache_get(struct ph_script_cache *cache, struct ph_id user, uint64_t now_us,
                         struct ph_active_script *out_active, uint64_t *out_generation)
{
    pthread_mutex_lock(&cache->lock);
    const struct entry *entry =
        ph_cache_get(&cache->entries, ph_hash_bytes(user.text), has_user, &user, now_us);
    if (entry != NULL) {
        out_active->exists = entry->name != NULL;
        out_active->state = entry->state;
        out_active->version = entry->version;
        out_active->name_len = entry->name != NULL ? strlen(entry->name) : 0;
        memcpy(out_active->name, entry->name != NULL ? entry->name : "", out_active->name_len);
    }
    *out_generation = cache->generation;
    pthread_mutex_unlock(&cache->lock);
    return entry != NULL;
}

void ph_script_cache_put(struct ph_script_cache *cache, struct ph_id user, uint64_t now_us,
                         const struct ph_active_script *active, uint64_t generation)
{
    const struct entry entry = {
        .user = ph_bytes_dup(user.text),
        .name = active->exists ? ph_bytes_dup(ph_bytes_of(active->name, active->name_len)) : NULL,
        .state = active->state,
        .version = active->version,
    };
    struct entry unused = entry;
    pthread_mutex_lock(&cache->lock);
    if (cache->generation == generation) {
        ph_cache_put(&cache->entries, ph_hash_bytes(user.text), has_user, &user, now_us, &entry, &unused);
    }
    pthread_mutex_unlock(&cache->lock);
    release(&unused);
}

void ph_script_cache_invalidate(struct ph_script_cache *cache, struct ph_id user)
{
    pthread_mutex_lock(&cache->lock);
    struct entry *entry = ph_cache_peek(&cache->entries, ph_hash_bytes(user.text), has_user, &user);
    if (entry != NULL) {
        release(entry);
        ph_cache_remove(&cache->entries, entry);
    }
    cache->generation++;
    pthread_mutex_unlock(&cache->lock);
}

void ph_script_cache_clear(struct ph_script_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    if (cache->entries.count > 0) {
        ph_cache_clear(&cache->entries, release);
    }
    cache->generation++;
    pthread_mutex_unlock(&cache->lock);
}
