/* SPDX-License-Identifier: Apache-2.0 */
/* The notes are a chained hash table in the plan's first hook, which is recognized by its function. Most plans never get one. */
#include "db/plan_notes.h"

#include "base/hash.h"

enum { FIRST_BUCKETS = 8 };

struct note {
    struct note *next;
    const void *kind;
    struct ph_bytes key;
    void *value;
};

struct notes {
    struct ph_plan_hook hook;
    struct note **buckets;
    size_t bucket_count; /* a power of two */
    size_t count;
};

static void hold_notes(struct ph_plan *plan, struct ph_plan_hook *hook)
{
    (void)plan;
    (void)hook;
}

static struct notes *notes_of(const struct ph_plan *plan)
{
    return plan->hooks != NULL && plan->hooks->run == hold_notes ? (struct notes *)plan->hooks : NULL;
}

/* Returns the link to the note, or the end of its chain. */
static struct note **link_of(const struct notes *notes, const void *kind, struct ph_bytes key)
{
    struct note **link = &notes->buckets[ph_hash_bytes(key) & (notes->bucket_count - 1)];
    while (*link != NULL && ((*link)->kind != kind || !ph_bytes_eq((*link)->key, key))) {
        link = &(*link)->next;
    }
    return link;
}

static void grow(struct notes *notes, struct ph_arena *arena)
{
    const struct notes old = *notes;
    notes->bucket_count = old.bucket_count == 0 ? FIRST_BUCKETS : 2 * old.bucket_count;
    notes->buckets = (struct note **)ph_arena_zalloc(arena, notes->bucket_count * sizeof(struct note *));
    for (size_t i = 0; i < old.bucket_count; i++) {
        while (old.buckets[i] != NULL) {
            struct note *note = old.buckets[i];
            old.buckets[i] = note->next;
            note->next = NULL;
            *link_of(notes, note->kind, note->key) = note;
        }
    }
}

void *ph_plan_note_get(const struct ph_plan *plan, const void *kind, struct ph_bytes key)
{
    const struct notes *notes = notes_of(plan);
    const struct note *note = notes == NULL ? NULL : *link_of(notes, kind, key);
    return note == NULL ? NULL : note->value;
}

void ph_plan_note_set(struct ph_plan *plan, const void *kind, struct ph_bytes key, void *value)
{
    struct notes *notes = notes_of(plan);
    if (notes == NULL) {
        notes = ph_arena_alloc(plan->arena, sizeof *notes);
        *notes = (struct notes){.hook = {.run = hold_notes, .next = plan->hooks}};
        plan->last_hook = plan->hooks == NULL ? &notes->hook.next : plan->last_hook;
        plan->hooks = &notes->hook;
    }
    if (notes->count == notes->bucket_count) {
        grow(notes, plan->arena);
    }
    struct note **link = link_of(notes, kind, key);
    if (*link == NULL) {
        *link = ph_arena_alloc(plan->arena, sizeof **link);
        **link = (struct note){.kind = kind, .key = ph_arena_bytes(plan->arena, key)};
        notes->count++;
    }
    (*link)->value = value;
}

bool ph_plan_has_hooks(const struct ph_plan *plan)
{
    return (notes_of(plan) == NULL ? plan->hooks : plan->hooks->next) != NULL;
}
