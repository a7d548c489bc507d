/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An entry from another datacenter can be replicated before the rows of its messages. The reader therefore compares the last changes
 * of each message with the primary rows, and fetches the messages that differ from every datacenter.
 */
#include <stdlib.h>

#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/changes/log-private.h"
#include "store/cluster/deletion.h"
#include "store/message/state.h"

struct check {
    struct ph_change *changes;
    bool *has_row;
    bool *has_same_flags;
};

static int by_place(const struct ph_change *left, const struct ph_change *right)
{
    const int order = memcmp(left->message.b, right->message.b, PH_UUID_BYTES);
    return order != 0 ? order : memcmp(left->mailbox.b, right->mailbox.b, PH_UUID_BYTES);
}

static int by_place_newest_first(const void *a, const void *b)
{
    const struct ph_change *left = a;
    const struct ph_change *right = b;
    const int order = by_place(left, right);
    return order != 0 ? order : (left->time_us < right->time_us) - (left->time_us > right->time_us);
}

/* What the newer changes of one message in one mailbox have done. */
struct newer {
    bool has_replaced_row;
    size_t lane_count;
    uint32_t lanes[PH_CHANGE_LANES_MAX];
};

static bool has_lane(const struct newer *newer, uint32_t lane)
{
    for (size_t i = 0; i < newer->lane_count; i++) {
        if (newer->lanes[i] == lane) {
            return true;
        }
    }
    return false;
}

/* A flag change merges with one from another datacenter, and loses to an expunge. So it does not show that those have arrived. */
static bool is_superseded(const struct ph_change *change, const struct newer *newer)
{
    switch (change->kind) {
    case PH_CHANGE_ADDED: return newer->lane_count > 0;
    case PH_CHANGE_EXPUNGED: return newer->has_replaced_row;
    default: return newer->has_replaced_row || has_lane(newer, change->lane);
    }
}

size_t ph_changes_keep_last_remote(struct ph_change *changes, size_t count)
{
    struct ph_change previous = {0};
    struct newer newer = {0};
    size_t kept = 0;
    qsort(changes, count, sizeof *changes, by_place_newest_first);
    for (size_t i = 0; i < count; i++) {
        newer = i > 0 && by_place(&previous, &changes[i]) == 0 ? newer : (struct newer){0};
        previous = changes[i];
        if (previous.is_remote && !is_superseded(&previous, &newer)) {
            changes[kept++] = previous;
        }
        newer.has_replaced_row |= previous.kind == PH_CHANGE_ADDED || previous.kind == PH_CHANGE_EXPUNGED;
        if (!has_lane(&newer, previous.lane) && newer.lane_count < PH_CHANGE_LANES_MAX) {
            newer.lanes[newer.lane_count++] = previous.lane;
        }
    }
    return kept;
}

static int compare_row(size_t index, const struct ph_message_state *state, void *ctx)
{
    const struct check *check = ctx;
    const struct ph_change *change = &check->changes[index];
    if (ph_uuid_eq(&state->row.mailbox_id, &change->mailbox)) {
        check->has_row[index] = true;
        check->has_same_flags[index] |=
            ((state->kept.flags ^ change->flags) & ~(unsigned)PH_FLAG_RECENT) == 0 &&
            ph_change_hash_keywords(state->kept.keywords) == change->keywords_hash;
    }
    return PH_OK;
}

/* Compares COUNT changes with the local primary rows, and keeps those that differ, and their messages in OUT_IDS. */
static int keep_differing(struct ph_db *db, struct ph_change *changes, size_t *count, struct ph_uuid *out_ids,
                          struct ph_arena *arena, struct ph_error *err)
{
    struct check check = {changes, ph_arena_zalloc(arena, *count + 1), ph_arena_zalloc(arena, *count + 1)};
    for (size_t i = 0; i < *count; i++) {
        out_ids[i] = changes[i].message;
    }
    const int result = ph_store_message_state_view(db, out_ids, *count, arena, compare_row, &check, err);
    size_t kept = 0;
    for (size_t i = 0; result == PH_OK && i < *count; i++) {
        if (changes[i].kind == PH_CHANGE_EXPUNGED ? check.has_row[i] : !check.has_same_flags[i]) {
            out_ids[kept] = out_ids[i];
            changes[kept++] = changes[i];
        }
    }
    *count = kept;
    return result;
}

/* A row that outlives a replicated expunge may be a copy that the expunge did not see. Both share one maildrop row, which
 * their writers restore unless they have crashed. */
static int settle_surviving_rows(struct ph_change_log *log, struct ph_change *changes, size_t count,
                                 struct ph_uuid *ids, struct ph_arena *arena, struct ph_error *err)
{
    size_t expunged = 0;
    for (size_t i = 0; i < count; i++) {
        if (changes[i].kind == PH_CHANGE_EXPUNGED) {
            changes[expunged++] = changes[i];
        }
    }
    if (expunged == 0 || log->mailboxes->caps.has_conditional_copies) {
        return PH_OK;
    }
    const int result = keep_differing(log->mailboxes->db, changes, &expunged, ids, arena, err);
    struct ph_news_item *items = ph_arena_zalloc(arena, (expunged + 1) * sizeof *items);
    for (size_t at = 0; at < expunged;) {
        struct ph_unfinished write = {changes[at].mailbox, &items[at], .needs_all_datacenters = true};
        uint64_t newest_us = 0;
        for (; at < expunged && ph_uuid_eq(&changes[at].mailbox, &write.mailbox); at++, write.count++) {
            items[at].id = changes[at].message;
            newest_us = changes[at].time_us > newest_us ? changes[at].time_us : newest_us;
        }
        ph_change_write_settle(log, newest_us, &write);
    }
    return result;
}

int ph_changes_catch_up(struct ph_db *db, const struct ph_change *changes, size_t count, struct ph_error *err)
{
    PH_LOCAL_HEAP struct ph_uuid *ids = ph_alloc((count + 1) * sizeof *ids);
    PH_LOCAL_HEAP struct ph_uuid *mailboxes = ph_alloc((count + 1) * sizeof *mailboxes);
    size_t mailbox_count = 0;
    for (size_t i = 0; i < count; i++) {
        size_t at = 0;
        while (at < mailbox_count && !ph_uuid_eq(&mailboxes[at], &changes[i].mailbox)) {
            at++;
        }
        if (at == mailbox_count && changes[i].kind == PH_CHANGE_EXPUNGED) {
            mailboxes[mailbox_count++] = changes[i].mailbox;
        }
        ids[i] = changes[i].message;
    }
    if (mailbox_count > 0 && ph_store_has_deletions(db)) { /* a large expunge leaves the rows for a while */
        PH_LOCAL(ph_deletions_fini) struct ph_deletions deletions = {0};
        PH_TRY(ph_store_deletion_list(db, mailboxes, mailbox_count, true, &deletions, err));
    }
    return ph_store_change_log_catch_up(db, ids, count, NULL, err);
}

static bool has_remote(const struct ph_change_page *page)
{
    for (size_t i = 0; i < page->count; i++) {
        if (page->changes[i].is_remote) {
            return true;
        }
    }
    return false;
}

/* A digest that explains no entries makes the next read repeat the window. Unlike a follow-up, that survives a restart. */
static void repeat_remote(const struct ph_change_log *log, const struct ph_change_position *since,
                          struct ph_change_position *next)
{
    for (size_t i = 0; i < next->lane_count; i++) {
        struct ph_change_lane *lane = &next->lanes[i];
        const uint64_t floor_us = ph_change_position_lane(since, lane->id).floor_us;
        if (lane->id != log->local_lane && lane->top_us != 0) {
            lane->floor_us = floor_us < lane->floor_us ? floor_us : lane->floor_us;
            lane->digest++;
        }
    }
}

int ph_change_log_confirm_remote(struct ph_change_log *log, const struct ph_uuid *account,
                                 const struct ph_change_position *since, struct ph_change_page *page,
                                 struct ph_arena *arena, struct ph_error *err)
{
    if (!has_remote(page)) {
        return PH_OK;
    }
    struct ph_db *db = log->mailboxes->db;
    struct ph_change *changes = ph_arena_copy(arena, page->changes, page->count * sizeof *changes);
    size_t count = ph_changes_keep_last_remote(changes, page->count);
    struct ph_uuid *ids = ph_arena_alloc(arena, (count + 1) * sizeof *ids);
    PH_TRY(keep_differing(db, changes, &count, ids, arena, err));
    if (ph_changes_catch_up(db, changes, count, &(struct ph_error){0}) == PH_OK) {
        return settle_surviving_rows(log, changes, count, ids, arena, err);
    }
    ph_change_followup_add(log, PH_FOLLOWUP_REPLICATION, account, 0, changes, count);
    if (!page->has_more) {
        repeat_remote(log, since, &page->next);
    }
    return PH_OK;
}

struct covered {
    PH_ARRAY(struct ph_change) changes;
    bool is_remote;
    uint32_t lane;
};

static bool take_covered(const struct ph_change_row *row, void *ctx)
{
    struct covered *covered = ctx;
    struct ph_change change = {
        .is_remote = covered->is_remote, .lane = covered->lane, .time_us = row->time_us};
    for (struct ph_bytes rest = row->items; ph_changes_decode_next(&rest, &change);) {
        if (change.kind != PH_CHANGE_RESET) {
            ph_array_push(&covered->changes, change);
        }
    }
    return true;
}

/* Below a recent floor there may be entries that have not arrived yet. They are fetched if their datacenter responds.
 * Otherwise the floor of LANE is lowered, so that a later read finds them. */
static int read_covered_lane(struct ph_change_log *log, const struct ph_uuid *account,
                             struct ph_change_lane *lane, struct covered *covered, struct ph_error *err)
{
    struct ph_db *db = log->mailboxes->db;
    const uint64_t recent_us = ph_change_log_now_us(log) - PH_CHANGE_LAG_US;
    if (covered->is_remote && lane->floor_us > recent_us && ph_db_may_lag(db)) {
        const bool was_everywhere = ph_db_set_everywhere(true);
        const int result = ph_store_change_log_range(db, account, lane->id, recent_us, lane->top_us,
                                                     take_covered, covered, &(struct ph_error){0});
        (void)ph_db_set_everywhere(was_everywhere);
        if (result == PH_OK) {
            return PH_OK;
        }
        lane->floor_us = recent_us;
    }
    return ph_store_change_log_range(db, account, lane->id, lane->floor_us, lane->top_us, take_covered,
                                     covered, err);
}

int ph_change_log_read_covered(struct ph_mailboxes *mailboxes, struct ph_id owner,
                               const struct ph_change_position *position, struct ph_arena *arena,
                               struct ph_change_page *out_page, struct ph_error *err)
{
    struct ph_change_log *log = mailboxes->change_log;
    const struct ph_uuid account = ph_change_log_account(owner);
    struct covered covered = {0};
    bool has_remote_lane = false;
    int result = PH_OK;
    *out_page = (struct ph_change_page){.next = *position};
    for (size_t i = 0; i < position->lane_count; i++) {
        has_remote_lane |= position->lanes[i].id != log->local_lane && position->lanes[i].top_us != 0;
    }
    /* The local lane shows which remote changes have been superseded. */
    for (size_t i = 0; has_remote_lane && result == PH_OK && i < position->lane_count; i++) {
        struct ph_change_lane *lane = &out_page->next.lanes[i];
        covered.lane = lane->id;
        covered.is_remote = lane->id != log->local_lane;
        result = lane->top_us != 0 ? read_covered_lane(log, &account, lane, &covered, err) : PH_OK;
    }
    if (result == PH_OK && covered.changes.count > 0) {
        out_page->count = ph_changes_keep_last_remote(covered.changes.items, covered.changes.count);
        out_page->changes =
            ph_arena_copy(arena, covered.changes.items, covered.changes.count * sizeof *out_page->changes);
        result = ph_change_log_confirm_remote(log, &account, position, out_page, arena, err);
    }
    ph_array_fini(&covered.changes);
    return result;
}
