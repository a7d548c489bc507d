/* SPDX-License-Identifier: Apache-2.0 */
/* The index is by user alone, so that one probe finds all mailboxes of a user. */
#include "delivery/expand/targets.h"

#include <stdlib.h>

#include "base/array.h"

enum { CAPACITY_MIN = 16, CAPACITY_KEPT = 128 };

unsigned ph_target_set_add(struct ph_target_set *set, const struct ph_target *target)
{
    const uint32_t hash = ph_hash_bytes(target->user.text);
    struct ph_hash_probe probe = ph_hash_index_probe(&set->index, hash);
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        const struct ph_target *other = &set->list[*at].target;
        if (ph_id_eq(other->user, target->user) && ph_bytes_eq(other->mailbox, target->mailbox)) {
            return *at;
        }
    }
    const size_t wanted = set->count == 0 ? CAPACITY_MIN : set->count + 1;
    set->list = ph_array_grow(set->list, &set->capacity, wanted, sizeof *set->list);
    ph_hash_index_reserve(&set->index, wanted);
    set->list[set->count] = (struct ph_delivery_target){.target = *target};
    ph_hash_index_add(&set->index, hash, set->count);
    return set->count++;
}

void ph_target_set_mark_loop(struct ph_target_set *set, struct ph_id user)
{
    struct ph_hash_probe probe = ph_hash_index_probe(&set->index, ph_hash_bytes(user.text));
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        struct ph_delivery_target *one = &set->list[*at];
        one->was_delivered = one->was_delivered || ph_id_eq(one->target.user, user);
    }
}

void ph_target_set_clear(struct ph_target_set *set)
{
    if (set->capacity > CAPACITY_KEPT) {
        ph_target_set_fini(set);
        return;
    }
    set->count = 0;
    ph_hash_index_clear(&set->index);
}

void ph_target_set_fini(struct ph_target_set *set)
{
    free(set->list);
    ph_hash_index_fini(&set->index);
    *set = (struct ph_target_set){0};
}
