/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/push/push.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "http/uri.h"
#include "jmap/push/watch.h"

enum { PING_MIN = 5, PING_MAX = 3600, SILENCE_MAX = 300, EVENT_MAX = 1024 * 1024, FRAMING_MAX = 32 };

struct push {
    const struct ph_jmap *jmap;
    const struct ph_http_request *request;
    unsigned generation;   /* of the login */
    struct ph_arena arena; /* as long as the stream */
    struct ph_id user;
    const char *mark; /* of his credentials */
    unsigned types;
    bool ends_after_state;
    unsigned ping; /* seconds; 0: none */
    void (*leave)(const struct ph_jmap *jmap, struct ph_id user);

    struct ph_jmap_watch *watch;
    atomic_bool has_news;

    uint64_t spoken_us;  /* monotonic: when something was sent */
    struct ph_buf event; /* the next one, without chunk framing */
    struct ph_buf out;
    size_t sent;
    bool is_over;
};

static void wake(void *ctx)
{
    struct push *push = ctx;
    atomic_store(&push->has_news, true);
    ph_http_wake(push->request);
}

/* ---- Events ---- */

static void put_event(struct push *push, const json_t *change)
{
    char *text = json_dumps(change, JSON_COMPACT);
    ph_buf_printf(&push->event,
                  "event: state\nid: %016llx\ndata: ", (unsigned long long)ph_jmap_watch_id(push->watch));
    ph_buf_str(&push->event, text);
    ph_buf_str(&push->event, "\n\n");
    free(text);
    push->is_over = push->ends_after_state;
}

static void ping(struct push *push)
{
    if (push->ping > 0) {
        ph_buf_printf(&push->event, "event: ping\ndata: {\"interval\":%u}\n\n", push->ping);
    } else {
        ph_buf_str(&push->event, ":\n\n"); /* a comment: a peer that is gone is found out */
    }
}

static int look(struct push *push)
{
    struct ph_error err = {0};
    json_t *change = NULL;
    int result = ph_jmap_mark_check(push->jmap, push->user, push->mark, &err);
    result = result == PH_OK ? ph_jmap_watch_look(push->watch, &change, &err) : result;
    if (change != NULL) {
        put_event(push, change);
        json_decref(change);
    }
    return result;
}

static bool is_ping_due(const struct push *push)
{
    uint64_t silence_us = (push->ping > 0 ? push->ping : SILENCE_MAX) * UINT64_C(1000000);
    return ph_mono_us(push->jmap->clock) - push->spoken_us >= silence_us;
}

static bool is_login_revoked(const struct push *push)
{
    return ph_auth_generation(push->jmap->auth, push->user) != push->generation;
}

static bool is_due(void *ctx)
{
    struct push *push = ctx;
    return push->out.len > 0 || is_login_revoked(push) || is_ping_due(push) ||
           ph_jmap_watch_is_due(push->watch, PH_JMAP_LOOK_SECONDS);
}

/* Fills `event` if there is something to send. Sets `is_over` if the stream is to end: the client then reconnects. */
static void find_event(struct push *push, bool must_end)
{
    const bool has_news = atomic_exchange(&push->has_news, false);
    if (must_end ||
        ((has_news || ph_jmap_watch_is_due(push->watch, PH_JMAP_LOOK_SECONDS)) && look(push) != PH_OK)) {
        push->is_over = true;
    } else if (push->event.len == 0 && is_ping_due(push)) {
        ping(push);
    }
}

/* Moves `event` to `out`, followed by the last chunk if the stream ends. */
static void frame_event(struct push *push, bool is_chunked)
{
    if (push->event.len > 0) {
        if (is_chunked) {
            ph_buf_printf(&push->out, "%zx\r\n", push->event.len);
        }
        ph_buf_bytes(&push->out, ph_buf_view(&push->event));
        ph_buf_str(&push->out, is_chunked ? "\r\n" : "");
        ph_buf_clear(&push->event);
        push->spoken_us = ph_mono_us(push->jmap->clock);
    }
    if (push->is_over && is_chunked) {
        ph_buf_str(&push->out, "0\r\n\r\n");
    }
}

static enum ph_http_wait run_stream(void *ctx, struct ph_http_wire *wire, bool is_ending)
{
    struct push *push = ctx;
    const bool must_end = is_ending || ph_http_is_gone(push->request) || is_login_revoked(push);
    enum ph_http_wait wait = ph_http_wire_flush(wire, &push->out, &push->sent);
    if (wait == PH_HTTP_WAIT_NOTHING && !push->is_over) {
        find_event(push, must_end);
        frame_event(push, wire->is_chunked);
        wait = ph_http_wire_flush(wire, &push->out, &push->sent);
    }
    if (must_end) {
        return PH_HTTP_WAIT_DONE;
    }
    if (wait != PH_HTTP_WAIT_NOTHING) {
        return wait;
    }
    return push->is_over ? PH_HTTP_WAIT_DONE : PH_HTTP_WAIT_HANGUP;
}

/* ---- Life ---- */

static void end_stream(void *ctx)
{
    struct push *push = ctx;
    ph_jmap_watch_free(&push->watch);
    if (push->leave != NULL) {
        push->leave(push->jmap, push->user);
    }
    ph_buf_fini(&push->event);
    ph_buf_fini(&push->out);
    ph_arena_fini(&push->arena);
    free(push);
}

unsigned ph_jmap_push_types(struct ph_bytes list)
{
    unsigned types = 0;
    while (list.len > 0) {
        struct ph_bytes name = ph_bytes_first(list, ph_bytes_find(list, ','));
        list = ph_bytes_from(list, name.len + 1);
        types |= ph_jmap_find_watched(name);
    }
    return types;
}

static bool take_parameter(void *ctx, const char *name, const char *value)
{
    struct push *push = ctx;
    struct ph_bytes decoded;
    struct ph_error ignored = {0};
    uint64_t seconds;
    if (ph_uri_decode(ph_bytes_str(value), true, &push->arena, &decoded, &ignored) != PH_OK) {
        return false;
    }
    if (strcmp(name, "types") == 0) {
        push->types |= ph_jmap_push_types(decoded);
    } else if (strcmp(name, "closeafter") == 0) {
        push->ends_after_state = ph_bytes_eq(decoded, PH_BYTES("state"));
    } else if (strcmp(name, "ping") == 0 && ph_bytes_to_u64(decoded, &seconds) && seconds > 0) {
        push->ping = seconds < PING_MIN ? PING_MIN : seconds > PING_MAX ? PING_MAX : (unsigned)seconds;
    }
    return true;
}

/* What the client has seen already: what changed since is told at once. */
static void take_last_id(struct push *push, const char *last_id)
{
    char now[24];
    snprintf(now, sizeof now, "%016llx", (unsigned long long)ph_jmap_watch_id(push->watch));
    if (last_id != NULL && strcmp(now, last_id) != 0) {
        ph_jmap_watch_forget(push->watch);
        atomic_store(&push->has_news, true);
    }
}

int ph_jmap_push(struct ph_jmap_request *request, const struct ph_http_request *http,
                 void (*leave)(const struct ph_jmap *jmap, struct ph_id user),
                 struct ph_http_response *response, struct ph_error *err)
{
    const struct ph_jmap *jmap = request->jmap;
    struct push *push = ph_zalloc(sizeof *push);
    push->jmap = jmap;
    push->request = http;
    ph_arena_init(&push->arena, 0);
    ph_buf_init(&push->event, EVENT_MAX);
    ph_buf_init(&push->out, EVENT_MAX + FRAMING_MAX);
    push->user = ph_id_copy(&push->arena, request->access.user);
    push->generation = ph_auth_generation(jmap->auth, push->user);
    push->spoken_us = ph_mono_us(jmap->clock);
    ph_http_parameters(http, take_parameter, push);
    int result = ph_jmap_mark(jmap, &request->credentials, push->user, &push->arena, &push->mark, err);
    result = result == PH_OK ? ph_jmap_watch_new(jmap, push->user, push->types, wake, push, &push->watch, err)
                             : result;
    if (result != PH_OK) {
        end_stream(push);
        return result;
    }
    take_last_id(push, ph_http_header(http, "Last-Event-ID"));
    push->leave = leave;
    response->status = 200;
    response->type = "text/event-stream";
    response->channel = (struct ph_http_channel_handler){NULL, run_stream, is_due, end_stream, push};
    ph_http_response_add(response, "Cache-Control", "no-cache");
    return PH_OK;
}
