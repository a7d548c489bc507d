/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/core/socket.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "http/websocket.h"
#include "jmap/core/accounts.h"
#include "jmap/core/budget.h"
#include "jmap/push/watch.h"

enum { WAITING_MAX = 1024 * 1024, GOING_AWAY = 1001, POLICY = 1008 };

struct talk {
    const struct ph_jmap *jmap;
    struct ph_websocket *socket;
    struct ph_arena arena; /* as long as the socket */
    struct ph_id user;
    struct ph_jmap_credentials credentials;
    char *authorization;
    const char *credential;
    struct ph_jmap_watch *watch; /* NULL: nothing is pushed */
    atomic_bool has_news;
};

static void send_json(struct talk *talk, json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT);
    ph_websocket_send(talk->socket, ph_bytes_str(text));
    free(text);
    json_decref(value);
}

/* ---- Requests ---- */

/* {"@type": TYPE, "requestId": ID, and what the answer by HTTP would have been. */
static void send_answer(struct talk *talk, struct ph_http_response *response, const json_t *id)
{
    const char *type = response->status == 200 ? "Response" : "RequestError";
    char *quoted = id == NULL ? ph_strdup("null") : json_dumps(id, JSON_ENCODE_ANY);
    struct ph_buf head = PH_BUF(strlen(quoted) + 64);
    ph_buf_printf(&head, "{\"@type\":\"%s\",\"requestId\":", type);
    ph_buf_str(&head, quoted);
    ph_buf_byte(&head, ',');
    if (response->content.size > 1) {
        ph_websocket_send_spool(talk->socket, ph_buf_view(&head), &response->content, 1); /* behind its "{" */
    } else {
        ph_websocket_close(talk->socket, GOING_AWAY);
    }
    free(quoted);
    ph_buf_fini(&head);
}

static void response_begin(const struct ph_jmap *jmap, struct ph_http_response *response)
{
    *response = (struct ph_http_response){.status = 500};
    ph_spool_init(&response->content, jmap->spool_directory, (size_t)256 * 1024, UINT64_C(1) << 32);
}

static void response_end(struct ph_http_response *response)
{
    for (size_t i = 0; i < response->field_count; i++) {
        free(response->fields[i].value);
    }
    ph_spool_fini(&response->content);
}

static void run(struct talk *talk, struct ph_bytes text, struct ph_http_response *response)
{
    const struct ph_jmap *jmap = talk->jmap;
    struct ph_jmap_request request = {
        .jmap = jmap,
        .by = {.protocol = "jmap", .peer = &talk->credentials.peer, .credential = talk->credential},
        .credentials = talk->credentials};
    struct ph_spool content;
    struct ph_error err = {0};
    ph_arena_init(&request.arena, 16U << 10);
    request.access.by = &request.by;
    ph_jmap_begin_account(&request, talk->user);
    ph_spool_init(&content, jmap->spool_directory, (size_t)256 * 1024, PH_JMAP_REQUEST_BYTES_MAX);
    if (ph_spool_write(&content, text, &err) == PH_OK) {
        ph_jmap_run(&request, &content, response);
    } else {
        ph_jmap_problem(response, 503, NULL, NULL, "cannot buffer the request now, try again later");
    }
    ph_spool_fini(&content);
    ph_arena_fini(&request.arena);
}

/* False: he is nobody any more, and the socket ends. */
static bool is_let_in(struct talk *talk)
{
    struct ph_arena arena;
    struct ph_id user;
    struct ph_error err = {0};
    ph_arena_init(&arena, 0);
    const char *credential;
    int result = ph_jmap_find_user(talk->jmap, &talk->credentials, &arena, &user, &credential, &err);
    bool is_he = result == PH_OK && ph_id_eq(user, talk->user);
    ph_arena_fini(&arena);
    return is_he;
}

static void answer(struct talk *talk, struct ph_bytes text, const json_t *id)
{
    struct ph_http_response response;
    response_begin(talk->jmap, &response);
    if (ph_websocket_waiting(talk->socket) > WAITING_MAX) {
        ph_jmap_problem(&response, 400, "limit", "maxConcurrentRequests",
                        "too many unread responses: read them before sending more requests");
    } else if (!ph_jmap_enter(talk->jmap, talk->user, PH_JMAP_API)) {
        ph_jmap_problem(&response, 400, "limit", "maxConcurrentRequests", "too many concurrent requests");
    } else {
        run(talk, text, &response);
        ph_jmap_visitors_leave(talk->jmap->visitors, talk->user, PH_JMAP_API);
    }
    send_answer(talk, &response, id);
    response_end(&response);
}

/* ---- Push (section 4.3.5) ---- */

static void wake(void *ctx)
{
    struct talk *talk = ctx;
    atomic_store(&talk->has_news, true);
    ph_websocket_wake(talk->socket);
}

static void end_push(struct talk *talk)
{
    ph_jmap_watch_free(&talk->watch);
}

static void begin_push(struct talk *talk, const json_t *wish)
{
    const json_t *types = json_object_get(wish, "dataTypes");
    const char *known = json_string_value(json_object_get(wish, "pushState"));
    unsigned wanted = json_is_array(types) ? 0 : PH_JMAP_WATCHED_ALL;
    struct ph_error err = {0};
    size_t index;
    json_t *type;
    json_array_foreach(types, index, type)
    {
        wanted |= json_is_string(type) ? ph_jmap_find_watched(ph_bytes_str(json_string_value(type))) : 0;
    }
    end_push(talk);
    if (ph_jmap_watch_new(talk->jmap, talk->user, wanted, wake, talk, &talk->watch, &err) != PH_OK) {
        ph_websocket_close(talk->socket, GOING_AWAY);
        return;
    }
    char now[24];
    snprintf(now, sizeof now, "%016llx", (unsigned long long)ph_jmap_watch_id(talk->watch));
    if (known != NULL && strcmp(known, now) != 0) {
        ph_jmap_watch_forget(talk->watch);
        atomic_store(&talk->has_news, true);
    }
}

static bool is_due(void *ctx)
{
    struct talk *talk = ctx;
    return talk->watch != NULL &&
           (atomic_load(&talk->has_news) || ph_jmap_watch_is_due(talk->watch, PH_JMAP_LOOK_SECONDS));
}

static void turn(void *ctx, struct ph_websocket *socket)
{
    struct talk *talk = ctx;
    struct ph_error err = {0};
    json_t *change;
    if (talk->watch == NULL || (!atomic_exchange(&talk->has_news, false) &&
                                !ph_jmap_watch_is_due(talk->watch, PH_JMAP_LOOK_SECONDS))) {
        return;
    }
    if (!is_let_in(talk) || ph_jmap_watch_look(talk->watch, &change, &err) != PH_OK) {
        ph_websocket_close(socket, POLICY);
        end_push(talk);
        return;
    }
    if (change != NULL) {
        json_object_set_new(change, "pushState",
                            json_sprintf("%016llx", (unsigned long long)ph_jmap_watch_id(talk->watch)));
        send_json(talk, change);
    }
}

/* ---- Messages ---- */

static void refuse(struct talk *talk, const json_t *id, const char *type, const char *detail)
{
    struct ph_http_response response;
    response_begin(talk->jmap, &response);
    ph_jmap_problem(&response, 400, type, NULL, detail);
    send_answer(talk, &response, id);
    response_end(&response);
}

static void take_text(void *ctx, struct ph_websocket *socket, struct ph_bytes text)
{
    struct talk *talk = ctx;
    /* Its type and its id; what else is wrong the request's own parser says. */
    json_t *message =
        ph_jmap_is_parsable(text) ? json_loadb((const char *)text.ptr, text.len, 0, NULL) : NULL;
    const char *type = json_string_value(json_object_get(message, "@type"));
    const json_t *id = json_object_get(message, "id");
    if (!is_let_in(talk)) {
        ph_websocket_close(socket, POLICY);
    } else if (message == NULL) {
        refuse(talk, NULL, "notJSON", "the message is not valid I-JSON, or is too large");
    } else if (type == NULL) {
        refuse(talk, id, "notRequest", "the message has no @type");
    } else if (strcmp(type, "Request") == 0) {
        answer(talk, text, json_is_string(id) ? id : NULL);
    } else if (strcmp(type, "WebSocketPushEnable") == 0) {
        begin_push(talk, message);
    } else if (strcmp(type, "WebSocketPushDisable") == 0) {
        end_push(talk);
    } else {
        refuse(talk, id, "notRequest", "unknown @type");
    }
    json_decref(message);
}

static void end(void *ctx)
{
    struct talk *talk = ctx;
    end_push(talk);
    ph_jmap_visitors_leave(talk->jmap->visitors, talk->user, PH_JMAP_SOCKET);
    ph_wipe(talk->authorization, strlen(talk->authorization));
    free(talk->authorization);
    ph_arena_fini(&talk->arena);
    free(talk);
}

/* Removes what a browser leaves out of an Origin field: a trailing slash and the default port. */
static struct ph_bytes short_origin(const char *text)
{
    struct ph_bytes origin = ph_bytes_str(text);
    origin.len -= origin.len > 0 && origin.ptr[origin.len - 1] == '/' ? 1 : 0;
    struct ph_bytes port =
        ph_bytes_istarts(origin, PH_BYTES("https://")) ? PH_BYTES(":443") : PH_BYTES(":80");
    if (origin.len > port.len && ph_bytes_eq(ph_bytes_from(origin, origin.len - port.len), port)) {
        origin.len -= port.len;
    }
    return origin;
}

static bool is_listed_origin(const struct ph_jmap *jmap, const struct ph_http_request *http)
{
    struct ph_bytes origin = short_origin(ph_http_header(http, "Origin"));
    for (size_t i = 0; i < jmap->websocket_origin_count; i++) {
        if (ph_bytes_ieq(origin, short_origin(jmap->websocket_origins[i]))) {
            return true;
        }
    }
    return false;
}

/* A browser adds a password that it knows to whatever a page opens, and lets the page read what comes: no page of another origin may. */
static bool is_other_page(const struct ph_jmap *jmap, const struct ph_http_request *http)
{
    struct ph_bytes origin = ph_bytes_str(ph_http_header(http, "Origin"));
    struct ph_bytes host = ph_bytes_str(ph_http_header(http, "Host"));
    struct ph_bytes url = ph_bytes_str(jmap->url);
    struct ph_bytes page = ph_bytes_from(origin, ph_bytes_find(origin, '/') + 2);
    if (url.len > 0 && url.ptr[url.len - 1] == '/') {
        url.len--;
    }
    return origin.len > 0 && !ph_bytes_ieq(origin, url) && !(page.len > 0 && ph_bytes_ieq(page, host));
}

void ph_jmap_open_socket(struct ph_jmap_request *request, const struct ph_http_request *http,
                         struct ph_http_response *response)
{
    struct talk *talk = ph_zalloc(sizeof *talk);
    talk->jmap = request->jmap;
    ph_arena_init(&talk->arena, 0);
    talk->user = ph_id_copy(&talk->arena, request->access.user);
    talk->credential = ph_arena_strdup(&talk->arena, ph_bytes_str(request->by.credential));
    talk->credentials = ph_jmap_credentials_of(http);
    talk->authorization = ph_strdup(talk->credentials.authorization);
    talk->credentials.authorization = talk->authorization;
    const struct ph_websocket_handler handler = {.protocol = "jmap",
                                                 .message_max = PH_JMAP_REQUEST_BYTES_MAX,
                                                 .text = take_text,
                                                 .turn = turn,
                                                 .is_due = is_due,
                                                 .end = end,
                                                 .ctx = talk};
    struct ph_websocket *socket = NULL;
    if (is_other_page(request->jmap, http) && !is_listed_origin(request->jmap, http)) {
        ph_jmap_problem(response, 403, NULL, NULL,
                        "this origin may not open a WebSocket: add it to jmap.websocket_origins");
        end(talk);
        return;
    }
    ph_websocket_accept(http, &handler, request->jmap->clock, response, &socket);
    if (socket != NULL) {
        talk->socket = socket;
    }
}
