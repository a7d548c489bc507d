/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/name_locks.h"

#include <semaphore.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"
#include "net/pool.h"

enum { LOCK_COUNT = 256 };

struct ph_name_locks {
    sem_t all[LOCK_COUNT];
};

struct ph_name_locks *ph_name_locks_new(void)
{
    struct ph_name_locks *locks = ph_alloc(sizeof *locks);
    for (size_t i = 0; i < LOCK_COUNT; i++) {
        sem_init(&locks->all[i], 0, 1);
    }
    return locks;
}

void ph_name_locks_free(struct ph_name_locks **locks)
{
    for (size_t i = 0; *locks != NULL && i < LOCK_COUNT; i++) {
        sem_destroy(&(*locks)->all[i]);
    }
    free(*locks);
    *locks = NULL;
}

void ph_names_lock(struct ph_name_locks *locks, struct ph_id user)
{
    if (locks != NULL) {
        ph_pool_wait(&locks->all[ph_hash_bytes(user.text) % LOCK_COUNT]);
    }
}

void ph_names_unlock(struct ph_name_locks *locks, struct ph_id user)
{
    if (locks != NULL) {
        sem_post(&locks->all[ph_hash_bytes(user.text) % LOCK_COUNT]);
    }
}
