/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/deferred/known_floors.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"

enum { SLOTS = 4096, KEPT_MAX = 64 /* with more it is not remembered */ };
static const uint64_t KEPT_US = 600ULL * 1000 * 1000;

struct slot {
    struct ph_cache_entry entry;
    struct ph_uuid mailbox;
    struct ph_list_floor floor; /* what is kept is the heap's */
};

struct ph_known_floors {
    const struct ph_clock *clock;
    pthread_mutex_t lock; /* for the slots; held for moments */
    struct ph_cache slots;
};

struct ph_known_floors *ph_known_floors_new(const struct ph_clock *clock)
{
    struct ph_known_floors *known = ph_zalloc(sizeof *known);
    known->clock = clock;
    pthread_mutex_init(&known->lock, NULL);
    ph_cache_init(&known->slots,
                  &(struct ph_cache_options){
                      .entry_size = sizeof(struct slot), .entries_max = SLOTS, .ways = 1, .ttl = KEPT_US});
    return known;
}

static void release_slot(void *slot)
{
    free(((struct slot *)slot)->floor.kept);
}

void ph_known_floors_free(struct ph_known_floors **known)
{
    if (*known != NULL) {
        ph_cache_clear(&(*known)->slots, release_slot);
        ph_cache_fini(&(*known)->slots);
        pthread_mutex_destroy(&(*known)->lock);
        free(*known);
        *known = NULL;
    }
}

static bool has_mailbox(const void *item, const void *key)
{
    const struct slot *slot = item;
    return ph_uuid_eq(&slot->mailbox, key);
}

bool ph_known_floors_get(struct ph_known_floors *known, const struct ph_uuid *mailbox, struct ph_arena *arena,
                         struct ph_list_floor *out_floor)
{
    const uint64_t now_us = ph_mono_us(known->clock);
    pthread_mutex_lock(&known->lock);
    const struct slot *slot =
        ph_cache_get(&known->slots, ph_hash_digest(mailbox->b), has_mailbox, mailbox, now_us);
    const bool is_known = slot != NULL;
    if (is_known) {
        *out_floor = slot->floor;
        if (slot->floor.kept_count > 0) {
            out_floor->kept =
                ph_arena_copy(arena, slot->floor.kept, slot->floor.kept_count * sizeof *slot->floor.kept);
        }
    }
    pthread_mutex_unlock(&known->lock);
    return is_known;
}

void ph_known_floors_put(struct ph_known_floors *known, const struct ph_uuid *mailbox,
                         const struct ph_list_floor *floor)
{
    if (floor->kept_count > KEPT_MAX) {
        ph_known_floors_forget(known, mailbox);
        return;
    }
    struct slot slot = {.mailbox = *mailbox, .floor = *floor};
    slot.floor.kept = ph_alloc((floor->kept_count + 1) * sizeof *floor->kept);
    if (floor->kept_count > 0) {
        memcpy(slot.floor.kept, floor->kept, floor->kept_count * sizeof *floor->kept);
    }
    const uint64_t now_us = ph_mono_us(known->clock);
    struct slot replaced;
    pthread_mutex_lock(&known->lock);
    ph_cache_put(&known->slots, ph_hash_digest(mailbox->b), has_mailbox, mailbox, now_us, &slot, &replaced);
    pthread_mutex_unlock(&known->lock);
    release_slot(&replaced);
}

void ph_known_floors_forget(struct ph_known_floors *known, const struct ph_uuid *mailbox)
{
    pthread_mutex_lock(&known->lock);
    struct slot *slot = ph_cache_peek(&known->slots, ph_hash_digest(mailbox->b), has_mailbox, mailbox);
    if (slot != NULL) {
        release_slot(slot);
        ph_cache_remove(&known->slots, slot);
    }
    pthread_mutex_unlock(&known->lock);
}
