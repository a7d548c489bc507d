/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From a request to who answers it. Nobody's content is taken before he was let in.
 *
 * Pages of other origins may ask (CORS) if they know the password. A browser that a user gave it adds it to whatever forms a page has it send; but no
 * form sends `application/json`, and no page reads what comes back.
 */
#include <stdlib.h>
#include <unistd.h>

#include "auth/delegated.h"
#include "base/mem.h"
#include "base/thread.h"
#include "http/uri.h"
#include "jmap/blob/blobs.h"
#include "jmap/core/accounts.h"
#include "jmap/core/socket.h"
#include "jmap/jmap-private.h"
#include "jmap/push/push.h"

enum { UPLOAD_PARTS = 3, PATIENCE_MS = 1500, PAUSE_MS = 10 };

/* What one user may have at one time. */
static const struct {
    unsigned requests_max;
    const char *limit;
} limits[] = {
    [PH_JMAP_SESSION] = {PH_JMAP_DOWNLOADS_MAX, "maxConcurrentRequests"},
    [PH_JMAP_API] = {PH_JMAP_REQUESTS_MAX, "maxConcurrentRequests"},
    [PH_JMAP_UPLOAD] = {PH_JMAP_UPLOADS_MAX, "maxConcurrentUpload"},
    [PH_JMAP_DOWNLOAD] = {PH_JMAP_DOWNLOADS_MAX, "maxConcurrentRequests"},
    [PH_JMAP_EVENTS] = {PH_JMAP_STREAMS_MAX, "maxConcurrentRequests"},
    [PH_JMAP_SOCKET] = {PH_JMAP_STREAMS_MAX, "maxConcurrentRequests"},
};

static const struct {
    const char *path; /* all of it, or what it begins with */
    const char *method;
    enum ph_jmap_endpoint endpoint;
    bool is_prefix;
} endpoints[] = {
    {"/.well-known/jmap", "GET", PH_JMAP_SESSION, false},
    {"/jmap/session", "GET", PH_JMAP_SESSION, false},
    {"/jmap/api", "POST", PH_JMAP_API, false},
    {"/jmap/upload/", "POST", PH_JMAP_UPLOAD, true},
    {"/jmap/download/", "GET", PH_JMAP_DOWNLOAD, true},
    {"/jmap/events", "GET", PH_JMAP_EVENTS, false},
    {"/jmap/ws", "GET", PH_JMAP_SOCKET, false},
};

static void allow_origins(struct ph_http_response *response)
{
    ph_http_response_add(response, "Access-Control-Allow-Origin", "*");
}

/* PH_JMAP_NOWHERE with a response. */
static enum ph_jmap_endpoint find_endpoint(const struct ph_http_request *request,
                                           struct ph_http_response *response)
{
    const char *allowed = NULL;
    for (size_t i = 0; i < sizeof endpoints / sizeof endpoints[0]; i++) {
        size_t len = strlen(endpoints[i].path);
        if (strncmp(request->path, endpoints[i].path, len) != 0 ||
            (!endpoints[i].is_prefix && request->path[len] != '\0')) {
            continue;
        }
        if (strcmp(request->method, endpoints[i].method) == 0 ||
            (strcmp(request->method, "HEAD") == 0 && strcmp(endpoints[i].method, "GET") == 0)) {
            return endpoints[i].endpoint;
        }
        allowed = endpoints[i].method;
    }
    if (allowed != NULL && strcmp(request->method, "OPTIONS") == 0) {
        response->status = 204;
        allow_origins(response);
        ph_http_response_add(response, "Access-Control-Allow-Methods", allowed);
        ph_http_response_add(
            response, "Access-Control-Allow-Headers",
            "Accept, Authorization, Cache-Control, Content-Type, Last-Event-ID, Pragma, Range");
        ph_http_response_add(response, "Access-Control-Max-Age", "86400");
    } else if (allowed != NULL) {
        ph_jmap_problem(response, 405, NULL, NULL, "this HTTP method is not allowed for this URL");
        ph_http_response_add(response, "Allow", allowed);
    } else {
        ph_jmap_problem(response, 404, NULL, NULL,
                        "not found: the JMAP session resource is at /.well-known/jmap");
    }
    return PH_JMAP_NOWHERE;
}

/* False with a response. */
static bool let_in(const struct ph_jmap *jmap, const struct ph_http_request *request, struct ph_arena *arena,
                   struct ph_id *out_user, const char **out_credential, struct ph_http_response *response)
{
    struct ph_error err = {0};
    const struct ph_jmap_credentials given = ph_jmap_credentials_of(request);
    int result = ph_jmap_find_user(jmap, &given, arena, out_user, out_credential, &err);
    if (result == PH_OK && ph_http_admit_user(request, *out_user)) {
        return true;
    }
    allow_origins(response);
    if (result == PH_OK) {
        (void)ph_fail(&err, PH_ELIMIT, "too many connections of this user");
        ph_jmap_log_failed_login(jmap, &given, ph_user_name(jmap->accounts, *out_user), &err);
        ph_jmap_problem(response, 429, NULL, NULL, "too many connections of this user, try again later");
    } else if (result == PH_EDENIED || result == PH_EINVALID) {
        ph_jmap_problem(response, 401, NULL, NULL,
                        "authentication required: send a user name and password, or a token");
        ph_http_response_add(response, "WWW-Authenticate", "Basic realm=\"mail\", charset=\"UTF-8\"");
        if (ph_auth_has_oidc(jmap->auth)) {
            ph_http_response_add(response, "WWW-Authenticate",
                                 ph_bytes_istarts(ph_bytes_str(given.authorization), PH_BYTES("bearer "))
                                     ? "Bearer realm=\"mail\", error=\"invalid_token\""
                                     : "Bearer realm=\"mail\"");
        }
    } else if (result == PH_ELIMIT) {
        ph_jmap_problem(response, 429, NULL, NULL, "too many failed logins, try again later");
    } else {
        ph_jmap_problem(response, 503, NULL, NULL, "cannot check credentials now, try again later");
    }
    return false;
}

static uint64_t content_max(const struct ph_jmap *jmap, enum ph_jmap_endpoint endpoint)
{
    return endpoint == PH_JMAP_UPLOAD ? jmap->message_max_bytes
           : endpoint == PH_JMAP_API  ? PH_JMAP_REQUEST_BYTES_MAX
                                      : 0;
}

bool ph_jmap_admit(void *ctx, const struct ph_http_request *request, uint64_t *out_content_max,
                   struct ph_http_response *response)
{
    const struct ph_jmap *jmap = ctx;
    struct ph_arena arena;
    struct ph_id user;
    enum ph_jmap_endpoint endpoint = find_endpoint(request, response);
    if (endpoint == PH_JMAP_NOWHERE) {
        return false;
    }
    ph_arena_init(&arena, 0);
    const char *credential;
    bool is_let_in = let_in(jmap, request, &arena, &user, &credential, response);
    ph_arena_fini(&arena);
    if (!is_let_in) {
        return false;
    }
    ph_metrics_count(jmap->metrics, "jmap", ph_login_count(PH_OK), 1);
    *out_content_max = content_max(jmap, endpoint);
    const char *length = ph_http_header(request, "Content-Length");
    uint64_t value = 0;
    if (length != NULL && (!ph_bytes_to_u64(ph_bytes_str(length), &value) || value > *out_content_max)) {
        ph_jmap_problem(response, endpoint == PH_JMAP_API ? 400 : 413, "limit",
                        endpoint == PH_JMAP_API ? "maxSizeRequest" : "maxSizeUpload",
                        "the request body is too large");
        allow_origins(response);
        return false;
    }
    return true;
}

static bool is_json(const struct ph_http_request *request)
{
    struct ph_bytes type = ph_bytes_str(ph_http_header(request, "Content-Type"));
    return ph_bytes_ieq(ph_bytes_trim(ph_bytes_first(type, ph_bytes_find(type, ';'))),
                        PH_BYTES("application/json"));
}

/* "/jmap/upload/A/" and "/jmap/download/A/B/NAME": what is between the slashes, decoded. */
static unsigned split(const char *path, struct ph_arena *arena, struct ph_bytes parts[UPLOAD_PARTS])
{
    struct ph_bytes rest = ph_bytes_str(path);
    struct ph_error ignored = {0};
    unsigned count = 0;
    while (rest.len > 0 && count < UPLOAD_PARTS) {
        size_t len = ph_bytes_find(rest, '/');
        if (ph_uri_decode(ph_bytes_first(rest, len), false, arena, &parts[count++], &ignored) != PH_OK) {
            return 0;
        }
        rest = ph_bytes_from(rest, len + 1);
    }
    return rest.len == 0 ? count : 0;
}

static void answer_file(struct ph_jmap_request *jmap_request, const struct ph_http_request *request,
                        enum ph_jmap_endpoint endpoint, struct ph_http_response *response)
{
    struct ph_bytes parts[UPLOAD_PARTS] = {{0}};
    bool is_upload = endpoint == PH_JMAP_UPLOAD;
    size_t prefix = is_upload ? sizeof "/jmap/upload/" - 1 : sizeof "/jmap/download/" - 1;
    unsigned count = split(request->path + prefix, &jmap_request->arena, parts);
    struct ph_error err = {0};
    int result =
        count != (is_upload ? 1 : UPLOAD_PARTS)
            ? PH_ENOTFOUND
            : ph_jmap_choose_account(jmap_request, ph_arena_strdup(&jmap_request->arena, parts[0]), &err);
    if (result == PH_ENOTFOUND) {
        ph_jmap_problem(response, 404, NULL, NULL, "no such account");
    } else if (result != PH_OK) {
        ph_jmap_problem(response, 503, NULL, NULL, "cannot read the shared accounts now, try again later");
    } else if (is_upload) {
        ph_jmap_upload(jmap_request, request, response);
    } else {
        ph_jmap_download(jmap_request, request, parts[1], parts[2], response);
    }
}

/* Until his answer has been sent: it takes room for as long. */
struct visit {
    struct ph_jmap_visitors *visitors;
    enum ph_jmap_endpoint endpoint;
    struct ph_id user;
    uint8_t text[];
};

static void end_visit(void *ctx)
{
    struct visit *visit = ctx;
    ph_jmap_visitors_leave(visit->visitors, visit->user, visit->endpoint);
    free(visit);
}

static void leave_when_sent(const struct ph_jmap *jmap, struct ph_id user, enum ph_jmap_endpoint endpoint,
                            struct ph_http_response *response)
{
    struct visit *visit = ph_alloc(sizeof *visit + user.text.len);
    *visit = (struct visit){jmap->visitors, endpoint, {{visit->text, user.text.len}}};
    memcpy(visit->text, user.text.ptr, user.text.len);
    response->sent = end_visit;
    response->sent_ctx = visit;
}

/* Whose last answer has just gone out may be ahead of us, and so may the end of a page that is loaded anew. */
bool ph_jmap_enter(const struct ph_jmap *jmap, struct ph_id user, enum ph_jmap_endpoint endpoint)
{
    for (unsigned waited_ms = 0; waited_ms < PATIENCE_MS; waited_ms += PAUSE_MS) {
        if (ph_jmap_visitors_enter(jmap->visitors, user, endpoint, limits[endpoint].requests_max)) {
            return true;
        }
        ph_sleep_ms(PAUSE_MS);
    }
    return false;
}

static void leave_events(const struct ph_jmap *jmap, struct ph_id user)
{
    ph_jmap_visitors_leave(jmap->visitors, user, PH_JMAP_EVENTS);
}

/* True: who asked goes on listening, and leaves by leave_events. */
static bool answer_events(struct ph_jmap_request *jmap_request, const struct ph_http_request *request,
                          struct ph_http_response *response)
{
    struct ph_error err = {0};
    if (ph_jmap_push(jmap_request, request, leave_events, response, &err) == PH_OK) {
        return true;
    }
    ph_jmap_problem(response, 503, NULL, NULL, "cannot watch for changes now, try again later");
    return false;
}

static void answer(struct ph_jmap_request *jmap_request, const struct ph_http_request *request,
                   enum ph_jmap_endpoint endpoint, struct ph_http_response *response)
{
    const struct ph_jmap *jmap = jmap_request->jmap;
    if (endpoint == PH_JMAP_SESSION) {
        json_t *session = ph_jmap_session(jmap, request, jmap_request->access.user, &jmap_request->arena);
        if (session == NULL) {
            ph_jmap_problem(response, 503, NULL, NULL,
                            "cannot read the shared accounts now, try again later");
            return;
        }
        ph_jmap_put_json(response, 200, session);
        ph_http_response_add(response, "Cache-Control", "no-cache, no-store, must-revalidate");
    } else if (endpoint == PH_JMAP_API && !is_json(request)) {
        ph_jmap_problem(response, 400, "notJSON", NULL, "Content-Type must be application/json");
    } else if (endpoint == PH_JMAP_API) {
        jmap_request->http = request;
        ph_jmap_run(jmap_request, request->content, response);
    } else {
        answer_file(jmap_request, request, endpoint, response);
    }
}

void ph_jmap_answer(void *ctx, const struct ph_http_request *request, struct ph_http_response *response)
{
    const struct ph_jmap *jmap = ctx;
    struct ph_jmap_request jmap_request = {.jmap = jmap,
                                           .by = {.protocol = "jmap", .peer = &request->peer},
                                           .credentials = ph_jmap_credentials_of(request)};
    enum ph_jmap_endpoint endpoint = find_endpoint(request, response);
    ph_arena_init(&jmap_request.arena, 16U << 10);
    /* Once more: the password may have been changed while the content came in. */
    if (endpoint != PH_JMAP_NOWHERE && let_in(jmap, request, &jmap_request.arena, &jmap_request.access.user,
                                              &jmap_request.by.credential, response)) {
        jmap_request.access.by = &jmap_request.by;
        ph_http_is_of(request, jmap_request.access.user);
        ph_jmap_begin_account(&jmap_request, jmap_request.access.user);
        allow_origins(response);
        struct ph_id user = jmap_request.access.user;
        if (ph_jmap_enter(jmap, user, endpoint)) {
            bool stays = endpoint == PH_JMAP_EVENTS && answer_events(&jmap_request, request, response);
            if (endpoint == PH_JMAP_SOCKET) {
                ph_jmap_open_socket(&jmap_request, request, response); /* and leaves */
                stays = true;
            } else if (endpoint != PH_JMAP_EVENTS) {
                answer(&jmap_request, request, endpoint, response);
            }
            if (!stays) {
                leave_when_sent(jmap, user, endpoint, response);
            }
        } else {
            ph_jmap_problem(response, 400, "limit", limits[endpoint].limit, "too many concurrent requests");
        }
    }
    ph_arena_fini(&jmap_request.arena);
}
