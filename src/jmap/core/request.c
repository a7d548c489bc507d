/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A request's method calls, one behind the other (RFC 8620 section 3). What a method refuses is its own answer; the next one runs.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/json.h"
#include "base/mem.h"
#include "jmap/core/accounts.h"
#include "jmap/core/budget.h"
#include "jmap/mailbox/folders.h"
#include "jmap/methods.h"
#include "mailbox/email/rows.h"

static const struct ph_jmap_method_info methods[] = {
#define METHOD(name, capability, arguments, function) {name, capability, arguments, function},
#include "jmap/methods.def"
#undef METHOD
};

enum { METHOD_COUNT = sizeof methods / sizeof methods[0], ECHO_NUMBER, PIECE_BYTES = 64 * 1024 };

static const char ECHO[] = "Core/echo";

const struct ph_jmap_method_info *ph_jmap_find_method(const char *name)
{
    for (size_t i = 0; i < METHOD_COUNT; i++) {
        if (strcmp(methods[i].name, name) == 0) {
            return &methods[i];
        }
    }
    return NULL;
}

const char *ph_jmap_method_name(unsigned number)
{
    return number <= METHOD_COUNT ? methods[number - 1].name : number == ECHO_NUMBER ? ECHO : NULL;
}

static void count(const struct ph_jmap *jmap, const char *name, int result, uint64_t began_us)
{
    const struct ph_jmap_method_info *method = ph_jmap_find_method(name);
    unsigned number = method != NULL            ? (unsigned)(method - methods) + 1
                      : strcmp(name, ECHO) == 0 ? ECHO_NUMBER
                                                : 0;
    ph_metrics_count_command(jmap->metrics, "jmap", number, result != PH_OK,
                             ph_mono_us(jmap->clock) - began_us);
}

/* ---- Answers ---- */

struct writing {
    struct ph_spool *spool;
    struct ph_buf piece; /* they come in words */
};

static int flush(struct writing *writing)
{
    struct ph_error ignored = {0};
    int result = ph_spool_write(writing->spool, ph_buf_view(&writing->piece), &ignored);
    ph_buf_clear(&writing->piece);
    return result == PH_OK ? 0 : -1;
}

static int write_some(const char *text, size_t len, void *ctx)
{
    struct writing *writing = ctx;
    while (len > 0) {
        size_t room = PIECE_BYTES - writing->piece.len;
        size_t some = len < room ? len : room;
        ph_buf_bytes(&writing->piece, ph_bytes_of(text, some));
        text += some;
        len -= some;
        if (writing->piece.len == PIECE_BYTES && flush(writing) != 0) {
            return -1;
        }
    }
    return 0;
}

void ph_jmap_put_json(struct ph_http_response *response, unsigned status, json_t *value)
{
    struct writing writing = {&response->content, PH_BUF(PIECE_BYTES)};
    bool is_written =
        json_dump_callback(value, write_some, &writing, JSON_COMPACT) == 0 && flush(&writing) == 0;
    json_decref(value);
    ph_buf_fini(&writing.piece);
    response->status = status;
    response->type = "application/json";
    if (!is_written) {
        response->status = 500;
    }
}

void ph_jmap_problem(struct ph_http_response *response, unsigned status, const char *type, const char *limit,
                     const char *detail)
{
    json_t *problem = json_pack("{s:i, s:o}", "status", (int)status, "detail", ph_json_cstring(detail));
    json_object_set_new(problem, "type",
                        type == NULL ? json_string("about:blank")
                                     : json_sprintf("urn:ietf:params:jmap:error:%s", type));
    if (limit != NULL) {
        json_object_set_new(problem, "limit", json_string(limit));
    }
    ph_jmap_put_json(response, status, problem);
    response->type = "application/problem+json";
}

/* ---- One call ---- */

static void respond(struct ph_jmap_request *request, const char *name, json_t *answer, json_t *id)
{
    json_array_append_new(request->responses, json_pack("[s, o, O]", name, answer, id));
}

static const char *type_of(int class)
{
    switch (class) {
    case PH_EINVALID: return "invalidArguments";
    case PH_EDENIED: return "forbidden";
    case PH_ELIMIT: return "requestTooLarge";
    case PH_ENOTFOUND: /* a mailbox that was there a moment ago */
    case PH_EBUSY:
    case PH_EFULL:
    case PH_ECORRUPT: /* until somebody mends it */
    case PH_EUNAVAILABLE: return "serverUnavailable";
    case PH_EUNKNOWN_OUTCOME: return "serverPartialFail";
    default: return "serverFail";
    }
}

void ph_jmap_log_trouble(const struct ph_jmap_call *call, const char *method)
{
    struct ph_log_line line;
    ph_log_begin(&line, call->request->jmap->log, PH_LOG_WARNING, "trouble");
    ph_log_str(&line, "protocol", "jmap");
    ph_log_bytes(&line, "user", ph_jmap_user_name(call->request));
    ph_log_str(&line, "method", method);
    ph_log_error(&line, call->err);
    ph_log_end(&line);
}

/* What the client did wrong is for it to read; what went wrong here is for the log. */
static json_t *error_of(const struct ph_jmap_call *call, const char *name, int result)
{
    json_t *error = json_pack("{s:s}", "type", call->refusal != NULL ? call->refusal : type_of(result));
    if (call->refusal != NULL) {
        json_object_set_new(error, "description", ph_jmap_text(ph_bytes_str(call->err->text)));
    } else {
        ph_jmap_log_trouble(call, name);
    }
    return error;
}

static bool is_allowed(const char *allowed, const char *name)
{
    struct ph_bytes rest = ph_bytes_str(allowed);
    for (struct ph_bytes word; (word = ph_bytes_next_word(&rest)).len > 0;) {
        if (ph_bytes_eq(word, ph_bytes_str(name))) {
            return true;
        }
    }
    return strcmp(name, "accountId") == 0;
}

/* An argument that nobody knows would be one that does not do what was meant. */
static int check_arguments(struct ph_jmap_call *call, const struct ph_jmap_method_info *method)
{
    const char *account = json_string_value(json_object_get(call->arguments, "accountId"));
    const char *name;
    json_t *value;
    if (method->capability == PH_JMAP_CORE) {
        account = NULL; /* it is of the credentials, not of an account */
    } else if (account == NULL) {
        return ph_jmap_refuse(call, "invalidArguments", "accountId is missing");
    }
    int result = account == NULL ? PH_OK : ph_jmap_choose_account(call->request, account, call->err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? ph_jmap_refuse(call, "accountNotFound", "no such account") : result;
    }
    if (account != NULL && (method->capability & PH_JMAP_SHARED) == 0 &&
        !ph_jmap_is_own_account(call->request)) {
        return ph_jmap_refuse(call, "accountNotSupportedByMethod",
                              "this method is available only for the user's own account");
    }
    json_object_foreach(call->arguments, name, value)
    {
        if (!is_allowed(method->arguments, name)) {
            return ph_jmap_refuse(call, "invalidArguments", "unknown argument: %.60s", name);
        }
    }
    return PH_OK;
}

/* Refuses a call that lacks an argument without a default, unless the method checks that itself. */
static int check_required(struct ph_jmap_call *call, const char *method)
{
    static const struct {
        const char *method;
        const char *argument;
    } required[] = {
        {"Email/import", "emails"},        {"Email/parse", "blobIds"}, {"Email/copy", "create"},
        {"SearchSnippet/get", "emailIds"}, {"Blob/upload", "create"},
    };
    for (size_t i = 0; i < sizeof required / sizeof required[0]; i++) {
        const json_t *value = json_object_get(call->arguments, required[i].argument);
        if (strcmp(required[i].method, method) == 0 && (value == NULL || json_is_null(value))) {
            return ph_jmap_refuse(call, "invalidArguments", "%s is missing", required[i].argument);
        }
    }
    return PH_OK;
}

static bool is_write(const char *method)
{
    const char *verb = method + strcspn(method, "/");
    return strcmp(verb, "/set") == 0 || strcmp(verb, "/copy") == 0 || strcmp(verb, "/import") == 0;
}

static int run_method(struct ph_jmap_call *call, const char *name)
{
    const struct ph_jmap_method_info *method = ph_jmap_find_method(name);
    if (method == NULL || (method->capability & call->request->capabilities) == 0) {
        return ph_jmap_refuse(call, "unknownMethod",
                              "%.60s: unknown method, or its capability is not listed in `using`", name);
    }
    int result = check_arguments(call, method);
    result = result == PH_OK ? check_required(call, name) : result;
    if (result == PH_OK && method->capability != PH_JMAP_CORE) {
        json_object_set_new(call->answer, "accountId", json_string(call->request->account));
    }
    return result == PH_OK ? method->run(call) : result;
}

static void run_call(struct ph_jmap_request *request, const char *name, json_t *arguments, json_t *id)
{
    struct ph_error err = {0};
    struct ph_jmap_call call = {.request = request, .is_write = is_write(name), .err = &err};
    uint64_t began_us = ph_mono_us(request->jmap->clock);
    struct ph_span_scope scope;
    ph_span_enter(&scope, request->jmap->log);
    ph_arena_init(&call.arena, 64U << 10);
    call.arguments = json_copy(arguments);
    int result = ph_jmap_is_late(request)
                     ? ph_jmap_refuse(&call, "serverUnavailable",
                                      "earlier method calls used up the time limit of the request")
                     : ph_jmap_resolve(&call, call.arguments);
    bool is_echo = strcmp(name, ECHO) == 0 && (request->capabilities & PH_JMAP_CORE) != 0;
    if (result == PH_OK && is_echo) {
        call.answer = json_incref(call.arguments);
    } else if (result == PH_OK) {
        call.answer = json_object();
        result = run_method(&call, name);
    }
    if (result == PH_OK) {
        result = ph_jmap_spend(&call, call.answer);
    }
    count(request->jmap, name, result, began_us);
    ph_span_leave(&scope, "jmap", name, result != PH_OK);
    if (result == PH_OK) {
        respond(request, name, json_incref(call.answer), id);
    } else {
        respond(request, "error", error_of(&call, name, result), id);
    }
    json_decref(call.answer);
    json_decref(call.arguments);
    ph_arena_fini(&call.arena);
    if (call.next_name != NULL && (result == PH_OK || !call.next_needs_answer)) {
        run_call(request, call.next_name, call.next_arguments, id);
    }
    json_decref(call.next_arguments);
}

/* ---- The request ---- */

/* NULL with a problem. */
static json_t *parse(struct ph_spool *content, struct ph_http_response *response)
{
    struct ph_error ignored = {0};
    size_t len = (size_t)content->size; /* bounded by admit */
    char *text = ph_alloc(len + 1);
    json_t *parsed = NULL;
    if (ph_spool_read(content, 0, text, len, &ignored) != PH_OK) {
        ph_jmap_problem(response, 503, NULL, NULL, "cannot read the request now, try again later");
    } else if (!ph_jmap_is_parsable(ph_bytes_of(text, len))) {
        ph_jmap_problem(response, 400, "limit", "maxSizeRequest",
                        "the JSON has too many values or is nested too deeply");
    } else if ((parsed = json_loadb(text, len, JSON_REJECT_DUPLICATES, NULL)) == NULL) {
        ph_jmap_problem(response, 400, "notJSON", NULL, "the request is not valid I-JSON");
    }
    free(text);
    return parsed;
}

/* False with a problem. */
static bool take_using(struct ph_jmap_request *request, const json_t *using,
                       struct ph_http_response *response)
{
    size_t index;
    json_t *uri;
    json_array_foreach(using, index, uri)
    {
        unsigned capability = json_is_string(uri) ? ph_jmap_find_capability(json_string_value(uri)) : 0;
        if (capability == 0) {
            ph_jmap_problem(response, 400, json_is_string(uri) ? "unknownCapability" : "notRequest", NULL,
                            "`using` contains an unsupported capability");
            return false;
        }
        request->capabilities |= capability;
    }
    return true;
}

static bool is_call(const json_t *call)
{
    return json_array_size(call) == 3 && json_is_string(json_array_get(call, 0)) &&
           json_is_object(json_array_get(call, 1)) && json_is_string(json_array_get(call, 2));
}

static bool is_request(const json_t *parsed)
{
    const json_t *calls = json_object_get(parsed, "methodCalls");
    const json_t *created = json_object_get(parsed, "createdIds");
    size_t index;
    json_t *call;
    json_array_foreach(calls, index, call)
    {
        if (!is_call(call)) {
            return false;
        }
    }
    return json_is_array(json_object_get(parsed, "using")) && json_is_array(calls) &&
           (created == NULL || json_is_object(created));
}

static void run_calls(struct ph_jmap_request *request, const json_t *parsed,
                      struct ph_http_response *response)
{
    json_t *created = json_object_get(parsed, "createdIds");
    size_t index;
    json_t *call;
    request->has_created_ids = created != NULL;
    request->created_ids = created != NULL ? json_deep_copy(created) : json_object();
    request->responses = json_array();
    request->bytes_left = PH_JMAP_ANSWER_BYTES_MAX;
    request->polled_ms = ph_mono_ms(request->jmap->clock);
    request->until_ms = request->polled_ms + PH_JMAP_SECONDS_MAX * 1000;
    json_array_foreach(json_object_get(parsed, "methodCalls"), index, call)
    {
        run_call(request, json_string_value(json_array_get(call, 0)), json_array_get(call, 1),
                 json_array_get(call, 2));
    }
    json_t *answer = json_pack("{s:o, s:s}", "methodResponses", request->responses, "sessionState",
                               ph_jmap_session_state(request->jmap, request->access.user, &request->arena));
    if (request->has_created_ids) {
        json_object_set(answer, "createdIds", request->created_ids);
    }
    json_decref(request->created_ids);
    ph_jmap_forget_folders(request);
    ph_email_rows_free(&request->rows);
    ph_jmap_put_json(response, 200, answer);
}

void ph_jmap_run(struct ph_jmap_request *request, struct ph_spool *content, struct ph_http_response *response)
{
    json_t *parsed = parse(content, response);
    if (parsed == NULL) {
        return;
    }
    if (!is_request(parsed)) {
        ph_jmap_problem(response, 400, "notRequest", NULL,
                        "expected {\"using\": [...], \"methodCalls\": [[name, arguments, id], ...]}");
    } else if (json_array_size(json_object_get(parsed, "methodCalls")) > PH_JMAP_CALLS_MAX) {
        ph_jmap_problem(response, 400, "limit", "maxCallsInRequest", "too many method calls");
    } else if (take_using(request, json_object_get(parsed, "using"), response)) {
        run_calls(request, parsed, response);
    }
    json_decref(parsed);
}
