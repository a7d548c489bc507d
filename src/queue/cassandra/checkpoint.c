/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the log short. A checkpoint lists the unfinished messages in a new segment, after which no reader needs the earlier
 * ones. Those are deleted only once every datacenter has the new segment: replication is not ordered, so a datacenter could
 * otherwise receive the deletion without the checkpoint. A closed lane is kept for the same reason.
 */
#include "base/local.h"
#include "db/statement_ids.h"
#include "queue/cassandra/journal-private.h"

enum {
    SEGMENT_ROWS = 2000,
    MEMBERS_PER_ROW = 16, /* a long queue is listed less often */
    CHECKPOINT_EVERY_MS = 10 * 60 * 1000,
    STAGED_MS_MAX = 60 * 60 * 1000,
};
static const int64_t KEEP_CLOSED_US = 3600LL * 1000 * 1000;

/* ---- Garbage ---- */

int ph_lane_collect_garbage(struct ph_lane_journal *journal, struct ph_error *err)
{
    pthread_mutex_lock(&journal->lock);
    struct ph_lane_ids garbage = journal->garbage;
    journal->garbage = (struct ph_lane_ids){0};
    const struct ph_uuid segment = journal->segment_key;
    pthread_mutex_unlock(&journal->lock);
    int result = ph_lane_messages_delete(journal->db, garbage.all.items, garbage.all.count, &segment, err);
    pthread_mutex_lock(&journal->lock);
    for (size_t i = 0; i < garbage.all.count; i++) {
        if (result == PH_OK) {
            ph_lane_member_remove(journal, &garbage.all.items[i]);
        } else {
            ph_array_push(&journal->garbage.all, garbage.all.items[i]);
        }
    }
    pthread_mutex_unlock(&journal->lock);
    ph_array_fini(&garbage.all);
    return result;
}

/* ---- Checkpoints ---- */

struct checkpoint {
    struct ph_uuid lane;
    int64_t number;
    struct ph_uuid segment;
    int64_t time_us; /* by Cassandra's clock; not after the ids were collected */
    struct ph_lane_ids ids;
};

/* Directs all further writes to the new segment, and collects the ids of the earlier ones. */
static void switch_segment(struct ph_lane_journal *journal, struct checkpoint *checkpoint)
{
    const uint64_t now_ms = ph_lane_now_ms();
    pthread_mutex_lock(&journal->lock);
    const struct ph_lane *own = ph_lanes_find(&journal->lanes, &checkpoint->lane);
    checkpoint->time_us = own == NULL ? 0 : own->heartbeat_us;
    journal->segment = checkpoint->number;
    journal->segment_key = checkpoint->segment;
    journal->segment_rows = 0;
    ph_array_reserve(&checkpoint->ids.all, journal->members.count);
    for (struct ph_lane_member *member = ph_map_first(&journal->members); member != NULL;
         member = ph_map_next(&journal->members, &member->node)) {
        ph_array_push(&checkpoint->ids.all, member->id);
        if (member->staged_ms != 0 && now_ms > member->staged_ms + STAGED_MS_MAX) { /* its plan never came */
            member->staged_ms = 0;
            ph_array_push(&journal->garbage.all, member->id);
        }
    }
    pthread_mutex_unlock(&journal->lock);
}

static int announce(struct ph_lane_journal *journal, const struct checkpoint *checkpoint, int64_t first,
                    struct ph_error *err)
{
    return ph_lane_write(journal->db, err, PH_STMT_LANE_SET_SEGMENTS, ph_uuid_value(&checkpoint->lane),
                         ph_i64(first), ph_i64(checkpoint->number));
}

static int write_locally(struct ph_lane_journal *journal, struct checkpoint *checkpoint, struct ph_error *err)
{
    PH_TRY(announce(journal, checkpoint, journal->first_segment, err));
    switch_segment(journal, checkpoint);
    journal->checkpoint_due_ms = 0;
    PH_TRY(ph_lane_log_write(journal->db, &checkpoint->segment, checkpoint->ids.all.items,
                             checkpoint->ids.all.count, false, err));
    journal->first_segment = checkpoint->number;
    PH_TRY(announce(journal, checkpoint, checkpoint->number, err));
    journal->checkpoint_due_ms = ph_lane_now_ms() + CHECKPOINT_EVERY_MS;
    return PH_OK;
}

static int replicate(struct ph_lane_journal *journal, const struct checkpoint *checkpoint,
                     struct ph_error *err)
{
    PH_TRY(ph_lane_log_write(journal->db, &checkpoint->segment, checkpoint->ids.all.items,
                             checkpoint->ids.all.count, true, err));
    return ph_lane_write(journal->db, err, PH_STMT_LANE_SET_REPLICATED, ph_uuid_value(&checkpoint->lane),
                         ph_text_str(journal->options->datacenter), ph_text_str(journal->options->hostname),
                         ph_i64(journal->oldest_segment), ph_i64(checkpoint->number),
                         ph_i64(checkpoint->time_us));
}

static int delete_earlier(struct ph_lane_journal *journal, const struct checkpoint *checkpoint,
                          struct ph_error *err)
{
    /* A server that claimed the lane before the announcement may be reading those segments. */
    struct ph_lanes lanes = {0};
    int result = ph_lane_verify(journal, &lanes, err);
    ph_array_fini(&lanes.all);
    if (result == PH_OK) {
        result = ph_lane_log_delete(journal->db, &checkpoint->lane, journal->oldest_segment,
                                    checkpoint->number - 1, err);
    }
    if (result == PH_OK) {
        journal->oldest_segment = checkpoint->number;
    }
    return result;
}

int ph_lane_checkpoint(struct ph_lane_journal *journal, struct ph_error *err)
{
    pthread_mutex_lock(&journal->lock);
    struct checkpoint checkpoint = {.lane = journal->lane, .number = journal->segment + 1};
    const bool is_full = journal->segment_rows >= SEGMENT_ROWS + journal->members.count / MEMBERS_PER_ROW;
    pthread_mutex_unlock(&journal->lock);
    if (!is_full && ph_lane_now_ms() < journal->checkpoint_due_ms) {
        return PH_OK;
    }
    checkpoint.segment = ph_lane_segment(&checkpoint.lane, checkpoint.number);
    int result = write_locally(journal, &checkpoint, err);
    if (result == PH_OK) {
        result = replicate(journal, &checkpoint, err);
    }
    if (result == PH_OK) {
        result = delete_earlier(journal, &checkpoint, err);
    }
    ph_array_fini(&checkpoint.ids.all);
    return result;
}

/* ---- Closed lanes ---- */

/* Finds a lane of this datacenter that was closed well before the last replicated checkpoint of every open one. */
static bool find_obsolete(struct ph_lane_journal *journal, struct ph_lane *out_lane)
{
    int64_t replicated_us = INT64_MAX;
    const struct ph_lane *oldest = NULL;
    pthread_mutex_lock(&journal->lock);
    for (size_t i = 0; i < journal->lanes.all.count; i++) {
        const struct ph_lane *lane = &journal->lanes.all.items[i];
        if (!ph_lane_is_local(journal, lane)) {
            continue;
        }
        if (!ph_lane_is_closed(lane)) {
            replicated_us = lane->replicated_us < replicated_us ? lane->replicated_us : replicated_us;
        } else if (oldest == NULL || lane->closed_us < oldest->closed_us) {
            oldest = lane;
        }
    }
    const bool is_found = oldest != NULL && oldest->closed_us < replicated_us - KEEP_CLOSED_US;
    if (is_found) {
        *out_lane = *oldest;
    }
    pthread_mutex_unlock(&journal->lock);
    return is_found;
}

/* Deletes the content of messages whose record was never written. Sets *OUT_HAS_MESSAGES if a late write has completed one. */
static int sweep(struct ph_lane_journal *journal, const struct ph_lane *lane, bool *out_has_messages,
                 struct ph_error *err)
{
    struct ph_lane_ids pending = {0};
    struct ph_lane_ids unwanted = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = ph_lane_log_read(journal->db, lane, true, &pending, &unwanted, err);
    for (size_t at = 0; at < pending.all.count && result == PH_OK; at += PH_LANE_BATCH) {
        struct ph_lane_message messages[PH_LANE_BATCH];
        const size_t count = ph_lane_batch_size(at, pending.all.count);
        ph_arena_reset(&arena);
        if (ph_periodic_is_stopping(journal->maintenance)) {
            result = ph_fail(err, PH_EUNAVAILABLE, "the server is stopping");
            break;
        }
        result = ph_lane_messages_read(journal->db, pending.all.items + at, count, &arena, messages, err);
        for (size_t i = 0; i < count && result == PH_OK; i++) {
            if (!messages[i].exists) {
                ph_array_push(&unwanted.all, messages[i].id);
            }
            *out_has_messages =
                *out_has_messages || (messages[i].exists && ph_uuid_eq(&messages[i].owner, &lane->id));
        }
    }
    if (result == PH_OK) {
        result = ph_lane_messages_delete(journal->db, unwanted.all.items, unwanted.all.count, NULL, err);
    }
    ph_arena_fini(&arena);
    ph_array_fini(&pending.all);
    ph_array_fini(&unwanted.all);
    return result;
}

static int purge(struct ph_lane_journal *journal, const struct ph_lane *lane, struct ph_error *err)
{
    bool has_messages = false;
    PH_TRY(sweep(journal, lane, &has_messages, err));
    if (has_messages) {
        const struct ph_uuid release = ph_uuid_gen_next(journal->options->ids);
        return ph_lane_mark(journal->db, &lane->id, &(struct ph_lane_marks){.released = &release}, err);
    }
    PH_TRY(ph_lane_log_delete(journal->db, &lane->id, PH_LANE_REQUESTS, PH_LANE_REQUESTS, err));
    PH_TRY(ph_lane_log_delete(journal->db, &lane->id, lane->oldest_segment, lane->last_segment, err));
    return ph_lane_write(journal->db, err, PH_STMT_LANE_DELETE, ph_uuid_value(&lane->id));
}

int ph_lane_purge(struct ph_lane_journal *journal, struct ph_error *err)
{
    struct ph_lane lane;
    if (!find_obsolete(journal, &lane)) {
        return PH_OK;
    }
    /* The lane may have been released again, or purged by another server, since the last heartbeat. */
    struct ph_lanes lanes = {0};
    int result = ph_lanes_read(journal->db, &lanes, err);
    const struct ph_lane *current = result == PH_OK ? ph_lanes_find(&lanes, &lane.id) : NULL;
    if (current != NULL && ph_lane_is_closed(current) && current->closed_us == lane.closed_us) {
        result = purge(journal, current, err);
    }
    ph_array_fini(&lanes.all);
    return result;
}
