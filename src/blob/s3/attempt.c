/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One attempt at a group of requests. A request that transfers nothing for a third of the timeout gets a hedge: a copy on a
 * new connection. The first conclusive response wins. The original is not cancelled, so a service that is merely slow still
 * has the whole timeout.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "blob/s3/client-private.h"

enum { STALL_DIVISOR = 3, POLL_MS = 1000 };

struct hedge {
    struct ph_s3_request request;
    struct ph_s3_get get;
    struct ph_buf content;
};

struct race {
    struct ph_s3_request *request;
    struct hedge *hedge; /* NULL: none was started */
    CURL *spare;
    uint64_t transferred; /* when it was last compared */
    uint64_t progress_ms;
};

static void start(struct ph_s3_client *client, CURLM *multi, struct ph_s3_request *request, CURL *easy,
                  uint64_t left_ms)
{
    request->is_running =
        ph_s3_request_begin(client, request, easy, left_ms) && curl_multi_add_handle(multi, easy) == CURLM_OK;
    if (!request->is_running) {
        ph_s3_request_end(request);
    }
}

static void stop(CURLM *multi, struct ph_s3_request *request)
{
    if (request->is_running) {
        request->is_running = false;
        (void)curl_multi_remove_handle(multi, request->easy);
        ph_s3_request_end(request);
    }
}

static void start_hedge(struct ph_s3_client *client, CURLM *multi, struct race *race, uint64_t left_ms)
{
    struct hedge *hedge = ph_zalloc(sizeof *hedge);
    hedge->request = *race->request;
    hedge->request.headers = NULL;
    hedge->request.needs_new_connection = true;
    if (race->request->get != NULL) {
        hedge->get = *race->request->get;
        hedge->content = PH_BUF(hedge->get.max);
        hedge->get.out = &hedge->content;
        hedge->request.get = &hedge->get;
        hedge->request.before = 0;
    }
    race->hedge = hedge;
    start(client, multi, &hedge->request, race->spare, left_ms);
}

static bool is_conclusive(const struct ph_s3_request *request)
{
    return !request->is_running && !request->is_passing;
}

static bool is_over(const struct race *race)
{
    const struct ph_s3_request *copy = race->hedge == NULL ? race->request : &race->hedge->request;
    return is_conclusive(race->request) || is_conclusive(copy) ||
           (!race->request->is_running && !copy->is_running);
}

/* Starts the hedge when it is due. Returns the time until the race needs another look. */
static uint64_t watch(struct ph_s3_client *client, CURLM *multi, struct race *race, uint64_t until_ms)
{
    if (race->hedge != NULL) {
        return POLL_MS;
    }
    uint64_t now = ph_mono_ms(&ph_clock_system);
    uint64_t stall_ms = client->timeout_ms / STALL_DIVISOR;
    if (race->request->transferred != race->transferred) {
        race->transferred = race->request->transferred;
        race->progress_ms = now;
    }
    if (now - race->progress_ms < stall_ms) {
        return race->progress_ms + stall_ms - now;
    }
    if (now >= until_ms) {
        return POLL_MS;
    }
    start_hedge(client, multi, race, until_ms - now);
    return 0;
}

static void adopt(struct ph_s3_request *request, const struct hedge *hedge)
{
    request->result = hedge->request.result;
    request->error = hedge->request.error;
    request->is_passing = false;
    request->is_unconfirmed = hedge->request.is_unconfirmed;
    request->key_version = hedge->request.key_version;
    memcpy(request->error_text, hedge->request.error_text, sizeof request->error_text);
    if (request->get != NULL) {
        request->get->out->len = request->before;
        ph_buf_append(request->get->out, hedge->content.ptr, hedge->content.len);
        request->get->size = hedge->get.size;
    }
}

static void finish(CURLM *multi, struct race *race)
{
    struct hedge *hedge = race->hedge;
    bool has_hedge_won = hedge != NULL && is_conclusive(&hedge->request) && !is_conclusive(race->request);
    stop(multi, race->request);
    if (hedge != NULL) {
        stop(multi, &hedge->request);
        if (has_hedge_won) {
            adopt(race->request, hedge);
        }
        ph_buf_fini(&hedge->content);
        free(hedge);
    }
}

static void collect(CURLM *multi)
{
    int left;
    for (CURLMsg *message; (message = curl_multi_info_read(multi, &left)) != NULL;) {
        char *private = NULL;
        (void)curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &private);
        struct ph_s3_request *request = (void *)private;
        request->code = message->data.result;
        stop(multi, request);
    }
}

void ph_s3_attempt(struct ph_s3_client *client, struct ph_s3_lane *lane, struct ph_s3_request *requests,
                   unsigned count, uint64_t left_ms)
{
    struct race races[PH_S3_GETS_MAX];
    unsigned race_count = 0;
    uint64_t now = ph_mono_ms(&ph_clock_system);
    for (unsigned i = 0; i < count; i++) {
        if (requests[i].result != PH_OK) {
            races[race_count++] = (struct race){
                .request = &requests[i], .spare = lane->easy[PH_S3_GETS_MAX + i], .progress_ms = now};
            start(client, lane->multi, &requests[i], lane->easy[i], left_ms);
        }
    }
    int running = 0;
    while (curl_multi_perform(lane->multi, &running) == CURLM_OK) {
        collect(lane->multi);
        bool is_waiting = false;
        uint64_t wait_ms = POLL_MS;
        for (unsigned i = 0; i < race_count; i++) {
            if (!is_over(&races[i])) {
                uint64_t due_ms = watch(client, lane->multi, &races[i], now + left_ms);
                wait_ms = due_ms < wait_ms ? due_ms : wait_ms;
                is_waiting = true;
            }
        }
        if (!is_waiting) {
            break;
        }
        (void)curl_multi_poll(lane->multi, NULL, 0, (int)wait_ms, NULL);
    }
    for (unsigned i = 0; i < race_count; i++) {
        finish(lane->multi, &races[i]);
    }
}
