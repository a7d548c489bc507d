/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/local/recent.h"

#include <pthread.h>
#include <stdlib.h>
#include <time.h>

#include "base/map.h"
#include "base/mem.h"
#include "store/mailbox/counter.h"

enum { FIRST_BUCKETS = 64, WAIT_SECONDS = 5 };

struct entry {
    struct ph_map_node node;
    struct ph_uuid mailbox;
    uint32_t uid;
    bool is_changed;
    struct entry *next_changed;
};

struct ph_recents {
    struct ph_db *db;
    pthread_mutex_t lock; /* for all below */
    pthread_cond_t wake;
    pthread_t thread; /* writes; started at the first change */
    bool has_thread;
    bool is_stopping;
    struct ph_map entries;
    struct entry *changed;
};

struct ph_recents *ph_recents_new(struct ph_db *db)
{
    struct ph_recents *recents = ph_zalloc(sizeof *recents);
    pthread_condattr_t attributes;
    recents->db = db;
    pthread_mutex_init(&recents->lock, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&recents->wake, &attributes);
    pthread_condattr_destroy(&attributes);
    ph_map_init(&recents->entries, FIRST_BUCKETS);
    return recents;
}

/* Called with the lock, which is released during the write. The engine logs a failure. The write is not repeated, because a lost
 * number only makes messages recent again after a restart. */
static void write_changed(struct ph_recents *recents)
{
    if (recents->changed == NULL) {
        return;
    }
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_error ignored = {0};
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    for (struct entry *entry = recents->changed; entry != NULL; entry = entry->next_changed) {
        entry->is_changed = false;
        ph_store_recent_uid_put(&plan, &entry->mailbox, entry->uid);
    }
    recents->changed = NULL;
    pthread_mutex_unlock(&recents->lock);
    int result = ph_db_apply(recents->db, &plan, &ignored);
    (void)result;
    ph_arena_fini(&arena);
    pthread_mutex_lock(&recents->lock);
}

static void *thread_main(void *arg)
{
    pthread_setname_np(pthread_self(), "recent-uids");
    struct ph_recents *recents = arg;
    pthread_mutex_lock(&recents->lock);
    while (!recents->is_stopping) {
        if (recents->changed == NULL) {
            pthread_cond_wait(&recents->wake, &recents->lock);
            continue;
        }
        struct timespec until;
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += WAIT_SECONDS;
        for (int rc = 0; rc == 0 && !recents->is_stopping;) {
            rc = pthread_cond_timedwait(&recents->wake, &recents->lock, &until);
        }
        write_changed(recents);
    }
    pthread_mutex_unlock(&recents->lock);
    return NULL;
}

static bool has_mailbox(const void *item, const void *key)
{
    const struct entry *entry = item;
    return ph_uuid_eq(&entry->mailbox, key);
}

static struct entry *find(const struct ph_recents *recents, const struct ph_uuid *mailbox)
{
    return ph_map_find(&recents->entries, ph_hash_uuid(mailbox), has_mailbox, mailbox);
}

int ph_recents_get(struct ph_recents *recents, const struct ph_uuid *mailbox, uint32_t *out_uid,
                   struct ph_error *err)
{
    pthread_mutex_lock(&recents->lock);
    const struct entry *entry = find(recents, mailbox);
    *out_uid = entry == NULL ? 0 : entry->uid;
    pthread_mutex_unlock(&recents->lock);
    return entry != NULL ? PH_OK : ph_store_recent_uid_get(recents->db, mailbox, out_uid, err);
}

void ph_recents_set(struct ph_recents *recents, const struct ph_uuid *mailbox, uint32_t uid)
{
    pthread_mutex_lock(&recents->lock);
    struct entry *entry = find(recents, mailbox);
    if (entry == NULL) {
        entry = ph_zalloc(sizeof *entry);
        entry->mailbox = *mailbox;
        ph_map_add(&recents->entries, &entry->node, ph_hash_uuid(mailbox));
    }
    entry->uid = uid;
    if (!recents->has_thread) {
        recents->has_thread = pthread_create(&recents->thread, NULL, thread_main, recents) == 0;
    } else if (recents->changed == NULL) {
        pthread_cond_signal(&recents->wake);
    }
    if (!entry->is_changed) {
        entry->is_changed = true;
        entry->next_changed = recents->changed;
        recents->changed = entry;
    }
    pthread_mutex_unlock(&recents->lock);
}

void ph_recents_free(struct ph_recents **recents)
{
    struct ph_recents *one = *recents;
    if (one == NULL) {
        return;
    }
    *recents = NULL;
    pthread_mutex_lock(&one->lock);
    one->is_stopping = true;
    pthread_cond_signal(&one->wake);
    pthread_mutex_unlock(&one->lock);
    if (one->has_thread) {
        pthread_join(one->thread, NULL);
    }
    pthread_mutex_lock(&one->lock);
    write_changed(one);
    pthread_mutex_unlock(&one->lock);
    ph_map_fini(&one->entries, free);
    pthread_cond_destroy(&one->wake);
    pthread_mutex_destroy(&one->lock);
    free(one);
}
