/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/news.h"

#include "mailbox/changes/log.h"
#include "mailbox/fts/text_index.h"
#include "mailbox/name.h"
#include "mailbox/notify/notifier.h"
#include "mailbox/view/pending.h"
#include "mailbox/view/views.h"

/* Lives in the plan's arena. */
struct telling {
    struct ph_plan_hook hook;
    struct ph_mailboxes *mailboxes;
    struct ph_uuid mailbox;
    struct ph_view_event event;
    const struct ph_value *uid; /* of a message that is added */
    const struct ph_value *modseq;
    struct ph_pending *pending; /* while the plan runs; otherwise NULL */
};

static void tell_feeds(const struct telling *telling)
{
    static const enum ph_feed_event events[] = {
        [PH_VIEW_ADDED] = PH_FEED_NEW,
        [PH_VIEW_FLAGGED] = PH_FEED_FLAGS,
        [PH_VIEW_EXPUNGED] = PH_FEED_EXPUNGED,
    };
    if (telling->event.kind != PH_VIEW_DELETED) {
        ph_feeds_tell(telling->mailboxes->feeds, &telling->mailbox, events[telling->event.kind]);
    }
}

/* A plan that failed may have written some rows, and one that timed out may still do so. */
static void announce(struct ph_mailboxes *mailboxes, const struct ph_uuid *id, unsigned kinds, int result)
{
    if (result == PH_OK || result == PH_EUNKNOWN_OUTCOME || result == PH_EUNAVAILABLE) {
        ph_notifier_publish(mailboxes, id, result == PH_OK ? kinds : kinds | PH_HINT_RECHECK);
    }
}

static void tell(struct telling *telling, int result)
{
    const enum ph_view_event_kind kind = telling->event.kind;
    announce(telling->mailboxes, &telling->mailbox,
             kind == PH_VIEW_ADDED     ? PH_HINT_NEW
             : kind == PH_VIEW_FLAGGED ? PH_HINT_FLAGS
                                       : PH_HINT_EXPUNGED,
             result);
    if (result != PH_OK) {
        return;
    }
    if (telling->event.kind == PH_VIEW_EXPUNGED || telling->event.kind == PH_VIEW_DELETED) {
        ph_removals_note(&telling->mailboxes->removals, &telling->mailbox);
    }
    if (telling->modseq != NULL && telling->modseq->type == PH_VALUE_I64) {
        telling->event.modseq = (uint64_t)telling->modseq->i64;
    }
    if (telling->uid != NULL) {
        bool is_uid =
            telling->uid->type == PH_VALUE_I64 && telling->uid->i64 > 0 && telling->uid->i64 < UINT32_MAX;
        if (!is_uid && !telling->mailboxes->caps.assigns_uids_on_read) {
            tell_feeds(telling); /* not one that IMAP can show: no view has it */
            return;
        }
        telling->event.message.uid = is_uid ? (uint32_t)telling->uid->i64 : 0;
        telling->event.message.key = telling->event.message.uid;
    }
    ph_views_tell(telling->mailboxes->views, &telling->mailbox, &telling->event);
    if (telling->event.kind == PH_VIEW_EXPUNGED && telling->mailboxes->caps.has_floors) {
        telling->mailboxes->backend->note_expunged(telling->mailboxes, &telling->mailbox,
                                                   telling->event.items, telling->event.count);
    }
    tell_feeds(telling); /* who hears of it looks at the view */
    ph_text_index_note(telling->mailboxes->texts, &telling->mailbox, &telling->event);
}

static void begin(struct ph_plan *plan, struct ph_plan_hook *hook)
{
    (void)plan;
    struct telling *telling = (struct telling *)hook;
    if (telling->pending == NULL) {
        telling->pending = ph_views_pending(telling->mailboxes->views, &telling->mailbox);
        atomic_fetch_add(&telling->pending->begun, 1);
    }
}

static void end(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    struct telling *telling = (struct telling *)hook;
    tell(telling, result);
    if (telling->pending != NULL) {
        atomic_fetch_add(&telling->pending->ended, 1);
        telling->pending = NULL;
    }
}

static struct telling *add_hook(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                                const struct ph_uuid *mailbox, enum ph_view_event_kind kind,
                                const struct ph_value *modseq)
{
    struct telling *telling = ph_arena_zalloc(plan->arena, sizeof *telling);
    telling->hook.run = mailboxes->caps.sees_all_changes ? begin : NULL;
    telling->hook.done = end;
    telling->mailboxes = mailboxes;
    telling->mailbox = *mailbox;
    telling->event.kind = kind;
    telling->modseq = modseq;
    ph_plan_hook_add(plan, &telling->hook);
    return telling;
}

static void log_items(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_change common,
                      const struct ph_news_item *items, size_t count)
{
    for (size_t i = 0; mailboxes->change_log != NULL && i < count; i++) {
        struct ph_change change = common;
        change.message = items[i].id;
        if (common.kind == PH_CHANGE_EXPUNGED) {
            change.has_thread = items[i].has_thread;
            change.thread = items[i].thread;
        } else {
            change.kind = items[i].is_undeleted ? PH_CHANGE_UNDELETED : common.kind;
            change.flags = (uint8_t)items[i].flags;
            change.keywords_hash = ph_change_hash_keywords(items[i].keywords);
        }
        ph_change_log_add(mailboxes, plan, &change);
    }
}

void ph_news_added(struct ph_mailboxes *mailboxes, struct ph_plan *plan, const struct ph_message_row *row,
                   const struct ph_number_slots *slots)
{
    struct telling *telling = add_hook(mailboxes, plan, &row->mailbox_id, PH_VIEW_ADDED, slots->modseq);
    telling->uid = slots->uid;
    telling->event.message = (struct ph_view_message){
        .id = row->message_id,
        .size = ph_view_size(row->full_content_octets),
        .internal_date_ms = row->internal_date_ms,
        .flags = row->kept == NULL ? 0U : row->kept->flags & PH_VIEW_FLAGS,
    };
    /* One that has its UID already is not found by its key. */
    if (mailboxes->caps.assigns_uids_on_read && slots->uid->type == PH_VALUE_I64 &&
        slots->uid->i64 < UINT32_MAX) {
        const struct ph_news_item item = {
            .id = row->message_id, .uid = (uint64_t)slots->uid->i64, .imap_uid = (uint32_t)slots->uid->i64};
        ph_record_change(mailboxes, &row->mailbox_id, &item, 1, false, plan);
    }
    if (row->kept != NULL) {
        telling->event.keywords = ph_arena_bytes(plan->arena, row->kept->keywords);
    }
    const struct ph_news_item added = {
        .id = row->message_id, .flags = telling->event.message.flags, .keywords = telling->event.keywords};
    /* A row that replaces another does not prove that the message is new in the mailbox. */
    const struct ph_change common = {.mailbox = row->mailbox_id,
                                     .kind = PH_CHANGE_ADDED,
                                     .is_repeat = row->has_twin,
                                     .is_copy = row->written_us != 0};
    log_items(mailboxes, plan, common, &added, 1);
}

void ph_news_flagged(struct ph_mailboxes *mailboxes, struct ph_plan *plan, const struct ph_uuid *mailbox,
                     const struct ph_news_item *items, size_t count, const struct ph_value *modseq)
{
    struct telling *telling = add_hook(mailboxes, plan, mailbox, PH_VIEW_FLAGGED, modseq);
    ph_record_change(mailboxes, mailbox, items, count, false, plan);
    log_items(mailboxes, plan, (struct ph_change){.mailbox = *mailbox, .kind = PH_CHANGE_FLAGGED}, items,
              count);
    telling->event.items = items;
    telling->event.count = count;
}

void ph_news_expunged(struct ph_mailboxes *mailboxes, struct ph_plan *plan, const struct ph_uuid *mailbox,
                      const struct ph_news_item *items, size_t count, const struct ph_value *modseq)
{
    struct telling *telling = add_hook(mailboxes, plan, mailbox, PH_VIEW_EXPUNGED, modseq);
    ph_record_change(mailboxes, mailbox, items, count, true, plan);
    log_items(mailboxes, plan, (struct ph_change){.mailbox = *mailbox, .kind = PH_CHANGE_EXPUNGED}, items,
              count);
    telling->event.items = items;
    telling->event.count = count;
}

void ph_news_repaired(struct ph_mailboxes *mailboxes, struct ph_plan *plan, const struct ph_uuid *mailbox,
                      const struct ph_news_item *items, size_t count)
{
    const struct ph_change common = {.mailbox = *mailbox, .kind = PH_CHANGE_FLAGGED, .is_repeat = true};
    log_items(mailboxes, plan, common, items, count);
    ph_notifier_publish(mailboxes, mailbox, PH_HINT_FLAGS | PH_HINT_RECHECK); /* the plan runs later */
}

void ph_news_deleted(struct ph_mailboxes *mailboxes, struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    add_hook(mailboxes, plan, mailbox, PH_VIEW_DELETED, NULL);
}

/* ---- Names ---- */

struct naming {
    struct ph_plan_hook hook;
    struct ph_mailboxes *mailboxes;
    struct ph_id user;
    struct ph_feed_name name;
};

static void tell_name(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    const struct naming *naming = (const struct naming *)hook;
    const struct ph_uuid user = ph_feed_user_id(naming->user);
    announce(naming->mailboxes, &user, PH_HINT_USER, result);
    if (result == PH_OK) {
        ph_feeds_tell_name(naming->mailboxes->feeds, naming->user, &naming->name);
    }
}

void ph_news_named(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_id user,
                   const struct ph_feed_name *name)
{
    if (ph_mailbox_name_is_inbox(name->name) && name->change != PH_FEED_SUBSCRIPTION) {
        return;
    }
    struct naming *naming = ph_arena_zalloc(plan->arena, sizeof *naming);
    naming->hook.done = tell_name;
    naming->mailboxes = mailboxes;
    naming->user = ph_id_copy(plan->arena, user);
    naming->name = (struct ph_feed_name){name->change, ph_arena_bytes(plan->arena, name->name),
                                         ph_arena_bytes(plan->arena, name->old_name)};
    ph_plan_hook_add(plan, &naming->hook);
}
