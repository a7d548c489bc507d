/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/health/peers.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "base/mem.h"
#include "base/text/small_file.h"
#include "http/client.h"

enum { CONNECT_SECONDS = 3, SECONDS = 30, TOKEN_MAX = 256 };
static const size_t ANSWER_MAX = (size_t)64 << 20;

/* OUT has room for TOKEN_MAX octets behind what stands there. */
static int append_token(const char *path, char *out, struct ph_error *err)
{
    return ph_small_file_line(&(struct ph_small_file){.path = path, .key = "history.token_file"},
                              out + strlen(out), TOKEN_MAX, err);
}

static size_t take(char *octets, size_t size, size_t count, void *ctx)
{
    struct ph_buf *answer = ctx;
    ph_buf_append(answer, octets, size * count);
    return answer->has_overflowed ? 0 : size * count;
}

static bool is_from(CURL *curl, const char *process)
{
    struct curl_header *header = NULL;
    return curl_easy_header(curl, PH_PEER_PROCESS, 0, CURLH_HEADER, -1, &header) == CURLHE_OK &&
           strcmp(header->value, process) == 0;
}

/* What came of it. */
static int judge(CURL *curl, CURLcode code, const struct ph_buf *answer, const char *process,
                 json_t **out_list, struct ph_error *err)
{
    long status = 0;
    if (code != CURLE_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "%.120s", curl_easy_strerror(code));
    }
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    if (status != 200) {
        return ph_fail(err, PH_EUNAVAILABLE, "the server responded with HTTP status %ld", status);
    }
    if (is_from(curl, process)) {
        return PH_OK;
    }
    *out_list = json_loadb((const char *)answer->ptr, answer->len, 0, NULL);
    return json_is_array(*out_list) ? PH_OK
                                    : ph_fail(err, PH_EUNAVAILABLE, "the response is not a JSON array");
}

int ph_peer_ask(const struct ph_peers *peers, const char *url, const char *path, const char *process,
                json_t **out_list, struct ph_error *err)
{
    char authorization[TOKEN_MAX + 32] = "Authorization: Bearer ";
    *out_list = NULL;
    int result = append_token(peers->token_file, authorization, err);
    if (result != PH_OK) {
        return result;
    }
    CURL *curl = ph_http_client_new();
    struct curl_slist *headers = curl_slist_append(NULL, authorization);
    struct ph_buf answer = PH_BUF(ANSWER_MAX);
    struct ph_buf whole = PH_BUF(1 << 16);
    ph_buf_printf(&whole, "%.*s%s", (int)(strlen(url) - (url[strlen(url) - 1] == '/' ? 1 : 0)), url, path);
    const struct ph_http_target target = {.url = ph_buf_cstr(&whole), .ca_file = peers->ca_file};
    if (curl == NULL || headers == NULL || !ph_http_client_prepare(curl, &target)) {
        result = ph_fail(err, PH_EUNAVAILABLE, "cannot allocate an HTTP request");
    } else {
        curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
        curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, (long)CONNECT_SECONDS);
        curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)SECONDS);
        curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take);
        curl_easy_setopt(curl, CURLOPT_WRITEDATA, &answer);
        result = judge(curl, curl_easy_perform(curl), &answer, process, out_list, err);
    }
    if (result != PH_OK) {
        json_decref(*out_list);
        *out_list = NULL;
    }
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    ph_wipe(authorization, sizeof authorization);
    ph_buf_fini(&answer);
    ph_buf_fini(&whole);
    return result;
}
