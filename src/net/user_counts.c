/* SPDX-License-Identifier: Apache-2.0 */
/* The number of logged-in connections of each user, HTTP connections included. Nothing is counted without a limit. */
#include <stdlib.h>

#include "base/mem.h"
#include "net/net-private.h"

struct ph_user_count {
    struct ph_map_node node;
    unsigned count;
    size_t len;
    uint8_t name[];
};

static bool has_user(const void *item, const void *key)
{
    const struct ph_user_count *entry = item;
    return ph_bytes_eq(ph_bytes_of(entry->name, entry->len), *(const struct ph_bytes *)key);
}

bool ph_user_count_take(struct ph_pool *pool, struct ph_id user, struct ph_user_count **count)
{
    const unsigned max = pool->options.connections_per_user_max;
    if (max == 0 || (*count != NULL && has_user(*count, &user.text))) {
        return true;
    }
    ph_user_count_drop(pool, count);
    const uint32_t hash = ph_hash_keyed(&pool->address_hash_key, user.text);
    struct ph_user_count *entry = ph_map_find(&pool->users, hash, has_user, &user.text);
    if (entry == NULL) {
        entry = ph_zalloc(sizeof *entry + user.text.len);
        entry->len = user.text.len;
        memcpy(entry->name, user.text.ptr, user.text.len);
        ph_map_add(&pool->users, &entry->node, hash);
    }
    if (entry->count >= max) {
        return false;
    }
    entry->count++;
    *count = entry;
    return true;
}

void ph_user_count_drop(struct ph_pool *pool, struct ph_user_count **count)
{
    struct ph_user_count *entry = *count;
    *count = NULL;
    if (entry != NULL && --entry->count == 0) {
        ph_map_remove(&pool->users, &entry->node);
        free(entry);
    }
}
