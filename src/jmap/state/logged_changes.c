/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns entries of the change log into created, updated and destroyed messages. Whether a message exists is read from its rows.
 * Whether it existed follows from its first change in each mailbox. In doubt, a message is reported as created or as destroyed,
 * which does no harm to a client that knows it already.
 */
#include <stdlib.h>

#include "base/array.h"
#include "base/local.h"
#include "jmap/state/logged.h"
#include "mailbox/changes/places.h"
#include "mailbox/email/threads.h"

/* A change, and its place in the page. */
struct item {
    const struct ph_change *change;
    size_t index;
};

/* The items of one message, by mailbox and time. */
struct history {
    const struct item *items;
    size_t count;
    bool is_in_unchanged_mailbox;
    bool was_undeleted;
    struct ph_uuid last_mailbox; /* of the row that was read last */
};

struct finding {
    struct ph_jmap_changes *changes;
    struct ph_change_page page;
    const struct ph_jmap_folders *folders;
    struct history *histories; /* one for each of changes->list */
};

static int by_place_and_time(const void *a, const void *b)
{
    const struct item *left = a;
    const struct item *right = b;
    int order = memcmp(left->change->message.b, right->change->message.b, PH_UUID_BYTES);
    order = order != 0 ? order : memcmp(left->change->mailbox.b, right->change->mailbox.b, PH_UUID_BYTES);
    if (order == 0 && left->change->time_us != right->change->time_us) {
        order = left->change->time_us < right->change->time_us ? -1 : 1;
    }
    return order != 0 ? order : (left->index > right->index) - (left->index < right->index);
}

static bool is_wanted(const struct ph_jmap_changes *changes, const struct ph_uuid *mailbox)
{
    return changes->only_mailbox == NULL || ph_uuid_eq(changes->only_mailbox, mailbox);
}

static struct ph_jmap_change judge_history(const struct ph_jmap_changes *changes, struct history *history)
{
    struct ph_jmap_change result = {.id = history->items[0].change->message, .is_expunged_later = true};
    bool has_left = false;
    for (size_t i = 0; i < history->count; i++) {
        const struct ph_change *change = history->items[i].change;
        const bool arrives = change->kind == PH_CHANGE_ADDED || change->kind == PH_CHANGE_UNDELETED;
        const bool leaves = change->kind == PH_CHANGE_EXPUNGED || (change->flags & PH_FLAG_DELETED) != 0;
        result.has_new_copy |= arrives;
        result.has_moved |= arrives || leaves || change->is_repeat;
        result.is_expunged_later &= change->kind != PH_CHANGE_EXPUNGED;
        history->was_undeleted |= change->kind == PH_CHANGE_UNDELETED;
        if (change->has_thread) {
            result.has_thread = true;
            result.thread = change->thread;
        }
        if (i > 0 && ph_uuid_eq(&change->mailbox, &history->items[i - 1].change->mailbox)) {
            continue;
        }
        result.existed |= !arrives || change->is_repeat;
        if (!arrives && !change->is_repeat) {
            has_left |= leaves;
            result.surely_existed |= !leaves;
        }
    }
    /* A message that leaves may have been marked \Deleted before. Only undeleting then makes it visible again in the account,
     * but a copy from elsewhere also does in one mailbox. */
    const bool is_back = changes->only_mailbox == NULL ? history->was_undeleted : result.has_new_copy;
    result.surely_existed |= has_left && !is_back;
    /* If it has left the one mailbox, a row there belongs to a copy that is not logged yet, or to an expunge that failed. */
    result.surely_existed &= changes->only_mailbox == NULL ||
                             history->items[history->count - 1].change->kind != PH_CHANGE_EXPUNGED;
    return result;
}

/* Lists each message that has a change on the page. */
static void list_messages(struct finding *finding)
{
    struct ph_jmap_changes *changes = finding->changes;
    const struct ph_change_page *page = &finding->page;
    struct ph_arena *arena = &changes->call->arena;
    struct item *items = ph_arena_alloc(arena, (page->count_with_later + 1) * sizeof *items);
    size_t count = 0;
    for (size_t i = 0; i < page->count_with_later; i++) {
        if (is_wanted(changes, &page->changes[i].mailbox)) {
            items[count++] = (struct item){&page->changes[i], i};
        }
    }
    qsort(items, count, sizeof *items, by_place_and_time);
    finding->histories = ph_arena_alloc(arena, (page->count + 1) * sizeof *finding->histories);
    changes->list = ph_array_grow(changes->list, &changes->room, page->count + 1, sizeof *changes->list);
    for (size_t first = 0, end = 0; first < count; first = end) {
        bool is_on_page = false;
        for (; end < count && ph_uuid_eq(&items[end].change->message, &items[first].change->message); end++) {
            is_on_page |= items[end].index < page->count;
        }
        if (is_on_page) {
            finding->histories[changes->count] =
                (struct history){.items = items + first, .count = end - first};
            changes->list[changes->count] = judge_history(changes, &finding->histories[changes->count]);
            changes->count++;
        }
    }
}

static void take_place(size_t index, const struct ph_message_row *row, bool is_undeleted, void *ctx)
{
    const struct ph_uuid *mailbox = &row->mailbox_id;
    const struct finding *finding = ctx;
    struct history *history = &finding->histories[index];
    bool is_visible = false;
    bool has_changed = false;
    for (size_t i = 0; !is_visible && i < finding->folders->count; i++) {
        is_visible = ph_uuid_eq(&finding->folders->mailboxes[i].id, mailbox);
    }
    for (size_t i = 0; i < history->count; i++) {
        has_changed |= ph_uuid_eq(&history->items[i].change->mailbox, mailbox);
    }
    struct ph_jmap_change *change = &finding->changes->list[index];
    change->is_expunged_later = false;
    /* Concurrent moves into one mailbox each add a row, and an earlier response may have reported one of them. */
    change->existed |= ph_uuid_eq(&history->last_mailbox, mailbox);
    history->last_mailbox = *mailbox;
    if (finding->changes->wants_threads && !change->has_thread) {
        change->has_thread = ph_thread_of_row(row, &change->thread);
    }
    if (is_visible && is_undeleted && is_wanted(finding->changes, mailbox)) {
        change->exists = true;
        history->is_in_unchanged_mailbox |= !has_changed;
    }
}

/* Reports whether a plan on the page may have timed out or been interrupted. */
static bool has_uncertain_change(const struct ph_change_page *page)
{
    for (size_t i = 0; i < page->count; i++) {
        if (page->changes[i].is_repeat) {
            return true;
        }
    }
    return false;
}

static int read_places(struct finding *finding)
{
    const struct ph_jmap_changes *changes = finding->changes;
    struct ph_jmap_call *call = changes->call;
    struct ph_uuid *ids = ph_arena_alloc(&call->arena, (changes->count + 1) * sizeof *ids);
    for (size_t i = 0; i < changes->count; i++) {
        ids[i] = changes->list[i].id;
    }
    PH_TRY(ph_jmap_read_folders(call, &finding->folders));
    return ph_message_places_read(call->request->jmap->mailboxes, ids, changes->count,
                                  has_uncertain_change(&finding->page), take_place, finding, call->err);
}

/* A message that is also in a mailbox where it has no change was there before, unless it was copied there after this page. */
static int recognize_copies(struct finding *finding)
{
    struct ph_jmap_changes *changes = finding->changes;
    const struct ph_jmap_request *request = changes->call->request;
    bool has_copies = false;
    for (size_t i = 0; i < changes->count; i++) {
        changes->list[i].existed |= finding->histories[i].is_in_unchanged_mailbox;
        /* Rows are read after the log, so the previous response may have seen the message undeleted. */
        changes->list[i].existed |= finding->histories[i].was_undeleted && !changes->list[i].exists;
        has_copies |= finding->histories[i].is_in_unchanged_mailbox && !changes->list[i].surely_existed;
    }
    if (!has_copies) {
        return PH_OK;
    }
    struct ph_change_page later;
    const int result = ph_change_log_read(request->jmap->mailboxes, request->owner, &finding->page.next,
                                          PH_JMAP_GET_MAX, &changes->call->arena, &later, changes->call->err);
    if (result != PH_OK || later.has_more) {
        return result == PH_ELIMIT ? PH_OK : result;
    }
    for (size_t i = 0; i < later.count; i++) {
        const struct ph_jmap_change *change = ph_jmap_changes_of(changes, &later.changes[i].message);
        if (change != NULL && later.changes[i].kind != PH_CHANGE_EXPUNGED) {
            finding->histories[change - changes->list].is_in_unchanged_mailbox = false;
        }
    }
    for (size_t i = 0; i < changes->count; i++) {
        changes->list[i].surely_existed |= finding->histories[i].is_in_unchanged_mailbox;
    }
    return PH_OK;
}

int ph_jmap_find_logged_changes(struct ph_jmap_changes *changes, const char *since)
{
    struct finding finding = {.changes = changes};
    const int result = ph_jmap_read_log(changes->call, since, changes->max, !changes->is_whole_method,
                                        &finding.page, &changes->state);
    changes->has_more = finding.page.has_more;
    changes->is_logged = true;
    if (result != PH_OK || finding.page.count == 0) {
        return result;
    }
    list_messages(&finding);
    PH_TRY(read_places(&finding));
    return recognize_copies(&finding);
}
