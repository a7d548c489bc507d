/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One table from mailboxes to the places of those who watch them, and one from users to their feeds, under one lock that is held for a few
 * steps. Where a feed watches other mailboxes than before, its places are made before the lock is taken.
 */
#include "mailbox/feed.h"

#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "mailbox/acl/rights.h"
#include "mailbox/mailbox-private.h"

enum { MAILBOX_BUCKETS = 4096, USER_BUCKETS = 1024 };

/* One mailbox that one feed watches. */
struct place {
    struct ph_map_node node;
    struct ph_feed *feed;
    struct ph_uuid mailbox;
    uint16_t wanted;
    uint16_t happened;
};

struct name {
    struct name *next;
    struct ph_feed_name what; /* its texts stand behind it */
    char texts[];
};

struct ph_feed {
    struct ph_map_node node;
    struct ph_feeds *feeds;
    void (*watch)(void *ctx);
    void *ctx;
    struct place *places;
    size_t place_count;
    struct name *names;
    struct name **last_name;
    unsigned name_count;
    bool has_overflowed;
    bool was_woken;
    bool has_watched; /* ph_feed_watch was called */
    bool omits_names;
    bool has_user_change;
    void (*remote)(void *ctx); /* may be NULL */
    struct ph_uuid user;
};

struct ph_feeds {
    atomic_uint count; /* of feeds: read without the lock */
    pthread_mutex_t lock;
    struct ph_map mailboxes; /* of struct place */
    struct ph_map users;     /* of struct ph_feed */
};

struct ph_feeds *ph_feeds_new(void)
{
    struct ph_feeds *feeds = ph_zalloc(sizeof *feeds);
    pthread_mutex_init(&feeds->lock, NULL);
    ph_map_init(&feeds->mailboxes, MAILBOX_BUCKETS);
    ph_map_init(&feeds->users, USER_BUCKETS);
    return feeds;
}

void ph_feeds_free(struct ph_feeds **feeds)
{
    if (*feeds != NULL) {
        pthread_mutex_destroy(&(*feeds)->lock);
        ph_map_fini(&(*feeds)->mailboxes, NULL);
        ph_map_fini(&(*feeds)->users, NULL);
        free(*feeds);
        *feeds = NULL;
    }
}

/* ---- Tables ---- */

static bool has_mailbox(const void *item, const void *key)
{
    const struct place *place = item;
    return ph_uuid_eq(&place->mailbox, key);
}

static bool has_user(const void *item, const void *key)
{
    const struct ph_feed *feed = item;
    return ph_uuid_eq(&feed->user, key);
}

struct ph_uuid ph_feed_user_id(struct ph_id user)
{
    return ph_uuid_from_name(PH_BYTES("#feed"), user.text, PH_BYTES(""));
}

/* ---- Opening ---- */

int ph_feed_open(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                 void (*watch)(void *ctx), void *ctx, struct ph_feed **out_feed, struct ph_error *err)
{
    int result = ph_rights_check_owner(access, user, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_feeds *feeds = mailboxes->feeds;
    struct ph_feed *feed = ph_zalloc(sizeof *feed);
    feed->user = ph_feed_user_id(user);
    feed->feeds = feeds;
    feed->watch = watch;
    feed->ctx = ctx;
    feed->last_name = &feed->names;
    atomic_fetch_add(&feeds->count, 1);
    pthread_mutex_lock(&feeds->lock);
    ph_map_add(&feeds->users, &feed->node, ph_hash_uuid(&feed->user));
    pthread_mutex_unlock(&feeds->lock);
    *out_feed = feed;
    return PH_OK;
}

static void free_names(struct name *name)
{
    while (name != NULL) {
        struct name *next = name->next;
        free(name);
        name = next;
    }
}

void ph_feed_close(struct ph_feed **feed_ptr)
{
    struct ph_feed *feed = *feed_ptr;
    if (feed == NULL) {
        return;
    }
    *feed_ptr = NULL;
    struct ph_feeds *feeds = feed->feeds;
    pthread_mutex_lock(&feeds->lock);
    for (size_t i = 0; i < feed->place_count; i++) {
        ph_map_remove(&feeds->mailboxes, &feed->places[i].node);
    }
    ph_map_remove(&feeds->users, &feed->node);
    pthread_mutex_unlock(&feeds->lock);
    atomic_fetch_sub(&feeds->count, 1);
    free_names(feed->names);
    free(feed->places);
    free(feed);
}

/* ---- Watching ---- */

/* With the lock. */
static struct place *find(struct ph_feed *feed, const struct ph_uuid *mailbox)
{
    struct place *place = ph_map_find(&feed->feeds->mailboxes, ph_hash_uuid(mailbox), has_mailbox, mailbox);
    while (place != NULL && place->feed != feed) {
        place = ph_map_find_next(&place->node, has_mailbox, mailbox);
    }
    return place;
}

/* With the lock. */
static void wake(struct ph_feed *feed)
{
    if (!feed->was_woken) {
        feed->was_woken = true;
        feed->watch(feed->ctx);
    }
}

int ph_feed_watch(struct ph_feed *feed, const struct ph_feed_mailbox *wanted, size_t count,
                  struct ph_error *err)
{
    if (count > PH_FEED_MAILBOXES_MAX) {
        return ph_fail(err, PH_ELIMIT, "too many mailboxes to watch (%zu)", count);
    }
    struct place *places = count == 0 ? NULL : ph_zalloc(count * sizeof *places);
    struct place *old = feed->places;
    pthread_mutex_lock(&feed->feeds->lock);
    for (size_t i = 0; i < count; i++) {
        const struct place *before = find(feed, &wanted[i].id);
        unsigned happened = before != NULL ? before->happened : feed->has_watched ? PH_FEED_WATCHED : 0;
        places[i] = (struct place){.feed = feed,
                                   .mailbox = wanted[i].id,
                                   .wanted = (uint16_t)wanted[i].events,
                                   .happened = (uint16_t)happened};
    }
    for (size_t i = 0; i < feed->place_count; i++) {
        ph_map_remove(&feed->feeds->mailboxes, &old[i].node);
    }
    for (size_t i = 0; i < count; i++) {
        ph_map_add(&feed->feeds->mailboxes, &places[i].node, ph_hash_uuid(&places[i].mailbox));
        if (places[i].happened != 0) {
            wake(feed);
        }
    }
    feed->places = places;
    feed->place_count = count;
    feed->has_watched = true;
    pthread_mutex_unlock(&feed->feeds->lock);
    free(old);
    return PH_OK;
}

/* ---- Telling ---- */

static void mark(struct ph_feeds *feeds, const struct ph_uuid *mailbox, unsigned events, bool is_remote)
{
    if (atomic_load(&feeds->count) == 0) {
        return;
    }
    pthread_mutex_lock(&feeds->lock);
    for (struct place *place = ph_map_find(&feeds->mailboxes, ph_hash_uuid(mailbox), has_mailbox, mailbox);
         place != NULL; place = ph_map_find_next(&place->node, has_mailbox, mailbox)) {
        if (is_remote && place->feed->remote != NULL) {
            place->feed->remote(place->feed->ctx);
        } else if ((place->wanted & events) != 0) {
            place->happened |= (uint16_t)(place->wanted & events);
            wake(place->feed);
        }
    }
    pthread_mutex_unlock(&feeds->lock);
}

void ph_feeds_tell(struct ph_feeds *feeds, const struct ph_uuid *mailbox, enum ph_feed_event event)
{
    mark(feeds, mailbox, event, false);
}

void ph_feeds_notify(struct ph_feeds *feeds, const struct ph_uuid *mailbox, unsigned events)
{
    mark(feeds, mailbox, events, true);
}

static struct name *name_new(const struct ph_feed_name *what)
{
    struct name *name = ph_zalloc(sizeof *name + what->name.len + what->old_name.len);
    name->what.change = what->change;
    name->what.name = ph_bytes_of(name->texts, what->name.len);
    name->what.old_name = ph_bytes_of(name->texts + what->name.len, what->old_name.len);
    if (what->name.len > 0) {
        memcpy(name->texts, what->name.ptr, what->name.len);
    }
    if (what->old_name.len > 0) {
        memcpy(name->texts + what->name.len, what->old_name.ptr, what->old_name.len);
    }
    return name;
}

/* With the lock. */
static void add_name(struct ph_feed *feed, const struct ph_feed_name *what)
{
    if (feed->name_count == PH_FEED_NAMES_MAX) {
        feed->has_overflowed = true;
        return;
    }
    struct name *name = name_new(what);
    *feed->last_name = name;
    feed->last_name = &name->next;
    feed->name_count++;
}

/* WHAT is NULL for a change that another server announced. */
static void tell_user(struct ph_feeds *feeds, const struct ph_uuid *user, const struct ph_feed_name *what)
{
    pthread_mutex_lock(&feeds->lock);
    for (struct ph_feed *feed = ph_map_find(&feeds->users, ph_hash_uuid(user), has_user, user); feed != NULL;
         feed = ph_map_find_next(&feed->node, has_user, user)) {
        if (what == NULL && feed->remote != NULL) {
            feed->remote(feed->ctx);
            continue;
        }
        if (what != NULL && !feed->omits_names) {
            add_name(feed, what);
        }
        feed->has_user_change = true;
        wake(feed);
    }
    pthread_mutex_unlock(&feeds->lock);
}

void ph_feeds_tell_name(struct ph_feeds *feeds, struct ph_id user, const struct ph_feed_name *what)
{
    if (atomic_load(&feeds->count) > 0) {
        const struct ph_uuid id = ph_feed_user_id(user);
        tell_user(feeds, &id, what);
    }
}

void ph_feeds_notify_user(struct ph_feeds *feeds, const struct ph_uuid *user)
{
    tell_user(feeds, user, NULL);
}

/* ---- In a cluster ---- */

void ph_feed_divert_remote(struct ph_feed *feed, void (*remote)(void *ctx))
{
    pthread_mutex_lock(&feed->feeds->lock);
    feed->remote = remote;
    pthread_mutex_unlock(&feed->feeds->lock);
}

void ph_feed_omit_names(struct ph_feed *feed)
{
    pthread_mutex_lock(&feed->feeds->lock);
    feed->omits_names = true;
    pthread_mutex_unlock(&feed->feeds->lock);
}

bool ph_feed_take_user_change(struct ph_feed *feed)
{
    pthread_mutex_lock(&feed->feeds->lock);
    const bool has_change = feed->has_user_change;
    feed->has_user_change = false;
    pthread_mutex_unlock(&feed->feeds->lock);
    return has_change;
}

bool ph_feed_is_watching(struct ph_feed *feed, const struct ph_uuid *mailbox)
{
    pthread_mutex_lock(&feed->feeds->lock);
    const bool is_watching = find(feed, mailbox) != NULL;
    pthread_mutex_unlock(&feed->feeds->lock);
    return is_watching;
}

void ph_feed_add_name(struct ph_feed *feed, const struct ph_feed_name *what)
{
    pthread_mutex_lock(&feed->feeds->lock);
    add_name(feed, what);
    wake(feed);
    pthread_mutex_unlock(&feed->feeds->lock);
}

void ph_feed_mark_all(struct ph_feed *feed)
{
    pthread_mutex_lock(&feed->feeds->lock);
    for (size_t i = 0; i < feed->place_count; i++) {
        feed->places[i].happened |= feed->places[i].wanted;
    }
    pthread_mutex_unlock(&feed->feeds->lock);
}

/* ---- Taking ---- */

/* Room for as many as there may be is taken before the lock. */
void ph_feed_take(struct ph_feed *feed, struct ph_arena *arena, struct ph_feed_news *out_news)
{
    struct ph_feed_mailbox *mailboxes = ph_arena_alloc(arena, (feed->place_count + 1) * sizeof *mailboxes);
    *out_news = (struct ph_feed_news){.mailboxes = mailboxes};
    pthread_mutex_lock(&feed->feeds->lock);
    feed->was_woken = false;
    if (feed->omits_names && feed->has_user_change) {
        wake(feed); /* it came after the poller had run */
    }
    for (size_t i = 0; i < feed->place_count; i++) {
        struct place *place = &feed->places[i];
        if (place->happened != 0) {
            mailboxes[out_news->mailbox_count++] = (struct ph_feed_mailbox){place->mailbox, place->happened};
            place->happened = 0;
        }
    }
    struct name *names = feed->names;
    unsigned name_count = feed->name_count;
    out_news->has_overflowed = feed->has_overflowed;
    feed->has_overflowed = false;
    feed->names = NULL;
    feed->last_name = &feed->names;
    feed->name_count = 0;
    pthread_mutex_unlock(&feed->feeds->lock);
    out_news->names = ph_arena_alloc(arena, (name_count + 1) * sizeof out_news->names[0]);
    for (const struct name *name = names; name != NULL; name = name->next) {
        out_news->names[out_news->name_count++] =
            (struct ph_feed_name){name->what.change, ph_arena_bytes(arena, name->what.name),
                                  ph_arena_bytes(arena, name->what.old_name)};
    }
    free_names(names);
}

void ph_feed_disown(struct ph_feed *feed, enum ph_feed_change change, struct ph_bytes name)
{
    pthread_mutex_lock(&feed->feeds->lock);
    struct name **found = NULL;
    for (struct name **at = &feed->names; *at != NULL; at = &(*at)->next) {
        found = (*at)->what.change == change && ph_bytes_eq((*at)->what.name, name) ? at : found;
    }
    struct name *own = found == NULL ? NULL : *found;
    if (own != NULL) {
        *found = own->next;
        feed->last_name = own->next == NULL ? found : feed->last_name;
        feed->name_count--;
    }
    pthread_mutex_unlock(&feed->feeds->lock);
    free(own);
}
