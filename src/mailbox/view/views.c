/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The registry of views, and what happens to one while somebody has it.
 */
#include "mailbox/view/views-private.h"

#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/view/pending.h"
#include "mailbox/view/session.h"
#include "store/mailbox/expunged.h"

enum { BUCKETS = 4096 };

struct ph_views {
    const struct ph_mailbox_caps *caps;
    size_t state_bytes;
    pthread_mutex_t lock;
    struct ph_map by_mailbox;
    struct ph_view *oldest; /* of those without a user */
    struct ph_view *newest;
    size_t idle_bytes;
    struct ph_pending pending[PH_PENDING_SLOTS];
};

struct ph_pending *ph_views_pending(struct ph_views *views, const struct ph_uuid *mailbox)
{
    return &views->pending[ph_hash_uuid(mailbox) % PH_PENDING_SLOTS];
}

/* ---- The registry ---- */

struct ph_views *ph_views_new(const struct ph_mailbox_caps *caps, size_t state_bytes)
{
    struct ph_views *views = ph_zalloc(sizeof *views);
    views->caps = caps;
    views->state_bytes = state_bytes;
    pthread_mutex_init(&views->lock, NULL);
    ph_map_init(&views->by_mailbox, BUCKETS);
    return views;
}

void ph_view_forget_missed(struct ph_view *view)
{
    while (view->missed != NULL) {
        struct ph_view_missed *missed = view->missed;
        view->missed = missed->next;
        ph_arena_fini(&missed->arena);
        free(missed);
    }
    view->last_missed = &view->missed;
}

static void view_free(void *item)
{
    struct ph_view *view = item;
    ph_view_forget_missed(view);
    ph_view_list_unref(&view->list);
    ph_keywords_fini(&view->keywords);
    ph_cond_fini(&view->loaded);
    pthread_mutex_destroy(&view->lock);
    free(view);
}

void ph_views_free(struct ph_views **views)
{
    if (*views == NULL) {
        return;
    }
    ph_map_fini(&(*views)->by_mailbox, view_free);
    pthread_mutex_destroy(&(*views)->lock);
    free(*views);
    *views = NULL;
}

static bool has_mailbox(const void *item, const void *key)
{
    const struct ph_view *view = item;
    return ph_uuid_eq(&view->mailbox, key);
}

static struct ph_view *find(const struct ph_views *views, const struct ph_uuid *mailbox)
{
    return ph_map_find(&views->by_mailbox, ph_hash_uuid(mailbox), has_mailbox, mailbox);
}

/* Of the views without a user. */
static void unlink_idle(struct ph_views *views, struct ph_view *view)
{
    *(view->older != NULL ? &view->older->newer : &views->oldest) = view->newer;
    *(view->newer != NULL ? &view->newer->older : &views->newest) = view->older;
    view->older = NULL;
    view->newer = NULL;
    views->idle_bytes -= view->counted_bytes;
}

static void link_idle(struct ph_views *views, struct ph_view *view)
{
    view->older = views->newest;
    *(view->older != NULL ? &view->older->newer : &views->oldest) = view;
    views->newest = view;
    views->idle_bytes += view->counted_bytes;
}

struct ph_view *ph_views_take(struct ph_views *views, const struct ph_uuid *mailbox, bool can_make)
{
    pthread_mutex_lock(&views->lock);
    struct ph_view *view = find(views, mailbox);
    if (view != NULL && view->users == 0) {
        unlink_idle(views, view);
    } else if (view == NULL && can_make) {
        view = ph_zalloc(sizeof *view + views->state_bytes);
        view->mailbox = *mailbox;
        view->caps = views->caps;
        view->backend_state = view + 1;
        pthread_mutex_init(&view->lock, NULL);
        ph_cond_init(&view->loaded);
        view->list = ph_view_list_new();
        view->last_missed = &view->missed;
        ph_map_add(&views->by_mailbox, &view->node, ph_hash_uuid(mailbox));
    }
    if (view != NULL) {
        view->users++;
    }
    pthread_mutex_unlock(&views->lock);
    return view;
}

bool ph_views_have(struct ph_views *views, const struct ph_uuid *mailbox)
{
    pthread_mutex_lock(&views->lock);
    bool has = find(views, mailbox) != NULL;
    pthread_mutex_unlock(&views->lock);
    return has;
}

void ph_views_release(struct ph_views *views, struct ph_view *view)
{
    struct ph_view *freed = NULL; /* linked by `older` */
    pthread_mutex_lock(&views->lock);
    if (--view->users == 0) {
        /* Nobody else has it, so its lock is not needed. */
        /* Who reads it anew has none of the sets of keywords that no message has any more. */
        bool is_kept = view->state == PH_VIEW_READY && !view->was_removed &&
                       view->keywords.set_count < PH_KEYWORD_SETS_MAX;
        view->counted_bytes = sizeof *view + views->state_bytes +
                              ph_view_list_count(view->list) * sizeof(struct ph_view_message);
        link_idle(views, view);
        /* The last one stays however large it is: its user comes again. */
        while (!is_kept || (views->idle_bytes > PH_VIEWS_IDLE_BYTES_MAX && views->oldest != views->newest)) {
            struct ph_view *victim = is_kept ? views->oldest : view;
            is_kept = true;
            unlink_idle(views, victim);
            if (!victim->was_removed) {
                ph_map_remove(&views->by_mailbox, &victim->node);
            }
            victim->older = freed;
            freed = victim;
        }
    }
    pthread_mutex_unlock(&views->lock);
    while (freed != NULL) {
        struct ph_view *victim = freed;
        freed = victim->older;
        view_free(victim);
    }
}

/* Whoever opens the mailbox from now on gets another one. */
static void remove_from_registry(struct ph_views *views, struct ph_view *view)
{
    pthread_mutex_lock(&views->lock);
    if (!view->was_removed) {
        ph_map_remove(&views->by_mailbox, &view->node);
        view->was_removed = true;
    }
    pthread_mutex_unlock(&views->lock);
}

/* ---- What happens, under the view's lock ---- */

uint16_t ph_view_put_keywords(struct ph_view *view, struct ph_bytes words)
{
    uint16_t number;
    (void)ph_keywords_put(&view->keywords, words, &number);
    return number;
}

static void add(struct ph_view *view, const struct ph_view_event *event)
{
    struct ph_view_message message = event->message;
    if (ph_view_list_get(view->list, message.uid) != NULL) {
        return;
    }
    if (!view->caps->sees_all_changes && message.uid != view->uid_next) {
        view->is_doubtful = true; /* what another node was given between is to come first */
        view->looked_us = 0;
        return;
    }
    message.keywords = ph_view_put_keywords(view, event->keywords);
    message.modseq = event->modseq & PH_VIEW_MODSEQ_MAX;
    ph_view_list_put(&view->list, &message);
    view->uid_next = message.uid >= view->uid_next ? message.uid + 1 : view->uid_next;
}

static void set_flags(struct ph_view *view, const struct ph_news_item *item, uint64_t modseq)
{
    const struct ph_view_message *found =
        item->uid == 0 || item->uid > UINT32_MAX ? NULL : ph_view_list_get(view->list, (uint32_t)item->uid);
    if (found == NULL || !ph_uuid_eq(&found->id, &item->id) || found->modseq >= modseq) {
        return;
    }
    struct ph_view_message message = *found;
    message.flags = item->flags & PH_VIEW_FLAGS;
    message.keywords = ph_view_put_keywords(view, item->keywords);
    message.modseq = modseq & PH_VIEW_MODSEQ_MAX;
    ph_view_list_put(&view->list, &message);
}

/* The UIDs of messages that are known by their ids alone: all of the mailbox is looked at, once. */
static size_t find_uids(const struct ph_view *view, struct ph_uuid *ids, size_t id_count, uint32_t *out_uids)
{
    size_t found = 0;
    qsort(ids, id_count, sizeof ids[0], ph_compare_ids);
    for (struct ph_view_cursor at = ph_view_list_first(view->list); found < id_count;
         ph_view_cursor_next(&at)) {
        const struct ph_view_message *message = ph_view_cursor_get(&at);
        if (message == NULL) {
            break;
        }
        if (bsearch(&message->id, ids, id_count, sizeof ids[0], ph_compare_ids) != NULL) {
            out_uids[found++] = message->uid;
        }
    }
    return found;
}

static void expunge(struct ph_view *view, const struct ph_view_event *event)
{
    uint32_t *uids = ph_alloc(event->count * sizeof *uids);
    struct ph_uuid *ids = ph_alloc(event->count * sizeof *ids);
    size_t uid_count = 0;
    size_t id_count = 0;
    for (size_t i = 0; i < event->count; i++) {
        const struct ph_news_item *item = &event->items[i];
        const struct ph_view_message *found = item->uid == 0 || item->uid > UINT32_MAX
                                                  ? NULL
                                                  : ph_view_list_get(view->list, (uint32_t)item->uid);
        if (found != NULL && ph_uuid_eq(&found->id, &item->id)) {
            uids[uid_count++] = found->uid;
        } else if (item->uid == 0) {
            ids[id_count++] = item->id;
        }
    }
    if (id_count > 0) {
        uid_count += find_uids(view, ids, id_count, uids + uid_count);
    }
    qsort(uids, uid_count, sizeof uids[0], ph_imap_uid_compare);
    ph_view_list_remove(&view->list, uids, uid_count);
    free(ids);
    free(uids);
}

void ph_view_apply(struct ph_view *view, const struct ph_view_event *event)
{
    switch (event->kind) {
    case PH_VIEW_ADDED: add(view, event); break;
    case PH_VIEW_FLAGGED:
        for (size_t i = 0; i < event->count; i++) {
            set_flags(view, &event->items[i], event->modseq);
        }
        break;
    case PH_VIEW_EXPUNGED: expunge(view, event); break;
    case PH_VIEW_DELETED:
        ph_view_list_unref(&view->list);
        view->list = ph_view_list_new();
        view->is_deleted = true;
        break;
    case PH_VIEW_RIGHTS: break; /* sessions look at theirs */
    }
    /* Nobody else was given a number between. */
    view->counter += event->modseq == view->counter + 1;
    view->highest_modseq = event->modseq > view->highest_modseq ? event->modseq : view->highest_modseq;
    view->generation++;
}

static void keep(struct ph_view *view, const struct ph_view_event *event)
{
    struct ph_view_missed *missed = ph_zalloc(sizeof *missed);
    ph_arena_init(&missed->arena, 512);
    missed->event = *event;
    missed->event.keywords = ph_arena_bytes(&missed->arena, event->keywords);
    if (event->count > 0) {
        struct ph_news_item *items =
            ph_arena_copy(&missed->arena, event->items, event->count * sizeof *items);
        for (size_t i = 0; i < event->count; i++) {
            items[i].keywords = ph_arena_bytes(&missed->arena, items[i].keywords);
        }
        missed->event.items = items;
    }
    *view->last_missed = missed;
    view->last_missed = &missed->next;
}

/* Where numbers are given later an event has none: it only says that there is something to look for. */
static bool is_hint(const struct ph_view *view, const struct ph_view_event *event)
{
    return view->caps->assigns_uids_on_read && event->kind != PH_VIEW_DELETED &&
           event->kind != PH_VIEW_RIGHTS;
}

void ph_views_tell(struct ph_views *views, const struct ph_uuid *mailbox, const struct ph_view_event *event)
{
    struct ph_view *view = ph_views_take(views, mailbox, false);
    if (view == NULL) {
        return;
    }
    pthread_mutex_lock(&view->lock);
    if (is_hint(view, event)) {
        view->looked_us = 0;
        view->is_doubtful = true;
        ph_view_sessions_wake(view);
    } else if (view->state == PH_VIEW_READY) {
        ph_view_apply(view, event);
        ph_view_sessions_wake(view);
    } else if (view->state == PH_VIEW_LOADING) {
        keep(view, event);
    }
    pthread_mutex_unlock(&view->lock);
    if (event->kind == PH_VIEW_DELETED) {
        remove_from_registry(views, view);
    }
    ph_views_release(views, view);
}

void ph_views_notify(struct ph_views *views, const struct ph_uuid *mailbox)
{
    struct ph_view *view = ph_views_take(views, mailbox, false);
    if (view != NULL) {
        pthread_mutex_lock(&view->lock);
        view->is_notified = true;
        ph_view_sessions_wake(view);
        pthread_mutex_unlock(&view->lock);
        ph_views_release(views, view);
    }
}
