/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/maildrop/lock.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"

enum { BUCKETS = 4096 };

struct holder {
    struct ph_map_node node;
    size_t len;
    uint8_t user[];
};

struct ph_maildrop_locks {
    pthread_mutex_t lock;
    struct ph_map holders;
};

struct ph_maildrop_locks *ph_maildrop_locks_new(void)
{
    struct ph_maildrop_locks *locks = ph_zalloc(sizeof *locks);
    pthread_mutex_init(&locks->lock, NULL);
    ph_map_init(&locks->holders, BUCKETS);
    return locks;
}

void ph_maildrop_locks_free(struct ph_maildrop_locks **locks)
{
    if (*locks == NULL) {
        return;
    }
    assert((*locks)->holders.count == 0);
    ph_map_fini(&(*locks)->holders, NULL);
    pthread_mutex_destroy(&(*locks)->lock);
    free(*locks);
    *locks = NULL;
}

static bool has_user(const void *item, const void *key)
{
    const struct holder *holder = item;
    return ph_bytes_eq(ph_bytes_of(holder->user, holder->len), *(const struct ph_bytes *)key);
}

bool ph_maildrop_lock(struct ph_maildrop_locks *locks, struct ph_id user)
{
    const uint32_t hash = ph_hash_bytes(user.text);
    pthread_mutex_lock(&locks->lock);
    bool is_free = ph_map_find(&locks->holders, hash, has_user, &user.text) == NULL;
    if (is_free) {
        struct holder *holder = ph_alloc(sizeof *holder + user.text.len);
        holder->len = user.text.len;
        memcpy(holder->user, user.text.ptr, user.text.len);
        ph_map_add(&locks->holders, &holder->node, hash);
    }
    pthread_mutex_unlock(&locks->lock);
    return is_free;
}

void ph_maildrop_unlock(struct ph_maildrop_locks *locks, struct ph_id user)
{
    const uint32_t hash = ph_hash_bytes(user.text);
    pthread_mutex_lock(&locks->lock);
    struct holder *holder = ph_map_find(&locks->holders, hash, has_user, &user.text);
    assert(holder != NULL);
    ph_map_remove(&locks->holders, &holder->node);
    pthread_mutex_unlock(&locks->lock);
    free(holder);
}
