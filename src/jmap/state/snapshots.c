/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/state/snapshots.h"

#include <pthread.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/mem.h"

struct snapshot {
    struct snapshot *next; /* used before this one */
    uint64_t key;
    size_t count;
    struct ph_jmap_seen list[];
};

struct ph_jmap_snapshots {
    pthread_mutex_t lock;
    struct snapshot *latest;
    size_t bytes;
};

struct ph_jmap_snapshots *ph_jmap_snapshots_new(void)
{
    struct ph_jmap_snapshots *snapshots = ph_zalloc(sizeof *snapshots);
    pthread_mutex_init(&snapshots->lock, NULL);
    return snapshots;
}

void ph_jmap_snapshots_free(struct ph_jmap_snapshots **snapshots_ptr)
{
    struct ph_jmap_snapshots *snapshots = *snapshots_ptr;
    *snapshots_ptr = NULL;
    if (snapshots == NULL) {
        return;
    }
    while (snapshots->latest != NULL) {
        struct snapshot *next = snapshots->latest->next;
        free(snapshots->latest);
        snapshots->latest = next;
    }
    pthread_mutex_destroy(&snapshots->lock);
    free(snapshots);
}

static uint64_t key_of(struct ph_bytes viewer, const char *state)
{
    return XXH3_64bits_withSeed(state, strlen(state), XXH3_64bits(viewer.ptr, viewer.len));
}

static size_t size_of(size_t count)
{
    return sizeof(struct snapshot) + count * sizeof(struct ph_jmap_seen);
}

/* With the lock. It is the latest from now on. */
static struct snapshot *find(struct ph_jmap_snapshots *snapshots, uint64_t key)
{
    for (struct snapshot **at = &snapshots->latest; *at != NULL; at = &(*at)->next) {
        struct snapshot *found = *at;
        if (found->key == key) {
            *at = found->next;
            found->next = snapshots->latest;
            snapshots->latest = found;
            return found;
        }
    }
    return NULL;
}

/* With the lock. */
static void make_room(struct ph_jmap_snapshots *snapshots)
{
    size_t bytes = 0;
    for (struct snapshot **at = &snapshots->latest; *at != NULL;) {
        struct snapshot *one = *at;
        bytes += size_of(one->count);
        if (bytes > PH_JMAP_SNAPSHOT_BYTES) {
            bytes -= size_of(one->count);
            *at = one->next;
            free(one);
        } else {
            at = &one->next;
        }
    }
    snapshots->bytes = bytes;
}

bool ph_jmap_snapshots_have(struct ph_jmap_snapshots *snapshots, struct ph_bytes viewer, const char *state)
{
    pthread_mutex_lock(&snapshots->lock);
    bool is_there = find(snapshots, key_of(viewer, state)) != NULL;
    pthread_mutex_unlock(&snapshots->lock);
    return is_there;
}

void ph_jmap_snapshots_put(struct ph_jmap_snapshots *snapshots, struct ph_bytes viewer, const char *state,
                           const struct ph_jmap_seen *list, size_t count)
{
    if (size_of(count) > PH_JMAP_SNAPSHOT_BYTES / 4) {
        return;
    }
    struct snapshot *made = ph_alloc(size_of(count));
    made->key = key_of(viewer, state);
    made->count = count;
    if (count > 0) {
        memcpy(made->list, list, count * sizeof *list);
    }
    pthread_mutex_lock(&snapshots->lock);
    if (find(snapshots, made->key) != NULL) {
        free(made);
    } else {
        made->next = snapshots->latest;
        snapshots->latest = made;
        snapshots->bytes += size_of(count);
        if (snapshots->bytes > PH_JMAP_SNAPSHOT_BYTES) {
            make_room(snapshots);
        }
    }
    pthread_mutex_unlock(&snapshots->lock);
}

bool ph_jmap_snapshots_get(struct ph_jmap_snapshots *snapshots, struct ph_bytes viewer, const char *state,
                           struct ph_arena *arena, struct ph_jmap_seen **out_list, size_t *out_count)
{
    pthread_mutex_lock(&snapshots->lock);
    const struct snapshot *found = find(snapshots, key_of(viewer, state));
    if (found != NULL) {
        *out_count = found->count;
        *out_list = ph_arena_alloc(arena, (found->count + 1) * sizeof **out_list);
        memcpy(*out_list, found->list, found->count * sizeof **out_list);
    }
    pthread_mutex_unlock(&snapshots->lock);
    return found != NULL;
}
