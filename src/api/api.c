/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From a request to its handler: route, token, parameters, content; and from a failure to a problem. The operations decide what
 * may be done (admin/operations/permission.h).
 */
#include "api/api.h"

#include <stdio.h>

#include "admin/operations/permission.h"
#include "api/api-private.h"
#include "base/mem.h"
#include "http/uri.h"

enum { JSON_BYTES_MAX = 64 * 1024 };

/* ---- Who asks ---- */

static struct ph_bytes find_token(const struct ph_http_request *request)
{
    const char *authorization = ph_http_header(request, "Authorization");
    if (authorization != NULL) {
        struct ph_bytes text = ph_bytes_str(authorization);
        return ph_bytes_istarts(text, PH_BYTES("bearer ")) ? ph_bytes_trim(ph_bytes_from(text, 7))
                                                           : PH_BYTES("");
    }
    const char *password = ph_http_header(request, "Password");
    return ph_bytes_str(password == NULL ? "" : password);
}

static void refuse_stranger(struct ph_http_response *response, const char *why)
{
    ph_api_problem(response, PH_HTTP_UNAUTHORIZED, why);
    ph_http_response_add(response, "WWW-Authenticate", "Bearer");
}

static int authenticate_token(struct ph_api_call *call, struct ph_bytes token)
{
    const struct ph_admin *admin = call->api->admin;
    struct ph_bytes name = {0};
    const int result =
        ph_token_check(admin->accounts, admin->clock, token, &call->arena, &call->grant, &name, call->err);
    if (result == PH_OK) {
        call->actor = ph_arena_printf(&call->arena, "token:%.*s", (int)name.len, (const char *)name.ptr);
    }
    return result;
}

/* False with a response. */
static bool authorize(struct ph_api_call *call)
{
    struct ph_bytes token = find_token(call->request);
    const char *operation = call->route->operation;
    if (token.len == 0) {
        if (operation != NULL) {
            refuse_stranger(call->response,
                            "a valid token is required; create one with `posthouse token create`");
        }
        return operation == NULL;
    }
    const int result = ph_web_token_page(token) == PH_WEB_CONSOLE ? ph_api_authenticate_session(call, token)
                                                                  : authenticate_token(call, token);
    if (result == PH_EDENIED) {
        refuse_stranger(call->response, call->err->text);
        return false;
    }
    if (result != PH_OK) {
        ph_api_problem(call->response, PH_HTTP_UNAVAILABLE, call->err->text);
        return false;
    }
    if (operation != NULL && ph_admin_check_scopes(&call->grant, operation, call->err) != PH_OK) {
        ph_api_audit_request(call, PH_EDENIED);
        ph_api_problem(call->response, PH_HTTP_FORBIDDEN,
                       call->grant.scopes == PH_TOKEN_SIGNED_IN ? "set up a second factor first"
                       : call->role != NULL                     ? "your role does not allow this request"
                                                                : call->err->text);
        return false;
    }
    (void)snprintf(call->response->by, sizeof call->response->by, "%s", strchr(call->actor, ':') + 1);
    struct ph_bytes domains = call->grant.domains;
    (void)snprintf(call->response->customer, sizeof call->response->customer, "%s",
                   ph_arena_strdup(&call->arena, ph_bytes_next_word(&domains)));
    return true;
}

/* ---- What was asked ---- */

static void keep_value(struct ph_api_call *call, const char *name, const char *value)
{
    json_t *values = json_object_get(call->lists, name);
    if (values == NULL) {
        values = json_array();
        json_object_set_new(call->lists, name, values);
    }
    json_array_append_new(values, json_string(value));
}

/* Returns PH_API_PARAMETER_COUNT if the route's handler has no such parameter. */
static unsigned find_parameter(const struct ph_api_route *route, const char *name)
{
    unsigned i = 0;
    while (i < PH_API_PARAMETER_COUNT &&
           ((route->parameters & UINT64_C(1) << i) == 0 || strcmp(ph_api_parameters[i].name, name) != 0)) {
        i++;
    }
    return i;
}

static bool take_parameter(void *ctx, const char *name, const char *value)
{
    struct ph_api_call *call = ctx;
    const unsigned i = find_parameter(call->route, name);
    const bool is_own = i < PH_API_PARAMETER_COUNT;
    const bool is_list = is_own && strcmp(ph_api_parameters[i].type, "list") == 0;
    struct ph_bytes decoded;
    if (!is_own && !ph_api_is_argument(call, name)) {
        /* "?dryrun" must not do what "?dryRun" would only have looked at. */
        (void)ph_fail(call->err, PH_EINVALID, "unknown parameter for this route: %.60s", name);
        return false;
    }
    if (is_own ? call->parameters[i] != NULL && !is_list : json_object_get(call->query, name) != NULL) {
        (void)ph_fail(call->err, PH_EINVALID, "parameter %.60s is given twice", name);
        return false;
    }
    if (ph_uri_decode(ph_bytes_str(value), true, &call->arena, &decoded, call->err) != PH_OK) {
        return false;
    }
    if (is_own) {
        call->parameters[i] = (const char *)decoded.ptr;
    } else if (json_object_set_new(call->query, name, json_string((const char *)decoded.ptr)) != 0) {
        (void)ph_fail(call->err, PH_EINVALID, "%.60s: expected UTF-8 text", name);
        return false;
    }
    if (is_list) {
        keep_value(call, name, call->parameters[i]);
    }
    return true;
}

/* False with a response. */
static bool find_route(struct ph_api_call *call)
{
    const char *allowed;
    int result = ph_api_find_route(call->request->method, call->request->path, &call->arena, &call->route,
                                   &call->path, &allowed, call->err);
    if (result == PH_OK && call->api->admin->is_handing_over && call->route->run != ph_api_mirror) {
        ph_api_problem(call->response, PH_HTTP_UNAVAILABLE, "this server is handing over to its mirror");
        return false;
    }
    if (result == PH_OK) {
        call->declaration = call->route->operation == NULL ? NULL : ph_op_declaration(call->route->operation);
        return true;
    }
    ph_api_problem(call->response,
                   result == PH_ENOTFOUND ? PH_HTTP_NOT_FOUND
                   : result == PH_EDENIED ? PH_HTTP_METHOD_NOT_ALLOWED
                                          : PH_HTTP_BAD_REQUEST,
                   call->err->text);
    if (result == PH_EDENIED) {
        ph_http_response_add(call->response, "Allow", allowed);
    }
    return false;
}

static bool is_over(const char *length, uint64_t max)
{
    uint64_t value = 0;
    return length != NULL && (!ph_bytes_to_u64(ph_bytes_str(length), &value) || value > max);
}

static void begin_call(struct ph_api_call *call, const struct ph_api *api,
                       const struct ph_http_request *request, struct ph_http_response *response,
                       struct ph_error *err)
{
    *call = (struct ph_api_call){.api = api,
                                 .request = request,
                                 .response = response,
                                 .arguments = json_object(),
                                 .query = json_object(),
                                 .lists = json_object(),
                                 .err = err};
    ph_arena_init(&call->arena, 0);
}

static void end_call(struct ph_api_call *call)
{
    json_decref(call->arguments);
    json_decref(call->content);
    json_decref(call->query);
    json_decref(call->lists);
    ph_arena_fini(&call->arena);
}

bool ph_api_admit(void *ctx, const struct ph_http_request *request, uint64_t *out_content_max,
                  struct ph_http_response *response)
{
    struct ph_error err = {0};
    struct ph_api_call call;
    begin_call(&call, ctx, request, response, &err);
    bool is_admitted = find_route(&call) && authorize(&call);
    if (is_admitted) {
        *out_content_max =
            call.route->content == PH_API_FILE ? call.api->admin->message_max_bytes : JSON_BYTES_MAX;
        is_admitted = !is_over(ph_http_header(request, "Content-Length"), *out_content_max);
        if (!is_admitted) {
            ph_api_problem(response, PH_HTTP_TOO_LARGE, "the request body is too large");
        }
    }
    end_call(&call);
    return is_admitted;
}

static int parse_content(struct ph_api_call *call)
{
    enum ph_api_content kind = call->route->content;
    struct ph_spool *spool = call->request->content;
    if (kind == PH_API_NO_CONTENT || kind == PH_API_FILE ||
        (kind == PH_API_JSON_OR_NOTHING && spool->size == 0)) {
        return PH_OK;
    }
    size_t len = (size_t)spool->size; /* bounded by admit */
    char *text = ph_alloc(len + 1);
    int result = ph_spool_read(spool, 0, text, len, call->err);
    json_error_t problem;
    if (result == PH_OK && kind == PH_API_PLAIN_TEXT) {
        call->content = memchr(text, '\0', len) == NULL ? json_stringn(text, len) : NULL;
        result = call->content != NULL ? PH_OK : ph_fail(call->err, PH_EINVALID, "expected UTF-8 text");
    } else if (result == PH_OK) {
        call->content = json_loadb(text, len, JSON_REJECT_DUPLICATES | JSON_DECODE_ANY, &problem);
        result = call->content != NULL
                     ? PH_OK
                     : ph_fail(call->err, PH_EINVALID, "expected JSON: %.100s", problem.text);
    }
    ph_wipe(text, len);
    free(text);
    return result;
}

/* A handler may read the store before its operation runs, or instead of one. */
static int check_path(struct ph_api_call *call)
{
    return call->route->operation == NULL
               ? PH_OK
               : ph_admin_check_names(&call->grant, call->route->operation, call->arguments, call->err);
}

/* ---- Failures ---- */

static unsigned status_of(int class)
{
    switch (class) {
    case PH_ENOTFOUND: return PH_HTTP_NOT_FOUND;
    case PH_ECONFLICT: return PH_HTTP_CONFLICT;
    case PH_EINVALID: return PH_HTTP_BAD_REQUEST;
    case PH_EDENIED: return PH_HTTP_FORBIDDEN;
    case PH_ELIMIT: return PH_HTTP_TOO_LARGE;
    case PH_EFULL:
    case PH_EOVERQUOTA: return PH_HTTP_NO_ROOM;
    case PH_EBUSY:
    case PH_EUNAVAILABLE:
    case PH_EUNKNOWN_OUTCOME: return PH_HTTP_UNAVAILABLE;
    default: return PH_HTTP_INTERNAL_ERROR;
    }
}

void ph_api_answer(void *ctx, const struct ph_http_request *request, struct ph_http_response *response)
{
    struct ph_error err = {0};
    struct ph_api_call call;
    begin_call(&call, ctx, request, response, &err);
    /* Once more: the token may have been revoked while the content came in. */
    if (find_route(&call) && authorize(&call)) {
        /* The query of the console's page is for its script: the identity provider sends the browser there. */
        if (call.route->run != ph_api_console) {
            ph_http_parameters(request, take_parameter, &call);
        }
        int result = err.code;
        ph_api_bind_path(&call);
        const int admitted = result == PH_OK ? check_path(&call) : PH_OK;
        result = result == PH_OK ? admitted : result;
        if (result == PH_OK) {
            result = parse_content(&call);
        }
        result = result == PH_OK ? ph_api_bind(&call) : result;
        if (result == PH_OK) {
            result = call.route->run(&call);
        }
        if (!call.is_audited && (admitted != PH_OK || strcmp(call.route->method, "GET") != 0)) {
            ph_api_audit_request(&call, result);
        }
        if (result != PH_OK) {
            ph_api_problem(response, status_of(result), err.text);
        }
    }
    end_call(&call);
}
