/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/notify/feed_poll.h"

#include <limits.h>

#include "base/array.h"
#include "base/hash.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/notify/notifier.h"
#include "mailbox/tree/subscriptions.h"
#include "mailbox/view/view.h"

struct folder {
    struct ph_mailbox mailbox;
    struct ph_bytes old_name; /* if it was renamed since the previous snapshot */
    struct ph_view_status status;
    bool has_status;
};

/* A subscription or a metadata entry. */
struct entry {
    enum ph_feed_change kind;
    struct ph_bytes name;
    uint32_t value_hash;
};

struct snapshot {
    struct ph_arena arena;
    PH_ARRAY(struct folder) folders; /* sorted by id */
    PH_ARRAY(struct entry) entries;  /* sorted by kind and name */
};

struct ph_feed_poll {
    struct ph_mailboxes *mailboxes;
    struct ph_feed *feed;
    const struct ph_metadata_rules *metadata;
    struct ph_access access;
    char *user;
    struct snapshot *known;
    uint64_t polled_us; /* monotonic */
    uint64_t epoch;     /* of the last poll; 0 after a failure */
};

/* ---- Snapshots ---- */

static int compare_folders(const void *a, const void *b)
{
    return memcmp(((const struct folder *)a)->mailbox.id.b, ((const struct folder *)b)->mailbox.id.b,
                  PH_UUID_BYTES);
}

static int compare_entries(const void *a, const void *b)
{
    const struct entry *left = a;
    const struct entry *right = b;
    if (left->kind != right->kind) {
        return left->kind < right->kind ? -1 : 1;
    }
    if (left->name.len != right->name.len) {
        return left->name.len < right->name.len ? -1 : 1;
    }
    return left->name.len == 0 ? 0 : memcmp(left->name.ptr, right->name.ptr, left->name.len);
}

static struct folder *find_folder(const struct snapshot *snapshot, const struct ph_uuid *id)
{
    const struct folder key = {.mailbox.id = *id};
    return snapshot->folders.count == 0
               ? NULL
               : bsearch(&key, snapshot->folders.items, snapshot->folders.count, sizeof key, compare_folders);
}

static const struct entry *find_entry(const struct snapshot *snapshot, const struct entry *key)
{
    return snapshot->entries.count == 0
               ? NULL
               : bsearch(key, snapshot->entries.items, snapshot->entries.count, sizeof *key, compare_entries);
}

static void free_snapshot(struct snapshot *snapshot)
{
    if (snapshot != NULL) {
        ph_array_fini(&snapshot->folders);
        ph_array_fini(&snapshot->entries);
        ph_arena_fini(&snapshot->arena);
        free(snapshot);
    }
}

static int add_folder(const struct ph_mailbox *mailbox, void *ctx)
{
    struct snapshot *snapshot = ctx;
    struct folder folder = {.mailbox = *mailbox};
    folder.mailbox.user = ph_id_copy(&snapshot->arena, mailbox->user);
    folder.mailbox.name = ph_arena_bytes(&snapshot->arena, mailbox->name);
    ph_array_push(&snapshot->folders, folder);
    return 0;
}

static int add_subscription(struct ph_bytes name, void *ctx)
{
    struct snapshot *snapshot = ctx;
    ph_array_push(&snapshot->entries,
                  (struct entry){PH_FEED_SUBSCRIPTION, ph_arena_bytes(&snapshot->arena, name), 0});
    return 0;
}

/* Adds the entries of MAILBOX, or of the server if it is NULL. */
static int add_metadata(const struct ph_feed_poll *poll, const struct ph_mailbox *mailbox,
                        struct snapshot *snapshot, struct ph_error *err)
{
    const struct ph_bytes roots[] = {PH_BYTES("/private"), PH_BYTES("/shared")};
    const struct ph_metadata_names names = {roots, 2, UINT_MAX};
    struct ph_metadata_entry *found = NULL;
    PH_LOCAL_ARENA(arena);
    size_t count = 0;
    PH_TRY(ph_metadata_get(poll->mailboxes, &poll->access, mailbox, &names, poll->metadata, &arena, &found,
                           &count, err));
    for (size_t i = 0; i < count; i++) {
        if (found[i].has_value) {
            const struct ph_bytes name = ph_metadata_feed_name(
                &snapshot->arena, mailbox == NULL ? PH_BYTES("") : mailbox->name, found[i].name);
            ph_array_push(&snapshot->entries,
                          (struct entry){PH_FEED_METADATA, name, ph_hash_bytes(found[i].value)});
        }
    }
    return PH_OK;
}

/* Returns NULL after a failure. */
static struct snapshot *read_snapshot(const struct ph_feed_poll *poll, struct ph_error *err)
{
    struct snapshot *snapshot = ph_zalloc(sizeof *snapshot);
    const struct ph_access *access = &poll->access;
    ph_arena_init(&snapshot->arena, 1024);
    int result = ph_mailbox_list(poll->mailboxes, access, access->user, add_folder, snapshot, err);
    if (result == PH_OK) {
        result = ph_subscription_list(poll->mailboxes, access, access->user, add_subscription, snapshot, err);
    }
    for (size_t i = 0; result == PH_OK && poll->metadata != NULL && i <= snapshot->folders.count; i++) {
        result = add_metadata(poll, i == 0 ? NULL : &snapshot->folders.items[i - 1].mailbox, snapshot, err);
    }
    if (result != PH_OK) {
        err->code = result;
        free_snapshot(snapshot);
        return NULL;
    }
    if (snapshot->folders.count > 1) {
        qsort(snapshot->folders.items, snapshot->folders.count, sizeof(struct folder), compare_folders);
    }
    if (snapshot->entries.count > 1) {
        qsort(snapshot->entries.items, snapshot->entries.count, sizeof(struct entry), compare_entries);
    }
    return snapshot;
}

/* ---- Differences ---- */

static void report(const struct ph_feed_poll *poll, enum ph_feed_change change, struct ph_bytes name,
                   struct ph_bytes old_name)
{
    if (change == PH_FEED_SUBSCRIPTION || !ph_mailbox_name_is_inbox(name)) {
        ph_feed_add_name(poll->feed, &(struct ph_feed_name){change, name, old_name});
    }
}

static bool is_below(struct ph_bytes name, struct ph_bytes parent)
{
    return name.len > parent.len && name.ptr[parent.len] == PH_MAILBOX_DELIMITER &&
           ph_bytes_starts(name, parent);
}

/* RFC 5465 section 5.4 reports the rename of a parent only. */
static bool moved_with_parent(const struct snapshot *now, const struct folder *child)
{
    for (size_t i = 0; i < now->folders.count; i++) {
        const struct folder *parent = &now->folders.items[i];
        if (parent->old_name.len > 0 && is_below(child->old_name, parent->old_name) &&
            is_below(child->mailbox.name, parent->mailbox.name) &&
            ph_bytes_eq(ph_bytes_from(child->old_name, parent->old_name.len),
                        ph_bytes_from(child->mailbox.name, parent->mailbox.name.len))) {
            return true;
        }
    }
    return false;
}

/* Also carries the statuses over to NOW. */
static void compare_folder_lists(const struct ph_feed_poll *poll, struct snapshot *now)
{
    for (size_t i = 0; i < poll->known->folders.count; i++) {
        const struct folder *old = &poll->known->folders.items[i];
        struct folder *same = find_folder(now, &old->mailbox.id);
        if (same == NULL) {
            report(poll, PH_FEED_DELETED, old->mailbox.name, PH_BYTES(""));
            continue;
        }
        same->status = old->status;
        same->has_status = old->has_status;
        if (!ph_bytes_eq(same->mailbox.name, old->mailbox.name)) {
            same->old_name = ph_arena_bytes(&now->arena, old->mailbox.name);
        }
    }
    for (size_t i = 0; i < now->folders.count; i++) {
        const struct folder *folder = &now->folders.items[i];
        if (find_folder(poll->known, &folder->mailbox.id) == NULL) {
            report(poll, PH_FEED_CREATED, folder->mailbox.name, PH_BYTES(""));
        } else if (folder->old_name.len > 0 && !moved_with_parent(now, folder)) {
            report(poll, PH_FEED_RENAMED, folder->mailbox.name, folder->old_name);
        }
    }
}

/* Metadata that comes or goes with its mailbox's name is not a change of metadata. */
static bool has_owner(const struct snapshot *snapshot, const struct entry *entry)
{
    const struct ph_bytes name = ph_bytes_first(entry->name, ph_bytes_find(entry->name, '\0'));
    bool is_found = entry->kind != PH_FEED_METADATA || name.len == 0;
    for (size_t i = 0; !is_found && i < snapshot->folders.count; i++) {
        is_found = ph_bytes_eq(snapshot->folders.items[i].mailbox.name, name);
    }
    return is_found;
}

/* Reports the entries of ONE that OTHER lacks, and with BY_VALUE those whose values differ. */
static void compare_entry_lists(const struct ph_feed_poll *poll, const struct snapshot *one,
                                const struct snapshot *other, bool by_value)
{
    for (size_t i = 0; i < one->entries.count; i++) {
        const struct entry *entry = &one->entries.items[i];
        const struct entry *same = find_entry(other, entry);
        if (same == NULL ? has_owner(other, entry) : by_value && same->value_hash != entry->value_hash) {
            report(poll, entry->kind, entry->name, PH_BYTES(""));
        }
    }
}

static void refresh_names(struct ph_feed_poll *poll)
{
    struct ph_error ignored = {0};
    struct snapshot *now = read_snapshot(poll, &ignored);
    if (now == NULL) {
        poll->epoch = 0;
        return;
    }
    compare_folder_lists(poll, now);
    compare_entry_lists(poll, poll->known, now, false);
    compare_entry_lists(poll, now, poll->known, true);
    free_snapshot(poll->known);
    poll->known = now;
}

/* Reads the status of FOLDER, and returns those of EVENTS that it confirms. */
static unsigned confirm(struct ph_feed_poll *poll, struct folder *folder, unsigned events)
{
    struct ph_view_status now = {0};
    struct ph_error ignored = {0};
    if (ph_mailbox_status(poll->mailboxes, &poll->access, &folder->mailbox, false, &now, &ignored) != PH_OK) {
        poll->epoch = 0;
        return 0;
    }
    const struct ph_view_status *old = &folder->status;
    unsigned changed = PH_FEED_WATCHED;
    if (!folder->has_status) {
        changed = now.uid_next > 1 ? UINT_MAX : changed;
    } else if (now.messages != old->messages || now.uid_next != old->uid_next ||
               now.uid_validity != old->uid_validity) {
        changed = UINT_MAX;
    } else if (now.unseen != old->unseen || now.highest_modseq != old->highest_modseq) {
        changed |= PH_FEED_FLAGS;
    }
    /* A poll marks every event. New or expunged messages alone are not a change of flags. */
    if ((events & (PH_FEED_NEW | PH_FEED_EXPUNGED)) == (PH_FEED_NEW | PH_FEED_EXPUNGED) &&
        now.messages != old->messages &&
        (now.unseen == old->unseen || now.unseen - old->unseen == now.messages - old->messages)) {
        changed &= ~(unsigned)PH_FEED_FLAGS;
    }
    folder->status = now;
    folder->has_status = true;
    return events & changed;
}

/* ---- The poller ---- */

unsigned ph_feed_poll_interval_ms(const struct ph_feed_poll *poll)
{
    return poll == NULL ? 0 : poll->mailboxes->news_interval_ms / 2;
}

void ph_feed_poll_run(struct ph_feed_poll *poll)
{
    if (poll == NULL) {
        return;
    }
    const uint64_t now_us = ph_mono_us(poll->mailboxes->clock);
    const uint64_t age_us = now_us - poll->polled_us;
    /* At every second call of the timer. */
    const bool is_due =
        age_us >= ph_feed_poll_interval_ms(poll) * UINT64_C(1500) &&
        !ph_notifier_covers(poll->mailboxes, poll->epoch, age_us, ph_hash_bytes(poll->access.user.text));
    if (is_due) {
        poll->polled_us = now_us;
        poll->epoch = ph_notifier_epoch(poll->mailboxes);
        ph_feed_mark_all(poll->feed);
    }
    if (ph_feed_take_user_change(poll->feed) || is_due) {
        refresh_names(poll);
    }
}

void ph_feed_poll_filter(struct ph_feed_poll *poll, struct ph_feed_news *news)
{
    size_t kept = 0;
    for (size_t i = 0; i < news->mailbox_count; i++) {
        struct ph_feed_mailbox one = news->mailboxes[i];
        struct folder *folder = poll == NULL ? NULL : find_folder(poll->known, &one.id);
        one.events = folder == NULL ? one.events : confirm(poll, folder, one.events);
        if (one.events != 0) {
            news->mailboxes[kept++] = one;
        }
    }
    news->mailbox_count = kept;
}

int ph_feed_poll_new(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_feed *feed,
                     const struct ph_metadata_rules *metadata, struct ph_feed_poll **out_poll,
                     struct ph_error *err)
{
    *out_poll = NULL;
    if (mailboxes->caps.sees_all_changes) {
        return PH_OK;
    }
    struct ph_feed_poll *poll = ph_zalloc(sizeof *poll);
    poll->mailboxes = mailboxes;
    poll->feed = feed;
    poll->metadata = metadata;
    poll->user = ph_bytes_dup(user.text);
    poll->access.user = ph_id_stored(ph_bytes_str(poll->user));
    poll->polled_us = ph_mono_us(mailboxes->clock);
    poll->epoch = ph_notifier_epoch(mailboxes);
    ph_feed_omit_names(feed);
    poll->known = read_snapshot(poll, err);
    if (poll->known == NULL) {
        ph_feed_poll_free(&poll);
        return err->code;
    }
    for (size_t i = 0; i < poll->known->folders.count; i++) {
        struct folder *folder = &poll->known->folders.items[i];
        if (ph_feed_is_watching(feed, &folder->mailbox.id)) {
            (void)confirm(poll, folder, 0);
        }
    }
    *out_poll = poll;
    return PH_OK;
}

void ph_feed_poll_free(struct ph_feed_poll **poll)
{
    if (*poll != NULL) {
        free_snapshot((*poll)->known);
        free((*poll)->user);
        free(*poll);
        *poll = NULL;
    }
}
