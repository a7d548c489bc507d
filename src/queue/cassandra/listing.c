/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the messages of all lanes: the ids come from the logs, and only the records of the requested page are read. */
#include "queue/cassandra/journal-private.h"

enum { READ_ATTEMPTS = 5 };

static bool has_messages(const struct ph_lane_journal *journal, const struct ph_lane *lane)
{
    const bool is_fetched =
        ph_lane_uuid_is_set(&lane->assignment) && ph_uuid_eq(&lane->assignment, &lane->fetched);
    return !ph_lane_is_closed(lane) && (ph_lane_is_local(journal, lane) || !is_fetched);
}

/* Reports whether a checkpoint may have deleted a segment between the two reads of the lanes. */
static bool has_moved(const struct ph_lanes *before, const struct ph_lanes *after)
{
    for (size_t i = 0; i < before->all.count; i++) {
        const struct ph_lane *lane = ph_lanes_find(after, &before->all.items[i].id);
        if (lane != NULL && lane->replicated_segment != before->all.items[i].replicated_segment) {
            return true;
        }
    }
    return false;
}

/* Collects the sorted ids of all queued messages. LANES is left with the lanes as they were afterwards. */
static int collect(struct ph_lane_journal *journal, struct ph_lanes *lanes, struct ph_lane_ids *ids,
                   struct ph_error *err)
{
    struct ph_lanes before = {0};
    int result = ph_lanes_read(journal->db, lanes, err);
    for (unsigned attempt = 0; result == PH_OK && (attempt == 0 || has_moved(&before, lanes)); attempt++) {
        const struct ph_lanes swapped = before;
        before = *lanes;
        *lanes = swapped;
        ids->all.count = 0;
        if (attempt == READ_ATTEMPTS) {
            result = ph_fail(err, PH_EBUSY, "the queue changes too fast to be listed; try again");
        }
        for (size_t i = 0; i < before.all.count && result == PH_OK; i++) {
            const struct ph_lane *lane = &before.all.items[i];
            if (has_messages(journal, lane)) {
                result = ph_lane_log_read(journal->db, lane, ph_lane_is_local(journal, lane), ids, NULL, err);
            }
        }
        if (result == PH_OK) {
            result = ph_lanes_read(journal->db, lanes, err);
        }
    }
    ph_array_fini(&before.all);
    ph_lane_ids_sort(ids);
    return result;
}

static int report(const struct ph_lanes *lanes, const struct ph_lane_message *message, ph_journal_each *each,
                  void *ctx, struct ph_error *err)
{
    const struct ph_lane *owner = ph_lanes_find(lanes, &message->owner);
    const struct ph_journal_entry entry = {.id = message->id, .record = message->record};
    return each(&entry, owner == NULL ? "" : owner->host, ctx, err);
}

int ph_lane_list(struct ph_journal *base, const struct ph_uuid *after, unsigned max, ph_journal_each *each,
                 void *ctx, struct ph_error *err)
{
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    struct ph_lanes lanes = {0};
    struct ph_lane_ids ids = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = collect(journal, &lanes, &ids, err);
    size_t at = 0;
    while (after != NULL && at < ids.all.count && ph_uuid_compare(&ids.all.items[at], after) <= 0) {
        at++;
    }
    for (unsigned left = max; left > 0 && at < ids.all.count && result == PH_OK;) {
        struct ph_lane_message messages[PH_LANE_BATCH];
        size_t count = ph_lane_batch_size(at, ids.all.count);
        count = count < left ? count : left;
        ph_arena_reset(&arena);
        result = ph_lane_messages_read(journal->db, ids.all.items + at, count, &arena, messages, err);
        for (size_t i = 0; i < count && result == PH_OK; i++) {
            if (messages[i].exists) {
                result = report(&lanes, &messages[i], each, ctx, err);
                left--;
            }
        }
        at += count;
    }
    ph_arena_fini(&arena);
    ph_array_fini(&ids.all);
    ph_array_fini(&lanes.all);
    return result;
}

int ph_lane_get(struct ph_journal *base, const struct ph_uuid *id, ph_journal_each *each, void *ctx,
                struct ph_error *err)
{
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    struct ph_lanes lanes = {0};
    struct ph_lane_message message = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result =
        ph_uuid_is_time(id) ? ph_lane_messages_read(journal->db, id, 1, &arena, &message, err) : PH_OK;
    if (result == PH_OK) {
        result = message.exists ? ph_lanes_read(journal->db, &lanes, err)
                                : ph_fail(err, PH_ENOTFOUND, "no such message in the queue");
    }
    if (result == PH_OK) {
        result = report(&lanes, &message, each, ctx, err);
    }
    ph_arena_fini(&arena);
    ph_array_fini(&lanes.all);
    return result;
}
