/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/view/run_cache.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { BUCKETS = 1024, ASKED = 8192 };

/* What is kept of a mailbox. */
struct shelf {
    struct shelf *next; /* in its bucket */
    struct shelf *older;
    struct shelf *newer;
    struct ph_uuid mailbox;
    struct ph_run **runs; /* by key; they do not overlap */
    size_t count;
    size_t capacity;
};

struct ph_run_cache {
    size_t bytes_max;
    pthread_mutex_t lock; /* for all below; held for moments */
    size_t bytes;
    struct shelf *oldest;
    struct shelf *newest;
    struct shelf *buckets[BUCKETS];
    uint32_t asked[ASKED]; /* marks of runs that were read, each where its hash says */
};

/* ---- Runs ---- */

void ph_run_release(struct ph_run **run)
{
    if (*run != NULL && atomic_fetch_sub_explicit(&(*run)->refs, 1, memory_order_acq_rel) == 1) {
        free(*run);
    }
    *run = NULL;
}

void *ph_run_new(size_t bytes, unsigned has, uint64_t first, uint64_t last)
{
    struct ph_run *run = ph_alloc(bytes);
    *run = (struct ph_run){.refs = 1, .has = has, .first = first, .last = last, .bytes = bytes};
    return run;
}

/* ---- Shelves ---- */

static uint64_t hash_of(const struct ph_uuid *mailbox)
{
    uint64_t a;
    uint64_t b;
    memcpy(&a, mailbox->b, sizeof a);
    memcpy(&b, mailbox->b + sizeof a, sizeof b);
    return (a ^ (b * 0x9E3779B97F4A7C15U)) * 0xD6E8FEB86659FD93U;
}

static struct shelf **place_of(struct ph_run_cache *cache, const struct ph_uuid *mailbox)
{
    struct shelf **place = &cache->buckets[(hash_of(mailbox) >> 32) % BUCKETS];
    while (*place != NULL && !ph_uuid_eq(&(*place)->mailbox, mailbox)) {
        place = &(*place)->next;
    }
    return place;
}

static void unlink_shelf(struct ph_run_cache *cache, struct shelf *shelf)
{
    *(shelf->older != NULL ? &shelf->older->newer : &cache->oldest) = shelf->newer;
    *(shelf->newer != NULL ? &shelf->newer->older : &cache->newest) = shelf->older;
}

static void link_newest(struct ph_run_cache *cache, struct shelf *shelf)
{
    shelf->older = cache->newest;
    shelf->newer = NULL;
    *(shelf->older != NULL ? &shelf->older->newer : &cache->oldest) = shelf;
    cache->newest = shelf;
}

static struct shelf *use(struct ph_run_cache *cache, struct shelf *shelf)
{
    if (shelf != NULL && cache->newest != shelf) {
        unlink_shelf(cache, shelf);
        link_newest(cache, shelf);
    }
    return shelf;
}

/* The first of SHELF's runs that does not end before KEY. */
static size_t search(const struct shelf *shelf, uint64_t key)
{
    size_t low = 0;
    size_t high = shelf->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (shelf->runs[middle]->last < key) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void remove_runs(struct ph_run_cache *cache, struct shelf *shelf, size_t from, size_t to)
{
    if (from == to) {
        return; /* of a new shelf, which has no array yet */
    }
    for (size_t i = from; i < to; i++) {
        cache->bytes -= shelf->runs[i]->bytes;
        ph_run_release(&shelf->runs[i]);
    }
    memmove(shelf->runs + from, shelf->runs + to, (shelf->count - to) * sizeof shelf->runs[0]);
    shelf->count -= to - from;
}

static void remove_shelf(struct ph_run_cache *cache, struct shelf *shelf)
{
    remove_runs(cache, shelf, 0, shelf->count);
    unlink_shelf(cache, shelf);
    *place_of(cache, &shelf->mailbox) = shelf->next;
    free(shelf->runs);
    free(shelf);
}

static struct shelf *shelf_for(struct ph_run_cache *cache, const struct ph_uuid *mailbox)
{
    struct shelf **place = place_of(cache, mailbox);
    if (*place == NULL) {
        *place = ph_zalloc(sizeof **place);
        (*place)->mailbox = *mailbox;
        link_newest(cache, *place);
    }
    return use(cache, *place);
}

/* ---- The cache ---- */

struct ph_run_cache *ph_run_cache_new(size_t bytes_max)
{
    struct ph_run_cache *cache = ph_zalloc(sizeof *cache);
    cache->bytes_max = bytes_max;
    pthread_mutex_init(&cache->lock, NULL);
    return cache;
}

void ph_run_cache_free(struct ph_run_cache **cache)
{
    if (*cache == NULL) {
        return;
    }
    while ((*cache)->oldest != NULL) {
        remove_shelf(*cache, (*cache)->oldest);
    }
    pthread_mutex_destroy(&(*cache)->lock);
    free(*cache);
    *cache = NULL;
}

struct ph_run *ph_run_cache_find(struct ph_run_cache *cache, const struct ph_uuid *mailbox, uint64_t key,
                                 unsigned wants, uint64_t *out_next)
{
    struct ph_run *found = NULL;
    *out_next = UINT64_MAX;
    pthread_mutex_lock(&cache->lock);
    const struct shelf *shelf = use(cache, *place_of(cache, mailbox));
    size_t at = shelf == NULL ? 0 : search(shelf, key);
    while (shelf != NULL && at < shelf->count && (shelf->runs[at]->has & wants) != wants) {
        at++;
    }
    if (shelf != NULL && at < shelf->count) {
        *out_next = shelf->runs[at]->first;
        found = *out_next <= key ? shelf->runs[at] : NULL;
    }
    if (found != NULL) {
        atomic_fetch_add_explicit(&found->refs, 1, memory_order_relaxed);
    }
    pthread_mutex_unlock(&cache->lock);
    return found;
}

bool ph_run_cache_is_due(struct ph_run_cache *cache, const struct ph_uuid *mailbox, uint64_t key,
                         unsigned wants)
{
    uint64_t hash = (hash_of(mailbox) ^ (key * 8 + wants)) * 0x9E3779B97F4A7C15U;
    uint32_t mark = (uint32_t)hash | 1U;
    uint32_t *asked = &cache->asked[(hash >> 32) % ASKED];
    pthread_mutex_lock(&cache->lock);
    bool is_due = *asked == mark;
    *asked = mark;
    pthread_mutex_unlock(&cache->lock);
    return is_due;
}

void ph_run_cache_put(struct ph_run_cache *cache, const struct ph_uuid *mailbox, struct ph_run *run)
{
    pthread_mutex_lock(&cache->lock);
    struct shelf *shelf = shelf_for(cache, mailbox);
    size_t from = search(shelf, run->first);
    size_t to = from;
    while (to < shelf->count && shelf->runs[to]->first <= run->last) {
        to++;
    }
    remove_runs(cache, shelf, from, to);
    while (cache->bytes + run->bytes > cache->bytes_max && cache->oldest != shelf) {
        remove_shelf(cache, cache->oldest);
    }
    if (cache->bytes + run->bytes <= cache->bytes_max) {
        if (shelf->count == shelf->capacity) {
            shelf->capacity = shelf->capacity == 0 ? 4 : shelf->capacity * 2;
            shelf->runs = ph_realloc(shelf->runs, shelf->capacity * sizeof(struct ph_run *));
        }
        memmove(shelf->runs + from + 1, shelf->runs + from, (shelf->count - from) * sizeof shelf->runs[0]);
        shelf->runs[from] = run;
        shelf->count++;
        cache->bytes += run->bytes;
        run = NULL;
    }
    pthread_mutex_unlock(&cache->lock);
    ph_run_release(&run); /* a mailbox that is larger than all of this keeps what it has */
}

void ph_run_cache_drop(struct ph_run_cache *cache, const struct ph_uuid *mailbox, const struct ph_run *run)
{
    pthread_mutex_lock(&cache->lock);
    struct shelf *shelf = *place_of(cache, mailbox);
    size_t at = shelf == NULL ? 0 : search(shelf, run->first);
    if (shelf != NULL && at < shelf->count && shelf->runs[at] == run) {
        remove_runs(cache, shelf, at, at + 1);
    }
    pthread_mutex_unlock(&cache->lock);
}

void ph_run_cache_forget(struct ph_run_cache *cache, const struct ph_uuid *mailbox)
{
    pthread_mutex_lock(&cache->lock);
    struct shelf *shelf = *place_of(cache, mailbox);
    if (shelf != NULL) {
        remove_shelf(cache, shelf);
    }
    pthread_mutex_unlock(&cache->lock);
}
