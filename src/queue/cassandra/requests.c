/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests to the server that owns a message. They are rows in one partition per lane, which is deleted only with the lane.
 * The server reads on from the last row that it has answered. A requester whose clock is slow may write below that row; it
 * then sees a later row answered before its own, and writes its request again with a higher id.
 *
 * A request has a TTL, so a server that was frozen or cut off does not act on it after the requester has given up.
 */
#include "base/local.h"
#include "db/statement_ids.h"
#include "queue/cassandra/journal-private.h"

enum {
    BUSY_POLL_MS = 5, /* a command usually acts on many messages in a row */
    BUSY_FOR_MS = 500,
    REQUEST_SECONDS = 15, /* the TTL of PH_STMT_LANE_REQUEST_PUT */
};

/* `messages` has the ids, or one id and its pattern, or the ids and 8 bytes of an epoch, little-endian.
 * `results` has a byte for each message: its negated error class. */
enum { COLUMN_ID, COLUMN_MESSAGES, COLUMN_ACTION, COLUMN_RESULTS, COLUMN_REASON };

static int list_after(struct ph_db *db, const struct ph_uuid *lane, const struct ph_uuid *after,
                      struct ph_rows **out_rows, struct ph_error *err)
{
    const struct ph_uuid partition = ph_lane_segment(lane, PH_LANE_REQUESTS);
    return ph_db_query(db, out_rows, err, PH_STMT_LANE_REQUEST_LIST, ph_uuid_value(&partition),
                       ph_uuid_value(after));
}

/* ---- The requester ---- */

int ph_lane_request_post(struct ph_lane_journal *journal, struct ph_lane_request *request,
                         struct ph_error *err)
{
    const struct ph_uuid partition = ph_lane_segment(&request->lane, PH_LANE_REQUESTS);
    struct ph_uuid_gen ids; /* its own, because advancing the shared one would shift the ids of messages */
    ph_uuid_gen_init(&ids, &ph_clock_system, &ph_rand_system);
    if (ph_lane_uuid_is_set(&request->id)) {
        ph_uuid_gen_advance(&ids, &request->id);
    }
    request->id = ph_uuid_gen_next(&ids);
    ph_uuid_gen_fini(&ids);
    PH_LOCAL_BUF(messages, SIZE_MAX);
    ph_buf_bytes(&messages, ph_bytes_of(request->messages, request->count * sizeof request->messages[0]));
    ph_buf_bytes(&messages, request->change.pattern);
    for (unsigned i = 0; request->change.epoch != 0 && i < sizeof request->change.epoch; i++) {
        ph_buf_byte(&messages, (uint8_t)(request->change.epoch >> (8 * i)));
    }
    const int result = ph_lane_write(journal->db, err, PH_STMT_LANE_REQUEST_PUT, ph_uuid_value(&partition),
                                     ph_uuid_value(&request->id), ph_blob(ph_buf_view(&messages)),
                                     ph_i64(request->change.action));
    if (result == PH_OK || result == PH_EUNKNOWN_OUTCOME) {
        /* The extra second allows for the clocks of Cassandra's nodes. */
        request->expires_ms = ph_lane_now_ms() + ((REQUEST_SECONDS + 1) * UINT64_C(1000));
    }
    return result;
}

static void take_answer(const struct ph_rows *rows, struct ph_bytes results, struct ph_lane_request *request)
{
    struct ph_bytes reason = PH_BYTES("");
    (void)ph_row_bytes(rows, COLUMN_REASON, &reason);
    snprintf(request->reason.text, sizeof request->reason.text, "%.*s", (int)reason.len,
             (const char *)reason.ptr);
    for (size_t i = 0; i < request->count; i++) {
        request->results[i] = i < results.len ? -(int)results.ptr[i] : PH_ECORRUPT;
    }
    request->is_answered = true;
}

int ph_lane_request_poll(struct ph_lane_journal *journal, struct ph_lane_request *request,
                         struct ph_error *err)
{
    const struct ph_uuid before = ph_uuid_bound(ph_uuid_ticks(&request->id) - 1, true);
    struct ph_rows *rows = NULL;
    int result = list_after(journal->db, &request->lane, &before, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_uuid later = {0};
    while (!request->is_answered && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_uuid id;
        struct ph_bytes results;
        if (!ph_row_uuid(rows, COLUMN_ID, &id) || !ph_row_bytes(rows, COLUMN_RESULTS, &results)) {
            continue;
        }
        later = id;
        if (ph_uuid_eq(&id, &request->id)) {
            take_answer(rows, results, request);
        }
    }
    ph_rows_end(&rows);
    if (result < 0 || request->is_answered || !ph_lane_uuid_is_set(&later)) {
        return result < 0 ? result : PH_OK;
    }
    request->id = later;
    return ph_lane_request_post(journal, request, err);
}

/* ---- The owner ---- */

int ph_lane_act_here(struct ph_lane_journal *journal, const struct ph_uuid *id, struct ph_queue_change change,
                     struct ph_error *err)
{
    int result = ph_queue_act_owned(journal->queue, id, change, err);
    if (result != PH_ENOTFOUND || change.action != PH_QUEUE_DELETE) {
        return result;
    }
    /* A message with a damaged record is in the lane, but not in the schedule. */
    pthread_mutex_lock(&journal->lock);
    const bool is_member = ph_lane_member_find(journal, id) != NULL;
    if (is_member) {
        ph_array_push(&journal->garbage.all, *id);
    }
    pthread_mutex_unlock(&journal->lock);
    return is_member ? ph_lane_messages_delete(journal->db, id, 1, NULL, err) : result;
}

/* Returns false for a row that is not a valid request. */
static bool read_request(const struct ph_rows *rows, struct ph_lane_request *request)
{
    struct ph_bytes messages;
    int64_t action;
    if (!ph_row_bytes(rows, COLUMN_MESSAGES, &messages) || !ph_row_i64(rows, COLUMN_ACTION, &action) ||
        messages.len < sizeof request->messages[0] || action < 0 || action >= PH_QUEUE_ACTION_COUNT) {
        return false;
    }
    const size_t len = action == PH_QUEUE_DELETE_RECIPIENTS
                           ? sizeof request->messages[0]
                           : messages.len - messages.len % sizeof request->messages[0];
    if (len > sizeof request->messages) {
        return false;
    }
    memcpy(request->messages, messages.ptr, len);
    request->count = len / sizeof request->messages[0];
    request->change = (struct ph_queue_change){(enum ph_queue_action)action, ph_bytes_from(messages, len)};
    if (action == PH_QUEUE_RELEASE && messages.len - len == sizeof request->change.epoch) {
        request->change.pattern = PH_BYTES("");
        for (unsigned i = 0; i < sizeof request->change.epoch; i++) {
            request->change.epoch |= (uint64_t)messages.ptr[len + i] << (8 * i);
        }
    }
    return true;
}

static int answer(struct ph_lane_journal *journal, const struct ph_rows *rows, struct ph_error *err)
{
    struct ph_lane_request request = {0};
    (void)ph_row_uuid(rows, COLUMN_ID, &request.id);
    if (!read_request(rows, &request)) {
        (void)ph_fail(&request.reason, PH_ECORRUPT, "the message's server does not understand the request");
    } else if (request.count == 1) {
        request.results[0] = ph_lane_act_here(journal, &request.messages[0], request.change, &request.reason);
    } else {
        ph_queue_act_each_owned(journal->queue, request.messages, request.count, request.change,
                                request.results, &request.reason);
    }
    journal->last_request = request.id;
    journal->last_request_ms = ph_lane_now_ms();
    uint8_t results[PH_LANE_BATCH] = {0};
    for (size_t i = 0; i < request.count; i++) {
        results[i] = (uint8_t)-request.results[i];
    }
    const struct ph_uuid partition = ph_lane_segment(&journal->request_lane, PH_LANE_REQUESTS);
    return ph_lane_write(journal->db, err, PH_STMT_LANE_REQUEST_ANSWER, ph_uuid_value(&partition),
                         ph_uuid_value(&request.id), ph_blob(ph_bytes_of(results, request.count)),
                         ph_text_str(request.reason.text));
}

static int answer_all(struct ph_lane_journal *journal, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = list_after(journal->db, &journal->request_lane, &journal->last_request, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    while (result == PH_OK && (result = ph_rows_next(rows, err)) == 1) {
        result = answer(journal, rows, err);
    }
    ph_rows_end(&rows);
    return result;
}

int ph_lane_requests_step(void *ctx, struct ph_error *err)
{
    struct ph_lane_journal *journal = ctx;
    struct ph_uuid lane;
    if (!ph_lane_is_owned(journal, &lane) || !ph_lane_has_lease(journal)) {
        return PH_PERIODIC_IDLE;
    }
    if (!ph_uuid_eq(&lane, &journal->request_lane)) {
        journal->request_lane = lane;
        journal->last_request = ph_uuid_bound(0, false);
    }
    const int result = answer_all(journal, err);
    if (result != PH_OK) {
        ph_lane_complain(journal, "request", err);
    } else if (ph_lane_now_ms() < journal->last_request_ms + BUSY_FOR_MS) {
        ph_periodic_set_next(journal->requests, ph_after_ms(BUSY_POLL_MS));
    }
    return result;
}
