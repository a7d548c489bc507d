/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes over a lane. The server writes a claim and then reads all lanes. It proceeds only if the lane is still due and no
 * other live server of its datacenter has a claim, so a datacenter runs one takeover at a time.
 *
 * Each message is listed in the new lane's log before its `owner` changes, and the old lane is closed last. A takeover can
 * therefore stop at any point and be repeated by any server.
 *
 * A server with sending off takes over only lanes that have nothing but quarantined mail, because it would not send the rest.
 */
#include "base/local.h"
#include "db/statement_ids.h"
#include "queue/cassandra/journal-private.h"
#include "queue/record.h"

enum { DECLINED = 1 }; /* a result: the lane is left to other servers */

struct takeover {
    struct ph_lane_journal *journal;
    struct ph_uuid own;
    struct ph_lanes lanes; /* read after the claim */
    const struct ph_lane *target;
    int64_t claimed_us; /* by Cassandra's clock */
    uint64_t adopted;
};

/* ---- Choosing; the caller holds the lock ---- */

static bool is_due(const struct ph_lane_journal *journal, const struct ph_lane *lane)
{
    if (!ph_lane_is_local(journal, lane)) {
        return ph_lane_awaits(lane, journal->options->datacenter);
    }
    return !ph_uuid_eq(&lane->id, &journal->lane) && !ph_lane_is_closed(lane) &&
           (ph_lane_uuid_is_set(&lane->released) || ph_lane_is_silent(journal, lane));
}

static bool has_rival(const struct ph_lane_journal *journal, const struct ph_lanes *lanes)
{
    for (size_t i = 0; i < lanes->all.count; i++) {
        const struct ph_lane *lane = &lanes->all.items[i];
        if (ph_lane_is_claiming(lane) && ph_lane_is_local(journal, lane) &&
            !ph_uuid_eq(&lane->id, &journal->lane) && !ph_lane_is_closed(lane) && !is_due(journal, lane)) {
            return true;
        }
    }
    return false;
}

static bool is_declined(const struct ph_lane_journal *journal, const struct ph_lane *lane)
{
    for (size_t i = 0; i < journal->declined.all.count; i++) {
        if (ph_uuid_eq(&journal->declined.all.items[i], &lane->id)) {
            return true;
        }
    }
    return false;
}

/* Prefers an open lane: a closed one of another datacenter only fills the gaps in its successor's log. */
static const struct ph_lane *find_due(const struct ph_lane_journal *journal, const struct ph_lanes *lanes)
{
    const struct ph_lane *found = NULL;
    for (size_t i = 0; i < lanes->all.count; i++) {
        const struct ph_lane *lane = &lanes->all.items[i];
        if (is_due(journal, lane) && !is_declined(journal, lane) &&
            (found == NULL || (ph_lane_is_closed(found) && !ph_lane_is_closed(lane)))) {
            found = lane;
        }
    }
    return found;
}

/* ---- Adopting ---- */

/* Reports whether a message belongs to a third lane, whose server sends it or whose takeover will find it. */
static bool is_owned_elsewhere(const struct takeover *takeover, const struct ph_lane_message *message)
{
    if (ph_uuid_eq(&message->owner, &takeover->target->id) || ph_uuid_eq(&message->owner, &takeover->own)) {
        return false;
    }
    const struct ph_lane *owner = ph_lanes_find(&takeover->lanes, &message->owner);
    return owner != NULL && !ph_lane_is_closed(owner) &&
           (ph_lane_is_local(takeover->journal, owner) || !ph_lane_uuid_is_set(&owner->assignment));
}

static int move_messages(const struct takeover *takeover, const struct ph_lane_message *messages,
                         size_t count, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_lane_journal *journal = takeover->journal;
    struct ph_uuid ids[PH_LANE_BATCH];
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    pthread_mutex_lock(&journal->lock);
    for (size_t i = 0; i < count; i++) {
        const struct ph_lane_message *message = &messages[i];
        /* The time of the claim, so that a paused server's late write loses to that of the next takeover. */
        const int64_t time_us =
            takeover->claimed_us > message->owner_us ? takeover->claimed_us : message->owner_us + 1;
        ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_LANE_MESSAGE_SET_OWNER, ph_uuid_value(&message->id),
                    ph_uuid_value(&takeover->own), ph_i64(time_us));
        ids[i] = ph_lane_member_add(journal, &message->id)->id;
    }
    const struct ph_uuid segment = journal->segment_key;
    pthread_mutex_unlock(&journal->lock);
    int result = ph_lane_log_write(journal->db, &segment, ids, count, false, err);
    return result == PH_OK ? ph_db_apply(journal->db, &plan, err) : result;
}

static int adopt_batch(struct takeover *takeover, const struct ph_uuid *ids, size_t count,
                       struct ph_error *err)
{
    struct ph_lane_journal *journal = takeover->journal;
    if (!ph_lane_has_lease(journal)) {
        return ph_fail(err, PH_EUNAVAILABLE, "the lease on this server's lane has expired");
    }
    struct ph_lane_message messages[PH_LANE_BATCH];
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_lane_messages_read(journal->db, ids, count, &arena, messages, err));
    size_t wanted = 0;
    for (size_t i = 0; i < count; i++) {
        if (messages[i].exists && !is_owned_elsewhere(takeover, &messages[i])) {
            messages[wanted++] = messages[i];
        }
    }
    if (wanted > 0) {
        PH_TRY(move_messages(takeover, messages, wanted, &arena, err));
    }
    for (size_t i = 0; i < wanted; i++) {
        /* A damaged record stays in the lane until an administrator deletes it. The queue logs it. */
        const struct ph_journal_entry entry = {.id = messages[i].id, .record = messages[i].record};
        takeover->adopted += ph_queue_adopt(journal->queue, &entry, &(struct ph_error){0}) == PH_OK ? 1 : 0;
    }
    return PH_OK;
}

/* A failed batch is repeated while the lane is this server's: some of its messages may have moved already, and no other
 * server would take those. */
static int adopt_all(struct takeover *takeover, const struct ph_lane_ids *pending, struct ph_error *err)
{
    struct ph_lane_journal *journal = takeover->journal;
    unsigned pause_ms = 0;
    for (size_t at = 0; at < pending->all.count;) {
        if (!ph_periodic_pause(journal->maintenance, ph_after_ms(pause_ms)) ||
            !ph_lane_is_owned(journal, NULL)) {
            return ph_fail(err, PH_EUNAVAILABLE, "the takeover was interrupted; the next one completes it");
        }
        if (adopt_batch(takeover, pending->all.items + at, ph_lane_batch_size(at, pending->all.count), err) ==
            PH_OK) {
            at += PH_LANE_BATCH;
            pause_ms = 0;
        } else {
            ph_lane_complain(journal, "takeover", err);
            pause_ms = journal->tick_ms;
        }
    }
    return PH_OK;
}

static bool needs_sending(const struct ph_lane_message *message)
{
    struct ph_queue_snapshot snapshot;
    if (ph_queue_record_decode(message->record, &snapshot, &(struct ph_error){0}) != PH_OK) {
        return true;
    }
    free(snapshot.message.recipients);
    return snapshot.message.hold != PH_HOLD_QUARANTINE || (snapshot.message.marks & PH_QUEUE_UNEXPANDED) == 0;
}

/* Returns DECLINED if one of the PENDING messages needs a server that sends. */
static int check_is_quarantine(struct ph_lane_journal *journal, const struct ph_lane_ids *pending,
                               struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    for (size_t at = 0; at < pending->all.count; at += PH_LANE_BATCH) {
        struct ph_lane_message messages[PH_LANE_BATCH];
        const size_t count = ph_lane_batch_size(at, pending->all.count);
        ph_arena_reset(&arena);
        PH_TRY(ph_lane_messages_read(journal->db, pending->all.items + at, count, &arena, messages, err));
        for (size_t i = 0; i < count; i++) {
            PH_TRY(messages[i].exists && needs_sending(&messages[i]) ? DECLINED : PH_OK);
        }
    }
    return PH_OK;
}

static void log_takeover(const struct takeover *takeover, uint64_t begun_ms)
{
    char lane[PH_UUID_TEXT_LEN + 1];
    struct ph_log_line line;
    ph_uuid_format(&takeover->target->id, lane);
    ph_log_begin(&line, takeover->journal->options->log, PH_LOG_INFO, "queue-takeover");
    ph_log_str(&line, "lane", lane);
    ph_log_str(&line, "server", takeover->target->host);
    ph_log_str(&line, "datacenter", takeover->target->datacenter);
    ph_log_u64(&line, "messages", takeover->adopted);
    ph_log_u64(&line, "ms", ph_lane_now_ms() - begun_ms);
    ph_log_end(&line);
}

static int empty_lane(struct takeover *takeover, struct ph_error *err)
{
    struct ph_lane_journal *journal = takeover->journal;
    const struct ph_lane *target = takeover->target;
    const bool is_local = ph_lane_is_local(journal, target);
    const uint64_t begun_ms = ph_lane_now_ms();
    struct ph_lane_ids pending = {0};
    struct ph_lane_ids done = {0};
    int result = ph_lane_log_read(journal->db, target, is_local, &pending, &done, err);
    if (result == PH_OK && !journal->options->is_sending) {
        result = check_is_quarantine(journal, &pending, err);
    }
    if (result == PH_OK) {
        result = adopt_all(takeover, &pending, err);
    }
    /* A crash may have come between a message's mark and its deletion. Deleting again reads no tombstone. */
    if (result == PH_OK) {
        result = ph_lane_messages_delete(journal->db, done.all.items, done.all.count, NULL, err);
    }
    /* Only the lane's own datacenter closes it, because only that one is sure to have its whole log. */
    if (result == PH_OK) {
        const struct ph_lane_marks marks = {.closed = is_local ? ph_lane_closing(target) : NULL,
                                            .fetched = is_local ? NULL : &target->assignment};
        result = ph_lane_mark(journal->db, &target->id, &marks, err);
    }
    if (result == PH_OK) {
        log_takeover(takeover, begun_ms);
    } else if (result == DECLINED) {
        ph_array_push(&journal->declined.all, target->id);
        result = PH_OK;
    }
    ph_array_fini(&pending.all);
    ph_array_fini(&done.all);
    return result;
}

/* ---- Claiming ---- */

/* Sets takeover->target if the claim on LANE holds. */
static int claim(struct takeover *takeover, const struct ph_uuid *lane, struct ph_error *err)
{
    struct ph_lane_journal *journal = takeover->journal;
    int result = ph_lane_mark(journal->db, &takeover->own, &(struct ph_lane_marks){.claim = lane}, err);
    if (result == PH_OK) {
        result = ph_lane_verify(journal, &takeover->lanes, err);
    }
    if (result != PH_OK) {
        return result;
    }
    const struct ph_lane *target = ph_lanes_find(&takeover->lanes, lane);
    takeover->claimed_us = ph_lanes_find(&takeover->lanes, &takeover->own)->heartbeat_us;
    pthread_mutex_lock(&journal->lock);
    if (target != NULL && is_due(journal, target) && !has_rival(journal, &takeover->lanes)) {
        takeover->target = target;
    }
    pthread_mutex_unlock(&journal->lock);
    return PH_OK;
}

static int withdraw(struct ph_lane_journal *journal, const struct ph_uuid *own, struct ph_error *err)
{
    pthread_mutex_lock(&journal->lock);
    journal->is_claiming = false;
    pthread_mutex_unlock(&journal->lock);
    int result = ph_lane_mark(journal->db, own, &(struct ph_lane_marks){.claim = own}, err);
    journal->must_withdraw = result != PH_OK;
    return result;
}

/* Checks the heartbeat's copy of the lanes first, so that an idle server sends no statement for this. */
static int choose(struct takeover *takeover, struct ph_uuid *out_lane, struct ph_error *err)
{
    struct ph_lane_journal *journal = takeover->journal;
    pthread_mutex_lock(&journal->lock);
    const bool may_be_due = find_due(journal, &journal->lanes) != NULL;
    pthread_mutex_unlock(&journal->lock);
    int result = may_be_due ? ph_lane_verify(journal, &takeover->lanes, err) : PH_OK;
    if (may_be_due && result == PH_OK) {
        pthread_mutex_lock(&journal->lock);
        const struct ph_lane *due = find_due(journal, &takeover->lanes);
        if (due != NULL && !has_rival(journal, &takeover->lanes)) {
            *out_lane = due->id;
            journal->is_claiming = true;
        }
        pthread_mutex_unlock(&journal->lock);
    }
    return result;
}

int ph_lane_take_over(struct ph_lane_journal *journal, unsigned *out_pause_ms, struct ph_error *err)
{
    struct takeover takeover = {.journal = journal};
    struct ph_uuid lane = {0};
    (void)ph_lane_is_owned(journal, &takeover.own);
    int result = journal->must_withdraw ? withdraw(journal, &takeover.own, err) : PH_OK;
    if (result == PH_OK) {
        result = choose(&takeover, &lane, err);
    }
    if (ph_lane_uuid_is_set(&lane)) {
        result = claim(&takeover, &lane, err);
        if (takeover.target != NULL) {
            result = empty_lane(&takeover, err);
        }
        const int withdrawn = withdraw(journal, &takeover.own, result == PH_OK ? err : &(struct ph_error){0});
        result = result == PH_OK ? withdrawn : result;
        if (result == PH_OK) {
            /* Rivals that have both withdrawn try again at different times. */
            unsigned random = 0;
            ph_rand_fill(&ph_rand_system, &random, sizeof random);
            *out_pause_ms = takeover.target != NULL ? 0 : random % journal->tick_ms;
        }
    }
    ph_array_fini(&takeover.lanes.all);
    return result;
}
