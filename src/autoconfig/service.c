/* SPDX-License-Identifier: Apache-2.0 */
#include "autoconfig/service.h"

#include "acme/acme.h"
#include "autoconfig/documents.h"
#include "base/local.h"
#include "http/uri.h"

enum {
    REQUEST_MAX_BYTES = 16 * 1024,
    DOCUMENT_MAX_BYTES = 256 * 1024,
    ADDRESS_MAX_BYTES = 1024,
    HTTPS_PORT = 443
};
static const char CHALLENGES[] = "/.well-known/acme-challenge/";
static const char TEXT[] = "text/plain; charset=utf-8";
static const char XML[] = "text/xml; charset=utf-8";
static const char PROFILE[] = "application/x-apple-aspen-config";

struct call {
    const struct ph_autoconfig *service;
    const struct ph_http_request *request;
    struct ph_arena arena;
    struct ph_buf out;
    struct ph_error err;
};

/* ---- The request ---- */

struct search {
    const char *name;
    const char *value;
};

static bool match_parameter(void *ctx, const char *name, const char *value)
{
    struct search *search = ctx;
    if (strcasecmp(name, search->name) == 0) {
        search->value = value;
    }
    return search->value == NULL;
}

/* *OUT_VALUE is empty if the parameter is missing. */
static int read_parameter(struct call *call, const char *name, struct ph_bytes *out_value)
{
    struct search search = {name, NULL};
    ph_http_parameters(call->request, match_parameter, &search);
    *out_value = ph_bytes_str(search.value);
    return out_value->len == 0 ? PH_OK : ph_uri_decode(*out_value, true, &call->arena, out_value, &call->err);
}

static int check_domain(struct call *call, struct ph_bytes domain)
{
    const int result = ph_domain_check(call->service->accounts, domain, &call->err);
    return result == PH_ENOTFOUND || result == PH_EINVALID
               ? ph_fail(&call->err, PH_ENOTFOUND, "this server does not host the domain")
               : result;
}

/* Checks that TEXT is an address in a local domain. */
static int read_address(struct call *call, struct ph_bytes text, struct ph_bytes *out_address,
                        struct ph_bytes *out_domain)
{
    struct ph_bytes local = {0};
    if (ph_address_canonical(text, &call->arena, out_address, NULL) != PH_OK ||
        !ph_address_split(*out_address, &local, out_domain)) {
        return ph_fail(&call->err, PH_EINVALID,
                       "emailaddress: expected an address such as alice@example.org");
    }
    return check_domain(call, *out_domain);
}

/* Returns the rest of the requested host name if it starts with PREFIX, or else nothing. */
static struct ph_bytes host_after(const struct call *call, struct ph_bytes prefix)
{
    struct ph_bytes host = ph_bytes_str(ph_http_header(call->request, "Host"));
    host = ph_bytes_first(host, ph_bytes_find(host, ':'));
    if (host.len > 0 && host.ptr[host.len - 1] == '.') {
        host.len--;
    }
    return ph_bytes_from(host, ph_bytes_istarts(host, prefix) ? prefix.len : host.len);
}

/* ---- The documents ---- */

static int get_challenge(struct call *call)
{
    struct ph_db *db = call->service->acme_db;
    return db == NULL
               ? ph_fail(&call->err, PH_ENOTFOUND, "no such challenge")
               : ph_acme_http_challenge(db, call->request->path + strlen(CHALLENGES), &call->out, &call->err);
}

static int get_thunderbird(struct call *call)
{
    struct ph_bytes address = {0};
    struct ph_bytes domain = host_after(call, PH_BYTES("autoconfig."));
    PH_TRY(read_parameter(call, "emailaddress", &address));
    /* Only the domain matters, and an unescaped + in the local part has become a space. */
    const uint8_t *at = address.len == 0 ? NULL : memrchr(address.ptr, '@', address.len);
    if (at != NULL) {
        domain = ph_bytes_from(address, (size_t)(at - address.ptr) + 1);
    }
    if (domain.len > 0) {
        PH_TRY(check_domain(call, domain));
    }
    ph_autoconfig_thunderbird(call->service->settings, domain.len > 0 ? domain : PH_BYTES("%EMAILDOMAIN%"),
                              &call->out);
    return PH_OK;
}

/* Autodiscover reports a bad request inside a response with status 200. */
static int post_autodiscover(struct call *call)
{
    const struct ph_bytes content = ph_spool_view(call->request->content);
    PH_LOCAL_BUF(text, ADDRESS_MAX_BYTES);
    struct ph_bytes address = {0};
    struct ph_bytes domain = {0};
    const int result = ph_autodiscover_address(content, &text)
                           ? read_address(call, ph_buf_view(&text), &address, &domain)
                           : PH_EINVALID;
    if (result == PH_EINVALID) {
        ph_autodiscover_error(600, "The request has no valid EMailAddress.", &call->out);
    } else if (result == PH_ENOTFOUND) {
        ph_autodiscover_error(500, "This server does not host the domain.", &call->out);
    } else if (memmem(content.ptr, content.len, "/mobilesync/", strlen("/mobilesync/")) != NULL) {
        ph_autodiscover_error(601, "ActiveSync is not supported.", &call->out);
    } else {
        ph_autodiscover_response(call->service->settings, address, &call->out);
    }
    return result == PH_EINVALID || result == PH_ENOTFOUND ? PH_OK : result;
}

static void put_https_origin(const struct ph_mail_settings *settings, struct ph_buf *out)
{
    const unsigned port = settings->implicit[PH_MAIL_HTTPS].number;
    ph_buf_printf(out, "https://%s", settings->host);
    if (port != 0 && port != HTTPS_PORT) {
        ph_buf_printf(out, ":%u", port);
    }
}

/* Version 2 of Autodiscover only says where version 1 is. The answer is the same for every address. */
static int get_autodiscover_json(struct call *call)
{
    struct ph_bytes protocol = {0};
    const int result = read_parameter(call, "Protocol", &protocol);
    if (result != PH_OK || !ph_bytes_ieq(protocol, PH_BYTES("AutodiscoverV1"))) {
        return ph_fail(&call->err, PH_EINVALID, "Protocol: only AutodiscoverV1 is supported");
    }
    ph_buf_str(&call->out, "{\"Protocol\":\"AutodiscoverV1\",\"Url\":\"");
    put_https_origin(call->service->settings, &call->out);
    ph_buf_str(&call->out, "/autodiscover/autodiscover.xml\"}");
    return PH_OK;
}

static int get_apple(struct call *call)
{
    struct ph_bytes address = {0};
    struct ph_bytes domain = {0};
    struct ph_bytes name = {0};
    PH_TRY(read_parameter(call, "emailaddress", &address));
    PH_TRY(read_address(call, address, &address, &domain));
    PH_TRY(read_parameter(call, "name", &name));
    if (!ph_autoconfig_apple(call->service->settings, address, name, &call->out)) {
        return ph_fail(&call->err, PH_ENOTFOUND, "a profile needs IMAP or POP3, and submission, with TLS");
    }
    return PH_OK;
}

static int get_mta_sts(struct call *call)
{
    const struct ph_bytes domain = host_after(call, PH_BYTES("mta-sts."));
    ph_buf_str(&call->out, call->service->mta_sts_policy);
    return domain.len == 0 ? PH_OK : check_domain(call, domain);
}

/* ---- Routing ---- */

static const struct route {
    const char *path;
    int (*run)(struct call *call);
    const char *type;
    bool is_post;
    bool allows_plain;
    bool is_prefix;
} routes[] = {
    {CHALLENGES, get_challenge, "application/octet-stream", false, true, true},
    {"/mail/config-v1.1.xml", get_thunderbird, XML, false, true},
    {"/.well-known/autoconfig/mail/config-v1.1.xml", get_thunderbird, XML, false, true},
    {"/.well-known/mail-v1.xml", get_thunderbird, XML, false, true},
    {"/autodiscover/autodiscover.xml", post_autodiscover, XML, true, false},
    {"/autodiscover/autodiscover.json", get_autodiscover_json, "application/json", false, false, true},
    {"/.well-known/mobileconfig", get_apple, PROFILE, false, false},
    {"/.well-known/mta-sts.txt", get_mta_sts, TEXT, false, false},
};

static const struct route *find_route(const struct ph_http_request *request)
{
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        if (strncasecmp(request->path, routes[i].path,
                        strlen(routes[i].path) + (routes[i].is_prefix ? 0 : 1)) == 0) {
            return &routes[i];
        }
    }
    return NULL;
}

bool ph_autoconfig_owns(const struct ph_http_request *request)
{
    return find_route(request) != NULL;
}

static void respond(struct ph_http_response *response, unsigned status, const char *type,
                    struct ph_bytes content)
{
    response->type = type;
    response->status = ph_spool_write(&response->content, content, NULL) == PH_OK ? status : 503;
}

bool ph_autoconfig_admit(void *ctx, const struct ph_http_request *request, uint64_t *out_content_max,
                         struct ph_http_response *response)
{
    (void)ctx;
    const bool is_post = find_route(request)->is_post;
    const char *methods = is_post ? "POST" : "GET HEAD";
    uint64_t length = 0;
    *out_content_max = is_post ? REQUEST_MAX_BYTES : 0;
    if (!ph_bytes_has_word(ph_bytes_str(methods), ph_bytes_str(request->method))) {
        ph_http_response_add(response, "Allow", is_post ? "POST" : "GET, HEAD");
        respond(response, 405, TEXT, PH_BYTES("method not allowed"));
        return false;
    }
    if (ph_bytes_to_u64(ph_bytes_str(ph_http_header(request, "Content-Length")), &length) &&
        length > *out_content_max) {
        respond(response, 413, TEXT, PH_BYTES("the request is too large"));
        return false;
    }
    return true;
}

bool ph_autoconfig_admit_plain(void *ctx, const struct ph_http_request *request, uint64_t *out_content_max,
                               struct ph_http_response *response)
{
    const struct route *route = find_route(request);
    if (route != NULL && route->allows_plain) {
        return ph_autoconfig_admit(ctx, request, out_content_max, response);
    }
    const struct ph_mail_settings *settings = ((const struct ph_autoconfig *)ctx)->settings;
    const unsigned port = settings->implicit[PH_MAIL_HTTPS].number;
    if (port == 0) {
        respond(response, 404, TEXT, PH_BYTES("not found"));
        return false;
    }
    /* The host is never the request's, and only a plain path is repeated. */
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/.-_";
    const char *path = request->path;
    PH_LOCAL_BUF(url, DOCUMENT_MAX_BYTES);
    put_https_origin(settings, &url);
    ph_buf_str(&url, path[0] == '/' && path[strspn(path, plain)] == '\0' ? path : "/");
    ph_http_response_add(response, "Location", ph_buf_cstr(&url));
    respond(response, 302, TEXT, PH_BYTES("use HTTPS"));
    return false;
}

void ph_autoconfig_answer(void *ctx, const struct ph_http_request *request, struct ph_http_response *response)
{
    const struct route *route = find_route(request);
    struct call call = {.service = ctx, .request = request, .out = PH_BUF(DOCUMENT_MAX_BYTES)};
    ph_arena_init(&call.arena, 0);
    const int result = route->run(&call);
    if (result == PH_OK && !call.out.has_overflowed) {
        if (route->type == PROFILE) {
            ph_http_response_add(response, "Content-Disposition",
                                 "attachment; filename=\"mail.mobileconfig\"");
        }
        respond(response, 200, route->type, ph_buf_view(&call.out));
    } else if (result == PH_ENOTFOUND || result == PH_EINVALID) {
        respond(response, result == PH_ENOTFOUND ? 404 : 400, TEXT, ph_bytes_str(call.err.text));
    } else {
        respond(response, 503, TEXT, PH_BYTES("temporarily unavailable"));
    }
    ph_buf_fini(&call.out);
    ph_arena_fini(&call.arena);
}
