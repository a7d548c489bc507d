/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Downloads (RFC 8620 section 6.2). Octets are read as the client takes them: the first are there at once, and a large file costs no more memory than
 * a piece of it.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "http/field.h"
#include "http/uri.h"
#include "jmap/blob/blobs.h"
#include "jmap/mailbox/folders.h"

/* Types that a browser runs or shows as a page are only ever saved. */
static bool is_type(const char *type)
{
    size_t len = strlen(type);
    return len > 2 && len < 128 &&
           strspn(type, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.+-/=; _\"") == len;
}

struct accepting {
    struct ph_arena *arena;
    const char *type;
};

static bool take_accept(void *ctx, const char *name, const char *value)
{
    struct accepting *accepting = ctx;
    struct ph_bytes decoded;
    struct ph_error ignored = {0};
    if (strcmp(name, "accept") == 0 &&
        ph_uri_decode(ph_bytes_str(value), false, accepting->arena, &decoded, &ignored) == PH_OK &&
        is_type((const char *)decoded.ptr)) {
        accepting->type = (const char *)decoded.ptr;
    }
    return true;
}

/* ---- While it is sent ---- */

struct download {
    struct ph_jmap_blob_reader reader;
    const struct ph_log *log;
    uint64_t left; /* octets that the client gets yet, or more */
};

static ssize_t read_more(void *ctx, char *out, size_t max)
{
    struct download *download = ctx;
    struct ph_error err = {0};
    size_t len;
    max = download->left < max ? (size_t)download->left : max;
    if (ph_jmap_blob_reader_read(&download->reader, out, max, &len, &err) != PH_OK) {
        struct ph_log_line line;
        ph_log_begin(&line, download->log, PH_LOG_WARNING, "trouble");
        ph_log_str(&line, "protocol", "jmap");
        ph_log_str(&line, "method", "download");
        ph_log_error(&line, &err);
        ph_log_end(&line);
        return -1;
    }
    download->left -= len;
    return (ssize_t)len;
}

static void end_download(void *ctx)
{
    struct download *download = ctx;
    ph_jmap_blob_reader_fini(&download->reader);
    free(download);
}

/* ---- How it begins ---- */

/* How much of it is asked for. An encoded part is read through for that only where a range of it is wanted: else it goes out with its size unsaid. */
static int find_extent(struct download *download, const char *range, struct ph_http_response *response,
                       struct ph_error *err)
{
    uint64_t size;
    uint64_t first;
    uint64_t last;
    char said[80];
    response->status = 200;
    response->source.size = PH_HTTP_SIZE_UNKNOWN;
    if (range == NULL && ph_jmap_blob_reader_is_encoded(&download->reader)) {
        return PH_OK;
    }
    int result = ph_jmap_blob_reader_measure(&download->reader, &size, err);
    response->source.size = size;
    if (result != PH_OK || range == NULL || !ph_http_range(range, size, &first, &last)) {
        return result; /* all of it, as for who knows no ranges */
    }
    snprintf(said, sizeof said, "bytes %llu-%llu/%llu", (unsigned long long)first, (unsigned long long)last,
             (unsigned long long)size);
    result = ph_jmap_blob_reader_skip(&download->reader, first, err);
    if (result == PH_OK) {
        ph_http_response_add(response, "Content-Range", said);
        response->status = 206;
        response->source.size = last - first + 1;
    }
    return result;
}

static void add_fields(struct ph_http_response *response, const char *type, struct ph_bytes name)
{
    struct ph_buf encoded = PH_BUF(name.len * 3 + 64);
    ph_buf_str(&encoded, "attachment; filename*=UTF-8''");
    ph_uri_encode(name, &encoded);
    ph_http_response_add(response, "Accept-Ranges", "bytes");
    ph_http_response_add(response, "Content-Type", type);
    ph_http_response_add(response, "Content-Disposition", ph_buf_cstr(&encoded));
    ph_http_response_add(response, "Cache-Control", "private, immutable, max-age=31536000");
    ph_http_response_add(response, "Content-Security-Policy", "sandbox; default-src 'none'");
    ph_buf_fini(&encoded);
}

void ph_jmap_download(struct ph_jmap_request *request, const struct ph_http_request *http,
                      struct ph_bytes blob, struct ph_bytes name, struct ph_http_response *response)
{
    struct ph_error err = {0};
    struct ph_jmap_call call = {.request = request, .err = &err};
    struct accepting accepting = {&request->arena, "application/octet-stream"};
    struct download *download = ph_zalloc(sizeof *download);
    ph_arena_init(&call.arena, 0);
    ph_http_parameters(http, take_accept, &accepting);
    ph_jmap_blob_reader_init(&download->reader, request->jmap->mailboxes);
    download->log = request->jmap->log;
    int result = ph_jmap_open_blob(&call, ph_arena_strdup(&call.arena, blob), &download->reader);
    result = result == PH_OK ? ph_jmap_blob_reader_look(&download->reader, &err) : result;
    result = result == PH_OK ? find_extent(download, ph_http_header(http, "Range"), response, &err) : result;
    if (result == PH_OK) {
        download->left = response->source.size;
        response->source.read = read_more;
        response->source.end = end_download;
        response->source.ctx = download;
        add_fields(response, accepting.type, name);
    } else {
        end_download(download);
        if (result != PH_ENOTFOUND) {
            ph_jmap_log_trouble(&call, "download");
        }
        ph_jmap_problem(response, result == PH_ENOTFOUND ? 404 : 503, NULL, NULL,
                        result == PH_ENOTFOUND ? "no such blob"
                                               : "cannot read the blob now, try again later");
    }
    ph_arena_fini(&call.arena);
    ph_jmap_forget_folders(request);
}
