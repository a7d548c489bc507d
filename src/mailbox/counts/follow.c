/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Brings a snapshot up to date. The change log only says which messages to read: their state comes from their primary rows,
 * or from the listing after a large deletion. So a repeated entry, an entry of a failed plan, and two entries for one deletion do no harm.
 */
#include "base/local.h"
#include "mailbox/changes/log.h"
#include "mailbox/counts/scan.h"
#include "mailbox/counts/snapshot.h"
#include "mailbox/email/threads.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/unfinished.h"
#include "mime/summary.h"
#include "store/message/state.h"

/* Beyond BACKLOG_MAX changes, and a quarter of the messages, a full count is cheaper than a read for each change. */
enum { PAGE_MESSAGES = 512, BACKLOG_MAX = 4096 };
/* From this many expunges on, one listing is cheaper than their primary rows, if it has up to LISTED_PER_EXPUNGE rows for each. */
enum { EXPUNGES_FOR_LISTING = 32, LISTED_PER_EXPUNGE = 10 };

static void set_position(struct ph_count_snapshot *snapshot, const struct ph_change_position *position)
{
    ph_buf_clear(&snapshot->position);
    ph_change_position_encode(position, &snapshot->position);
}

int ph_count_snapshot_mark(struct ph_count_snapshot *snapshot, struct ph_error *err)
{
    struct ph_change_position position;
    PH_TRY(ph_change_log_start(snapshot->mailboxes, snapshot->user, &position, err));
    set_position(snapshot, &position);
    return PH_OK;
}

static int add_state(const struct ph_count_snapshot *snapshot, const struct ph_message_state *state,
                     struct ph_count_entries *entries, struct ph_error *err)
{
    const struct ph_message_row *row = &state->row;
    const uint64_t key = ph_count_key(&row->mailbox_id);
    struct ph_bytes fields;
    if (!state->exists) {
        ph_array_push(entries, ph_count_entry_gone(key, &row->message_id));
        return PH_OK;
    }
    if (ph_summary_fields(row->envelope, &fields)) {
        const struct ph_uuid thread = ph_thread_id(fields, &row->message_id);
        ph_array_push(entries, ph_count_entry(key, &row->message_id, &thread, row->full_content_octets,
                                              state->kept.flags));
        return PH_OK;
    }
    const struct ph_mailbox mailbox = {.id = row->mailbox_id, .user = snapshot->user};
    struct ph_roll_message message = {
        .id = row->message_id, .uid = row->uid, .size = row->full_content_octets, .flags = state->kept.flags};
    return ph_count_scan_messages(snapshot->mailboxes, &mailbox, &message, 1, entries, err);
}

static int by_mailbox_and_message(const void *a, const void *b)
{
    const struct ph_change *left = a;
    const struct ph_change *right = b;
    int order = memcmp(&left->mailbox, &right->mailbox, sizeof left->mailbox);
    return order != 0 ? order : memcmp(&left->message, &right->message, sizeof left->message);
}

static int by_message(const void *a, const void *b)
{
    return memcmp(&((const struct ph_pop3_entry *)a)->message_id,
                  &((const struct ph_pop3_entry *)b)->message_id, sizeof(struct ph_uuid));
}

/* Removes from IDS the messages that were only expunged and are not listed any more, and adds them to ENTRIES as gone. */
static int take_unlisted(struct ph_count_snapshot *snapshot, const struct ph_uuid *mailbox,
                         struct ph_uuid *ids, const bool *is_expunged, size_t *count,
                         struct ph_count_entries *entries, struct ph_error *err)
{
    size_t expunged = 0;
    for (size_t i = 0; i < *count; i++) {
        expunged += is_expunged[i] ? 1 : 0;
    }
    if (expunged < EXPUNGES_FOR_LISTING) {
        return PH_OK;
    }
    const size_t max = expunged * LISTED_PER_EXPUNGE;
    PH_LOCAL_HEAP struct ph_pop3_entry *listed = NULL;
    size_t listed_count = 0;
    PH_TRY(ph_listing_read(snapshot->mailboxes, mailbox, max, &listed, &listed_count, NULL, NULL, err));
    if (listed_count < max) {
        size_t kept = 0;
        if (listed_count > 0) {
            qsort(listed, listed_count, sizeof *listed, by_message);
        }
        for (size_t i = 0; i < *count; i++) {
            const struct ph_pop3_entry wanted = {.message_id = ids[i]};
            if (is_expunged[i] && (listed_count == 0 || bsearch(&wanted, listed, listed_count, sizeof wanted,
                                                                by_message) == NULL)) {
                ph_array_push(entries, ph_count_entry_gone(ph_count_key(mailbox), &ids[i]));
            } else {
                ids[kept++] = ids[i];
            }
        }
        *count = kept;
    }
    return PH_OK;
}

/* One datacenter may have added a message again while another expunged its earlier row. The tombstones of the expunge then hide it from
 * POP3 and from the email index. The server that added it checks that too, unless it stops first. */
static void check_survivors(const struct ph_count_snapshot *snapshot, const struct ph_change *changes,
                            size_t change_count, const struct ph_message_state *states, size_t count,
                            struct ph_arena *arena)
{
    struct ph_news_item *items = ph_arena_alloc(arena, change_count * sizeof *items);
    struct ph_unfinished write = {changes[0].mailbox, items};
    for (size_t i = 0, at = 0; i < change_count; i++) {
        while (at < count && memcmp(&states[at].row.message_id, &changes[i].message, PH_UUID_BYTES) < 0) {
            at++;
        }
        if (at < count && states[at].exists && changes[i].kind == PH_CHANGE_EXPUNGED &&
            ph_uuid_eq(&states[at].row.message_id, &changes[i].message)) {
            items[write.count++] = (struct ph_news_item){.id = changes[i].message};
        }
    }
    if (write.count > 0 && ph_db_may_lag(snapshot->mailboxes->db)) {
        ph_unfinished_queue(snapshot->mailboxes, &write, PH_UNFINISHED_DELAY_MS);
    }
}

/* Skips the mailboxes that the table does not have yet: add_new_mailboxes reads them later. */
static int apply_page(struct ph_count_snapshot *snapshot, const struct ph_change_page *page,
                      struct ph_arena *arena, struct ph_error *err)
{
    if (page->count == 0) {
        return PH_OK;
    }
    struct ph_change *changes = ph_arena_copy(arena, page->changes, page->count * sizeof *changes);
    struct ph_uuid *ids = ph_arena_alloc(arena, page->count * sizeof *ids);
    struct ph_message_state *states = ph_arena_alloc(arena, page->count * sizeof *states);
    bool *is_expunged = ph_arena_alloc(arena, page->count * sizeof *is_expunged);
    struct ph_count_entries entries = {0};
    int result = PH_OK;
    qsort(changes, page->count, sizeof *changes, by_mailbox_and_message);
    for (size_t at = 0; result == PH_OK && at < page->count;) {
        const struct ph_uuid *mailbox = &changes[at].mailbox;
        const size_t first = at;
        size_t count = 0;
        for (; at < page->count && ph_uuid_eq(&changes[at].mailbox, mailbox); at++) {
            if (count == 0 || !ph_uuid_eq(&ids[count - 1], &changes[at].message)) {
                is_expunged[count] = true;
                ids[count++] = changes[at].message;
            }
            is_expunged[count - 1] = is_expunged[count - 1] && changes[at].kind == PH_CHANGE_EXPUNGED;
        }
        if (ph_count_table_mailbox(&snapshot->table, ph_count_key(mailbox)) == NULL) {
            continue;
        }
        result = take_unlisted(snapshot, mailbox, ids, is_expunged, &count, &entries, err);
        if (result == PH_OK && count > 0) {
            result =
                ph_store_message_state_get(snapshot->mailboxes->db, mailbox, ids, count, arena, states, err);
        }
        if (result == PH_OK) {
            check_survivors(snapshot, changes + first, at - first, states, count, arena);
        }
        for (size_t i = 0; result == PH_OK && i < count; i++) {
            result = add_state(snapshot, &states[i], &entries, err);
        }
    }
    result = result == PH_OK ? ph_count_table_apply(&snapshot->table, &entries, err) : result;
    ph_array_fini(&entries);
    return result;
}

int ph_count_snapshot_confirm(struct ph_count_snapshot *snapshot, struct ph_error *err)
{
    struct ph_change_position position;
    if (!ph_change_position_decode(ph_buf_view(&snapshot->position), &position)) {
        return PH_COUNT_NEEDS_BUILD;
    }
    struct ph_change_page all;
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_change_log_read_covered(snapshot->mailboxes, snapshot->user, &position, &arena, &all, err));
    for (size_t at = 0; at < all.count; at += PAGE_MESSAGES) {
        const struct ph_change_page page = {.changes = all.changes + at,
                                            .count = all.count - at < PAGE_MESSAGES ? all.count - at
                                                                                    : PAGE_MESSAGES};
        PH_TRY(apply_page(snapshot, &page, &arena, err));
    }
    set_position(snapshot, &all.next);
    return PH_OK;
}

static int follow_log(struct ph_count_snapshot *snapshot, bool is_bounded, const atomic_bool *stop,
                      struct ph_error *err)
{
    const uint64_t backlog_max = BACKLOG_MAX + ph_count_table_messages(&snapshot->table) / 4;
    struct ph_change_position position;
    if (!ph_change_position_decode(ph_buf_view(&snapshot->position), &position)) {
        return PH_COUNT_NEEDS_BUILD;
    }
    struct ph_change_page page = {.has_more = true};
    PH_LOCAL_ARENA(arena);
    int result = PH_OK;
    for (uint64_t backlog = 0; result == PH_OK && page.has_more;) {
        struct ph_error cause = {0};
        ph_arena_reset(&arena);
        result = ph_change_log_read(snapshot->mailboxes, snapshot->user, &position, PAGE_MESSAGES, &arena,
                                    &page, &cause);
        if (result != PH_OK) {
            result = result == PH_ELIMIT ? PH_COUNT_NEEDS_BUILD : ph_fail(err, result, "%s", cause.text);
        } else if (page.has_more && is_bounded) {
            result = PH_COUNT_NEEDS_TIME;
        } else if (stop != NULL && atomic_load(stop)) {
            result = ph_fail(err, PH_EUNAVAILABLE, "the count was interrupted by a shutdown");
        } else {
            backlog += page.count;
            result = backlog > backlog_max ? PH_COUNT_NEEDS_BUILD : apply_page(snapshot, &page, &arena, err);
            snapshot->is_changed |= page.count > 0 || !ph_change_position_eq(&position, &page.next);
            position = page.next;
        }
    }
    set_position(snapshot, &position);
    return result;
}

/* A mailbox that is gone while it still has entries was not emptied through this log; for example, it moved to another user. */
static int remove_deleted_mailboxes(struct ph_count_snapshot *snapshot)
{
    struct ph_count_table *table = &snapshot->table;
    size_t listed = snapshot->list.count;
    for (size_t i = table->mailboxes.count; i-- > 0;) {
        const struct ph_count_mailbox *mailbox = &table->mailboxes.items[i];
        while (listed > 0 && ph_count_key(&snapshot->list.items[listed - 1].id) > mailbox->key) {
            listed--;
        }
        if (listed > 0 && ph_count_key(&snapshot->list.items[listed - 1].id) == mailbox->key) {
            continue;
        }
        if (mailbox->usage.messages > 0) {
            return PH_COUNT_NEEDS_BUILD;
        }
        ph_count_table_remove_mailbox(table, mailbox);
        snapshot->is_changed = true;
    }
    return PH_OK;
}

/* A new mailbox is read whole, because it may have come from another user with its messages. */
static int add_mailbox(struct ph_count_snapshot *snapshot, const struct ph_mailbox *mailbox,
                       struct ph_error *err)
{
    struct ph_count_entries entries = {0};
    struct ph_roll roll = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    ph_count_table_add_mailbox(&snapshot->table, ph_count_key(&mailbox->id));
    snapshot->is_changed = true;
    int result = ph_count_list_rows(snapshot->mailboxes, mailbox, &arena, &roll, err);
    if (result == PH_OK) {
        result =
            roll.count > BACKLOG_MAX + ph_count_table_messages(&snapshot->table)
                ? PH_COUNT_NEEDS_BUILD /* which can be resumed */
                : ph_count_scan_messages(snapshot->mailboxes, mailbox, roll.list, roll.count, &entries, err);
    }
    result = result == PH_OK ? ph_count_table_apply(&snapshot->table, &entries, err) : result;
    ph_arena_fini(&arena);
    ph_array_fini(&entries);
    return result;
}

static int add_new_mailboxes(struct ph_count_snapshot *snapshot, bool is_bounded, struct ph_error *err)
{
    const size_t known = snapshot->table.mailboxes.count;
    for (size_t i = 0; i < snapshot->list.count; i++) {
        const struct ph_mailbox *mailbox = &snapshot->list.items[i];
        if (ph_count_table_mailbox(&snapshot->table, ph_count_key(&mailbox->id)) == NULL) {
            PH_TRY(is_bounded ? PH_COUNT_NEEDS_TIME : add_mailbox(snapshot, mailbox, err));
        }
    }
    return snapshot->table.mailboxes.count > known ? ph_count_snapshot_confirm(snapshot, err) : PH_OK;
}

int ph_count_snapshot_follow(struct ph_count_snapshot *snapshot, bool is_bounded, const atomic_bool *stop,
                             struct ph_error *err)
{
    PH_TRY(follow_log(snapshot, is_bounded, stop, err));
    PH_TRY(remove_deleted_mailboxes(snapshot));
    return add_new_mailboxes(snapshot, is_bounded, err);
}
