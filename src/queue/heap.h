/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A binary min-heap of nodes that the caller embeds in its items. A zeroed heap is empty; a zeroed node is in no heap.
 * Threads: one at a time.
 */
#ifndef PH_QUEUE_HEAP_H
#define PH_QUEUE_HEAP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/array.h"

struct ph_heap_node {
    uint64_t key;
    size_t place; /* index + 1 */
};

struct ph_heap {
    PH_ARRAY(struct ph_heap_node *) nodes;
};

void ph_heap_add(struct ph_heap *heap, struct ph_heap_node *node, uint64_t key);
/* Does nothing if NODE is not in this heap. */
void ph_heap_remove(struct ph_heap *heap, struct ph_heap_node *node);

/* Returns a node with the lowest key, or NULL. */
static inline struct ph_heap_node *ph_heap_first(const struct ph_heap *heap)
{
    return heap->nodes.count == 0 ? NULL : heap->nodes.items[0];
}

#endif
