/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replaces libcurl's transfers to SIM_S3_ENDPOINT, so that all of the product's S3 client runs: its retries, hedges and checks of
 * responses. libcurl itself never gets such a transfer, and signatures are not checked.
 */
#include "simulation/world/s3.h"

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <time.h>

#include "simulation/kernel/kernel-private.h"

#define BASE_URL SIM_S3_ENDPOINT "/" SIM_S3_BUCKET "/"
enum { STREAM = 7000, TIMEOUT_PERCENT = 50, KEYS_PER_PAGE = 5, PIECE_BYTES = 16384 };

struct sim_s3 sim_s3;

/* One request. An easy handle gets a new one with each URL. */
struct transfer {
    CURL *easy;
    CURLM *multi; /* NULL: it is not running */
    const char *path, *range;
    bool is_put, is_delete;
    long timeout_ms;
    curl_read_callback read;
    curl_write_callback write, write_header;
    void *read_ctx, *write_ctx, *header_ctx;

    struct ph_bytes upload, body;
    const char *content_range;
    long status;
    int64_t end;
    CURLMsg message;
    enum { WAITING, ENDED, RECEIVED } state;
};

static PH_ARRAY(struct transfer *) transfers;

/* ---- The bucket ---- */

/* Returns the index of the first object whose key is not less than KEY. */
static size_t place_of(const char *key)
{
    size_t at = 0;
    while (at < sim_s3.objects.count && strcmp(sim_s3.objects.items[at].key, key) < 0) {
        at++;
    }
    return at;
}

static void fail(struct transfer *transfer, long status, const char *code)
{
    transfer->status = status;
    transfer->body = ph_bytes_str(sim_printf("<Error><Code>%s</Code></Error>", code));
}

static const char *parameter(const struct transfer *transfer, const char *name)
{
    const char *found = strstr(transfer->path, name);
    return found != NULL ? sim_printf("%.*s", (int)strcspn(found + strlen(name), "&"), found + strlen(name))
                         : "";
}

/* A page is shorter than the client allows, as S3 permits. */
static void list(struct transfer *transfer)
{
    const char *token = parameter(transfer, "continuation-token=");
    size_t at =
        place_of(sim_printf("%s\x01", token[0] != '\0' ? token : parameter(transfer, "start-after=")));
    const char *text = "";
    for (unsigned count = 0; count < KEYS_PER_PAGE && at < sim_s3.objects.count; count++, at++) {
        const time_t written = (SIM_EPOCH + sim_s3.objects.items[at].written) / SIM_SECOND;
        char date[32];
        (void)strftime(date, sizeof date, "%FT%TZ", gmtime_r(&written, &(struct tm){0}));
        token = sim_s3.objects.items[at].key;
        text = sim_printf("%s<Contents><Key>%s</Key><LastModified>%s</LastModified></Contents>", text, token,
                          date);
    }
    if (at < sim_s3.objects.count) {
        sim_reach("s3-next-page");
        text =
            sim_printf("%s<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>",
                       text, token);
    }
    transfer->status = 200;
    transfer->body = ph_bytes_str(sim_printf("<ListBucketResult>%s</ListBucketResult>", text));
}

static void get(struct transfer *transfer, struct ph_bytes content)
{
    char *dash;
    const uint64_t first = strtoull(transfer->range, &dash, 10);
    if (first >= content.len) {
        fail(transfer, 416, "InvalidRange");
        return;
    }
    transfer->status = 206;
    transfer->body = ph_bytes_first(ph_bytes_from(content, first), strtoull(dash + 1, NULL, 10) - first + 1);
    transfer->content_range = sim_printf("Content-Range: bytes %" PRIu64 "-%" PRIu64 "/%zu\r\n", first,
                                         first + transfer->body.len - 1, content.len);
}

static void apply(void *ctx)
{
    struct transfer *transfer = ctx;
    const size_t at = place_of(transfer->path);
    const bool exists =
        at < sim_s3.objects.count && strcmp(sim_s3.objects.items[at].key, transfer->path) == 0;
    if (exists && (transfer->is_put || transfer->is_delete)) {
        ph_array_remove(&sim_s3.objects, at, at + 1);
    }
    if (transfer->is_put) {
        ph_array_push(&sim_s3.objects, (struct sim_object){0});
        struct sim_object *place = &sim_s3.objects.items[at];
        memmove(place + 1, place, (sim_s3.objects.count - 1 - at) * sizeof *place);
        *place = (struct sim_object){transfer->path, transfer->upload, sim_now()};
        transfer->status = 200;
    } else if (transfer->is_delete) {
        transfer->status = 204;
    } else if (transfer->path[0] == '?') {
        list(transfer);
    } else if (exists) {
        get(transfer, sim_s3.objects.items[at].content);
    } else {
        fail(transfer, 404, "NoSuchKey");
    }
}

/* ---- The way there and back ---- */

static void send_request(struct transfer *transfer)
{
    static struct sim_random random;
    static const char *const fates[] = {"s3-timeout-applied", "s3-timeout-applied-later", "s3-timeout-lost"};
    random = random.state == 0 ? sim_stream(STREAM) : random;
    const int64_t arrival = sim_now() + sim_between(&random, SIM_MS, 15 * SIM_MS);
    transfer->end = arrival + sim_between(&random, SIM_MS, 15 * SIM_MS);
    if (sim_s3.outages[sim_current_process()->datacenter] > 0) {
        sim_reach("s3-outage");
        fail(transfer, 503, "ServiceUnavailable");
        transfer->message.data.result = sim_chance(&random, 50) ? CURLE_COULDNT_CONNECT : CURLE_OK;
    } else if (sim_s3.timeout_faults > 0 && sim_chance(&random, TIMEOUT_PERCENT)) {
        const unsigned fate = sim_below(&random, sizeof fates / sizeof fates[0]);
        transfer->end = sim_now() + transfer->timeout_ms * SIM_MS;
        transfer->message.data.result = CURLE_OPERATION_TIMEDOUT;
        if (transfer->is_put || transfer->is_delete) {
            sim_reach(fates[fate]);
        }
        if (fate < 2) {
            sim_at(fate == 0 ? arrival : sim_between(&random, arrival, sim_now() + SIM_S3_LATEST_WRITE),
                   apply, transfer);
        }
    } else {
        sim_at(arrival, apply, transfer);
    }
}

/* This thread belongs to the server, so it dies and freezes with it. The request does not. */
static void await_end(void *ctx)
{
    struct transfer *transfer = ctx;
    sim_sleep(transfer->end > sim_now() ? transfer->end - sim_now() : 0);
    transfer->state = ENDED;
    if (transfer->multi != NULL) {
        (void)curl_multi_wakeup(transfer->multi);
    }
}

static void receive(struct transfer *transfer)
{
    const char *const fields[] = {"ETag: \"1\"\r\n", transfer->content_range};
    transfer->state = RECEIVED;
    sim_show(SIM_SHOW_WIRE, "%s:s3 %s %s => %s", sim_current_process()->host,
             transfer->is_put      ? "PUT"
             : transfer->is_delete ? "DELETE"
                                   : "GET",
             transfer->path,
             transfer->message.data.result == CURLE_OK ? sim_printf("%ld", transfer->status) : "no response");
    if (transfer->message.data.result != CURLE_OK) {
        return;
    }
    for (size_t i = 0; i < sizeof fields / sizeof fields[0] && fields[i] != NULL; i++) {
        (void)transfer->write_header((char *)(uintptr_t)fields[i], 1, strlen(fields[i]),
                                     transfer->header_ctx);
    }
    const struct ph_bytes body = transfer->body;
    if (body.len > 0 &&
        transfer->write((char *)(uintptr_t)body.ptr, 1, body.len, transfer->write_ctx) != body.len) {
        transfer->message.data.result = CURLE_WRITE_ERROR;
    }
}

/* ---- libcurl ---- */

static size_t index_of(const CURL *easy)
{
    size_t at = 0;
    while (at < transfers.count && transfers.items[at]->easy != easy) {
        at++;
    }
    return at;
}

static struct transfer *find(const CURL *easy)
{
    const size_t at = index_of(easy);
    return at < transfers.count ? transfers.items[at] : NULL;
}

static void set_url(CURL *easy, const char *url)
{
    const size_t at = index_of(easy);
    if (at < transfers.count) {
        ph_array_remove(&transfers, at, at + 1);
    }
    if (sim_starts(url, BASE_URL)) {
        const struct transfer transfer = {easy, .path = sim_printf("%s", url + strlen(BASE_URL)),
                                          .message = {CURLMSG_DONE, easy}};
        ph_array_push(&transfers, ph_arena_copy(sim_arena(), &transfer, sizeof transfer));
    }
}

static void set_pointer(struct transfer *transfer, CURLoption option, void *value)
{
    transfer->range = option == CURLOPT_RANGE ? sim_printf("%s", (const char *)value) : transfer->range;
    transfer->is_delete |= option == CURLOPT_CUSTOMREQUEST;
    transfer->read_ctx = option == CURLOPT_READDATA ? value : transfer->read_ctx;
    transfer->write_ctx = option == CURLOPT_WRITEDATA ? value : transfer->write_ctx;
    transfer->header_ctx = option == CURLOPT_HEADERDATA ? value : transfer->header_ctx;
}

/* The number of an option says which type its value has. */
WRAP(CURLcode, curl_easy_setopt, CURL *easy, CURLoption option, ...)
{
    struct transfer ignored = {0};
    struct transfer *transfer = find(easy) != NULL ? find(easy) : &ignored;
    CURLcode code;
    va_list values;
    va_start(values, option);
    if (option < CURLOPTTYPE_OBJECTPOINT) {
        const long value = va_arg(values, long);
        transfer->is_put |= option == CURLOPT_UPLOAD;
        transfer->timeout_ms = option == CURLOPT_TIMEOUT_MS ? value : transfer->timeout_ms;
        code = REAL(curl_easy_setopt)(easy, option, value);
    } else if (option >= CURLOPTTYPE_OFF_T && option < CURLOPTTYPE_BLOB) {
        code = REAL(curl_easy_setopt)(easy, option, va_arg(values, curl_off_t));
    } else if (option >= CURLOPTTYPE_FUNCTIONPOINT && option < CURLOPTTYPE_OFF_T) {
        const curl_write_callback value = va_arg(values, curl_write_callback);
        transfer->read = option == CURLOPT_READFUNCTION ? value : transfer->read;
        transfer->write = option == CURLOPT_WRITEFUNCTION ? value : transfer->write;
        transfer->write_header = option == CURLOPT_HEADERFUNCTION ? value : transfer->write_header;
        code = REAL(curl_easy_setopt)(easy, option, value);
    } else {
        void *value = va_arg(values, void *);
        set_pointer(transfer, option, value);
        if (option == CURLOPT_URL) {
            set_url(easy, value);
        }
        code = REAL(curl_easy_setopt)(easy, option, value);
    }
    va_end(values);
    return code;
}

WRAP(CURLcode, curl_easy_getinfo, CURL *easy, CURLINFO info, ...)
{
    const struct transfer *transfer = find(easy);
    va_list values;
    va_start(values, info);
    void *out = va_arg(values, void *);
    va_end(values);
    if (transfer == NULL || info != CURLINFO_RESPONSE_CODE) {
        return REAL(curl_easy_getinfo)(easy, info, out);
    }
    const bool has_response =
        transfer->state == RECEIVED &&
        (transfer->message.data.result == CURLE_OK || transfer->message.data.result == CURLE_WRITE_ERROR);
    *(long *)out = has_response ? transfer->status : 0;
    return CURLE_OK;
}

WRAP(CURLMcode, curl_multi_add_handle, CURLM *multi, CURL *easy)
{
    struct transfer *transfer = find(easy);
    if (transfer == NULL) {
        return REAL(curl_multi_add_handle)(multi, easy);
    }
    struct ph_buf upload = PH_BUF(SIZE_MAX);
    char piece[PIECE_BYTES];
    size_t len = 0;
    while (transfer->is_put && (len = transfer->read(piece, 1, sizeof piece, transfer->read_ctx)) > 0 &&
           len != CURL_READFUNC_ABORT) {
        ph_buf_append(&upload, piece, len);
    }
    transfer->upload = ph_arena_bytes(sim_arena(), ph_buf_view(&upload));
    ph_buf_fini(&upload);
    transfer->multi = multi;
    if (len == CURL_READFUNC_ABORT) {
        transfer->message.data.result = CURLE_ABORTED_BY_CALLBACK;
    } else {
        send_request(transfer);
    }
    (void)sim_spawn(sim_current_process(), await_end, transfer);
    return CURLM_OK;
}

WRAP(CURLMcode, curl_multi_remove_handle, CURLM *multi, CURL *easy)
{
    struct transfer *transfer = find(easy);
    if (transfer == NULL) {
        return REAL(curl_multi_remove_handle)(multi, easy);
    }
    transfer->multi = NULL;
    return CURLM_OK;
}

/* The client calls this after each curl_multi_perform, so it also delivers the response. */
WRAP(CURLMsg *, curl_multi_info_read, CURLM *multi, int *out_left)
{
    for (size_t i = 0; i < transfers.count; i++) {
        struct transfer *transfer = transfers.items[i];
        if (transfer->multi == multi && transfer->state == ENDED) {
            receive(transfer);
            *out_left = 0;
            return &transfer->message;
        }
    }
    return REAL(curl_multi_info_read)(multi, out_left);
}
