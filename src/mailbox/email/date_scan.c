/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Merges the date indexes of several mailboxes. The first read takes a share of the page from each mailbox. When one mailbox runs
 * out, all mailboxes that could run out before the page is full are read together. The reads of a mailbox that has run out
 * at least double in size.
 *
 * On Cassandra a deleted message leaves a removal marker. A scan that passes a long run of them replaces it with one range
 * tombstone, in the background. The tombstone is dated two minutes back and written only if no datacenter has an entry in the
 * range, so it hides no acknowledged message (the argument of store/cluster/pop3_floor.h).
 */
#include <stdlib.h>

#include "base/hash_index.h"
#include "base/local.h"
#include "base/mem.h"
#include "db/cluster.h"
#include "mailbox/background.h"
#include "mailbox/email/email_index-private.h"
#include "mailbox/mailbox-private.h"

enum { READ_MIN = 8, READ_MAX = 4000, PURGES_MAX = 8, SETTLED_SECONDS = 120 };

/* An index row costs far less than a round trip, so the first read of a remote store takes up to this many pages' worth of rows:
 * from all mailboxes together, and from one. The surplus covers removal markers and collapsed threads. */
enum { REMOTE_PAGES = 8, REMOTE_PAGES_EACH = 2 };

/* Removal markers with no entry between them. */
struct gap {
    struct ph_index_entry first;
    struct ph_index_entry last;
    size_t settled; /* markers that are old enough to purge */
};

struct cursor {
    struct ph_index_entry from; /* the last row read */
    struct ph_index_entries entries;
    size_t at;
    size_t limit; /* of the last read */
    bool is_at_end;
    struct gap gap;
};

struct ph_date_scan {
    struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *list;
    size_t count;
    struct ph_date_order order;
    struct ph_email_rows *rows;
    struct cursor *cursors;
    struct cursor **reading; /* of each read in flight */
    uint64_t settled_us;
    unsigned purges;
    ph_date_filter *filter; /* may be NULL */
    void *filter_ctx;
    PH_ARRAY(struct ph_uuid) ids;
    PH_ARRAY(int64_t) dates;
    PH_ARRAY(struct ph_uuid) keys; /* of each result: its thread if threads are collapsed, else its id */
    struct ph_hash_index by_key;
};

struct ph_date_scan *ph_date_scan_new(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list,
                                      size_t count, const struct ph_date_order *order,
                                      struct ph_email_rows *rows)
{
    struct ph_date_scan *scan = ph_alloc(sizeof *scan);
    *scan = (struct ph_date_scan){
        .mailboxes = mailboxes,
        .list = list,
        .count = count,
        .order = *order,
        .rows = rows,
        .cursors = ph_zalloc((count + 1) * sizeof *scan->cursors),
        .reading = ph_alloc((count + 1) * sizeof(struct cursor *)),
        .settled_us = ph_db_message_time_us(mailboxes->db) - ((uint64_t)SETTLED_SECONDS * 1000000),
    };
    for (size_t i = 0; i < count; i++) {
        scan->cursors[i].from =
            ph_index_position(&list[i].id, order->is_descending ? order->before_ms : order->after_ms);
    }
    ph_hash_index_reserve(&scan->by_key, READ_MIN);
    return scan;
}

void ph_date_scan_filter(struct ph_date_scan *scan, ph_date_filter *filter, void *ctx)
{
    scan->filter = filter;
    scan->filter_ctx = ctx;
}

const int64_t *ph_date_scan_dates(const struct ph_date_scan *scan)
{
    return scan->dates.items;
}

/* ---- Removal markers ---- */

static void end_gap(struct ph_date_scan *scan, struct gap *gap)
{
    if (gap->settled >= PH_INDEX_PURGE_MIN && scan->purges < PURGES_MAX) {
        const bool is_reversed = scan->order.is_descending;
        struct ph_background *purge = ph_background_new(scan->mailboxes->log, PH_LOG_DEBUG, "email-index");
        ph_store_email_index_purge(&purge->plan, is_reversed ? &gap->last : &gap->first,
                                   is_reversed ? &gap->first : &gap->last, scan->settled_us);
        ph_background_submit(purge, scan->mailboxes->db);
        scan->purges++;
    }
    gap->settled = 0;
}

static void extend_gap(const struct ph_date_scan *scan, struct gap *gap, const struct ph_index_entry *marker)
{
    if (marker->written_us <= scan->settled_us) {
        gap->first = gap->settled == 0 ? *marker : gap->first;
        gap->last = *marker;
        gap->settled++;
    }
}

void ph_date_scan_free(struct ph_date_scan **scan)
{
    struct ph_date_scan *self = *scan;
    if (self == NULL) {
        return;
    }
    for (size_t i = 0; i < self->count; i++) {
        end_gap(self, &self->cursors[i].gap);
        ph_array_fini(&self->cursors[i].entries.list);
    }
    ph_array_fini(&self->ids);
    ph_array_fini(&self->dates);
    ph_array_fini(&self->keys);
    ph_hash_index_fini(&self->by_key);
    free(self->cursors);
    free(self->reading);
    free(self);
    *scan = NULL;
}

/* ---- Reading the mailboxes ---- */

static int take_page(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_date_scan *scan = ctx;
    struct cursor *cursor = scan->reading[index];
    if (cursor->at > 0) {
        ph_array_remove(&cursor->entries.list, 0, cursor->at);
        cursor->at = 0;
    }
    size_t kept = cursor->entries.list.count;
    int result = ph_store_email_index_take(rows, &cursor->from.mailbox, &cursor->entries, err);
    cursor->is_at_end = cursor->entries.list.count - kept < cursor->limit;
    for (size_t i = kept; i < cursor->entries.list.count; i++) {
        cursor->from = cursor->entries.list.items[i];
        if (cursor->from.date_ms < scan->order.after_ms || cursor->from.date_ms >= scan->order.before_ms) {
            cursor->is_at_end = true;
            break;
        }
        if (cursor->from.is_removed) {
            extend_gap(scan, &cursor->gap, &cursor->from);
        } else {
            end_gap(scan, &cursor->gap);
            cursor->entries.list.items[kept++] = cursor->from;
        }
    }
    cursor->entries.list.count = kept;
    return result;
}

static bool needs_read(const struct cursor *cursor)
{
    return !cursor->is_at_end && cursor->at == cursor->entries.list.count;
}

static bool comes_before(const struct ph_date_scan *scan, const struct ph_index_entry *left,
                         const struct ph_index_entry *right)
{
    const bool is_lower = left->date_ms != right->date_ms ? left->date_ms < right->date_ms
                                                          : ph_uuid_compare(&left->id, &right->id) < 0;
    return is_lower != scan->order.is_descending;
}

/* Returns how many of the next WANTED entries could come from the unread rows of CURSOR. */
static size_t shortfall(const struct ph_date_scan *scan, const struct cursor *cursor, size_t wanted)
{
    size_t before = cursor->entries.list.count - cursor->at;
    for (size_t i = 0; before < wanted && i < scan->count; i++) {
        const struct cursor *other = &scan->cursors[i];
        for (size_t at = other->at; other != cursor && before < wanted && at < other->entries.list.count &&
                                    comes_before(scan, &other->entries.list.items[at], &cursor->from);
             at++) {
            before++;
        }
    }
    return before < wanted ? wanted - before : 0;
}

static int compare_entries(const void *a, const void *b, void *scan)
{
    return comes_before(scan, a, b) ? -1 : 1; /* a mailbox has each id once */
}

/* Buffers all entries of CURSOR's mailbox. Their threads are unknown, like those of new entries in the index. */
static void take_roll(struct ph_date_scan *scan, struct cursor *cursor, const struct ph_roll *roll)
{
    ph_array_reserve(&cursor->entries.list, roll->count);
    for (size_t i = 0; i < roll->count; i++) {
        const struct ph_roll_message *message =
            &roll->list[scan->order.is_descending ? roll->count - 1 - i : i];
        const struct ph_index_entry entry = {
            .mailbox = cursor->from.mailbox, .date_ms = message->internal_date_ms, .id = message->id};
        if (entry.date_ms >= scan->order.after_ms && entry.date_ms < scan->order.before_ms) {
            ph_array_push(&cursor->entries.list, entry);
        }
    }
    if (cursor->entries.list.count > 1) {
        qsort_r(cursor->entries.list.items, cursor->entries.list.count, sizeof(struct ph_index_entry),
                compare_entries, scan);
    }
    cursor->is_at_end = true;
}

int ph_date_scan_read_rolls(struct ph_date_scan *scan, const struct ph_access *access, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_roll *rolls = ph_arena_zalloc(&arena, (scan->count + 1) * sizeof *rolls);
    PH_TRY(ph_rolls_read(scan->mailboxes, access, scan->list, scan->count, &arena, rolls, err));
    for (size_t i = 0; i < scan->count; i++) {
        take_roll(scan, &scan->cursors[i], &rolls[i]);
    }
    return PH_OK;
}

static size_t first_limit(const struct ph_date_scan *scan, size_t wanted)
{
    if (!scan->mailboxes->caps.has_remote_reads) {
        return wanted / scan->count;
    }
    const size_t share = REMOTE_PAGES * wanted / scan->count;
    return share < REMOTE_PAGES_EACH * wanted ? share : REMOTE_PAGES_EACH * wanted;
}

/* Returns the number of rows to read from CURSOR now, or 0. */
static size_t next_limit(const struct ph_date_scan *scan, const struct cursor *cursor, size_t wanted)
{
    size_t limit = 0;
    if (cursor->limit == 0) {
        limit = first_limit(scan, wanted);
    } else {
        const bool may_read =
            needs_read(cursor) || (!cursor->is_at_end && scan->mailboxes->caps.has_remote_reads);
        limit = may_read ? shortfall(scan, cursor, wanted) : 0;
        if (limit == 0) {
            return 0;
        }
        limit = needs_read(cursor) && limit < 2 * cursor->limit ? 2 * cursor->limit : limit;
    }
    return limit < READ_MIN ? READ_MIN : limit > READ_MAX ? READ_MAX : limit;
}

/* Reads, in parallel, the next rows of the mailboxes that have too few buffered for WANTED more entries. */
static int read_pages(struct ph_date_scan *scan, size_t wanted, struct ph_error *err)
{
    struct ph_value(*params)[4] = ph_alloc(scan->count * sizeof *params);
    struct ph_db_read *reads = ph_alloc(scan->count * sizeof *reads);
    size_t count = 0;
    for (size_t i = 0; i < scan->count; i++) {
        struct cursor *cursor = &scan->cursors[i];
        const size_t limit = next_limit(scan, cursor, wanted);
        if (limit > 0) {
            cursor->limit = limit;
            reads[count] =
                ph_store_email_index_page(&cursor->from, scan->order.is_descending, limit, params[count]);
            scan->reading[count++] = cursor;
        }
    }
    int result = ph_db_query_each(scan->mailboxes->db, reads, count, NULL, take_page, scan, err);
    free(reads);
    free(params);
    return result;
}

static const struct ph_index_entry *head_of(const struct cursor *cursor)
{
    return &cursor->entries.list.items[cursor->at];
}

/* Returns the cursor with the first buffered entry, or NULL. */
static struct cursor *find_first(const struct ph_date_scan *scan)
{
    struct cursor *first = NULL;
    for (size_t i = 0; i < scan->count; i++) {
        struct cursor *cursor = &scan->cursors[i];
        if (cursor->at < cursor->entries.list.count &&
            (first == NULL || comes_before(scan, head_of(cursor), head_of(first)))) {
            first = cursor;
        }
    }
    return first;
}

/* Reports whether an unread row can come before the entry of FIRST, which may be NULL. */
static bool may_have_earlier(const struct ph_date_scan *scan, const struct cursor *first)
{
    for (size_t i = 0; i < scan->count; i++) {
        const struct cursor *cursor = &scan->cursors[i];
        if (needs_read(cursor) && (first == NULL || !comes_before(scan, head_of(first), &cursor->from))) {
            return true;
        }
    }
    return false;
}

/* Returns 1 and the next entry of all mailboxes, 0 at the end, or an error. WANTED: how many more the caller expects to need. */
static int next_entry(struct ph_date_scan *scan, size_t wanted, struct ph_index_entry *out_entry,
                      struct ph_error *err)
{
    struct cursor *first = find_first(scan);
    for (; may_have_earlier(scan, first); first = find_first(scan)) {
        PH_TRY(read_pages(scan, wanted, err));
    }
    if (first == NULL) {
        return 0;
    }
    *out_entry = first->entries.list.items[first->at++];
    return 1;
}

/* ---- Results ---- */

static const struct ph_uuid *key_of(const struct ph_date_scan *scan, const struct ph_index_entry *entry)
{
    return scan->order.collapses ? &entry->thread : &entry->id;
}

static bool has_result(const struct ph_date_scan *scan, const struct ph_uuid *key)
{
    struct ph_hash_probe probe = ph_hash_index_probe(&scan->by_key, ph_hash_uuid(key));
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        if (ph_uuid_eq(&scan->keys.items[*at], key)) {
            return true;
        }
    }
    return false;
}

/* Reports whether the entry at AT is known to have the key of an earlier one. It is then a result only if that one is hidden. */
static bool is_duplicate(const struct ph_date_scan *scan, const struct ph_index_entry *entries, size_t at)
{
    if (scan->order.collapses && !ph_index_entry_has_thread(&entries[at])) {
        return false;
    }
    for (size_t i = 0; i < at; i++) {
        if (ph_uuid_eq(key_of(scan, &entries[i]), key_of(scan, &entries[at]))) {
            return true;
        }
    }
    return false;
}

/* Verifies entries for up to SIZE more results, but at most twice as many entries, and keeps the results among them. Returns 1 if
 * there may be more, 0, or an error. */
static int read_batch(struct ph_date_scan *scan, size_t size, struct ph_error *err)
{
    struct ph_index_entry entries[PH_INDEX_VERIFY_MAX];
    bool is_visible[PH_INDEX_VERIFY_MAX];
    const size_t count_max = 2 * size < PH_INDEX_VERIFY_MAX ? 2 * size : PH_INDEX_VERIFY_MAX;
    size_t count = 0;
    size_t distinct = 0;
    int more = 1;
    while (distinct < size && count < count_max &&
           (more = next_entry(scan, size - distinct, &entries[count], err)) == 1) {
        if (!has_result(scan, key_of(scan, &entries[count]))) {
            distinct += is_duplicate(scan, entries, count) ? 0 : 1;
            count++;
        }
    }
    PH_TRY(more < 0 ? more
                    : ph_email_index_verify(scan->mailboxes, scan->list, scan->count, entries, count,
                                            scan->order.collapses, scan->rows, is_visible, err));
    if (scan->filter != NULL) {
        struct ph_uuid ids[PH_INDEX_VERIFY_MAX];
        for (size_t i = 0; i < count; i++) {
            ids[i] = entries[i].id;
        }
        PH_TRY(scan->filter(ids, count, is_visible, scan->filter_ctx));
    }
    for (size_t i = 0; i < count; i++) {
        const struct ph_uuid *key = key_of(scan, &entries[i]);
        if (is_visible[i] && !has_result(scan, key)) {
            ph_hash_index_add(&scan->by_key, ph_hash_uuid(key), (uint32_t)scan->keys.count);
            ph_array_push(&scan->keys, *key);
            ph_array_push(&scan->ids, entries[i].id);
            ph_array_push(&scan->dates, entries[i].date_ms);
        }
    }
    return more;
}

int ph_date_scan_read(struct ph_date_scan *scan, size_t wanted, const struct ph_uuid **out_ids,
                      size_t *out_count, struct ph_error *err)
{
    int more = 1;
    /* The smallest batch grows, so that many hidden messages take few round trips. */
    for (size_t least = 1; more == 1 && scan->ids.count < wanted;
         least = least < PH_INDEX_VERIFY_MAX ? 4 * least : least) {
        size_t size = wanted - scan->ids.count < least ? least : wanted - scan->ids.count;
        more = read_batch(scan, size < PH_INDEX_VERIFY_MAX ? size : PH_INDEX_VERIFY_MAX, err);
    }
    *out_ids = scan->ids.items;
    *out_count = scan->ids.count;
    return more < 0 ? more : PH_OK;
}
