/* SPDX-License-Identifier: Apache-2.0 */
#include "account/state_cache.h"

#include <stdlib.h>

#include "base/mem.h"

struct key {
    int state;
    enum ph_state_index index;
    struct ph_bytes text;
};

/* The items with one key. An empty list is removed. */
struct list {
    struct ph_map_node node;
    struct key key;
    LIST_HEAD(, ph_state_item) items;
};

static uint32_t hash_of(const struct key *key)
{
    return ph_hash_bytes(key->text) + ((uint32_t)key->state * PH_STATE_INDEXES) + key->index;
}

static bool is_item(const void *item, const void *wanted)
{
    const struct ph_state_item *one = item;
    const struct key *key = wanted;
    return one->state == key->state && ph_bytes_eq(one->name, key->text);
}

static bool is_list(const void *item, const void *wanted)
{
    const struct key *one = &((const struct list *)item)->key;
    const struct key *key = wanted;
    return one->state == key->state && one->index == key->index && ph_bytes_eq(one->text, key->text);
}

/* Fills the keys of the lists that ITEM belongs in, and returns their number. */
static unsigned keys_of(const struct ph_state_item *item, struct key out_keys[PH_STATE_INDEXES])
{
    const size_t tab = ph_bytes_find(item->name, '\t');
    out_keys[0] = (struct key){item->state, PH_STATES_ALL, PH_BYTES("")};
    out_keys[1] = (struct key){item->state, PH_STATES_BY_SUBJECT, ph_bytes_first(item->name, tab)};
    out_keys[2] = (struct key){item->state, PH_STATES_BY_KEY, ph_bytes_from(item->name, tab + 1)};
    return tab < item->name.len ? PH_STATE_INDEXES : 1;
}

static struct ph_bytes copy_to(void *space, struct ph_bytes text)
{
    return ph_bytes_of(text.len == 0 ? space : memcpy(space, text.ptr, text.len), text.len);
}

void ph_state_cache_fini(struct ph_state_cache *cache)
{
    ph_map_fini(&cache->items, free);
    ph_map_fini(&cache->lists, free);
    struct ph_state_item *next;
    for (struct ph_state_item *item = LIST_FIRST(&cache->retired); item != NULL; item = next) {
        next = LIST_NEXT(item, links[PH_STATES_ALL]);
        free(item);
    }
    LIST_INIT(&cache->retired);
}

struct ph_state_item *ph_state_cache_find(const struct ph_state_cache *cache, int state, struct ph_bytes name)
{
    const struct key key = {state, PH_STATES_ALL, name};
    return ph_map_find(&cache->items, hash_of(&key), is_item, &key);
}

struct ph_state_item *ph_state_cache_add(struct ph_state_cache *cache, int state, struct ph_bytes name,
                                         struct ph_bytes value)
{
    struct ph_state_item *item = ph_zalloc(sizeof *item + name.len + value.len);
    struct key keys[PH_STATE_INDEXES];
    item->state = state;
    item->name = copy_to(item + 1, name);
    item->value = copy_to((uint8_t *)(item + 1) + name.len, value);
    ph_map_add(&cache->items, &item->node, hash_of(&(struct key){state, PH_STATES_ALL, name}));
    for (unsigned i = keys_of(item, keys); i-- > 0;) {
        struct list *list = ph_map_find(&cache->lists, hash_of(&keys[i]), is_list, &keys[i]);
        if (list == NULL) {
            list = ph_zalloc(sizeof *list + keys[i].text.len);
            list->key = (struct key){state, keys[i].index, copy_to(list + 1, keys[i].text)};
            ph_map_add(&cache->lists, &list->node, hash_of(&keys[i]));
        }
        LIST_INSERT_HEAD(&list->items, item, links[i]);
    }
    return item;
}

static void unlink_item(struct ph_state_cache *cache, struct ph_state_item *item)
{
    struct key keys[PH_STATE_INDEXES];
    for (unsigned i = keys_of(item, keys); i-- > 0;) {
        struct list *list = ph_map_find(&cache->lists, hash_of(&keys[i]), is_list, &keys[i]);
        LIST_REMOVE(item, links[i]);
        if (list != NULL && LIST_EMPTY(&list->items)) {
            ph_map_remove(&cache->lists, &list->node);
            free(list);
        }
    }
    ph_map_remove(&cache->items, &item->node);
}

void ph_state_cache_remove(struct ph_state_cache *cache, struct ph_state_item *item)
{
    unlink_item(cache, item);
    free(item);
}

void ph_state_cache_retire(struct ph_state_cache *cache, struct ph_state_item *item)
{
    unlink_item(cache, item);
    LIST_INSERT_HEAD(&cache->retired, item, links[PH_STATES_ALL]);
}

const struct ph_state_item *ph_state_cache_first(const struct ph_state_cache *cache, int state,
                                                 enum ph_state_index index, struct ph_bytes text)
{
    const struct key key = {state, index, text};
    const struct list *list = ph_map_find(&cache->lists, hash_of(&key), is_list, &key);
    return list == NULL ? NULL : LIST_FIRST(&list->items);
}
