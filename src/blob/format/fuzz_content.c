/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What comes back from a store that is far away: chunks, names of blobs, answers of an S3 service. Whatever a name is,
 * it is read the same way again.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/base64.h"
#include "base/mem.h"
#include "blob/blob.h"
#include "blob/blob_id.h"
#include "blob/format/chunk.h"
#include "blob/james/name.h"
#include "blob/s3/answer.h"

enum { ROUND_TRIP_MIN = 4096 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_name(struct ph_bytes text)
{
    struct ph_blob_id id;
    if (ph_blob_id_parse(text, &id) != PH_OK) {
        return;
    }
    char out[PH_BLOB_ID_TEXT_MAX + 1];
    assert(ph_bytes_eq(ph_blob_id_format(&id, out), text));
    struct ph_blob_id again;
    assert(ph_blob_id_parse(ph_bytes_str(out), &again) == PH_OK);
    assert(ph_blob_id_eq(&id, &again) && id.has_uuid == again.has_uuid && id.copies == again.copies);
    const struct ph_james_blob_name name = ph_james_blob_name_parse(&id);
    assert(name.family <= INT32_MAX && name.generation <= PH_JAMES_GENERATION_MAX);
}

static const struct ph_piece piece = {.kind = PH_PIECE_CHUNK};

static struct ph_codec *shared_codec(bool is_encrypted)
{
    static const uint8_t key[PH_CIPHER_KEY_BYTES];
    static struct ph_codec *codecs[2];
    if (codecs[is_encrypted] == NULL) {
        const struct ph_codec_options options = {
            .compress_headers = true,
            .compress_bodies = true,
            .cipher = is_encrypted ? ph_cipher_new(key, &ph_rand_system) : NULL,
        };
        if (ph_codec_new(&options, &codecs[is_encrypted], NULL) != PH_OK) {
            abort();
        }
    }
    return codecs[is_encrypted];
}

static void try_chunk(struct ph_codec *codec, struct ph_bytes stored, uint16_t raw_length)
{
    struct ph_workspace *workspace = ph_codec_take(codec, NULL, 0);
    uint8_t *out = ph_alloc(raw_length > 0 ? raw_length : 1);
    (void)!ph_chunk_decode(codec, workspace, &piece, stored, out, raw_length);
    free(out);
    ph_codec_give(codec, workspace);
}

/* Random bytes fail authentication, so STORED is also tried as the plaintext of an authentic chunk. */
static void try_chunks(struct ph_bytes stored, uint16_t raw_length)
{
    struct ph_codec *encrypting = shared_codec(true);
    uint8_t *space = ph_alloc(stored.len + PH_CIPHER_OVERHEAD);
    try_chunk(shared_codec(false), stored, raw_length);
    try_chunk(encrypting, stored, raw_length);
    try_chunk(encrypting, ph_piece_encrypt(ph_codec_cipher(encrypting), &piece, stored, space), raw_length);
    free(space);
}

/* Stores TEXT, repeated so that short inputs are compressed too, and reads it back. */
static void try_round_trip(struct ph_codec *codec, struct ph_bytes text, uint8_t kind, uint8_t extra_bytes)
{
    if (text.len == 0) {
        return;
    }
    const size_t len = text.len + ROUND_TRIP_MIN + extra_bytes;
    uint8_t *raw = ph_alloc(len);
    uint8_t *stored = ph_alloc(len + PH_CIPHER_OVERHEAD);
    uint8_t *back = ph_alloc(len);
    for (size_t at = 0; at < len; at += text.len) {
        memcpy(raw + at, text.ptr, ph_bytes_first(text, len - at).len);
    }
    struct ph_workspace *workspace = ph_codec_take(codec, NULL, 0);
    const struct ph_bytes chunk =
        ph_chunk_encode(codec, workspace, &piece, kind, ph_bytes_of(raw, len), stored);
    if (ph_chunk_decode(codec, workspace, &piece, chunk, back, (uint32_t)len) != PH_OK ||
        memcmp(raw, back, len) != 0) {
        abort();
    }
    ph_codec_give(codec, workspace);
    free(raw);
    free(stored);
    free(back);
}

/* Compares the vector decoders with the plain ones. */
static void try_base64(struct ph_bytes text, size_t width)
{
    const size_t room = ph_base64_bytes(text.len);
    if (room == 0) {
        return;
    }
    uint8_t *found = ph_alloc(room);
    uint8_t *wanted = ph_alloc(room);
    size_t found_len = 0;
    size_t wanted_len = 0;
    if (ph_base64_decode_groups(text, found, &found_len) !=
            ph_base64_decode_groups_plain(text, wanted, &wanted_len) ||
        found_len != wanted_len || memcmp(found, wanted, wanted_len) != 0) {
        abort();
    }
    const size_t lines = ph_base64_decode_lines_plain(text, width, wanted);
    if (ph_base64_decode_lines(text, width, found) != lines ||
        memcmp(found, wanted, lines * ph_base64_bytes(width)) != 0) {
        abort();
    }
    free(found);
    free(wanted);
}

static void try_listing(struct ph_bytes xml)
{
    static struct ph_s3_listed object;
    size_t left = xml.len;
    (void)ph_s3_listing_goes_on(xml, object.key);
    assert(strlen(object.key) <= PH_S3_LISTED_KEY_MAX);
    while (ph_s3_listing_next(&xml, &object)) {
        assert(strlen(object.key) <= PH_S3_LISTED_KEY_MAX && xml.len < left);
        left = xml.len;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_bytes input = ph_bytes_of(data, size);
    if (size < 3) {
        return 0;
    }
    struct ph_bytes rest = ph_bytes_from(input, 3);
    uint64_t number;
    char text[64];
    switch (data[0] % 7) {
    case 0: try_name(rest); break;
    case 1: try_chunks(rest, (uint16_t)(data[1] << 8 | data[2])); break;
    case 2: ph_s3_error_text(rest, text, (size_t)data[1] % sizeof text + 1); break;
    case 3: try_listing(rest); break;
    case 5:
        try_round_trip(shared_codec(data[1] >= 128), rest, data[1] % (PH_BLOB_MESSAGE + 1), data[2]);
        break;
    case 6: try_base64(rest, ((size_t)data[1] + 1) * 4); break;
    default:
        (void)ph_s3_content_range(rest, &number);
        ph_s3_fields_add(&(struct ph_s3_fields){0}, rest);
        (void)ph_s3_is_listing(rest);
        break;
    }
    return 0;
}
