/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The account states of a process in memory. An item is found by its state and name. A name with a tab is a rule's, and the items of
 * a state are also listed by the text before the tab and by the text after it. The owner locks.
 */
#ifndef PH_ACCOUNT_STATE_CACHE_H
#define PH_ACCOUNT_STATE_CACHE_H

#include <sys/queue.h>

#include "base/map.h"

enum ph_state_index { PH_STATES_ALL, PH_STATES_BY_SUBJECT, PH_STATES_BY_KEY, PH_STATE_INDEXES };

struct ph_state_item {
    struct ph_map_node node;
    int state;
    struct ph_bytes name;
    struct ph_bytes value;
    uint64_t epoch; /* of the last read or write that confirmed it */
    uint64_t mark;  /* of its last change */
    LIST_ENTRY(ph_state_item) links[PH_STATE_INDEXES];
};

/* A zeroed one is empty. */
struct ph_state_cache {
    struct ph_map items;
    struct ph_map lists;
    LIST_HEAD(, ph_state_item) retired;
};

void ph_state_cache_fini(struct ph_state_cache *cache);
struct ph_state_item *ph_state_cache_find(const struct ph_state_cache *cache, int state,
                                          struct ph_bytes name);
/* Adds an item whose name is not there yet. */
struct ph_state_item *ph_state_cache_add(struct ph_state_cache *cache, int state, struct ph_bytes name,
                                         struct ph_bytes value);
void ph_state_cache_remove(struct ph_state_cache *cache, struct ph_state_item *item);
/* Removes ITEM, but keeps its texts until ph_state_cache_fini. */
void ph_state_cache_retire(struct ph_state_cache *cache, struct ph_state_item *item);
/* Returns the first item of STATE that has TEXT in INDEX, or NULL. LIST_NEXT(item, links[INDEX]) is the next. */
const struct ph_state_item *ph_state_cache_first(const struct ph_state_cache *cache, int state,
                                                 enum ph_state_index index, struct ph_bytes text);

#endif
