/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces http/http.h, because libmicrohttpd does its own I/O. A request goes straight to the listener's handlers. */
#include "http/http.h"

#include "http/http-private.h"
#include "simulation/kernel/kernel-private.h"
#include "simulation/world/world.h"

#define PATIENCE (120 * SIM_SECOND)
enum { CONTENT_BYTES_MAX = 1 << 24 };

struct listener {
    struct ph_http_options options;
    struct sim_process *process;
    bool is_started;
    unsigned active;
};

struct call {
    struct listener *listener;
    const char *method, *path, *authorization, *body;
    unsigned status;
    json_t *answer;
    struct sim_waiters done;
};

static struct listener *listeners[SIM_SERVERS_MAX][2]; /* JMAP, and the admin API */

WRAP(int, ph_http_server_new, const struct ph_http_options *options, struct listener **out_listener,
     char *out_bound, struct ph_error *err)
{
    (void)err;
    const struct listener listener = {*options, sim_current_process()};
    *out_listener =
        listeners[listener.process->host[0] - 'a'][strcmp(options->address, SIM_ADMIN_ADDRESS) == 0] =
            ph_arena_copy(sim_arena(), &listener, sizeof listener);
    memcpy(out_bound, options->address, strlen(options->address) + 1);
    return PH_OK;
}

WRAP(int, ph_http_server_start, struct listener *listener, struct ph_error *err)
{
    (void)err;
    listener->is_started = true;
    return PH_OK;
}

WRAP(void, ph_http_server_stop, struct listener *listener)
{
    listener->is_started = false;
    while (listener->active > 0) {
        sim_sleep(10 * SIM_MS);
    }
}

WRAP(void, ph_http_server_free, struct listener **listener)
{
    if (*listener != NULL) {
        __wrap_ph_http_server_stop(*listener);
    }
    *listener = NULL;
}

WRAP(const char *, ph_http_header, const struct ph_http_request *request, const char *name)
{
    const struct call *call = request->connection;
    return strcasecmp(name, "Authorization") == 0  ? call->authorization
           : strcasecmp(name, "Host") == 0         ? "mail." SIM_DOMAIN
           : strcasecmp(name, "Content-Type") == 0 ? "application/json"
                                                   : NULL;
}

WRAP(void, ph_http_parameters, const struct ph_http_request *request,
     bool (*each)(void *, const char *, const char *), void *ctx)
{
    (void)request;
    (void)each;
    (void)ctx;
}

WRAP(bool, ph_http_is_gone, const struct ph_http_request *request)
{
    (void)request;
    return false;
}

WRAP(void, ph_http_is_of, const struct ph_http_request *request, struct ph_id user)
{
    (void)request;
    (void)user;
}

WRAP(bool, ph_http_admit_user, const struct ph_http_request *request, struct ph_id user)
{
    __wrap_ph_http_is_of(request, user);
    return true;
}

static json_t *read_answer(struct ph_http_response *response)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    char piece[4096];
    if (response->source.read != NULL) {
        for (ssize_t len; (len = response->source.read(response->source.ctx, piece, sizeof piece)) > 0;) {
            ph_buf_append(&text, piece, (size_t)len);
        }
        response->source.end(response->source.ctx);
    } else if (response->content.size > 0 &&
               ph_spool_read(&response->content, 0, ph_buf_reserve(&text, response->content.size),
                             response->content.size, NULL) == PH_OK) {
        text.len = response->content.size;
    }
    sim_show(SIM_SHOW_WIRE, "%s:http < %u %s", sim_current_process()->host, response->status,
             ph_buf_cstr(&text));
    sim_digest_add(ph_buf_view(&text));
    json_t *answer = json_loads(ph_buf_cstr(&text), 0, NULL);
    ph_buf_fini(&text);
    return answer;
}

static void answer_call(void *ctx)
{
    struct call *call = ctx;
    const struct ph_http_options *options = &call->listener->options;
    const struct sockaddr_in peer = {AF_INET, htons(40000), {htonl(0xCB007101)}};
    struct ph_http_request request = {.method = call->method, .path = call->path, .connection = call};
    struct ph_http_response response;
    struct ph_spool content;
    uint64_t content_max = 0;
    ph_address_from_sockaddr((const struct sockaddr *)&peer, &request.peer);
    request.has_tls = strcmp(call->path, "/session") == 0; /* the console takes no password otherwise */
    ph_http_response_init(&response, options);
    ph_spool_init(&content, options->spool_directory, CONTENT_BYTES_MAX, CONTENT_BYTES_MAX);
    if (options->admit(options->ctx, &request, &content_max, &response) &&
        ph_spool_write(&content, ph_bytes_str(call->body), NULL) == PH_OK) {
        request.content = &content;
        options->answer(options->ctx, &request, &response);
    }
    call->answer = read_answer(&response);
    if (response.sent != NULL) {
        response.sent(response.sent_ctx);
    }
    call->status = response.status;
    ph_http_response_fini(&response);
    ph_spool_fini(&content);
    call->listener->active--;
    sim_wake_all(&call->done);
}

unsigned sim_http(unsigned server, const char *method, const char *path, const char *authorization,
                  const char *body, json_t **out_answer)
{
    struct listener *listener = listeners[server][!sim_starts(path, "/jmap/")];
    const int64_t deadline = sim_now() + PATIENCE;
    *out_answer = NULL;
    if (listener == NULL || !listener->is_started || listener->process->is_dead) {
        return 0;
    }
    sim_show(SIM_SHOW_WIRE, "%c:http > %s", 'a' + server, body != NULL ? body : path);
    struct call *call =
        ph_arena_copy(sim_arena(), &(struct call){listener, method, path, authorization, body}, sizeof *call);
    listener->active++;
    (void)sim_spawn(listener->process, answer_call, call);
    while (call->status == 0 && !listener->process->is_dead && sim_now() < deadline) {
        (void)sim_wait(&call->done, sim_now() + SIM_SECOND);
    }
    *out_answer = call->answer;
    return call->status;
}
