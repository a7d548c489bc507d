/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Growable typed arrays on the heap.
 *
 *     PH_ARRAY(struct ph_uuid) ids = {0};
 *     ph_array_push(&ids, id);
 *     use(ids.items, ids.count);
 *     ph_array_fini(&ids);
 *
 * A zeroed array is empty and holds no memory. The capacity at least doubles when the array grows, and growth invalidates
 * pointers to items. A failed allocation aborts, so the caller limits any count that a peer chooses.
 * The macros evaluate each argument once. Threads: one at a time.
 */
#ifndef PH_BASE_ARRAY_H
#define PH_BASE_ARRAY_H

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#define PH_ARRAY(type)   \
    struct {             \
        type *items;     \
        size_t count;    \
        size_t capacity; \
    }

/* Returns ITEMS, reallocated if *CAPACITY is less than WANTED. A struct with its own field names calls this directly. */
void *ph_array_grow(void *items, size_t *capacity, size_t wanted, size_t item_size)
    __attribute__((warn_unused_result));

#define PH_ARRAY_ITEM_SIZE(array) sizeof(__typeof__(*(array)->items))

/* Makes the capacity at least WANTED. */
#define ph_array_reserve(array, wanted)                                                       \
    do {                                                                                      \
        __auto_type reserved_ = (array);                                                      \
        const size_t wanted_ = (wanted);                                                      \
        if (wanted_ > reserved_->capacity) {                                                  \
            reserved_->items = ph_array_grow(reserved_->items, &reserved_->capacity, wanted_, \
                                             PH_ARRAY_ITEM_SIZE(reserved_));                  \
        }                                                                                     \
    } while (0)

/* Appends a value, which may be an item of the same array. */
#define ph_array_push(array, ...)                          \
    do {                                                   \
        __auto_type array_ = (array);                      \
        __typeof__(*array_->items) value_ = (__VA_ARGS__); \
        ph_array_reserve(array_, array_->count + 1);       \
        array_->items[array_->count++] = value_;           \
    } while (0)

/* Inserts a value before position AT, which is at most the count. */
#define ph_array_insert(array, at, ...)                              \
    do {                                                             \
        __auto_type array_ = (array);                                \
        const size_t at_ = (at);                                     \
        __typeof__(*array_->items) value_ = (__VA_ARGS__);           \
        assert(at_ <= array_->count);                                \
        ph_array_reserve(array_, array_->count + 1);                 \
        memmove(array_->items + at_ + 1, array_->items + at_,        \
                (array_->count - at_) * PH_ARRAY_ITEM_SIZE(array_)); \
        array_->items[at_] = value_;                                 \
        array_->count++;                                             \
    } while (0)

/* Removes the items from position FROM up to, but not including, TO. The others keep their order. */
#define ph_array_remove(array, from, to)                                 \
    do {                                                                 \
        __auto_type array_ = (array);                                    \
        const size_t from_ = (from);                                     \
        const size_t to_ = (to);                                         \
        assert(from_ <= to_ && to_ <= array_->count);                    \
        if (from_ < to_) {                                               \
            memmove(array_->items + from_, array_->items + to_,          \
                    (array_->count - to_) * PH_ARRAY_ITEM_SIZE(array_)); \
            array_->count -= to_ - from_;                                \
        }                                                                \
    } while (0)

/* Frees the memory and leaves an empty array. */
#define ph_array_fini(array)          \
    do {                              \
        __auto_type array_ = (array); \
        free(array_->items);          \
        array_->items = NULL;         \
        array_->count = 0;            \
        array_->capacity = 0;         \
    } while (0)

#endif
