/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests to the server that owns a message. They are rows in one partition per lane, which is deleted only with the lane.
 * The server reads on from the last row that it has answered. A requester whose clock is slow may write below that row; it
 * then sees a later row answered before its own, and writes its request again with a higher id.
 */
#include "queue/cassandra/journal-private.h"

enum {
    BUSY_POLL_MS = 5, /* a command usually acts on many messages in a row */
    BUSY_FOR_MS = 500,
    REQUESTS_PER_STEP = 64,
};

enum { COLUMN_ID, COLUMN_MESSAGE, COLUMN_ACTION, COLUMN_RESULT, COLUMN_REASON };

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
    return ph_lane_write(journal->db, err, PH_STMT_LANE_REQUEST_PUT, ph_uuid_value(&partition),
                         ph_uuid_value(&request->id), ph_uuid_value(&request->message),
                         ph_i64(request->action));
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
        int64_t code;
        struct ph_bytes reason = PH_BYTES("");
        if (!ph_row_uuid(rows, COLUMN_ID, &id) || !ph_row_i64(rows, COLUMN_RESULT, &code)) {
            continue;
        }
        later = id;
        if (ph_uuid_eq(&id, &request->id)) {
            (void)ph_row_bytes(rows, COLUMN_REASON, &reason);
            (void)ph_fail(&request->answer, (int)code, "%.*s", (int)reason.len, (const char *)reason.ptr);
            request->is_answered = true;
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

int ph_lane_act_here(struct ph_lane_journal *journal, const struct ph_uuid *id, enum ph_queue_action action,
                     struct ph_error *err)
{
    int result = ph_queue_act_owned(journal->queue, id, action, err);
    if (result != PH_ENOTFOUND || action != PH_QUEUE_DELETE) {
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

static int read_requests(struct ph_lane_journal *journal, struct ph_lane_request *requests, size_t *out_count,
                         struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = list_after(journal->db, &journal->request_lane, &journal->last_request, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    while (*out_count < REQUESTS_PER_STEP && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_lane_request *request = &requests[*out_count];
        int64_t action;
        if (ph_row_uuid(rows, COLUMN_ID, &request->id) &&
            ph_row_uuid(rows, COLUMN_MESSAGE, &request->message) &&
            ph_row_i64(rows, COLUMN_ACTION, &action)) {
            request->action = (enum ph_queue_action)action;
            *out_count += 1;
        }
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

static int answer(struct ph_lane_journal *journal, const struct ph_lane_request *request,
                  struct ph_error *err)
{
    const struct ph_uuid partition = ph_lane_segment(&journal->request_lane, PH_LANE_REQUESTS);
    struct ph_error reason = {0};
    const int code = (unsigned)request->action <= PH_QUEUE_CANCEL
                         ? ph_lane_act_here(journal, &request->message, request->action, &reason)
                         : ph_fail(&reason, PH_EINVALID, "the message's server does not know this action");
    journal->last_request = request->id;
    journal->last_request_ms = ph_lane_now_ms();
    return ph_lane_write(journal->db, err, PH_STMT_LANE_REQUEST_ANSWER, ph_uuid_value(&partition),
                         ph_uuid_value(&request->id), ph_i64(code),
                         ph_text_str(code == PH_OK ? "" : reason.text));
}

unsigned ph_lane_requests_step(struct ph_lane_journal *journal)
{
    struct ph_uuid lane;
    if (!ph_lane_is_owned(journal, &lane) || !ph_lane_has_lease(journal)) {
        return journal->tick_ms;
    }
    if (!ph_uuid_eq(&lane, &journal->request_lane)) {
        journal->request_lane = lane;
        journal->last_request = ph_uuid_bound(0, false);
    }
    struct ph_lane_request requests[REQUESTS_PER_STEP];
    struct ph_error err = {0};
    size_t count = 0;
    int result = read_requests(journal, requests, &count, &err);
    for (size_t i = 0; i < count && result == PH_OK; i++) {
        result = answer(journal, &requests[i], &err);
    }
    if (result != PH_OK) {
        ph_lane_complain(journal, "request", &err);
        return journal->tick_ms;
    }
    return ph_lane_now_ms() < journal->last_request_ms + BUSY_FOR_MS ? BUSY_POLL_MS : journal->tick_ms;
}
