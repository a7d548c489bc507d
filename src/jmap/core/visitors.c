/* SPDX-License-Identifier: Apache-2.0 */
/* Who is there is in a list that is looked through: there are no more than connections. */
#include "jmap/core/visitors.h"

#include <pthread.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/mem.h"

struct visitor {
    uint64_t who; /* a hash */
    unsigned count;
};

struct ph_jmap_visitors {
    pthread_mutex_t lock;
    struct visitor *list;
    size_t count;
    size_t room;
};

struct ph_jmap_visitors *ph_jmap_visitors_new(void)
{
    struct ph_jmap_visitors *visitors = ph_zalloc(sizeof *visitors);
    pthread_mutex_init(&visitors->lock, NULL);
    return visitors;
}

void ph_jmap_visitors_free(struct ph_jmap_visitors **visitors)
{
    if (*visitors != NULL) {
        pthread_mutex_destroy(&(*visitors)->lock);
        free((*visitors)->list);
        free(*visitors);
        *visitors = NULL;
    }
}

/* Where he is, or is to be. */
static struct visitor *find(struct ph_jmap_visitors *visitors, uint64_t who)
{
    size_t i = 0;
    while (i < visitors->count && visitors->list[i].who != who) {
        i++;
    }
    if (i == visitors->room) {
        visitors->room = visitors->room == 0 ? 16 : visitors->room * 2;
        visitors->list = ph_realloc(visitors->list, visitors->room * sizeof *visitors->list);
    }
    if (i == visitors->count) {
        visitors->list[visitors->count++] = (struct visitor){who, 0};
    }
    return &visitors->list[i];
}

bool ph_jmap_visitors_enter(struct ph_jmap_visitors *visitors, struct ph_id user, unsigned kind, unsigned max)
{
    pthread_mutex_lock(&visitors->lock);
    struct visitor *visitor = find(visitors, XXH3_64bits_withSeed(user.text.ptr, user.text.len, kind));
    bool may_enter = visitor->count < max;
    visitor->count += may_enter ? 1 : 0;
    pthread_mutex_unlock(&visitors->lock);
    return may_enter;
}

void ph_jmap_visitors_leave(struct ph_jmap_visitors *visitors, struct ph_id user, unsigned kind)
{
    pthread_mutex_lock(&visitors->lock);
    struct visitor *visitor = find(visitors, XXH3_64bits_withSeed(user.text.ptr, user.text.len, kind));
    if (--visitor->count == 0) {
        *visitor = visitors->list[--visitors->count];
    }
    pthread_mutex_unlock(&visitors->lock);
}
