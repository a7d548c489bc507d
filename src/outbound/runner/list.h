/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Intrusive doubly linked lists for the runner. A zeroed list is empty, and a zeroed link is in no list. The owner
 * provides the lock.
 */
#ifndef PH_OUTBOUND_RUNNER_LIST_H
#define PH_OUTBOUND_RUNNER_LIST_H

#include <stdbool.h>
#include <stddef.h>

struct ph_list {
    struct ph_link *first;
    struct ph_link *last;
    size_t count;
};

struct ph_link {
    struct ph_list *list; /* that it is in, or NULL */
    struct ph_link *previous;
    struct ph_link *next;
};

/* Returns the struct of TYPE whose MEMBER is at POINTER, which is not NULL. */
#define PH_OWNER(pointer, type, member) ((type *)(void *)((char *)(pointer)-offsetof(type, member)))

/* Does nothing if LINK is in no list. */
static inline void ph_list_remove(struct ph_link *link)
{
    struct ph_list *list = link->list;
    if (list != NULL) {
        *(link->previous != NULL ? &link->previous->next : &list->first) = link->next;
        *(link->next != NULL ? &link->next->previous : &list->last) = link->previous;
        list->count--;
        *link = (struct ph_link){NULL, NULL, NULL};
    }
}

static inline void ph_list_append(struct ph_list *list, struct ph_link *link)
{
    *link = (struct ph_link){list, list->last, NULL};
    *(list->last != NULL ? &list->last->next : &list->first) = link;
    list->last = link;
    list->count++;
}

static inline void ph_list_prepend(struct ph_list *list, struct ph_link *link)
{
    *link = (struct ph_link){list, NULL, list->first};
    *(list->first != NULL ? &list->first->previous : &list->last) = link;
    list->first = link;
    list->count++;
}

/* Removes and returns the first link, or NULL. */
static inline struct ph_link *ph_list_pop(struct ph_list *list)
{
    struct ph_link *link = list->first;
    if (link != NULL) {
        list->first = link->next;
        *(link->next != NULL ? &link->next->previous : &list->last) = NULL;
        list->count--;
        *link = (struct ph_link){NULL, NULL, NULL};
    }
    return link;
}

/* Work for first attempts and for retries. First attempts come first, but every fifth turn goes to a retry. */
struct ph_fair_list {
    struct ph_list fresh;
    struct ph_list retries;
    unsigned turn;
};

static inline size_t ph_fair_count(const struct ph_fair_list *fair)
{
    return fair->fresh.count + fair->retries.count;
}

static inline struct ph_list *ph_fair_side(struct ph_fair_list *fair, bool is_fresh)
{
    return is_fresh ? &fair->fresh : &fair->retries;
}

static inline struct ph_link *ph_fair_pop(struct ph_fair_list *fair)
{
    bool is_fresh = fair->retries.count == 0 || (fair->fresh.count > 0 && ++fair->turn % 5 != 0);
    return ph_list_pop(ph_fair_side(fair, is_fresh));
}

#endif
