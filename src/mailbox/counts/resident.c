/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/counts/resident.h"

#include <sys/queue.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/counts/scan.h"
#include "mailbox/email/email_index.h"
#include "mailbox/view/views.h"
#include "net/pool.h"

/* The fixed memory of a table and of each of its mailboxes, in units of one message. */
enum { TABLE_WEIGHT = 16, MAILBOX_WEIGHT = 2 };
/* From so many messages on, the first count of a mailbox takes their threads from the email index. */
enum { LARGE_MESSAGES = 1000 };

struct version {
    uint64_t key; /* of the mailbox */
    uint32_t uid_validity;
    struct ph_view_list *list;
    size_t position; /* in the caller's list of mailboxes */
};

struct versions {
    struct version *items; /* sorted by key */
    size_t count;
    size_t capacity;
};

struct resident {
    struct ph_map_node node;
    TAILQ_ENTRY(resident) recency;
    struct ph_uuid name; /* derived from the reader and the owner */
    unsigned users;
    uint64_t weight;
    pthread_mutex_t lock; /* for the next two; held during reads of the store */
    struct ph_count_table table;
    struct versions counted;
};

struct ph_count_residents {
    struct ph_mailboxes *mailboxes;
    pthread_mutex_t lock;
    struct ph_map map;
    TAILQ_HEAD(, resident) by_recency; /* the oldest first */
    uint64_t weight;
};

static void versions_fini(struct versions *versions)
{
    for (size_t i = 0; i < versions->count; i++) {
        ph_view_list_unref(&versions->items[i].list);
    }
    ph_array_fini(versions);
}

/* ---- The cache ---- */

struct ph_count_residents *ph_count_residents_new(struct ph_mailboxes *mailboxes)
{
    struct ph_count_residents *residents = ph_zalloc(sizeof *residents);
    residents->mailboxes = mailboxes;
    pthread_mutex_init(&residents->lock, NULL);
    TAILQ_INIT(&residents->by_recency);
    return residents;
}

static void free_resident(void *item)
{
    struct resident *resident = item;
    versions_fini(&resident->counted);
    ph_count_table_fini(&resident->table);
    pthread_mutex_destroy(&resident->lock);
    free(resident);
}

void ph_count_residents_free(struct ph_count_residents **residents)
{
    if (*residents != NULL) {
        ph_map_fini(&(*residents)->map, free_resident);
        pthread_mutex_destroy(&(*residents)->lock);
        free(*residents);
        *residents = NULL;
    }
}

static bool has_name(const void *item, const void *name)
{
    return ph_uuid_eq(&((const struct resident *)item)->name, name);
}

static struct resident *acquire(struct ph_count_residents *residents, const struct ph_uuid *name)
{
    pthread_mutex_lock(&residents->lock);
    struct resident *resident = ph_map_find(&residents->map, ph_hash_uuid(name), has_name, name);
    if (resident == NULL) {
        resident = ph_zalloc(sizeof *resident);
        resident->name = *name;
        pthread_mutex_init(&resident->lock, NULL);
        ph_count_table_init(&resident->table, 0);
        ph_map_add(&residents->map, &resident->node, ph_hash_uuid(name));
    } else {
        TAILQ_REMOVE(&residents->by_recency, resident, recency);
    }
    TAILQ_INSERT_TAIL(&residents->by_recency, resident, recency);
    resident->users++;
    pthread_mutex_unlock(&residents->lock);
    if (pthread_mutex_trylock(&resident->lock) != 0) {
        ph_pool_blocking_begin();
        pthread_mutex_lock(&resident->lock);
        ph_pool_blocking_end();
    }
    return resident;
}

/* Keeps RESIDENT even if it alone exceeds the limit. */
static void release(struct ph_count_residents *residents, struct resident *resident)
{
    const uint64_t weight =
        TABLE_WEIGHT + MAILBOX_WEIGHT * resident->counted.count + ph_count_table_messages(&resident->table);
    pthread_mutex_unlock(&resident->lock);
    pthread_mutex_lock(&residents->lock);
    residents->weight = residents->weight - resident->weight + weight;
    resident->weight = weight;
    struct resident *oldest = TAILQ_FIRST(&residents->by_recency);
    while (oldest != NULL && residents->weight - weight > PH_COUNT_RESIDENT_MAX) {
        struct resident *next = TAILQ_NEXT(oldest, recency);
        if (oldest->users == 0) {
            residents->weight -= oldest->weight;
            TAILQ_REMOVE(&residents->by_recency, oldest, recency);
            ph_map_remove(&residents->map, &oldest->node);
            free_resident(oldest);
        }
        oldest = next;
    }
    resident->users--;
    pthread_mutex_unlock(&residents->lock);
}

/* ---- Following the views ---- */

static int by_key(const void *a, const void *b)
{
    uint64_t left = ((const struct version *)a)->key;
    uint64_t right = ((const struct version *)b)->key;
    return left < right ? -1 : left > right;
}

/* Returns the same mailbox in VERSIONS, or NULL. A mailbox that was deleted and created again is a different one. */
static const struct version *find_version(const struct versions *versions, const struct version *wanted)
{
    const struct version *found =
        versions->count == 0 ? NULL
                             : bsearch(wanted, versions->items, versions->count, sizeof *wanted, by_key);
    return found != NULL && found->uid_validity == wanted->uid_validity ? found : NULL;
}

static int read_versions(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                         struct versions *versions, struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        struct ph_view *view;
        result = ph_views_get(mailboxes, &list[i].id, &view, err);
        if (result == PH_OK) {
            pthread_mutex_lock(&view->lock);
            struct ph_view_list *messages = ph_view_list_ref(view->list);
            pthread_mutex_unlock(&view->lock);
            ph_views_release(mailboxes->views, view);
            ph_array_push(versions,
                          (struct version){ph_count_key(&list[i].id), list[i].uid_validity, messages, i});
        }
    }
    if (versions->count > 1) {
        qsort(versions->items, versions->count, sizeof *versions->items, by_key);
    }
    return result;
}

static void add_all_as_gone(const struct version *version, struct ph_count_entries *changes)
{
    struct ph_view_cursor at = ph_view_list_first(version->list);
    for (const struct ph_view_message *message; (message = ph_view_cursor_get(&at)) != NULL;
         ph_view_cursor_next(&at)) {
        ph_array_push(changes, ph_count_entry_gone(version->key, &message->id));
    }
}

/* Adds the removals first, because a message may have left the mailbox and come back under another UID. */
static int add_difference(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                          const struct ph_view_list *before, const struct version *now,
                          struct ph_count_entries *changes, struct ph_error *err)
{
    PH_LOCAL_HEAP PH_ARRAY(struct ph_roll_message) present = {0};
    struct ph_view_diff diff;
    struct ph_view_difference difference;
    ph_view_diff_begin(&diff, before, now->list);
    while (ph_view_diff_next(&diff, &difference)) {
        const struct ph_view_message *message = difference.now;
        if (message == NULL) {
            ph_array_push(changes, ph_count_entry_gone(now->key, &difference.before->id));
        } else {
            ph_array_push(&present, (struct ph_roll_message){.id = message->id,
                                                             .uid = message->uid,
                                                             .size = message->size,
                                                             .flags = message->flags});
        }
    }
    return ph_count_scan_messages(mailboxes, mailbox, present.items, present.count, changes, err);
}

static int find_changes(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list,
                        const struct versions *before, const struct versions *now,
                        struct ph_count_entries *changes, struct ph_error *err)
{
    for (size_t i = 0; i < before->count; i++) {
        if (find_version(now, &before->items[i]) == NULL) {
            add_all_as_gone(&before->items[i], changes);
        }
    }
    struct ph_view_list *empty = ph_view_list_new();
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < now->count; i++) {
        const struct version *version = &now->items[i];
        const struct version *old = find_version(before, version);
        if (old == NULL && ph_view_list_count(version->list) >= LARGE_MESSAGES) {
            result = ph_email_index_load_threads(mailboxes, &list[version->position], err);
        }
        if (result == PH_OK && (old == NULL || old->list != version->list)) {
            result = add_difference(mailboxes, &list[version->position], old == NULL ? empty : old->list,
                                    version, changes, err);
        }
    }
    ph_view_list_unref(&empty);
    return result;
}

/* Adds the mailboxes of NOW, applies CHANGES, and removes the mailboxes that no longer exist. */
static int apply(struct resident *resident, const struct versions *now, struct ph_count_entries *changes,
                 struct ph_error *err)
{
    struct ph_count_table *table = &resident->table;
    for (size_t i = 0; i < now->count; i++) {
        ph_count_table_add_mailbox(table, now->items[i].key);
    }
    if (resident->counted.count == 0) {
        ph_count_table_fill(table, changes);
    } else {
        PH_TRY(ph_count_table_apply(table, changes, err));
    }
    for (size_t i = table->mailboxes.count; i-- > 0;) {
        const struct version wanted = {.key = table->mailboxes.items[i].key};
        if (now->count == 0 || bsearch(&wanted, now->items, now->count, sizeof wanted, by_key) == NULL) {
            ph_count_table_remove_mailbox(table, &table->mailboxes.items[i]);
        }
    }
    return PH_OK;
}

static int update(struct ph_mailboxes *mailboxes, struct resident *resident, const struct ph_mailbox *list,
                  size_t count, struct ph_error *err)
{
    struct versions now = {0};
    struct ph_count_entries changes = {0};
    int result = read_versions(mailboxes, list, count, &now, err);
    result =
        result == PH_OK ? find_changes(mailboxes, list, &resident->counted, &now, &changes, err) : result;
    result = result == PH_OK ? apply(resident, &now, &changes, err) : result;
    versions_fini(result == PH_OK ? &resident->counted : &now);
    if (result == PH_OK) {
        resident->counted = now;
    }
    ph_array_fini(&changes);
    return result;
}

int ph_count_residents_read(struct ph_count_residents *residents, struct ph_id reader, struct ph_id owner,
                            const struct ph_mailbox *list, size_t count, const bool *is_trash,
                            struct ph_mailbox_counts *out_counts, struct ph_error *err)
{
    const struct ph_uuid name = ph_uuid_from_name(PH_BYTES("counts"), owner.text, reader.text);
    struct resident *resident = acquire(residents, &name);
    bool is_changed;
    int result = update(residents->mailboxes, resident, list, count, err);
    if (result == PH_OK) {
        result =
            ph_count_table_group(&resident->table, list, count, is_trash, PH_COUNT_HIDDEN, &is_changed, err);
    }
    if (result == PH_OK) {
        ph_count_table_get(&resident->table, list, count, out_counts);
    }
    release(residents, resident);
    return result;
}
