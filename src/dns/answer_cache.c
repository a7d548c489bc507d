/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/answer_cache.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"

enum { ENTRIES_MAX = 4096, WAYS = 4, ANSWER_BYTES_MAX = 4096, CHUNK_BYTES = 256 };

struct entry {
    struct ph_cache_entry header; /* in seconds */
    struct ph_arena arena;
    struct ph_dns_question question;
    struct ph_dns_answer answer;
};

struct answer_cache {
    struct ph_resolver resolver;
    struct ph_resolver *next;
    const struct ph_clock *clock;
    struct ph_hash_key hash_key; /* senders choose the names */
    pthread_mutex_t lock;
    struct ph_cache entries;
};

struct lookup {
    struct answer_cache *cache;
    struct entry entry;
    ph_dns_done *done;
    void *ctx;
};

static bool has_question(const void *item, const void *key)
{
    const struct ph_dns_question *kept = &((const struct entry *)item)->question;
    const struct ph_dns_question *wanted = key;
    return kept->type == wanted->type && kept->skips_validation == wanted->skips_validation &&
           strcmp(kept->name, wanted->name) == 0;
}

static uint32_t hash_of(const struct answer_cache *cache, const struct ph_dns_question *question)
{
    return ph_hash_keyed(&cache->hash_key, ph_bytes_str(question->name)) + (uint32_t)question->type;
}

static uint64_t now_seconds(const struct answer_cache *cache)
{
    return ph_mono_ms(cache->clock) / 1000;
}

static void release(void *item)
{
    ph_arena_fini(&((struct entry *)item)->arena);
}

static bool is_worth_keeping(const struct ph_dns_answer *answer)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < answer->record_count; i++) {
        bytes += sizeof answer->records[i] + answer->records[i].len;
    }
    return !ph_dns_is_failure(answer) && answer->ttl_seconds > 0 && bytes <= ANSWER_BYTES_MAX;
}

static void on_answer(void *ctx, const struct ph_dns_answer *answer)
{
    struct lookup *lookup = ctx;
    struct answer_cache *cache = lookup->cache;
    struct entry *entry = &lookup->entry;
    struct entry unused = *entry;
    if (is_worth_keeping(answer)) {
        entry->answer = ph_dns_answer_copy(answer, &entry->arena);
        const uint32_t hash = hash_of(cache, &entry->question);
        const uint64_t now = now_seconds(cache);
        pthread_mutex_lock(&cache->lock);
        struct entry *stored =
            ph_cache_put(&cache->entries, hash, has_question, &entry->question, now, entry, &unused);
        stored->header.expires = now + answer->ttl_seconds;
        pthread_mutex_unlock(&cache->lock);
    }
    release(&unused);
    lookup->done(lookup->ctx, answer);
    free(lookup);
}

/* Copies a kept answer to ARENA. */
static bool find(struct answer_cache *cache, const struct ph_dns_question *question, struct ph_arena *arena,
                 struct ph_dns_answer *out_answer)
{
    const uint32_t hash = hash_of(cache, question);
    const uint64_t now = now_seconds(cache);
    pthread_mutex_lock(&cache->lock);
    const struct entry *entry = ph_cache_get(&cache->entries, hash, has_question, question, now);
    if (entry != NULL) {
        *out_answer = ph_dns_answer_copy(&entry->answer, arena);
        out_answer->ttl_seconds = (uint32_t)(entry->header.expires - now);
    }
    pthread_mutex_unlock(&cache->lock);
    return entry != NULL;
}

static void ask(struct ph_resolver *resolver, const struct ph_dns_question *question, ph_dns_done *done,
                void *ctx)
{
    struct answer_cache *cache = (struct answer_cache *)resolver;
    struct ph_arena arena;
    struct ph_dns_answer answer;
    ph_arena_init(&arena, CHUNK_BYTES);
    if (find(cache, question, &arena, &answer)) {
        done(ctx, &answer);
        ph_arena_fini(&arena);
        return;
    }
    struct lookup *lookup = ph_alloc(sizeof *lookup);
    *lookup = (struct lookup){
        .cache = cache, .entry = {.arena = arena, .question = *question}, .done = done, .ctx = ctx};
    lookup->entry.question.name = ph_arena_strdup(&lookup->entry.arena, ph_bytes_str(question->name));
    cache->next->ask(cache->next, question, on_answer, lookup);
}

static void stop(struct ph_resolver *resolver)
{
    struct answer_cache *cache = (struct answer_cache *)resolver;
    ph_resolver_stop(cache->next);
    pthread_mutex_lock(&cache->lock);
    ph_cache_clear(&cache->entries, release);
    pthread_mutex_unlock(&cache->lock);
}

static void destroy(struct ph_resolver *resolver)
{
    struct answer_cache *cache = (struct answer_cache *)resolver;
    ph_resolver_free(&cache->next);
    ph_cache_fini(&cache->entries);
    pthread_mutex_destroy(&cache->lock);
    free(cache);
}

struct ph_resolver *ph_answer_cache_new(struct ph_resolver *next, const struct ph_clock *clock)
{
    struct answer_cache *cache = ph_alloc(sizeof *cache);
    *cache = (struct answer_cache){
        .resolver = {.ask = ask, .stop = stop, .destroy = destroy}, .next = next, .clock = clock};
    ph_rand_fill(&ph_rand_system, &cache->hash_key, sizeof cache->hash_key);
    pthread_mutex_init(&cache->lock, NULL);
    ph_cache_init(&cache->entries, &(struct ph_cache_options){.entry_size = sizeof(struct entry),
                                                              .entries_max = ENTRIES_MAX,
                                                              .ways = WAYS});
    return &cache->resolver;
}
