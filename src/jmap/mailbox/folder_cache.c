/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/mailbox/folder_cache.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"
#include "jmap/mailbox/folders.h"

enum { USERS_MAX = 128, WAYS = 4, FOLDERS_MIN = 32, FOLDERS_MAX = 2000 };

struct slot {
    struct ph_cache_entry entry;
    uint64_t version;
    struct ph_jmap_folders *folders;
};

struct ph_jmap_folder_cache {
    pthread_mutex_t lock;
    uint64_t uses; /* the cache's clock, by which the least recently used entry is evicted */
    struct ph_cache slots;
};

struct ph_jmap_folder_cache *ph_jmap_folder_cache_new(void)
{
    struct ph_jmap_folder_cache *cache = ph_zalloc(sizeof *cache);
    pthread_mutex_init(&cache->lock, NULL);
    ph_cache_init(&cache->slots, &(struct ph_cache_options){.entry_size = sizeof(struct slot),
                                                            .entries_max = USERS_MAX,
                                                            .ways = WAYS,
                                                            .ttl = UINT64_MAX / 2});
    return cache;
}

static void release_slot(void *slot)
{
    ph_jmap_folders_unref(&((struct slot *)slot)->folders);
}

void ph_jmap_folder_cache_free(struct ph_jmap_folder_cache **cache)
{
    if (*cache != NULL) {
        ph_cache_clear(&(*cache)->slots, release_slot);
        ph_cache_fini(&(*cache)->slots);
        pthread_mutex_destroy(&(*cache)->lock);
        free(*cache);
        *cache = NULL;
    }
}

static bool has_user(const void *slot, const void *user)
{
    return ph_id_eq(((const struct slot *)slot)->folders->mailboxes[0].user, *(const struct ph_id *)user);
}

struct ph_jmap_folders *ph_jmap_folder_cache_get(struct ph_jmap_folder_cache *cache, struct ph_id user,
                                                 uint64_t version)
{
    struct ph_jmap_folders *folders = NULL;
    pthread_mutex_lock(&cache->lock);
    struct slot *slot = ph_cache_peek(&cache->slots, ph_hash_bytes(user.text), has_user, &user);
    if (slot != NULL && slot->version == version) {
        ph_cache_renew(&cache->slots, slot, ++cache->uses);
        folders = slot->folders;
        atomic_fetch_add(&folders->refs, 1);
    }
    pthread_mutex_unlock(&cache->lock);
    return folders;
}

void ph_jmap_folder_cache_put(struct ph_jmap_folder_cache *cache, struct ph_jmap_folders *folders,
                              uint64_t version)
{
    if (folders->count < FOLDERS_MIN || folders->count > FOLDERS_MAX) {
        return;
    }
    const struct ph_id user = folders->mailboxes[0].user;
    const struct slot slot = {.version = version, .folders = folders};
    struct slot replaced;
    atomic_fetch_add(&folders->refs, 1);
    pthread_mutex_lock(&cache->lock);
    ph_cache_put(&cache->slots, ph_hash_bytes(user.text), has_user, &user, ++cache->uses, &slot, &replaced);
    pthread_mutex_unlock(&cache->lock);
    release_slot(&replaced);
}
