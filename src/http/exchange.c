/* SPDX-License-Identifier: Apache-2.0 */
/* libmicrohttpd's callbacks become the two steps of http.h here. */
#include "http/http-private.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/mem.h"
#include "base/problems.h"
#include "http/field.h"
#include "net/pool.h"

enum {
    STRETCH_BYTES = 64 * 1024,    /* of what a client sends */
    SMALL_BODY_BYTES = 32 * 1024, /* no more than a header may have */
};

/* ---- The request ---- */

const char *ph_http_header(const struct ph_http_request *request, const char *name)
{
    return MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, name);
}

bool ph_http_is_gone(const struct ph_http_request *request)
{
    struct pollfd look = {.fd = request->exchange->connection->fd, .events = POLLRDHUP};
    return poll(&look, 1, 0) > 0;
}

struct parameters {
    bool (*each)(void *ctx, const char *name, const char *value);
    void *ctx;
};

static enum MHD_Result take_parameter(void *ctx, enum MHD_ValueKind kind, const char *name, const char *value)
{
    const struct parameters *parameters = ctx;
    (void)kind;
    return parameters->each(parameters->ctx, name, value == NULL ? "" : value) ? MHD_YES : MHD_NO;
}

void ph_http_parameters(const struct ph_http_request *request,
                        bool (*each)(void *ctx, const char *name, const char *value), void *ctx)
{
    struct parameters parameters = {each, ctx};
    (void)MHD_get_connection_values(request->connection, MHD_GET_ARGUMENT_KIND, take_parameter, &parameters);
}

static enum MHD_Result take_last_forwarded(void *ctx, enum MHD_ValueKind kind, const char *name,
                                           const char *value)
{
    const char **last = ctx;
    (void)kind;
    if (value != NULL && strcasecmp(name, "X-Forwarded-For") == 0) {
        *last = value;
    }
    return MHD_YES;
}

static void read_forwarded_peer(struct MHD_Connection *connection, struct ph_address *peer)
{
    const char *last = NULL;
    (void)MHD_get_connection_values(connection, MHD_HEADER_KIND, take_last_forwarded, &last);
    if (last != NULL) {
        (void)ph_http_forwarded_for(last, peer);
    }
}

void ph_http_is_of(const struct ph_http_request *request, struct ph_id user)
{
    struct ph_http_connection *connection = request->exchange->connection;
    ph_guest_name(connection->server->options.pool, &connection->guest, user, &request->peer);
}

bool ph_http_admit_user(const struct ph_http_request *request, struct ph_id user)
{
    struct ph_http_connection *connection = request->exchange->connection;
    return ph_guest_admit_user(connection->server->options.pool, &connection->guest, user);
}

static struct ph_http_exchange *begin_exchange(struct ph_http_server *server,
                                               struct MHD_Connection *connection, const char *path,
                                               const char *method)
{
    struct ph_http_exchange *exchange = ph_zalloc(sizeof *exchange);
    atomic_fetch_add(&server->exchanges, 1);
    exchange->server = server;
    exchange->connection = ph_http_connection_of(connection);
    exchange->began_us = ph_mono_us(server->options.clock);
    exchange->path = ph_strdup(path);
    snprintf(exchange->method, sizeof exchange->method, "%s", method);
    exchange->request = (struct ph_http_request){
        .method = exchange->method,
        .path = exchange->path,
        .has_tls = server->options.certificates != NULL,
        .peer = exchange->connection->peer,
        .connection = connection,
        .exchange = exchange,
    };
    if (server->options.is_behind_proxy && ph_address_is_here(&exchange->request.peer)) {
        read_forwarded_peer(connection, &exchange->request.peer);
    }
    exchange->connection->job.owners =
        ph_pool_owners_of(server->options.pool, &exchange->request.peer, PH_NO_ID);
    ph_spool_init(&exchange->content, server->options.spool_directory, PH_HTTP_CONTENT_MEMORY_BYTES, 0);
    return exchange;
}

/* Changes and refusals are worth a line, looks are many. */
static void log_exchange(const struct ph_http_exchange *exchange)
{
    const struct ph_http_options *options = &exchange->server->options;
    bool is_look = strcmp(exchange->method, "GET") == 0 || strcmp(exchange->method, "HEAD") == 0;
    bool is_dull = (is_look && exchange->status < 400) || exchange->response.is_routine;
    struct ph_log_line line;
    char peer[PH_ADDRESS_TEXT_MAX];
    ph_address_format_ip(&exchange->request.peer, peer);
    ph_log_begin(&line, options->log, is_dull ? PH_LOG_DEBUG : PH_LOG_INFO, "http");
    ph_log_str(&line, "peer", peer);
    if (exchange->by[0] != '\0') {
        ph_log_str(&line, "by", exchange->by);
    }
    ph_log_str(&line, "method", exchange->method);
    ph_log_str(&line, "path", exchange->path);
    ph_log_u64(&line, "status", exchange->status);
    ph_log_u64(&line, "duration_us", ph_mono_us(options->clock) - exchange->began_us);
    ph_log_end(&line);
}

void ph_http_exchange_end(void *ctx, struct MHD_Connection *connection, void **state,
                          enum MHD_RequestTerminationCode why)
{
    struct ph_http_server *server = ctx;
    struct ph_http_exchange *exchange = *state;
    *state = NULL;
    if (exchange == NULL) {
        return;
    }
    if (why == MHD_REQUEST_TERMINATED_COMPLETED_OK) {
        ph_http_dawdler_may_ask(server->dawdlers, ph_http_connection_of(connection)->dawdler);
    }
    if (exchange->stage == PH_HTTP_ANSWERED) {
        ph_http_response_discard(exchange); /* the client disconnected first */
    }
    log_exchange(exchange);
    if (exchange->sent != NULL) {
        exchange->sent(exchange->sent_ctx);
    }
    /* It may have been a password. */
    ph_wipe(exchange->content.memory.ptr, exchange->content.memory.cap);
    ph_spool_fini(&exchange->content);
    atomic_fetch_sub(&exchange->server->exchanges, 1);
    free(exchange->path);
    free(exchange);
}

/* ---- The two steps ---- */

/* Returns false with a response. */
static bool admit(struct ph_http_exchange *exchange)
{
    const struct ph_http_options *options = &exchange->server->options;
    struct ph_http_response *response = &exchange->response;
    ph_http_response_init(response, options);
    if (exchange->connection->needs_ocsp && !ph_http_accept_client_certificate(exchange->connection, true)) {
        (void)shutdown(exchange->connection->fd, SHUT_WR);
        response->status = MHD_HTTP_FORBIDDEN; /* only for the log */
        exchange->is_refused = true;
        return false;
    }
    bool is_admitted =
        options->admit(options->ctx, &exchange->request, &exchange->content.size_max, response);
    const bool is_customer = response->customer[0] != '\0';
    memcpy(exchange->customer, response->customer, sizeof exchange->customer);
    if (response->by[0] != '\0') {
        ph_http_dawdler_is_known(exchange->connection->dawdler,
                                 is_customer ? response->customer : response->by, is_customer);
    }
    if (is_admitted && exchange->received_bytes <= exchange->content.size_max) {
        ph_http_response_fini(response);
        return true;
    }
    response->status = is_admitted ? MHD_HTTP_CONTENT_TOO_LARGE : response->status;
    exchange->is_refused = true;
    return false;
}

static void answer(struct ph_http_exchange *exchange)
{
    const struct ph_http_options *options = &exchange->server->options;
    ph_http_response_init(&exchange->response, options);
    if (exchange->spool_error.code != PH_OK) {
        struct ph_log_line line;
        ph_log_begin(&line, options->log, PH_LOG_ERROR, "trouble");
        ph_log_error(&line, &exchange->spool_error);
        ph_log_end(&line);
        exchange->response.status = MHD_HTTP_SERVICE_UNAVAILABLE;
    } else if (exchange->customer[0] != '\0' &&
               !ph_http_dawdler_take_share(exchange->server->dawdlers, exchange->connection->dawdler,
                                           options->connections_max)) {
        ph_problem_raise(options->log,
                         &(struct ph_problem){PH_PROBLEM_SHARE_USED,
                                              "admin requests were refused, because too many were running",
                                              "requests", exchange->customer,
                                              .command = "posthouse audit --since 1h", .page = "#/audit"});
        exchange->response.status = MHD_HTTP_TOO_MANY_REQUESTS;
        ph_http_response_add(&exchange->response, "Retry-After", "1");
    } else {
        exchange->request.content = &exchange->content;
        options->answer(options->ctx, &exchange->request, &exchange->response);
    }
}

static void admit_on_worker(void *ctx)
{
    struct ph_http_exchange *exchange = ctx;
    exchange->stage = admit(exchange) ? PH_HTTP_ADMITTED : PH_HTTP_ANSWERED;
    ph_http_resume(exchange->connection);
}

static void answer_on_worker(void *ctx)
{
    struct ph_http_exchange *exchange = ctx;
    if (!exchange->is_admission_deferred || admit(exchange)) {
        answer(exchange);
    }
    if (exchange->response.channel.run != NULL && strcmp(exchange->method, "HEAD") != 0) {
        exchange->stage = PH_HTTP_TAKEN_OVER;
        ph_http_response_to_channel(exchange);
    } else {
        exchange->stage = PH_HTTP_ANSWERED;
        ph_http_resume(exchange->connection);
    }
}

static bool has_small_body(const struct ph_http_request *request)
{
    const char *length = ph_http_header(request, MHD_HTTP_HEADER_CONTENT_LENGTH);
    uint64_t bytes = 0;
    return ph_http_header(request, MHD_HTTP_HEADER_EXPECT) == NULL &&
           ph_http_header(request, MHD_HTTP_HEADER_TRANSFER_ENCODING) == NULL &&
           (length == NULL || (ph_bytes_to_u64(ph_bytes_str(length), &bytes) && bytes <= SMALL_BODY_BYTES));
}

/* A request with a small body goes to a worker only once, for both steps. */
static enum MHD_Result take_header(struct ph_http_exchange *exchange)
{
    ph_http_dawdler_may_ask(exchange->server->dawdlers, exchange->connection->dawdler);
    exchange->stage = PH_HTTP_RECEIVING;
    if (has_small_body(&exchange->request)) {
        exchange->is_admission_deferred = true;
        exchange->content.size_max = SMALL_BODY_BYTES;
        return MHD_YES;
    }
    return ph_http_offload(exchange->connection, admit_on_worker, exchange) ? MHD_YES : MHD_NO;
}

static enum MHD_Result take_piece(struct ph_http_exchange *exchange, const char *piece, size_t *piece_len)
{
    /* Whoever sends content has the same time for each stretch of it as for his header. */
    if ((exchange->received_bytes + *piece_len) / STRETCH_BYTES > exchange->received_bytes / STRETCH_BYTES) {
        ph_http_dawdler_may_ask(exchange->server->dawdlers, exchange->connection->dawdler);
    }
    const struct ph_bytes content = ph_bytes_of(piece, *piece_len);
    exchange->received_bytes += content.len;
    *piece_len = 0;
    /* More than it may be: libmicrohttpd takes no answer here, so the connection ends. `admit` has refused what said
     * its length. */
    if (exchange->received_bytes > exchange->content.size_max) {
        exchange->status = MHD_HTTP_CONTENT_TOO_LARGE;
        return MHD_NO;
    }
    /* After a failure, such as a full disk, read to the end so that the client gets a temporary error. */
    if (exchange->spool_error.code == PH_OK) {
        exchange->spool_error.code = ph_spool_write(&exchange->content, content, &exchange->spool_error);
    }
    return MHD_YES;
}

/* Called with the header, then with each piece of the body, then with none until a response is queued. A call that
 * suspends the connection is repeated when it resumes. */
enum MHD_Result ph_http_exchange_go_on(void *ctx, struct MHD_Connection *connection, const char *path,
                                       const char *method, const char *version, const char *piece,
                                       size_t *piece_len, void **state)
{
    struct ph_http_exchange *exchange = *state;
    if (exchange == NULL) {
        exchange = begin_exchange(ctx, connection, path, method);
        exchange->is_http_1_0 = strcmp(version, MHD_HTTP_VERSION_1_0) == 0;
        *state = exchange;
        return take_header(exchange);
    }
    switch (exchange->stage) {
    case PH_HTTP_ADMITTED:
        exchange->stage = PH_HTTP_RECEIVING;
        return *piece_len == 0 ? MHD_YES : take_piece(exchange, piece, piece_len);
    case PH_HTTP_RECEIVING:
        if (*piece_len > 0) {
            return take_piece(exchange, piece, piece_len);
        }
        /* Suspend only in the next call, when libmicrohttpd has stopped reading. Otherwise it reads on resuming, and
         * drops a client that has shut down its sending side. */
        ph_http_dawdler_has_asked(exchange->connection->dawdler);
        exchange->stage = PH_HTTP_RECEIVED;
        return MHD_YES;
    case PH_HTTP_RECEIVED:
        return ph_http_offload(exchange->connection, answer_on_worker, exchange) ? MHD_YES : MHD_NO;
    case PH_HTTP_ANSWERED: exchange->stage = PH_HTTP_SENDING; return ph_http_response_send(exchange);
    case PH_HTTP_SENDING:
    case PH_HTTP_TAKEN_OVER: break;
    }
    return MHD_NO;
}
