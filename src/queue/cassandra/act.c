/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hold, release, retry, delete and cancel for a message of another process. A running owner gets a request. Without one, this
 * process changes the record itself and then reads the claims. A takeover writes its claim and then reads the record, so
 * either it sees the change, or this process sees the takeover and repeats the action with the new owner.
 */
#include "base/local.h"
#include "db/statement_ids.h"
#include "net/pool.h"
#include "queue/cassandra/journal-private.h"
#include "queue/record.h"

enum {
    AGAIN = 1, /* a result: find the owner again */
    PATIENCE_MS = 20000,
    POLL_MS_MIN = 2,
    POLL_MS_MAX = 200,
    SILENT_TICKS = 3,
};

struct acting {
    struct ph_lane_journal *journal;
    struct ph_uuid id;
    struct ph_queue_change change;
    uint64_t deadline_ms;
    bool may_be_done; /* an earlier attempt may have taken effect */
    struct ph_lanes lanes;
};

static bool is_removal(enum ph_queue_action action)
{
    return action == PH_QUEUE_DELETE || action == PH_QUEUE_CANCEL;
}

static bool is_claimed(const struct acting *acting, const struct ph_uuid *lane)
{
    for (size_t i = 0; i < acting->lanes.all.count; i++) {
        const struct ph_lane *other = &acting->lanes.all.items[i];
        if (ph_lane_is_claiming(other) && ph_uuid_eq(&other->claim, lane) && !ph_lane_is_given_up(other) &&
            !ph_lane_is_stale(acting->journal, other)) {
            return true;
        }
    }
    return false;
}

static bool has_server(const struct acting *acting, const char *datacenter)
{
    for (size_t i = 0; i < acting->lanes.all.count; i++) {
        const struct ph_lane *lane = &acting->lanes.all.items[i];
        if (strcmp(lane->datacenter, datacenter) == 0 && !ph_lane_is_given_up(lane) &&
            !ph_lane_is_stale(acting->journal, lane)) {
            return true;
        }
    }
    return false;
}

static int fail_remote(const struct ph_lane *lane, struct ph_error *err)
{
    return ph_fail(
        err, PH_EUNAVAILABLE,
        "the message's server %.50s is stopped or unreachable: run this command in datacenter %.30s, or run "
        "`posthouse queue takeover %.30s` if that datacenter is lost",
        lane->host, lane->datacenter, lane->datacenter);
}

/* ---- Without an owner ---- */

static int change_record(const struct acting *acting, const struct ph_lane_message *message,
                         const struct ph_lane *owner, struct ph_error *err)
{
    struct ph_lane_journal *journal = acting->journal;
    struct ph_queue_snapshot snapshot = {0};
    int result = PH_OK;
    if (acting->change.action != PH_QUEUE_DELETE) {
        result = ph_queue_record_decode(message->record, &snapshot, err);
        if (result == PH_OK) {
            result = ph_queue_record_act(&snapshot.message, acting->change,
                                         ph_real_us(journal->options->clock), err);
        }
    }
    if (result == PH_OK && is_removal(acting->change.action)) {
        const struct ph_uuid segment =
            ph_lane_segment(&message->owner, owner == NULL ? 0 : owner->last_segment);
        result = ph_lane_messages_delete(journal->db, &acting->id, 1, owner == NULL ? NULL : &segment, err);
    } else if (result == PH_OK) {
        struct ph_buf record = PH_BUF(PH_QUEUE_RECORD_BYTES_MAX);
        snapshot.version++;
        ph_queue_record_encode(&snapshot, &record);
        result =
            record.has_overflowed
                ? ph_fail(err, PH_ELIMIT, "the message's record is too large")
                : ph_lane_write(journal->db, err, PH_STMT_LANE_MESSAGE_UPDATE, ph_uuid_value(&acting->id),
                                ph_blob(ph_buf_view(&record)), ph_i64((int64_t)snapshot.version));
        ph_buf_fini(&record);
    }
    free(snapshot.message.recipients);
    return result;
}

/* OWNER is NULL if the lane was purged. */
static int act_directly(struct acting *acting, const struct ph_lane_message *message,
                        const struct ph_lane *owner, struct ph_error *err)
{
    const struct ph_lane before = owner == NULL ? (struct ph_lane){0} : *owner;
    int result = change_record(acting, message, owner, err);
    if (result == PH_OK) {
        acting->may_be_done = true;
        result = ph_lanes_read(acting->journal->db, &acting->lanes, err);
    }
    const struct ph_lane *after = ph_lanes_find(&acting->lanes, &message->owner);
    if (result != PH_OK || after == NULL) {
        return result;
    }
    const bool is_untouched = !is_claimed(acting, &after->id) && ph_uuid_eq(&after->closed, &before.closed) &&
                              ph_uuid_eq(&after->fetched, &before.fetched);
    return is_untouched ? PH_OK : AGAIN;
}

/* ---- Through the owner ---- */

/* Checks on an owner that has not answered yet. BEFORE is its row from when the request was posted. */
static int check_owner(struct acting *acting, const struct ph_lane *before, struct ph_error *err)
{
    struct ph_lane_journal *journal = acting->journal;
    PH_TRY(ph_lanes_read(journal->db, &acting->lanes, err));
    const struct ph_lane *lane = ph_lanes_find(&acting->lanes, &before->id);
    if (lane == NULL || ph_lane_is_given_up(lane)) {
        return AGAIN;
    }
    if (lane->heartbeat != before->heartbeat || !ph_lane_is_stale(journal, lane)) {
        return PH_OK;
    }
    if (!ph_lane_is_local(journal, lane)) {
        return fail_remote(lane, err);
    }
    /* The owner's lease has expired. The release keeps it from resuming with an outdated schedule. */
    const struct ph_uuid release = ph_uuid_gen_next(journal->options->ids);
    PH_TRY(ph_lane_mark(journal->db, &lane->id, &(struct ph_lane_marks){.released = &release}, err));
    return AGAIN;
}

/* Waits until REQUEST is answered or has expired, so that it cannot take effect after a failure was reported. */
static void await_expiry(struct ph_lane_journal *journal, struct ph_lane_request *request)
{
    while (!request->is_answered && ph_lane_now_ms() < request->expires_ms) {
        ph_pool_pause(POLL_MS_MAX * UINT64_C(1000));
        (void)!ph_lane_request_poll(journal, request, &(struct ph_error){0});
    }
}

/* Returns PH_OK once REQUEST is answered. */
static int await_answer(struct acting *acting, const struct ph_lane *owner, struct ph_lane_request *request,
                        struct ph_error *err)
{
    struct ph_lane_journal *journal = acting->journal;
    const struct ph_lane before = *owner;
    uint64_t check_ms = ph_lane_now_ms() + (uint64_t)SILENT_TICKS * journal->tick_ms;
    int result = ph_lane_request_post(journal, request, err);
    for (unsigned pause_ms = POLL_MS_MIN; result == PH_OK && !request->is_answered;) {
        ph_pool_pause(pause_ms * UINT64_C(1000));
        pause_ms = pause_ms < POLL_MS_MAX ? pause_ms + pause_ms / 2 : pause_ms;
        result = ph_lane_request_poll(journal, request, err);
        const uint64_t now_ms = ph_lane_now_ms();
        if (result != PH_OK || request->is_answered || now_ms < check_ms) {
            continue;
        }
        check_ms = now_ms + journal->tick_ms;
        result =
            now_ms < acting->deadline_ms
                ? check_owner(acting, &before, err)
                : ph_fail(
                      err, PH_EUNKNOWN_OUTCOME,
                      "the message's server %.80s has not answered; if it is down, repeat the command after "
                      "outbound.takeover_seconds",
                      before.host);
    }
    if (result < PH_OK) {
        await_expiry(journal, request);
    }
    return request->is_answered ? PH_OK : result;
}

static int ask_owner(struct acting *acting, const struct ph_lane *owner, struct ph_error *err)
{
    struct ph_lane_request request = {
        .lane = owner->id, .change = acting->change, .count = 1, .messages = {acting->id}};
    int result = await_answer(acting, owner, &request, err);
    if (result != PH_OK) {
        acting->may_be_done = true;
        return result;
    }
    return request.results[0] == PH_ENOTFOUND ? AGAIN
                                              : ph_fail(err, request.results[0], "%s", request.reason.text);
}

/* ---- Choosing ---- */

static bool is_own_lane(struct ph_lane_journal *journal, const struct ph_uuid *lane)
{
    struct ph_uuid own;
    return ph_lane_is_owned(journal, &own) && ph_uuid_eq(&own, lane);
}

static int route(struct acting *acting, const struct ph_lane_message *message, struct ph_error *err)
{
    struct ph_lane_journal *journal = acting->journal;
    const bool is_own = is_own_lane(journal, &message->owner);
    if (is_own && !journal->options->is_brief) {
        int result = ph_lane_act_here(journal, &acting->id, acting->change, err);
        return result == PH_ENOTFOUND ? AGAIN : result;
    }
    const struct ph_lane *owner = ph_lanes_find(&acting->lanes, &message->owner);
    /* A brief process answers no requests, and does not keep the messages that it has added in memory. */
    if (owner != NULL && !ph_lane_is_given_up(owner) && !is_own) {
        return ask_owner(acting, owner, err);
    }
    if (owner != NULL && !ph_lane_is_local(journal, owner) &&
        strcmp(owner->assigned_to, journal->options->datacenter) != 0) {
        return has_server(acting, owner->datacenter) ? AGAIN : fail_remote(owner, err);
    }
    return is_claimed(acting, &message->owner) ? AGAIN : act_directly(acting, message, owner, err);
}

static int report_gone(const struct acting *acting, struct ph_error *err)
{
    if (!acting->may_be_done || !is_removal(acting->change.action)) {
        return ph_fail(err, PH_ENOTFOUND, "no such message in the queue");
    }
    return acting->change.action == PH_QUEUE_DELETE
               ? PH_OK
               : ph_fail(err, PH_EUNKNOWN_OUTCOME,
                         "the message left the queue during a takeover and may have been sent");
}

static int check_record(const struct ph_lane_message *message, struct ph_error *err)
{
    struct ph_queue_snapshot snapshot;
    int result = ph_queue_record_decode(message->record, &snapshot, err);
    free(result == PH_OK ? snapshot.message.recipients : NULL);
    return result;
}

/* Reads the lanes first: a takeover that has begun by the time the message is read then shows in a later read. */
static int attempt(struct acting *acting, struct ph_error *err)
{
    struct ph_db *db = acting->journal->db;
    struct ph_lane_message message;
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_lanes_read(db, &acting->lanes, err));
    PH_TRY(ph_lane_messages_read(db, &acting->id, 1, &arena, &message, err));
    if (!message.exists) {
        PH_TRY(report_gone(acting, err));
    } else {
        PH_TRY(acting->change.action == PH_QUEUE_DELETE ? PH_OK : check_record(&message, err));
        if (ph_lanes_find(&acting->lanes, &message.owner) == NULL) {
            PH_TRY(ph_lanes_read(db, &acting->lanes, err)); /* the owner may be a new lane */
        }
        PH_TRY(route(acting, &message, err));
    }
    return PH_OK;
}

int ph_lane_act(struct ph_journal *base, const struct ph_uuid *id, struct ph_queue_change change,
                struct ph_error *err)
{
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    struct acting acting = {journal, *id, change, ph_lane_now_ms() + PATIENCE_MS};
    struct ph_error reason = {0};
    int result = ph_uuid_is_time(id) ? attempt(&acting, &reason) : report_gone(&acting, &reason);
    while (result == AGAIN && ph_lane_now_ms() < acting.deadline_ms) {
        ph_pool_pause(POLL_MS_MAX * UINT64_C(1000));
        result = attempt(&acting, &reason);
    }
    ph_array_fini(&acting.lanes.all);
    if (result == AGAIN) {
        return ph_fail(err, PH_EBUSY, "the message is moving to another server; try again");
    }
    return result == PH_OK ? PH_OK : ph_fail(err, result, "%s", reason.text);
}

/* ---- Many messages ---- */

/* Sends one request for all MESSAGES from FIRST on that have the same running owner, and sets their RESULTS. Whatever
 * the owner refuses stays AGAIN, so that a single request finds the reason. */
static void ask_for_group(struct acting *acting, struct ph_lane_message *messages, size_t first, size_t count,
                          int *results, struct ph_error *err)
{
    struct ph_lane_request request = {.lane = messages[first].owner, .change = acting->change};
    size_t places[PH_LANE_BATCH];
    for (size_t i = first; i < count && request.count < PH_LANE_BATCH; i++) {
        if (messages[i].exists && ph_uuid_eq(&messages[i].owner, &request.lane)) {
            messages[i].exists = false; /* it is in no further group */
            places[request.count] = i;
            request.messages[request.count++] = messages[i].id;
        }
    }
    const struct ph_lane *owner = ph_lanes_find(&acting->lanes, &request.lane);
    if (owner == NULL || ph_lane_is_given_up(owner) || request.count < 2 ||
        (acting->journal->options->is_brief && is_own_lane(acting->journal, &request.lane))) {
        return;
    }
    acting->deadline_ms = ph_lane_now_ms() + PATIENCE_MS;
    const int result = await_answer(acting, owner, &request, err);
    for (size_t i = 0; i < request.count; i++) {
        results[places[i]] = result != PH_OK ? result : request.results[i] == PH_OK ? PH_OK : AGAIN;
    }
}

static void ask_owners(struct acting *acting, const struct ph_uuid *ids, size_t count, int *results,
                       struct ph_error *err)
{
    struct ph_lane_message messages[PH_LANE_BATCH];
    struct ph_error ignored = {0}; /* the single requests report it */
    PH_LOCAL_ARENA(arena);
    if (ph_lanes_read(acting->journal->db, &acting->lanes, &ignored) == PH_OK &&
        ph_lane_messages_read(acting->journal->db, ids, count, &arena, messages, &ignored) == PH_OK) {
        for (size_t i = 0; i < count; i++) {
            if (messages[i].exists) {
                ask_for_group(acting, messages, i, count, results, err);
            }
        }
    }
}

void ph_lane_act_each(struct ph_journal *base, const struct ph_uuid *ids, size_t count,
                      struct ph_queue_change change, int *out_results, struct ph_error *err)
{
    struct acting acting = {.journal = (struct ph_lane_journal *)base, .change = change};
    for (size_t i = 0; i < count; i++) {
        out_results[i] = AGAIN;
    }
    for (size_t at = 0; count > 1 && at < count; at += PH_LANE_BATCH) {
        ask_owners(&acting, ids + at, ph_lane_batch_size(at, count), out_results + at, err);
    }
    ph_array_fini(&acting.lanes.all);
    for (size_t i = 0; i < count; i++) {
        if (out_results[i] == AGAIN) {
            out_results[i] = ph_lane_act(base, &ids[i], change, err);
        }
    }
}
