/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the changes since a position, lane by lane. The entries in the old window are compared with its digest: those that are not
 * in it became visible late, and are reported. If the digest cannot be explained, the whole window is reported again.
 */
#include "base/array.h"
#include "base/hash_index.h"
#include "base/local.h"
#include "mailbox/changes/log-private.h"

/* Items that are read beyond what a page is likely to need. */
enum { LOOKAHEAD_ITEMS = 200 };
static const uint64_t AGE_MAX_US = (uint64_t)(PH_CHANGE_LOG_TTL_DAYS * 24 - 12) * 3600 * 1000 * 1000;

struct entry {
    struct ph_change_row row;
    uint64_t hash; /* 0: its plan is in flight */
    bool is_seen;
};

struct reading {
    struct ph_change_log *log;
    struct ph_uuid account;
    const struct ph_change_position *since;
    struct ph_change_position now;
    uint64_t now_us;
    size_t messages_max;
    struct ph_arena *arena;
    struct ph_change_page *page;
    PH_ARRAY(struct ph_change) changes;
    struct ph_hash_index messages; /* the first change of each message of the page */
    bool is_reset;
    /* Of the current lane: */
    struct ph_change_lane from;
    struct ph_change_lane to;
    PH_ARRAY(struct entry) entries;
    size_t new_items;
    bool is_truncated;
    bool has_late; /* an entry became visible among those of the old window */
    bool is_held;  /* the old window is unusually long: its floor may have waited for another datacenter */
};

/* ---- Entries ---- */

static bool take_entry(const struct ph_change_row *row, void *ctx)
{
    struct reading *reading = ctx;
    if (row->time_us > reading->from.top_us) {
        reading->is_truncated = reading->new_items > (2 * reading->messages_max) + LOOKAHEAD_ITEMS;
        reading->new_items += row->item_count;
    }
    if (reading->is_truncated) {
        return false;
    }
    struct entry entry = {
        .row = *row,
        .hash = ph_change_row_hash(reading->log, row, reading->now_us, row->time_us < reading->to.floor_us)};
    entry.row.items = ph_arena_bytes(reading->arena, row->items);
    ph_array_push(&reading->entries, entry);
    return true;
}

/* Marks the entries of the old window that its digest covers. Returns false if its top entry does not exist here. */
static bool mark_seen(struct reading *reading)
{
    struct entry *entries = reading->entries.items;
    uint64_t hashes[PH_CHANGE_SOLVE_MAX] = {0};
    uint64_t digest = 0;
    uint64_t subset = 0;
    size_t count = 0;
    for (; count < reading->entries.count && entries[count].row.time_us <= reading->from.top_us; count++) {
        digest ^= entries[count].hash;
        hashes[count % PH_CHANGE_SOLVE_MAX] = entries[count].hash;
    }
    const bool is_same = digest == reading->from.digest;
    reading->has_late = !is_same;
    reading->is_held = count > PH_CHANGE_LOG_WINDOW;
    if (!is_same && !ph_change_digest_solve(reading->from.digest, hashes, count, &subset) &&
        reading->from.repeat_us < reading->from.top_us) {
        reading->from.repeat_us = reading->from.top_us;
    }
    for (size_t i = 0; i < count; i++) {
        entries[i].is_seen = is_same || (i < PH_CHANGE_SOLVE_MAX && (subset >> i & 1) != 0);
    }
    return reading->from.top_us == 0 || (count > 0 && entries[count - 1].row.time_us == reading->from.top_us);
}

/* ---- The page ---- */

/* Reports whether the page has room for a change of MESSAGE, which would be the next in the list. */
static bool take_room(struct reading *reading, const struct ph_uuid *message)
{
    const uint32_t hash = ph_hash_uuid(message);
    struct ph_hash_probe probe = ph_hash_index_probe(&reading->messages, hash);
    for (const uint32_t *at = ph_hash_probe_next(&probe); at != NULL; at = ph_hash_probe_next(&probe)) {
        if (ph_uuid_eq(&reading->changes.items[*at].message, message)) {
            return true;
        }
    }
    if (reading->messages.count == reading->messages_max) {
        return false;
    }
    ph_hash_index_add(&reading->messages, hash, (uint32_t)reading->changes.count);
    return true;
}

/* Appends the changes of ENTRY that were not read before. Marks it as seen if all of them are on the page. */
static void add_entry(struct reading *reading, struct entry *entry)
{
    struct ph_change_page *page = reading->page;
    const uint64_t skipped = entry->hash == reading->since->partial_hash ? reading->since->partial_count : 0;
    const bool is_repeat =
        entry->row.time_us <= reading->from.repeat_us || !ph_change_row_is_done(reading->log, &entry->row);
    struct ph_change change = {.is_remote = reading->from.id != reading->log->local_lane,
                               .lane = reading->from.id,
                               .time_us = entry->row.time_us};
    struct ph_bytes rest = entry->row.items;
    if (skipped == 0 && !page->has_more && !ph_change_row_is_done(reading->log, &entry->row)) {
        ph_change_row_settle(reading->log, &entry->row);
    }
    for (uint64_t index = 0; ph_changes_decode_next(&rest, &change); index++) {
        reading->is_reset |= change.kind == PH_CHANGE_RESET;
        if (index < skipped) {
            continue;
        }
        if (!page->has_more && !take_room(reading, &change.message)) {
            page->has_more = true;
            page->next.partial_hash = index > 0 ? entry->hash : page->next.partial_hash;
            page->next.partial_count = index > 0 ? index : page->next.partial_count;
        }
        change.is_repeat |= is_repeat;
        ph_array_push(&reading->changes, change);
        page->count += page->has_more ? 0 : 1;
    }
    entry->is_seen = !page->has_more;
}

/* Returns a lane with FLOOR_US that covers the entries from there on that are seen. */
static struct ph_change_lane lane_above(const struct reading *reading, uint64_t floor_us)
{
    struct ph_change_lane lane = {.id = reading->from.id, .floor_us = floor_us};
    for (size_t i = 0; i < reading->entries.count; i++) {
        const struct entry *entry = &reading->entries.items[i];
        if (entry->is_seen && entry->hash != 0 && entry->row.time_us >= floor_us) {
            lane.top_us = entry->row.time_us;
            lane.digest ^= entry->hash;
        }
    }
    return lane;
}

/* Returns the lane of a page that ends before the entry at END. */
static struct ph_change_lane lane_between_pages(const struct reading *reading, size_t end)
{
    uint64_t floor_us = reading->from.floor_us;
    if (end > PH_CHANGE_LOG_WINDOW) {
        const uint64_t raised_us = reading->entries.items[end - PH_CHANGE_LOG_WINDOW].row.time_us;
        const uint64_t settled_us = raised_us < reading->to.floor_us ? raised_us : reading->to.floor_us;
        floor_us = settled_us > floor_us ? settled_us : floor_us;
    }
    struct ph_change_lane lane = lane_above(reading, floor_us);
    lane.repeat_us = reading->from.repeat_us;
    return lane;
}

static int refuse(struct ph_error *err)
{
    return ph_fail(err, PH_ELIMIT, "the change log does not reach back to this state");
}

static int read_entries(struct reading *reading, uint64_t last_us, struct ph_error *err)
{
    reading->entries.count = 0;
    reading->new_items = 0;
    reading->is_truncated = false;
    PH_TRY(ph_store_change_log_range(reading->log->mailboxes->db, &reading->account, reading->from.id,
                                     reading->from.floor_us, last_us, take_entry, reading, err));
    return mark_seen(reading) ? PH_OK : refuse(err);
}

/* Reports whether the floor of another datacenter's lane is about to rise above entries that may not have arrived yet. */
static bool may_skip_entries(const struct reading *reading)
{
    const uint64_t floor_us = reading->to.floor_us;
    return reading->from.id != reading->log->local_lane && ph_db_may_lag(reading->log->mailboxes->db) &&
           floor_us > reading->from.floor_us && floor_us > reading->now.horizon_us &&
           (reading->has_late || reading->is_held || floor_us > reading->from.top_us ||
            floor_us + PH_CHANGE_LAG_US > reading->now_us);
}

/* Adds the changes of lane ID to the page, and sets *OUT_LANE to what has been read of it then. */
static int read_lane(struct reading *reading, uint32_t id, struct ph_change_lane *out_lane,
                     struct ph_error *err)
{
    struct ph_change_lane *from = &reading->from;
    const struct ph_change_lane *to = &reading->to;
    *from = ph_change_position_lane(reading->since, id);
    reading->to = ph_change_position_lane(&reading->now, id);
    *out_lane = *from;
    if (from->floor_us + AGE_MAX_US < reading->now_us) {
        return refuse(err);
    }
    if (from->floor_us == to->floor_us && from->top_us == to->top_us && from->digest == to->digest) {
        *out_lane = *to;
        return PH_OK;
    }
    uint64_t last_us = to->top_us > to->floor_us ? to->top_us : to->floor_us;
    last_us = from->top_us > last_us ? from->top_us : last_us;
    int result = read_entries(reading, last_us, err);
    if (result == PH_OK && may_skip_entries(reading)) {
        const bool was_everywhere = ph_db_set_everywhere(true);
        result = read_entries(reading, last_us, &(struct ph_error){0});
        (void)ph_db_set_everywhere(was_everywhere);
        if (result != PH_OK) {
            result = read_entries(reading, last_us, err);
            reading->to.floor_us = from->floor_us; /* so that a later read finds them */
        }
    }
    if (result != PH_OK) {
        return result;
    }
    size_t end = 0;
    for (size_t i = 0; i < reading->entries.count; i++) {
        struct entry *entry = &reading->entries.items[i];
        if (!entry->is_seen && entry->hash != 0) {
            add_entry(reading, entry);
        }
        end += reading->page->has_more ? 0 : 1;
    }
    reading->page->has_more |= reading->is_truncated;
    *out_lane =
        reading->page->has_more ? lane_between_pages(reading, end) : lane_above(reading, to->floor_us);
    return reading->is_reset ? refuse(err) : PH_OK;
}

/* Lists the current datacenters, and then those that only the old position has. */
static size_t list_lanes(const struct reading *reading, uint32_t out_ids[2 * PH_CHANGE_LANES_MAX])
{
    struct ph_change_log *log = reading->log;
    pthread_mutex_lock(&log->lock);
    size_t count = log->lane_count;
    memcpy(out_ids, log->lanes, sizeof log->lanes);
    pthread_mutex_unlock(&log->lock);
    for (size_t i = 0; i < reading->since->lane_count; i++) {
        size_t at = 0;
        while (at < count && out_ids[at] != reading->since->lanes[i].id) {
            at++;
        }
        out_ids[at] = reading->since->lanes[i].id;
        count += at == count ? 1 : 0;
    }
    return count;
}

static int read_lanes(struct reading *reading, struct ph_error *err)
{
    struct ph_change_position *next = &reading->page->next;
    uint32_t ids[2 * PH_CHANGE_LANES_MAX] = {0};
    const size_t count = list_lanes(reading, ids);
    *next = *reading->since;
    next->horizon_us = reading->now.horizon_us;
    next->lane_count = 0;
    for (size_t i = 0; i < count; i++) {
        struct ph_change_lane lane = {0};
        PH_TRY(read_lane(reading, ids[i], &lane, err));
        if (!ph_change_position_add(next, &lane)) {
            return refuse(err);
        }
    }
    if (!reading->page->has_more) {
        next->partial_hash = 0;
        next->partial_count = 0;
    }
    return PH_OK;
}

int ph_change_log_read(struct ph_mailboxes *mailboxes, struct ph_id owner,
                       const struct ph_change_position *since, size_t messages_max, struct ph_arena *arena,
                       struct ph_change_page *out_page, struct ph_error *err)
{
    enum { MESSAGES_MAX = 1000 * 1000 };
    const struct ph_change_position from = *since; /* SINCE may be the `next` of OUT_PAGE */
    struct reading reading = {.log = mailboxes->change_log,
                              .account = ph_change_log_account(owner),
                              .since = &from,
                              .messages_max = messages_max < MESSAGES_MAX ? messages_max : MESSAGES_MAX,
                              .arena = arena,
                              .page = out_page};
    *out_page = (struct ph_change_page){0};
    int result = ph_change_log_position(mailboxes, owner, &reading.now, err);
    reading.now_us = ph_change_log_now_us(reading.log);
    if (result == PH_OK) {
        result = from.account == reading.now.account ? read_lanes(&reading, err) : refuse(err);
    }
    if (result == PH_OK && reading.changes.count > 0) {
        out_page->count_with_later = reading.changes.count;
        out_page->changes = ph_arena_copy(arena, reading.changes.items,
                                          reading.changes.count * sizeof *reading.changes.items);
        result = ph_change_log_confirm_remote(reading.log, &reading.account, &from, out_page, arena, err);
    }
    ph_array_fini(&reading.entries);
    ph_array_fini(&reading.changes);
    ph_hash_index_fini(&reading.messages);
    return result;
}
