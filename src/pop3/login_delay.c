/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A hash table with chains. Entries older than the delay are dropped when their chain is walked, so that the table
 * never holds more than the users of one delay, and those few that share a chain with nobody since.
 */
#include "pop3/login_delay.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"

enum { CHAINS = 4096 };

struct entry {
    struct ph_map_node node;
    uint64_t login_us;
    size_t len;
    uint8_t user[];
};

struct ph_login_delays {
    pthread_mutex_t lock;
    const struct ph_clock *clock;
    unsigned seconds;
    struct ph_map entries; /* the hash needs no key: only users who logged in are added */
};

struct ph_login_delays *ph_login_delays_new(unsigned seconds, const struct ph_clock *clock)
{
    struct ph_login_delays *delays = ph_zalloc(sizeof *delays);
    pthread_mutex_init(&delays->lock, NULL);
    delays->clock = clock;
    delays->seconds = seconds;
    ph_map_init_fixed(&delays->entries, CHAINS);
    return delays;
}

void ph_login_delays_free(struct ph_login_delays **delays)
{
    if (*delays == NULL) {
        return;
    }
    ph_map_fini(&(*delays)->entries, free);
    pthread_mutex_destroy(&(*delays)->lock);
    free(*delays);
    *delays = NULL;
}

unsigned ph_login_delays_seconds(const struct ph_login_delays *delays)
{
    return delays->seconds;
}

/* Drops what is too old from USER's chain; returns USER's entry if it is not. Under the lock. */
static struct entry *find(struct ph_login_delays *delays, struct ph_id user, uint64_t now_us)
{
    struct entry *found = NULL;
    struct ph_map_node *next;
    for (struct ph_map_node *node = ph_map_bucket(&delays->entries, ph_hash_bytes(user.text)); node != NULL;
         node = next) {
        struct entry *entry = (struct entry *)node;
        next = node->next;
        if (now_us - entry->login_us >= (uint64_t)delays->seconds * 1000000) {
            ph_map_remove(&delays->entries, node);
            free(entry);
            continue;
        }
        if (ph_bytes_eq(ph_bytes_of(entry->user, entry->len), user.text)) {
            found = entry;
        }
    }
    return found;
}

bool ph_login_delays_may_login(struct ph_login_delays *delays, struct ph_id user)
{
    pthread_mutex_lock(&delays->lock);
    bool may = find(delays, user, ph_mono_us(delays->clock)) == NULL;
    pthread_mutex_unlock(&delays->lock);
    return may;
}

void ph_login_delays_note(struct ph_login_delays *delays, struct ph_id user)
{
    pthread_mutex_lock(&delays->lock);
    uint64_t now_us = ph_mono_us(delays->clock);
    struct entry *entry = find(delays, user, now_us);
    if (entry == NULL) {
        entry = ph_alloc(sizeof *entry + user.text.len);
        entry->len = user.text.len;
        memcpy(entry->user, user.text.ptr, user.text.len);
        ph_map_add(&delays->entries, &entry->node, ph_hash_bytes(user.text));
    }
    entry->login_us = now_us;
    pthread_mutex_unlock(&delays->lock);
}
