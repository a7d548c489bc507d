/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/view/run_cache.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/map.h"
#include "base/mem.h"

enum { BUCKETS = 1024, ASKED = 8192 };

/* What is kept of a mailbox. */
struct shelf {
    struct ph_map_node node;
    struct shelf *older;
    struct shelf *newer;
    struct ph_uuid mailbox;
    PH_ARRAY(struct ph_run *) runs; /* by key; they do not overlap */
};

struct ph_run_cache {
    size_t bytes_max;
    pthread_mutex_t lock; /* for all below; held for moments */
    size_t bytes;
    struct shelf *oldest;
    struct shelf *newest;
    struct ph_map shelves;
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

static bool has_mailbox(const void *item, const void *key)
{
    const struct shelf *shelf = item;
    return ph_uuid_eq(&shelf->mailbox, key);
}

static struct shelf *find_shelf(const struct ph_run_cache *cache, const struct ph_uuid *mailbox)
{
    return ph_map_find(&cache->shelves, ph_hash_uuid(mailbox), has_mailbox, mailbox);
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
    size_t high = shelf->runs.count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (shelf->runs.items[middle]->last < key) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void remove_runs(struct ph_run_cache *cache, struct shelf *shelf, size_t from, size_t to)
{
    for (size_t i = from; i < to; i++) {
        cache->bytes -= shelf->runs.items[i]->bytes;
        ph_run_release(&shelf->runs.items[i]);
    }
    ph_array_remove(&shelf->runs, from, to);
}

static void remove_shelf(struct ph_run_cache *cache, struct shelf *shelf)
{
    remove_runs(cache, shelf, 0, shelf->runs.count);
    unlink_shelf(cache, shelf);
    ph_map_remove(&cache->shelves, &shelf->node);
    ph_array_fini(&shelf->runs);
    free(shelf);
}

static struct shelf *shelf_for(struct ph_run_cache *cache, const struct ph_uuid *mailbox)
{
    struct shelf *shelf = find_shelf(cache, mailbox);
    if (shelf == NULL) {
        shelf = ph_zalloc(sizeof *shelf);
        shelf->mailbox = *mailbox;
        ph_map_add(&cache->shelves, &shelf->node, ph_hash_uuid(mailbox));
        link_newest(cache, shelf);
    }
    return use(cache, shelf);
}

/* ---- The cache ---- */

struct ph_run_cache *ph_run_cache_new(size_t bytes_max)
{
    struct ph_run_cache *cache = ph_zalloc(sizeof *cache);
    cache->bytes_max = bytes_max;
    pthread_mutex_init(&cache->lock, NULL);
    ph_map_init(&cache->shelves, BUCKETS);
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
    ph_map_fini(&(*cache)->shelves, NULL);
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
    const struct shelf *shelf = use(cache, find_shelf(cache, mailbox));
    size_t at = shelf == NULL ? 0 : search(shelf, key);
    while (shelf != NULL && at < shelf->runs.count && (shelf->runs.items[at]->has & wants) != wants) {
        at++;
    }
    if (shelf != NULL && at < shelf->runs.count) {
        *out_next = shelf->runs.items[at]->first;
        found = *out_next <= key ? shelf->runs.items[at] : NULL;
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
    uint64_t hash = (ph_hash_uuid_wide(mailbox) ^ (key * 8 + wants)) * 0x9E3779B97F4A7C15U;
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
    while (to < shelf->runs.count && shelf->runs.items[to]->first <= run->last) {
        to++;
    }
    remove_runs(cache, shelf, from, to);
    while (cache->bytes + run->bytes > cache->bytes_max && cache->oldest != shelf) {
        remove_shelf(cache, cache->oldest);
    }
    if (cache->bytes + run->bytes <= cache->bytes_max) {
        ph_array_insert(&shelf->runs, from, run);
        cache->bytes += run->bytes;
        run = NULL;
    }
    pthread_mutex_unlock(&cache->lock);
    ph_run_release(&run); /* a mailbox that is larger than all of this keeps what it has */
}

void ph_run_cache_drop(struct ph_run_cache *cache, const struct ph_uuid *mailbox, const struct ph_run *run)
{
    pthread_mutex_lock(&cache->lock);
    struct shelf *shelf = find_shelf(cache, mailbox);
    size_t at = shelf == NULL ? 0 : search(shelf, run->first);
    if (shelf != NULL && at < shelf->runs.count && shelf->runs.items[at] == run) {
        remove_runs(cache, shelf, at, at + 1);
    }
    pthread_mutex_unlock(&cache->lock);
}

void ph_run_cache_forget(struct ph_run_cache *cache, const struct ph_uuid *mailbox)
{
    pthread_mutex_lock(&cache->lock);
    struct shelf *shelf = find_shelf(cache, mailbox);
    if (shelf != NULL) {
        remove_shelf(cache, shelf);
    }
    pthread_mutex_unlock(&cache->lock);
}
