/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sets of eight entries, chosen by the hash of the user, so that forgetting a user looks at one set.
 */
#include "auth/credential_cache.h"

#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"

enum { WAYS = 8, KEY_BYTES = 32 };

struct entry {
    struct ph_cache_entry entry;
    struct ph_credential credential;
};

struct ph_credential_cache {
    pthread_mutex_t lock;
    const struct ph_clock *clock;
    uint64_t ttl_ms;
    uint64_t changes;
    uint8_t key[KEY_BYTES];
    uint8_t user_key[crypto_shorthash_siphashx24_KEYBYTES];
    struct ph_cache entries; /* times in milliseconds */
};

struct ph_credential_cache *ph_credential_cache_new(const struct ph_clock *clock, const struct ph_rand *rand,
                                                    unsigned entries_max, unsigned seconds)
{
    struct ph_credential_cache *cache = ph_zalloc(sizeof *cache);
    pthread_mutex_init(&cache->lock, NULL);
    cache->clock = clock;
    cache->ttl_ms = entries_max == 0 ? 0 : (uint64_t)seconds * 1000;
    ph_cache_init(&cache->entries, &(struct ph_cache_options){.entry_size = sizeof(struct entry),
                                                              .entries_max = entries_max,
                                                              .ways = WAYS,
                                                              .ttl = cache->ttl_ms});
    ph_rand_fill(rand, cache->key, sizeof cache->key);
    ph_rand_fill(rand, cache->user_key, sizeof cache->user_key);
    return cache;
}

void ph_credential_cache_free(struct ph_credential_cache **cache)
{
    if (*cache != NULL) {
        pthread_mutex_destroy(&(*cache)->lock);
        ph_cache_clear(&(*cache)->entries, NULL);
        ph_cache_fini(&(*cache)->entries);
        ph_wipe(*cache, sizeof **cache);
        free(*cache);
        *cache = NULL;
    }
}

/* Only finds the entry; what proves the password is a hash of both. */
static void hash_user(const struct ph_credential_cache *cache, struct ph_id user,
                      uint8_t out[crypto_shorthash_siphashx24_BYTES])
{
    crypto_shorthash_siphashx24(out, user.text.ptr, user.text.len, cache->user_key);
}

void ph_credential_hash(const struct ph_credential_cache *cache, struct ph_id user, struct ph_bytes password,
                        struct ph_credential *out_credential)
{
    crypto_generichash_state state;
    uint64_t len = user.text.len; /* tells "ab" "c" from "a" "bc" */
    hash_user(cache, user, out_credential->user);
    crypto_generichash_init(&state, cache->key, sizeof cache->key, sizeof out_credential->proof);
    crypto_generichash_update(&state, (const uint8_t *)&len, sizeof len);
    crypto_generichash_update(&state, user.text.ptr, user.text.len);
    crypto_generichash_update(&state, password.ptr, password.len);
    crypto_generichash_final(&state, out_credential->proof, sizeof out_credential->proof);
    ph_wipe(&state, sizeof state);
}

static bool has_user(const void *item, const void *key)
{
    const struct entry *entry = item;
    return memcmp(entry->credential.user, key, sizeof entry->credential.user) == 0;
}

void ph_credential_bind(struct ph_credential *credential, struct ph_bytes id)
{
    if (id.len > 0) {
        const struct ph_credential key = *credential;
        crypto_generichash(credential->proof, sizeof credential->proof, id.ptr, id.len, key.proof,
                           sizeof key.proof);
    }
}

bool ph_credential_cache_has(struct ph_credential_cache *cache, const struct ph_credential *credential)
{
    uint64_t now_ms = ph_mono_ms(cache->clock);
    pthread_mutex_lock(&cache->lock);
    const struct entry *entry =
        ph_cache_get(&cache->entries, ph_hash_digest(credential->user), has_user, credential->user, now_ms);
    bool has = entry != NULL &&
               sodium_memcmp(entry->credential.proof, credential->proof, sizeof credential->proof) == 0;
    pthread_mutex_unlock(&cache->lock);
    return has;
}

uint64_t ph_credential_cache_mark(struct ph_credential_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    uint64_t mark = cache->changes;
    pthread_mutex_unlock(&cache->lock);
    return mark;
}

void ph_credential_cache_put(struct ph_credential_cache *cache, uint64_t mark,
                             const struct ph_credential *credential)
{
    if (cache->ttl_ms == 0) {
        return;
    }
    uint64_t now_ms = ph_mono_ms(cache->clock);
    pthread_mutex_lock(&cache->lock);
    if (mark == cache->changes) {
        struct entry fresh = {.credential = *credential};
        ph_cache_put(&cache->entries, ph_hash_digest(credential->user), has_user, credential->user, now_ms,
                     &fresh, NULL);
        ph_wipe(&fresh, sizeof fresh);
    }
    pthread_mutex_unlock(&cache->lock);
}

void ph_credential_cache_forget(struct ph_credential_cache *cache, struct ph_id user)
{
    uint8_t id[16];
    hash_user(cache, user, id);
    pthread_mutex_lock(&cache->lock);
    cache->changes++;
    struct entry *entry = ph_cache_peek(&cache->entries, ph_hash_digest(id), has_user, id);
    if (entry != NULL) {
        ph_cache_remove(&cache->entries, entry);
    }
    pthread_mutex_unlock(&cache->lock);
}
