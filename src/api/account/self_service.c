/* SPDX-License-Identifier: Apache-2.0 */
/* Routes a request to a file or a handler. Every route except signing in is authenticated here. */
#include "api/account/self_service.h"

#include <limits.h>

#include <stdlib.h>

#include "api/account/call-private.h"
#include "api/api-private.h"
#include "api/console.h"
#include "base/hash.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/work/turnstile.h"

enum {
    SIGN_IN_BYTES_MAX = 16 * 1024,
    BODY_BYTES_MAX = 256 * 1024,
    HTTP_FOUND = 302,
    HTTP_UNSUPPORTED_TYPE = 415,
};

static const char PAGE[] = "/account/";
static const char POLICY[] = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
                             "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
                             "require-trusted-types-for 'script'";

static const struct route {
    const char *method;
    const char *path; /* after PAGE */
    ph_account_handler *run;
} routes[] = {
    {"POST", "api/session", ph_account_sign_in},
    {"GET", "api/session/sso", ph_account_sso},
    {"POST", "api/session/sso/start", ph_account_sso_start},
    {"POST", "api/session/sso", ph_account_sso_finish},
    {"DELETE", "api/session", ph_account_sign_out},
    {"POST", "api/invitation", ph_account_invitation},
    {"POST", "api/invitation/accept", ph_account_invitation_accept},
    {"POST", "api/texts", ph_account_texts},
    {"GET", "api/account", ph_account_get},
    {"PUT", "api/language", ph_account_language_put},
    {"POST", "api/password", ph_account_change_password},
    {"GET", "api/second-factor", ph_account_second_factor},
    {"POST", "api/second-factor", ph_account_second_factor_on},
    {"POST", "api/second-factor/off", ph_account_second_factor_off},
    {"POST", "api/second-factor/recovery-codes", ph_account_recovery_codes},
    {"GET", "api/app-passwords", ph_account_app_passwords},
    {"POST", "api/app-passwords", ph_account_app_password_create},
    {"POST", "api/app-passwords/revoke", ph_account_app_password_revoke},
    {"GET", "api/out-of-office", ph_account_out_of_office_get},
    {"PUT", "api/out-of-office", ph_account_out_of_office_put},
    {"GET", "api/forwarding", ph_account_forwarding_get},
    {"PUT", "api/forwarding", ph_account_forwarding_put},
    {"GET", "api/quota", ph_account_quota},
    {"POST", "api/deleted/search", ph_account_deleted_search},
    {"POST", "api/deleted/restore", ph_account_deleted_restore},
    {"GET", "api/junk", ph_account_junk},
    {"POST", "api/junk/move", ph_account_junk_move},
    {"GET", "api/senders", ph_account_senders},
    {"POST", "api/senders", ph_account_sender_add},
    {"POST", "api/senders/remove", ph_account_sender_remove},
    {"GET", "api/logins", ph_account_logins},
    {"GET", "api/access", ph_account_access},
    {"GET", "api/mail-program", ph_account_mail_program},
};

/* ---- Responses ---- */

static void respond(struct ph_http_response *response, unsigned status, const char *type,
                    struct ph_bytes content)
{
    const bool is_written = ph_spool_write(&response->content, content, NULL) == PH_OK;
    response->status = is_written ? status : PH_HTTP_UNAVAILABLE;
    response->type = type;
    ph_http_response_add(response, "Content-Security-Policy", POLICY);
    ph_http_response_add(response, "Cross-Origin-Opener-Policy", "same-origin");
    ph_http_response_add(response, "Referrer-Policy", "no-referrer");
    ph_http_response_add(response, "Cache-Control", "no-store");
}

static void respond_json(struct ph_http_response *response, unsigned status, const json_t *value)
{
    PH_LOCAL_HEAP char *text = json_dumps(value, JSON_COMPACT);
    respond(response, status, "application/json", ph_bytes_str(text == NULL ? "{}" : text));
}

/* Returns false, for callers that pass it on. */
static bool refuse(struct ph_http_response *response, unsigned status, const char *reason)
{
    json_auto_t *problem = json_pack("{s:o}", "error", ph_json_cstring(reason));
    respond_json(response, status, problem);
    if (status == PH_HTTP_UNAUTHORIZED) {
        ph_http_response_add(response, "WWW-Authenticate", "Bearer");
    }
    return false;
}

/* Reports the user's own mistakes in full. The details of any other failure go only to the log. */
static void report_failure(const struct ph_account_call *call, int result, struct ph_http_response *response)
{
    const char *text = call->err->text;
    struct ph_log_line line;
    if (result == PH_EDENIED && json_object_get(call->answer, PH_PAGE_NEEDS_CODE) != NULL) {
        json_object_set_new(call->answer, "error", ph_json_cstring(text));
        respond_json(response, PH_HTTP_UNAUTHORIZED, call->answer);
        ph_http_response_add(response, "WWW-Authenticate", "Bearer");
        return;
    }
    switch (result) {
    case PH_EINVALID: refuse(response, PH_HTTP_BAD_REQUEST, text); break;
    case PH_EDENIED: refuse(response, PH_HTTP_FORBIDDEN, text); break;
    case PH_ENOTFOUND: refuse(response, PH_HTTP_NOT_FOUND, text); break;
    case PH_ECONFLICT:
    case PH_EOVERQUOTA: refuse(response, PH_HTTP_CONFLICT, text); break;
    case PH_ELIMIT: refuse(response, PH_HTTP_TOO_MANY_REQUESTS, text); break;
    default:
        ph_log_begin(&line, call->admin->log, PH_LOG_ERROR, "trouble");
        ph_log_error(&line, call->err);
        ph_log_end(&line);
        refuse(response, PH_HTTP_UNAVAILABLE, "the server cannot do this now; try again later");
    }
}

/* ---- Routing ---- */

bool ph_self_service_owns(const struct ph_self_service *service, const struct ph_http_request *request)
{
    return ph_bytes_starts(ph_bytes_str(request->path), ph_bytes_str(PAGE)) ||
           strcmp(request->path, "/account") == 0 || (service->is_enabled && strcmp(request->path, "/") == 0);
}

static bool is_redirect(const struct ph_http_request *request)
{
    return !ph_bytes_starts(ph_bytes_str(request->path), ph_bytes_str(PAGE));
}

static const char *name_of(const struct ph_http_request *request)
{
    const char *name = is_redirect(request) ? "" : request->path + sizeof PAGE - 1;
    return name[0] == '\0' ? "index.html" : name;
}

static const struct route *find_route(const struct ph_http_request *request)
{
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        if (strcmp(routes[i].method, request->method) == 0 && strcmp(routes[i].path, name_of(request)) == 0) {
            return &routes[i];
        }
    }
    return NULL;
}

static const struct ph_embedded_file *find_file(const struct ph_http_request *request)
{
    const bool is_read = strcmp(request->method, "GET") == 0 || strcmp(request->method, "HEAD") == 0;
    for (size_t i = 0; is_read && i < ph_account_file_count; i++) {
        if (strcmp(ph_account_files[i].name, name_of(request)) == 0) {
            return &ph_account_files[i];
        }
    }
    return NULL;
}

static bool needs_session(const struct route *route)
{
    return route->run != ph_account_sign_in && route->run != ph_account_sso &&
           route->run != ph_account_sso_start && route->run != ph_account_sso_finish &&
           route->run != ph_account_invitation && route->run != ph_account_invitation_accept &&
           route->run != ph_account_texts;
}

static bool has_body(const struct route *route)
{
    return strcmp(route->method, "POST") == 0 || strcmp(route->method, "PUT") == 0;
}

/* ---- Calls ---- */

static void begin_call(struct ph_account_call *call, const struct ph_self_service *service,
                       const struct ph_http_request *request, struct ph_error *err)
{
    *call = (struct ph_account_call){
        .service = service, .admin = service->admin, .request = request, .answer = json_object(), .err = err};
    ph_arena_init(&call->arena, 0);
}

static void end_call(struct ph_account_call *call)
{
    json_decref(call->body);
    json_decref(call->answer);
    ph_arena_fini(&call->arena);
}

/* Returns false with a response. */
static bool authorize(struct ph_account_call *call, const struct route *route,
                      struct ph_http_response *response)
{
    const int result = needs_session(route) ? ph_account_authenticate(call) : PH_OK;
    if (result == PH_EDENIED) {
        refuse(response, PH_HTTP_UNAUTHORIZED, "your session has ended; sign in again");
    } else if (result != PH_OK) {
        report_failure(call, PH_EUNAVAILABLE, response);
    } else if (ph_id_is_set(call->session.user)) {
        /* A user whose connections are used up can still change the password. This one then counts for the address. */
        (void)ph_http_admit_user(call->request, call->session.user);
    }
    return result == PH_OK;
}

/* Returns false with a response. Another site can send only form types without a CORS preflight. */
static bool admit_body(const struct ph_http_request *request, uint64_t max, struct ph_http_response *response)
{
    const struct ph_bytes type = ph_bytes_str(ph_http_header(request, "Content-Type"));
    const char *length = ph_http_header(request, "Content-Length");
    uint64_t size = 0;
    if (!ph_bytes_ieq(ph_bytes_trim(ph_bytes_first(type, ph_bytes_find(type, ';'))),
                      PH_BYTES("application/json"))) {
        return refuse(response, HTTP_UNSUPPORTED_TYPE, "Content-Type must be application/json");
    }
    if (length != NULL && (!ph_bytes_to_u64(ph_bytes_str(length), &size) || size > max)) {
        return refuse(response, PH_HTTP_TOO_LARGE, "the input is too long");
    }
    return true;
}

bool ph_self_service_admit(const struct ph_self_service *service, const struct ph_http_request *request,
                           uint64_t *out_content_max, struct ph_http_response *response)
{
    const struct route *route = find_route(request);
    *out_content_max = 0;
    if (!service->is_enabled) {
        return refuse(response, PH_HTTP_NOT_FOUND,
                      "the self-service page is off; an administrator can set self_service.serve_page: true");
    }
    if (route == NULL) {
        return find_file(request) != NULL || refuse(response, PH_HTTP_NOT_FOUND, "no such page");
    }
    if (!has_body(route)) {
        return true;
    }
    struct ph_error err = {0};
    struct ph_account_call call;
    begin_call(&call, service, request, &err);
    *out_content_max = needs_session(route) ? BODY_BYTES_MAX : SIGN_IN_BYTES_MAX;
    const bool is_admitted =
        authorize(&call, route, response) && admit_body(request, *out_content_max, response);
    end_call(&call);
    return is_admitted;
}

static int parse_body(struct ph_account_call *call)
{
    const size_t len = (size_t)call->request->content->size; /* bounded by admit */
    char *text = ph_arena_alloc(&call->arena, len + 1);
    const int result = len == 0 ? PH_OK : ph_spool_read(call->request->content, 0, text, len, call->err);
    if (result != PH_OK) {
        return result;
    }
    call->body = json_loadb(text, len, JSON_REJECT_DUPLICATES, NULL);
    ph_wipe(text, len);
    return json_is_object(call->body) ? PH_OK : ph_fail(call->err, PH_EINVALID, "expected a JSON object");
}

static void answer_file(const struct ph_http_request *request, struct ph_http_response *response)
{
    const struct ph_embedded_file *file = find_file(request);
    if (file == NULL || is_redirect(request)) {
        respond(response, HTTP_FOUND, NULL, PH_BYTES(""));
        ph_http_response_add(response, "Location", PAGE + 1); /* relative, for a proxy with a path prefix */
    } else {
        respond(response, PH_HTTP_OK, file->type, ph_bytes_of(file->octets, file->len));
    }
}

/* The changes of one user take turns on a server, so that a limit which one has checked still holds when it writes. */
static int run_in_turn(const struct route *route, struct ph_account_call *call)
{
    static struct ph_turnstile changes = PH_TURNSTILE(UINT_MAX);
    if (!needs_session(route) || strcmp(route->method, "GET") == 0) {
        return route->run(call);
    }
    const struct ph_owners owners = {{ph_hash_bytes(call->session.user.text) | 1U}, 1};
    ph_turnstile_enter(&changes, &owners);
    const int result = route->run(call);
    ph_turnstile_leave(&changes, &owners);
    return result;
}

void ph_self_service_answer(const struct ph_self_service *service, const struct ph_http_request *request,
                            struct ph_http_response *response)
{
    const struct route *route = find_route(request);
    if (route == NULL) {
        answer_file(request, response);
        return;
    }
    struct ph_error err = {0};
    struct ph_account_call call;
    begin_call(&call, service, request, &err);
    /* The session may have ended while the body was arriving. */
    if (authorize(&call, route, response)) {
        int result = has_body(route) ? parse_body(&call) : PH_OK;
        result = result == PH_OK ? run_in_turn(route, &call) : result;
        if (result == PH_OK) {
            respond_json(response, PH_HTTP_OK, call.answer);
        } else {
            report_failure(&call, result, response);
        }
    }
    end_call(&call);
}
