/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What handlers are made of: arguments, operations, answers.
 */
#include <stdio.h>

#include "admin/audit/audit.h"
#include "admin/operations/run.h"
#include "api/api-private.h"
#include "base/json.h"
#include "base/mem.h"

static const char JSON_TYPE[] = "application/json";
static const char PROBLEM_TYPE[] = "application/problem+json";

/* ---- What came ---- */

struct ph_bytes ph_api_path_value(const struct ph_api_call *call, const char *name)
{
    for (size_t i = 0; i < call->path.count; i++) {
        if (ph_bytes_eq(call->path.values[i].name, ph_bytes_str(name))) {
            return call->path.values[i].value;
        }
    }
    return PH_BYTES("");
}

bool ph_api_flag(const struct ph_api_call *call, enum ph_api_parameter parameter)
{
    const char *value = call->parameters[parameter];
    return value != NULL && strcmp(value, "false") != 0;
}

const json_t *ph_api_values(const struct ph_api_call *call, enum ph_api_parameter parameter)
{
    return json_object_get(call->lists, ph_api_parameters[parameter].name);
}

int ph_api_number(const struct ph_api_call *call, enum ph_api_parameter parameter, uint64_t fallback,
                  uint64_t *out_value)
{
    const char *text = call->parameters[parameter];
    *out_value = fallback;
    return text == NULL || ph_bytes_to_u64(ph_bytes_str(text), out_value)
               ? PH_OK
               : ph_fail(call->err, PH_EINVALID, "%s: expected a number, found \"%.60s\"",
                         ph_api_parameters[parameter].name, text);
}

void ph_api_put(struct ph_api_call *call, const char *name, const char *value)
{
    ph_api_put_bytes(call, name, ph_bytes_str(value));
}

void ph_api_put_bytes(struct ph_api_call *call, const char *name, struct ph_bytes value)
{
    /* It came decoded, and decoding lets nothing through that is no UTF-8. */
    json_object_set_new(call->arguments, name,
                        value.len == 0 ? json_string("") : json_stringn((const char *)value.ptr, value.len));
}

/* ---- Operations ---- */

struct items {
    struct ph_api_call *call;
    ph_api_each *each;
    void *ctx;
};

static int sink_item(void *ctx, json_t *item, struct ph_error *err)
{
    const struct items *items = ctx;
    (void)err; /* the call's own, which the operation was given */
    return items->each == NULL ? PH_OK : items->each(items->call, item, items->ctx);
}

static int sink_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    const struct items *items = ctx;
    return ph_spool_write(&items->call->response->content, octets, err);
}

/* Reports whether the audit log skips OPERATION although it is only a step towards what the request asks for. */
static bool is_lookup(const char *operation)
{
    return ph_audit_type_of(operation, NULL) == PH_AUDIT_NONE && strcmp(operation, "user verify") != 0;
}

/* Reports whether OPERATION is only a step towards OF_ROUTE, which is NULL for a public route. */
static bool leads_to(const char *operation, const char *of_route)
{
    if (of_route == NULL) {
        return is_lookup(operation);
    }
    /* A restore selects messages from the vault, and shows none. */
    return (is_lookup(operation) && strcmp(operation, of_route) != 0) ||
           (strcmp(operation, "deleted list") == 0 && strcmp(of_route, "deleted restore") == 0);
}

static int run(struct ph_api_call *call, const char *operation, struct ph_spool *content, ph_api_each *each,
               void *ctx, json_t **out_result)
{
    struct items items = {call, each, ctx};
    const struct ph_admin_sink sink = {&items, sink_item, sink_octets};
    const struct ph_by by = {.protocol = "api", .peer = &call->request->peer};
    /* The scopes of the route's operation cover the lookups that lead to it. The domains still apply. */
    const char *of_route = call->route->operation;
    const struct ph_grant for_lookup = {PH_TOKEN_ALL, of_route == NULL ? PH_BYTES("") : call->grant.domains};
    const struct ph_grant *grant = leads_to(operation, of_route) ? &for_lookup : &call->grant;
    const struct ph_admin_request request = {.operation = operation,
                                             .arguments = call->arguments,
                                             .content = content,
                                             .by = &by,
                                             .actor = call->actor,
                                             .grant = grant};
    call->is_audited |= ph_admin_has(operation) && !is_lookup(operation);
    json_t *done = NULL;
    int result = ph_admin_run(call->api->admin, &request, &sink, &done, call->err);
    if (out_result == NULL) {
        json_decref(done);
    } else {
        *out_result = done;
    }
    return result;
}

int ph_api_run(struct ph_api_call *call, const char *operation, ph_api_each *each, void *ctx,
               json_t **out_result)
{
    struct ph_spool *content = call->route->content == PH_API_FILE ? call->request->content : NULL;
    return run(call, operation, content, each, ctx, out_result);
}

int ph_api_run_with(struct ph_api_call *call, const char *operation, struct ph_bytes secret)
{
    struct ph_spool content;
    ph_spool_init(&content, call->api->spool_directory, secret.len + 1, secret.len + 1);
    int result = ph_spool_write(&content, secret, call->err);
    if (result == PH_OK) {
        result = run(call, operation, &content, NULL, NULL, NULL);
    }
    ph_wipe(content.memory.ptr, content.memory.cap);
    ph_spool_fini(&content);
    return result;
}

static int keep_first(struct ph_api_call *call, const json_t *item, void *ctx)
{
    json_t **kept = ctx;
    (void)call;
    if (*kept == NULL) {
        *kept = json_deep_copy(item);
    }
    return PH_OK;
}

int ph_api_first(struct ph_api_call *call, const char *operation, json_t **out_item)
{
    *out_item = NULL;
    int result = ph_api_run(call, operation, keep_first, out_item, NULL);
    if (result == PH_OK && *out_item == NULL) {
        result = ph_fail(call->err, PH_ENOTFOUND, "not found");
    }
    if (result != PH_OK) {
        json_decref(*out_item);
        *out_item = NULL;
    }
    return result;
}

/* ---- Answers ---- */

int ph_api_no_content(struct ph_api_call *call)
{
    call->response->status = PH_HTTP_NO_CONTENT;
    return PH_OK;
}

/* Takes VALUE's reference. */
static int write_json(struct ph_spool *out, json_t *value, struct ph_error *err)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    json_decref(value);
    if (text == NULL) {
        return ph_fail(err, PH_EBUG, "cannot encode the response as JSON");
    }
    int result = ph_spool_write(out, ph_bytes_str(text), err);
    free(text);
    return result;
}

int ph_api_json(struct ph_api_call *call, unsigned status, json_t *value)
{
    call->response->status = status;
    call->response->type = JSON_TYPE;
    return write_json(&call->response->content, value, call->err);
}

struct list {
    json_t *(*shape)(struct ph_api_call *call, const json_t *item);
    uint64_t to_skip;
    uint64_t left;
    bool has_items;
    bool is_full;
};

static int put_listed(struct ph_api_call *call, const json_t *item, void *ctx)
{
    struct list *list = ctx;
    if (list->left == 0) {
        list->is_full = true; /* which ends the operation, and is no failure */
        return PH_ELIMIT;
    }
    json_t *shaped = list->shape(call, item);
    if (shaped == NULL) {
        return PH_OK;
    }
    if (list->to_skip > 0) {
        list->to_skip--;
        json_decref(shaped);
        return PH_OK;
    }
    struct ph_bytes separator = list->has_items ? PH_BYTES(",") : PH_BYTES("[");
    list->has_items = true;
    list->left--;
    int result = ph_spool_write(&call->response->content, separator, call->err);
    if (result != PH_OK) {
        json_decref(shaped);
        return result;
    }
    return write_json(&call->response->content, shaped, call->err);
}

int ph_api_list(struct ph_api_call *call, const char *operation,
                json_t *(*shape)(struct ph_api_call *call, const json_t *item))
{
    struct list list = {.shape = shape};
    int result = ph_api_number(call, PH_API_LIMIT, UINT64_MAX, &list.left);
    if (result == PH_OK) {
        result = ph_api_number(call, PH_API_OFFSET, 0, &list.to_skip);
    }
    if (result == PH_OK) {
        result = ph_api_run(call, operation, put_listed, &list, NULL);
    }
    if (list.is_full) {
        *call->err = (struct ph_error){0};
        result = PH_OK;
    }
    if (result != PH_OK) {
        return result;
    }
    call->response->status = PH_HTTP_OK;
    call->response->type = JSON_TYPE;
    return ph_spool_write(&call->response->content, list.has_items ? PH_BYTES("]") : PH_BYTES("[]"),
                          call->err);
}

static void copy_page(const json_t *all, uint64_t offset, uint64_t limit, json_t *page)
{
    uint64_t at = 0;
    size_t index;
    const char *name;
    json_t *value;
    json_array_foreach(all, index, value)
    {
        if (index >= offset && index - offset < limit) {
            json_array_append(page, value);
        }
    }
    json_object_foreach((json_t *)(uintptr_t)all, name, value)
    {
        if (at >= offset && at - offset < limit) {
            json_object_set(page, name, value);
        }
        at++;
    }
}

int ph_api_page(struct ph_api_call *call, json_t *all)
{
    uint64_t limit;
    uint64_t offset;
    json_t *page = json_is_array(all) ? json_array() : json_object();
    int result = ph_api_number(call, PH_API_LIMIT, UINT64_MAX, &limit);
    if (result == PH_OK) {
        result = ph_api_number(call, PH_API_OFFSET, 0, &offset);
    }
    if (result == PH_OK) {
        copy_page(all, offset, limit, page);
    }
    json_decref(all);
    if (result != PH_OK) {
        json_decref(page);
        return result;
    }
    return ph_api_json(call, PH_HTTP_OK, page);
}

/* ---- Problems ---- */

static const struct {
    unsigned status;
    const char *type; /* James's word */
    const char *title;
} problems[] = {
    {PH_HTTP_BAD_REQUEST, "InvalidArgument", "Bad Request"},
    {PH_HTTP_UNAUTHORIZED, "Unauthorized", "Unauthorized"},
    {PH_HTTP_FORBIDDEN, "Forbidden", "Forbidden"},
    {PH_HTTP_NOT_FOUND, "notFound", "Not Found"},
    {PH_HTTP_METHOD_NOT_ALLOWED, "MethodNotAllowed", "Method Not Allowed"},
    {PH_HTTP_TIMEOUT, "Timeout", "Request Timeout"},
    {PH_HTTP_CONFLICT, "WrongState", "Conflict"},
    {PH_HTTP_TOO_LARGE, "TooLarge", "Content Too Large"},
    {PH_HTTP_TOO_MANY_REQUESTS, "TooManyRequests", "Too Many Requests"},
    {PH_HTTP_UNAVAILABLE, "Unavailable", "Service Unavailable"},
    {PH_HTTP_NO_ROOM, "OverQuota", "Insufficient Storage"},
    {PH_HTTP_INTERNAL_ERROR, "ServerError", "Internal Server Error"},
};

void ph_api_problem(struct ph_http_response *response, unsigned status, const char *detail)
{
    ph_api_problem_with(response, status, detail, NULL);
}

void ph_api_problem_with(struct ph_http_response *response, unsigned status, const char *detail, json_t *more)
{
    size_t at = 0;
    while (problems[at].status != status && problems[at].status != PH_HTTP_INTERNAL_ERROR) {
        at++;
    }
    json_t *text = ph_json_cstring(detail);
    json_t *problem = json_pack("{s:s, s:s, s:i, s:o, s:i, s:O, s:n}", "type", problems[at].type, "title",
                                problems[at].title, "status", (int)problems[at].status, "detail", text,
                                "statusCode", (int)problems[at].status, "message", text, "cause");
    /* James reports the underlying cause in "details". */
    json_object_set(problem, "details", json_object_get(problem, "detail"));
    json_object_update(problem, more);
    /* Whatever was begun is not the answer. */
    ph_spool_clear(&response->content);
    response->status = problems[at].status;
    response->type = PROBLEM_TYPE;
    (void)write_json(&response->content, problem, NULL); /* a full disk: without content */
}
