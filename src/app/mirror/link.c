/* SPDX-License-Identifier: Apache-2.0 */
#include "app/mirror/link.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/api.h"
#include "app/command/terminal.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/text/small_file.h"
#include "http/client.h"

enum {
    CONNECT_SECONDS = 10,
    SILENCE_SECONDS = 120, /* the primary sends nothing while it lists a large mailbox */
    KEEPALIVE_SECONDS = 5, /* TCP notices a cut link sooner */
    PROBE_SECONDS = 5,
    TOKEN_BYTES = 256,
    PROBLEM_BYTES = 4096,
    STATUS_OK = 200,
    STATUS_UNAUTHORIZED = 401,
    STATUS_FORBIDDEN = 403,
    STATUS_NOT_FOUND = 404,
};

struct ph_mirror_link {
    const struct ph_config_mirror *config;
    CURL *curl;
    struct curl_slist *fields;
    atomic_bool is_canceled;
    char reason[CURL_ERROR_SIZE];
};

struct transfer {
    CURL *curl;
    ph_migration_write *write;
    void *ctx;
    struct ph_error *err;
    int result; /* of WRITE */
    struct ph_buf problem;
};

static long status_of(CURL *curl)
{
    long status = 0;
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    return status;
}

static const char *field_of(CURL *curl, const char *name)
{
    struct curl_header *header = NULL;
    return curl_easy_header(curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK ? header->value : NULL;
}

/* Without a length or chunks, a truncated body would look complete. */
static bool is_answer(CURL *curl)
{
    const char *type = field_of(curl, "Content-Type");
    return status_of(curl) == STATUS_OK && type != NULL && strcmp(type, PH_API_MIRROR_TYPE) == 0 &&
           (field_of(curl, "Content-Length") != NULL || field_of(curl, "Transfer-Encoding") != NULL);
}

static size_t receive(char *bytes, size_t size, size_t count, void *ctx)
{
    struct transfer *transfer = ctx;
    const struct ph_bytes piece = ph_bytes_of(bytes, size * count);
    if (!is_answer(transfer->curl)) {
        ph_buf_bytes(&transfer->problem, piece);
        return transfer->problem.has_overflowed ? 0 : piece.len;
    }
    transfer->result = transfer->write(transfer->ctx, piece, transfer->err);
    return transfer->result == PH_OK ? piece.len : 0;
}

static bool set_certificate(CURL *curl, const struct ph_config_mirror *config)
{
    return config->tls_certificate_file[0] == '\0' ||
           (curl_easy_setopt(curl, CURLOPT_SSLCERT, config->tls_certificate_file) == CURLE_OK &&
            curl_easy_setopt(curl, CURLOPT_SSLKEY, config->tls_key_file) == CURLE_OK &&
            curl_easy_setopt(curl, CURLOPT_KEYPASSWD, "") == CURLE_OK); /* never ask on the terminal */
}

static bool configure(struct ph_mirror_link *link)
{
    CURL *curl = link->curl;
    PH_LOCAL_BUF(url, SIZE_MAX);
    ph_buf_str(&url, link->config->primary);
    url.len -= url.ptr[url.len - 1] == '/' ? 1 : 0;
    ph_buf_str(&url, PH_API_MIRROR_PATH);
    const struct ph_http_target target = {ph_buf_cstr(&url), link->config->tls_ca_file, true};
    const bool is_prepared = curl != NULL && ph_http_client_prepare(curl, &target);
    return is_prepared && set_certificate(curl, link->config) &&
           ph_http_client_set_cancel(curl, &link->is_canceled) &&
           curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_HTTPHEADER, link->fields) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, link->reason) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, (long)CONNECT_SECONDS) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, (long)SILENCE_SECONDS) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_TCP_KEEPIDLE, (long)KEEPALIVE_SECONDS) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_TCP_KEEPINTVL, (long)KEEPALIVE_SECONDS) == CURLE_OK;
}

static int add_token(struct ph_mirror_link *link, struct ph_error *err)
{
    char field[TOKEN_BYTES] = "Authorization: Bearer ";
    const size_t len = strlen(field);
    const int result = ph_secret_file_read("mirror.token_file", link->config->token_file, field + len,
                                           sizeof field - len, err);
    link->fields = curl_slist_append(link->fields, field);
    ph_wipe(field, sizeof field);
    return result;
}

int ph_mirror_link_new(const struct ph_config_mirror *config, bool has_token,
                       struct ph_mirror_link **out_link, struct ph_error *err)
{
    if (config->primary[0] == '\0') {
        return ph_fail(err, PH_EINVALID, "mirror.primary is not set: see docs/tasks/mirror.md");
    }
    struct ph_mirror_link *link = ph_zalloc(sizeof *link);
    link->config = config;
    link->curl = ph_http_client_new();
    link->fields = curl_slist_append(curl_slist_append(NULL, "Content-Type: " PH_API_MIRROR_TYPE), "Expect:");
    int result = has_token ? add_token(link, err) : PH_OK;
    if (result == PH_OK && !configure(link)) {
        result = ph_fail(err, PH_EUNAVAILABLE, "libcurl refused an option for mirror.primary");
    }
    if (result != PH_OK) {
        ph_mirror_link_free(&link);
    }
    *out_link = link;
    return result;
}

void ph_mirror_link_free(struct ph_mirror_link **link)
{
    if (*link != NULL) {
        curl_easy_cleanup((*link)->curl);
        curl_slist_free_all((*link)->fields);
        free(*link);
        *link = NULL;
    }
}

atomic_bool *ph_mirror_link_cancel_flag(struct ph_mirror_link *link)
{
    return &link->is_canceled;
}

bool ph_mirror_link_set_timeout(struct ph_mirror_link *link, long timeout_ms)
{
    return curl_easy_setopt(link->curl, CURLOPT_TIMEOUT_MS, timeout_ms) == CURLE_OK;
}

static CURLcode post(struct ph_mirror_link *link, struct ph_bytes request, struct transfer *transfer)
{
    link->reason[0] = '\0';
    CURLcode code = curl_easy_setopt(link->curl, CURLOPT_WRITEDATA, transfer);
    code = code == CURLE_OK ? curl_easy_setopt(link->curl, CURLOPT_POSTFIELDSIZE, (long)request.len) : code;
    code = code == CURLE_OK ? curl_easy_setopt(link->curl, CURLOPT_POSTFIELDS, request.ptr) : code;
    return code == CURLE_OK ? curl_easy_perform(link->curl) : code;
}

/* The text reaches a terminal, so control characters are replaced. */
static void copy_detail(const struct ph_buf *body, char *out, size_t size)
{
    json_auto_t *problem = body->len == 0 ? NULL : json_loadb((const char *)body->ptr, body->len, 0, NULL);
    const char *detail = json_string_value(json_object_get(problem, "detail"));
    PH_LOCAL_BUF(safe, SIZE_MAX / 2);
    ph_terminal_escape(ph_bytes_str(detail == NULL ? "not an answer of Posthouse" : detail), &safe);
    (void)snprintf(out, size, "%s", ph_buf_cstr(&safe));
}

static int fail_with_status(struct ph_mirror_link *link, const struct ph_buf *body, struct ph_error *err)
{
    char detail[sizeof err->text];
    const long status = status_of(link->curl);
    const char *class = field_of(link->curl, PH_API_MIRROR_ERROR);
    copy_detail(body, detail, sizeof detail);
    if (class != NULL) {
        const int code = ph_error_class_of_name(class);
        return ph_fail(err, code == PH_OK ? PH_EBUG : code, "%s", detail);
    }
    if (status == STATUS_UNAUTHORIZED || status == STATUS_FORBIDDEN) {
        return ph_fail(err, PH_EDENIED, "the primary refused the token, which needs the scope mirror: %.160s",
                       detail);
    }
    return ph_fail(err, PH_EUNAVAILABLE, "%.80s responded with HTTP status %ld: %.120s",
                   link->config->primary, status,
                   status == STATUS_NOT_FOUND ? "it is not an admin listener" : detail);
}

static const char *reason_of(const struct ph_mirror_link *link, CURLcode code)
{
    /* The detailed text of these has a duration, so that every attempt would be logged as a new failure. */
    const bool is_plain =
        link->reason[0] == '\0' || code == CURLE_COULDNT_CONNECT || code == CURLE_OPERATION_TIMEDOUT;
    return is_plain ? curl_easy_strerror(code) : link->reason;
}

int ph_mirror_link_send(struct ph_mirror_link *link, struct ph_bytes request, ph_migration_write *write,
                        void *ctx, struct ph_error *err)
{
    struct transfer transfer = {link->curl, write, ctx, err, PH_OK, PH_BUF(PROBLEM_BYTES)};
    const CURLcode code = post(link, request, &transfer);
    int result = transfer.result;
    if (result == PH_OK && code != CURLE_OK && !transfer.problem.has_overflowed) {
        result = ph_fail(err, PH_EUNAVAILABLE, "%.80s: %.160s", link->config->primary, reason_of(link, code));
    } else if (result == PH_OK && !is_answer(link->curl)) {
        result = fail_with_status(link, &transfer.problem, err);
    }
    ph_buf_fini(&transfer.problem);
    return result;
}

static int append(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    struct ph_buf *out = ctx;
    if (out == NULL) {
        return PH_OK;
    }
    ph_buf_bytes(out, bytes);
    return out->has_overflowed ? ph_fail(err, PH_ELIMIT, "the primary's answer is too large") : PH_OK;
}

int ph_mirror_link_ask(struct ph_mirror_link *link, enum ph_mirror_request kind, int64_t number,
                       struct ph_bytes bytes, struct ph_buf *out, struct ph_error *err)
{
    PH_LOCAL_BUF(request, SIZE_MAX);
    ph_flat_row_put(&request, ph_i64(kind), ph_i64(number), ph_blob(bytes));
    return ph_mirror_link_send(link, ph_buf_view(&request), append, out, err);
}

int ph_mirror_link_check_absent(struct ph_mirror_link *link, struct ph_error *err)
{
    struct transfer transfer = {link->curl, append, NULL, err, PH_OK, PH_BUF(PROBLEM_BYTES)};
    curl_off_t handshake_us = 0;
    CURLcode code = curl_easy_setopt(link->curl, CURLOPT_TIMEOUT, (long)PROBE_SECONDS);
    code = code == CURLE_OK ? post(link, PH_BYTES(""), &transfer) : code;
    ph_buf_fini(&transfer.problem);
    (void)curl_easy_getinfo(link->curl, CURLINFO_APPCONNECT_TIME_T, &handshake_us);
    if (code == CURLE_COULDNT_RESOLVE_HOST || code == CURLE_COULDNT_CONNECT ||
        (code == CURLE_OPERATION_TIMEDOUT && handshake_us == 0)) {
        return PH_OK;
    }
    return ph_fail(err, PH_EBUSY,
                   "the primary still answers at %.80s%s%.50s%s: stop it, or use `posthouse mirror handover` "
                   "and --planned",
                   link->config->primary, code == CURLE_OK ? "" : " (",
                   code == CURLE_OK ? "" : curl_easy_strerror(code), code == CURLE_OK ? "" : ")");
}
