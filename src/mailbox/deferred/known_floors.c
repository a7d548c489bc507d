/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/deferred/known_floors.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"

enum { SLOTS = 4096, KEPT_MAX = 64 /* with more it is not remembered */ };
static const uint64_t KEPT_US = 600ULL * 1000 * 1000;

struct slot {
    struct ph_uuid mailbox;
    uint64_t read_us;           /* monotonic; 0: free */
    struct ph_list_floor floor; /* what is kept is the heap's */
};

struct ph_known_floors {
    const struct ph_clock *clock;
    pthread_mutex_t lock; /* for the slots; held for moments */
    struct slot slots[SLOTS];
};

struct ph_known_floors *ph_known_floors_new(const struct ph_clock *clock)
{
    struct ph_known_floors *known = ph_zalloc(sizeof *known);
    known->clock = clock;
    pthread_mutex_init(&known->lock, NULL);
    return known;
}

static void clear(struct slot *slot)
{
    free(slot->floor.kept);
    *slot = (struct slot){0};
}

void ph_known_floors_free(struct ph_known_floors **known)
{
    if (*known != NULL) {
        for (size_t i = 0; i < SLOTS; i++) {
            clear(&(*known)->slots[i]);
        }
        pthread_mutex_destroy(&(*known)->lock);
        free(*known);
        *known = NULL;
    }
}

static struct slot *slot_of(struct ph_known_floors *known, const struct ph_uuid *mailbox)
{
    /* Ids of mailboxes are hashes of names. */
    uint32_t hash;
    memcpy(&hash, mailbox->b, sizeof hash);
    return &known->slots[hash % SLOTS];
}

bool ph_known_floors_get(struct ph_known_floors *known, const struct ph_uuid *mailbox, struct ph_arena *arena,
                         struct ph_list_floor *out_floor)
{
    const uint64_t now_us = ph_mono_us(known->clock);
    pthread_mutex_lock(&known->lock);
    const struct slot *slot = slot_of(known, mailbox);
    bool is_known =
        slot->read_us != 0 && ph_uuid_eq(&slot->mailbox, mailbox) && now_us < slot->read_us + KEPT_US;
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
    pthread_mutex_lock(&known->lock);
    struct slot *slot = slot_of(known, mailbox);
    clear(slot);
    *slot = (struct slot){*mailbox, ph_mono_us(known->clock), *floor};
    slot->floor.kept = ph_alloc((floor->kept_count + 1) * sizeof *floor->kept);
    if (floor->kept_count > 0) {
        memcpy(slot->floor.kept, floor->kept, floor->kept_count * sizeof *floor->kept);
    }
    pthread_mutex_unlock(&known->lock);
}

void ph_known_floors_forget(struct ph_known_floors *known, const struct ph_uuid *mailbox)
{
    pthread_mutex_lock(&known->lock);
    struct slot *slot = slot_of(known, mailbox);
    if (ph_uuid_eq(&slot->mailbox, mailbox)) {
        clear(slot);
    }
    pthread_mutex_unlock(&known->lock);
}
