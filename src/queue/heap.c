/* SPDX-License-Identifier: Apache-2.0 */
#include "queue/heap.h"

static void put(struct ph_heap *heap, size_t at, struct ph_heap_node *node)
{
    heap->nodes.items[at] = node;
    node->place = at + 1;
}

/* Moves NODE from the free slot AT up or down to where it belongs. */
static void sift(struct ph_heap *heap, size_t at, struct ph_heap_node *node)
{
    struct ph_heap_node **nodes = heap->nodes.items;
    while (at > 0 && nodes[(at - 1) / 2]->key > node->key) {
        put(heap, at, nodes[(at - 1) / 2]);
        at = (at - 1) / 2;
    }
    for (size_t child = (2 * at) + 1; child < heap->nodes.count; child = (2 * at) + 1) {
        if (child + 1 < heap->nodes.count && nodes[child + 1]->key < nodes[child]->key) {
            child++;
        }
        if (nodes[child]->key >= node->key) {
            break;
        }
        put(heap, at, nodes[child]);
        at = child;
    }
    put(heap, at, node);
}

void ph_heap_add(struct ph_heap *heap, struct ph_heap_node *node, uint64_t key)
{
    assert(node->place == 0);
    node->key = key;
    ph_array_push(&heap->nodes, node);
    sift(heap, heap->nodes.count - 1, node);
}

void ph_heap_remove(struct ph_heap *heap, struct ph_heap_node *node)
{
    if (node->place == 0 || node->place > heap->nodes.count || heap->nodes.items[node->place - 1] != node) {
        return;
    }
    struct ph_heap_node *last = heap->nodes.items[--heap->nodes.count];
    if (last != node) {
        sift(heap, node->place - 1, last);
    }
    node->place = 0;
}
