/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One place for each hash, which has the message that came last.
 */
#include "blob/segment/recent_places.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"

enum { PLACES = 1 << 16, LOCKS = 64 };

struct entry {
    struct ph_uuid message;
    struct ph_blob_note body; /* the header is what stands before it; size 0 with start 0: nobody's */
};

struct ph_recent_places {
    pthread_mutex_t locks[LOCKS]; /* each for every LOCKS-th entry */
    struct entry *entries;
};

struct ph_recent_places *ph_recent_places_new(void)
{
    struct ph_recent_places *places = ph_zalloc(sizeof *places);
    for (unsigned i = 0; i < LOCKS; i++) {
        pthread_mutex_init(&places->locks[i], NULL);
    }
    places->entries = ph_zalloc(PLACES * sizeof *places->entries);
    return places;
}

void ph_recent_places_free(struct ph_recent_places **places)
{
    if (*places != NULL) {
        for (unsigned i = 0; i < LOCKS; i++) {
            pthread_mutex_destroy(&(*places)->locks[i]);
        }
        free((*places)->entries);
        free(*places);
        *places = NULL;
    }
}

static size_t index_of(const struct ph_uuid *message)
{
    /* The low bits of the time are what messages differ in. */
    uint32_t time = (uint32_t)message->b[0] << 24 | (uint32_t)message->b[1] << 16 |
                    (uint32_t)message->b[2] << 8 | message->b[3];
    return (size_t)(time * UINT32_C(0x9E3779B9) >> 16) % PLACES;
}

void ph_recent_places_put(struct ph_recent_places *places, const struct ph_uuid *message,
                          const struct ph_blob_note *body)
{
    size_t index = index_of(message);
    pthread_mutex_lock(&places->locks[index % LOCKS]);
    places->entries[index] = (struct entry){*message, *body};
    pthread_mutex_unlock(&places->locks[index % LOCKS]);
}

bool ph_recent_places_find(struct ph_recent_places *places, const struct ph_uuid *message,
                           struct ph_blob_note *out_header, struct ph_blob_note *out_body)
{
    size_t index = index_of(message);
    pthread_mutex_lock(&places->locks[index % LOCKS]);
    struct entry entry = places->entries[index];
    pthread_mutex_unlock(&places->locks[index % LOCKS]);
    if (!ph_uuid_eq(&entry.message, message) || entry.body.start + entry.body.size == 0) {
        return false;
    }
    *out_body = *out_header = entry.body;
    out_header->start = 0;
    out_header->size = entry.body.start;
    return true;
}
