/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/message_sink.h"

#include <stdlib.h>

#include <openssl/evp.h>

#include "base/mem.h"

enum { PIECE_BYTES = 65536 };

/* These fail for want of memory only. */
static void must(int ok)
{
    if (ok != 1) {
        ph_out_of_memory();
    }
}

void ph_message_sink_init(struct ph_message_sink *sink, const char *spool_directory, size_t memory_max,
                          uint64_t message_max)
{
    *sink = (struct ph_message_sink){.lines = PH_BUF((size_t)2 * PIECE_BYTES)};
    ph_spool_init(&sink->spool, spool_directory, memory_max, message_max);
    sink->digest = EVP_MD_CTX_new();
    must(sink->digest != NULL);
}

void ph_message_sink_fini(struct ph_message_sink *sink)
{
    ph_spool_fini(&sink->spool);
    ph_buf_fini(&sink->lines);
    EVP_MD_CTX_free(sink->digest);
    sink->digest = NULL;
}

void ph_message_sink_begin(struct ph_message_sink *sink)
{
    ph_spool_clear(&sink->spool);
    sink->newline = (struct ph_newline){0};
    must(EVP_DigestInit_ex(sink->digest, EVP_sha256(), NULL));
}

int ph_message_sink_write(struct ph_message_sink *sink, struct ph_bytes octets, struct ph_error *err)
{
    int result = PH_OK;
    while (result == PH_OK && octets.len > 0) {
        struct ph_bytes piece = ph_bytes_first(octets, PIECE_BYTES);
        octets = ph_bytes_from(octets, piece.len);
        ph_buf_clear(&sink->lines);
        ph_newline_convert(&sink->newline, piece, &sink->lines);
        must(EVP_DigestUpdate(sink->digest, sink->lines.ptr, sink->lines.len));
        result = ph_spool_write(&sink->spool, ph_buf_view(&sink->lines), err);
    }
    return result;
}

void ph_message_sink_end(struct ph_message_sink *sink, uint8_t out_digest[PH_DIGEST_BYTES])
{
    must(EVP_DigestFinal_ex(sink->digest, out_digest, NULL));
}

void ph_import_key(const char *format, struct ph_bytes name, const uint8_t digest[PH_DIGEST_BYTES],
                   uint8_t out_key[PH_DIGEST_BYTES])
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    must(context != NULL);
    must(EVP_DigestInit_ex(context, EVP_sha256(), NULL));
    must(EVP_DigestUpdate(context, format, strlen(format) + 1));
    must(EVP_DigestUpdate(context, name.ptr, name.len));
    must(EVP_DigestUpdate(context, "", 1));
    must(EVP_DigestUpdate(context, digest, PH_DIGEST_BYTES));
    must(EVP_DigestFinal_ex(context, out_key, NULL));
    EVP_MD_CTX_free(context);
}

int64_t ph_import_origin(const char *format, struct ph_bytes name)
{
    static const uint8_t none[PH_DIGEST_BYTES];
    uint8_t key[PH_DIGEST_BYTES];
    ph_import_key(format, name, none, key);
    uint64_t number;
    memcpy(&number, key, sizeof number);
    return (int64_t)(number & INT64_MAX) | 1;
}
