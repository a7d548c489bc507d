/* SPDX-License-Identifier: Apache-2.0 */
#include "base/hash_index.h"

#include <stdlib.h>

#include "base/mem.h"

enum { SLOTS_MIN = 8 };

static void insert(struct ph_hash_slot *slots, size_t slot_count, struct ph_hash_slot slot)
{
    size_t at = slot.tag & (slot_count - 1);
    while (slots[at].tag != 0) {
        at = (at + 1) & (slot_count - 1);
    }
    slots[at] = slot;
}

void ph_hash_index_reserve(struct ph_hash_index *index, size_t count)
{
    if (count <= index->slot_count / 2) {
        return;
    }
    size_t slot_count = SLOTS_MIN;
    while (slot_count / 2 < count) {
        slot_count *= 2;
    }
    struct ph_hash_slot *slots = ph_zalloc(slot_count * sizeof *slots);
    for (size_t i = 0; i < index->slot_count; i++) {
        if (index->slots[i].tag != 0) {
            insert(slots, slot_count, index->slots[i]);
        }
    }
    free(index->slots);
    index->slots = slots;
    index->slot_count = slot_count;
}

void ph_hash_index_add(struct ph_hash_index *index, uint32_t hash, uint32_t position)
{
    ph_hash_index_reserve(index, index->count + 1);
    insert(index->slots, index->slot_count, (struct ph_hash_slot){hash | PH_HASH_SLOT_USED, position});
    index->count++;
}

void ph_hash_index_clear(struct ph_hash_index *index)
{
    if (index->count > 0) {
        memset(index->slots, 0, index->slot_count * sizeof *index->slots);
        index->count = 0;
    }
}

void ph_hash_index_fini(struct ph_hash_index *index)
{
    free(index->slots);
    *index = (struct ph_hash_index){0};
}
