/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Frames carry as little of zstd's own header as its interface allows: lengths, checks and the dictionary's number
 * stand in the record already.
 *
 * Level 1 for both (measured on headers of 3 KB with the dictionary and bodies of 5 KB, level 1 against 3: 13 and
 * 21 us for 0.387 and 0.380 of the size; 19 and 23 us for 0.314 and 0.308). Without the dictionary a header shrinks to
 * 0.60, with it to 0.39.
 *
 * What is small stays as it is. Many messages are, but they hold hardly any of a store's octets; and to compress a small
 * one takes as long as all else that a delivery does outside of the database.
 */
#include "blob/format/codec.h"

#include <pthread.h>
#include <zstd.h>

#include "base/mem.h"
#include "blob/blob.h"
#include "blob/format/base64_frame.h"
#include "blob/format/dictionary.h"

enum {
    LEVEL = 1,
    IDLE_MAX = 16,
    SMALL_BYTES = 2048, /* less is not compressed; of a message, twice as much */
    SMALL_SECTION_BYTES = 256,
    SAVING_PARTS = 12, /* saving less than one part in so many is not worth decompressing at each read */
    DECODED_SAVING_PARTS = 8, /* decoding has already saved more than zstd saves on base64 */
};

struct ph_codec {
    struct ph_codec_options options;
    ZSTD_CDict *compress_dictionary;
    ZSTD_DDict *dictionaries[PH_DICTIONARY_COUNT];
    pthread_mutex_t lock;
    struct ph_workspace *idle; /* last used first */
    unsigned idle_count;
};

int ph_codec_new(const struct ph_codec_options *options, struct ph_codec **out_codec, struct ph_error *err)
{
    struct ph_codec *codec = ph_zalloc(sizeof *codec);
    codec->options = *options;
    pthread_mutex_init(&codec->lock, NULL);
    struct ph_bytes newest = ph_dictionary(PH_DICTIONARY_COUNT);
    codec->compress_dictionary = ZSTD_createCDict(newest.ptr, newest.len, LEVEL);
    bool is_complete = codec->compress_dictionary != NULL;
    for (uint32_t i = 0; i < PH_DICTIONARY_COUNT; i++) {
        struct ph_bytes dictionary = ph_dictionary(i + 1);
        codec->dictionaries[i] = ZSTD_createDDict(dictionary.ptr, dictionary.len);
        is_complete = is_complete && codec->dictionaries[i] != NULL;
    }
    if (!is_complete) {
        ph_codec_free(&codec);
        return ph_fail(err, PH_EUNAVAILABLE, "out of memory while loading the compression dictionaries");
    }
    *out_codec = codec;
    return PH_OK;
}

static void free_workspace(struct ph_workspace *workspace)
{
    for (unsigned kind = 0; kind <= PH_BLOB_MESSAGE; kind++) {
        ZSTD_freeCCtx(workspace->compressors[kind]);
    }
    ZSTD_freeDCtx(workspace->decompressor);
    free(workspace->frame);
    free(workspace->stored);
    free(workspace->scratch);
    free(workspace->decrypted);
    free(workspace);
}

void ph_codec_free(struct ph_codec **codec)
{
    if (*codec == NULL) {
        return;
    }
    struct ph_codec *c = *codec;
    while (c->idle != NULL) {
        struct ph_workspace *workspace = c->idle;
        c->idle = workspace->next;
        free_workspace(workspace);
    }
    ZSTD_freeCDict(c->compress_dictionary);
    for (uint32_t i = 0; i < PH_DICTIONARY_COUNT; i++) {
        ZSTD_freeDDict(c->dictionaries[i]);
    }
    pthread_mutex_destroy(&c->lock);
    free(c);
    *codec = NULL;
}

/* ---- Workspaces ---- */

static struct ph_workspace *take_idle(struct ph_codec *codec, const struct ph_uuid *id, uint32_t index)
{
    struct ph_workspace **at = &codec->idle;
    for (struct ph_workspace **look = at; id != NULL && *look != NULL; look = &(*look)->next) {
        if ((*look)->has_frame && (*look)->frame_index == index && ph_uuid_eq(&(*look)->frame_id, id)) {
            at = look;
            break;
        }
    }
    struct ph_workspace *workspace = *at;
    if (workspace != NULL) {
        *at = workspace->next;
        codec->idle_count--;
    }
    return workspace;
}

struct ph_workspace *ph_codec_take(struct ph_codec *codec, const struct ph_uuid *id, uint32_t index)
{
    pthread_mutex_lock(&codec->lock);
    struct ph_workspace *workspace = take_idle(codec, id, index);
    pthread_mutex_unlock(&codec->lock);
    if (workspace == NULL) {
        workspace = ph_zalloc(sizeof *workspace);
        workspace->frame = ph_alloc(PH_FRAME_BYTES);
        workspace->stored = ph_alloc(PH_WORKSPACE_STORED_BYTES);
    }
    return workspace;
}

void ph_codec_give(struct ph_codec *codec, struct ph_workspace *workspace)
{
    pthread_mutex_lock(&codec->lock);
    bool is_kept = codec->idle_count < IDLE_MAX;
    if (is_kept) {
        workspace->next = codec->idle;
        codec->idle = workspace;
        codec->idle_count++;
    }
    pthread_mutex_unlock(&codec->lock);
    if (!is_kept) {
        free_workspace(workspace);
    }
}

/* ---- Frames ---- */

uint32_t ph_codec_dictionary(const struct ph_codec *codec, uint8_t kind)
{
    return kind != PH_BLOB_BODY && codec->options.compress_headers ? PH_DICTIONARY_COUNT : 0;
}

static bool set_up_compressor(const struct ph_codec *codec, ZSTD_CCtx *context, uint8_t kind)
{
    bool has_dictionary = ph_codec_dictionary(codec, kind) != 0;
    return !ZSTD_isError(ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, LEVEL)) &&
           !ZSTD_isError(ZSTD_CCtx_setParameter(context, ZSTD_c_contentSizeFlag, 0)) &&
           !ZSTD_isError(ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 0)) &&
           !ZSTD_isError(ZSTD_CCtx_setParameter(context, ZSTD_c_dictIDFlag, 0)) &&
           (!has_dictionary || !ZSTD_isError(ZSTD_CCtx_refCDict(context, codec->compress_dictionary)));
}

static ZSTD_CCtx *compressor_of(const struct ph_codec *codec, struct ph_workspace *workspace, uint8_t kind)
{
    ZSTD_CCtx *context = workspace->compressors[kind];
    if (context == NULL) {
        context = ZSTD_createCCtx();
        if (context != NULL && !set_up_compressor(codec, context, kind)) {
            ZSTD_freeCCtx(context);
            context = NULL;
        }
        workspace->compressors[kind] = context;
    }
    return context;
}

/* Returns *SPACE with room for BYTES. Its content is not kept. */
static uint8_t *enlarge(uint8_t **space, size_t *room, size_t bytes)
{
    if (*room < bytes) {
        free(*space);
        *space = ph_alloc(bytes);
        *room = bytes;
    }
    return *space;
}

static uint8_t *scratch_of(struct ph_workspace *workspace, size_t bytes)
{
    return enlarge(&workspace->scratch, &workspace->scratch_bytes, bytes);
}

/* Returns the greatest stored length that saves more than one part in PARTS of RAW_LENGTH, which is not 0. */
static size_t worthwhile_length(size_t raw_length, size_t parts)
{
    return raw_length - 1 - raw_length / parts;
}

/* Compresses RAW into at most ROOM bytes. Returns 0 if it does not fit, or if there is no memory for a context. */
static size_t compress_zstd(const struct ph_codec *codec, struct ph_workspace *workspace, uint8_t kind,
                            struct ph_bytes raw, uint8_t *out, size_t room)
{
    ZSTD_CCtx *context = compressor_of(codec, workspace, kind);
    if (context == NULL) {
        return 0;
    }
    size_t len = ZSTD_compress2(context, out, room, raw.ptr, raw.len);
    return ZSTD_isError(len) ? 0 : len;
}

/* Stores a section of a base64 frame at OUT, which has room for all of RAW. Returns its stored length.
 * zstd gives up quickly on random bytes, so trying it is the cheapest test that also finds repeated blocks. */
static size_t store_section(const struct ph_codec *codec, struct ph_workspace *workspace, uint8_t kind,
                            struct ph_bytes raw, size_t saving_parts, uint8_t *out)
{
    size_t len = raw.len < SMALL_SECTION_BYTES ? 0
                                               : compress_zstd(codec, workspace, kind, raw, out,
                                                               worthwhile_length(raw.len, saving_parts));
    if (len == 0) {
        memcpy(out, raw.ptr, raw.len);
        len = raw.len;
    }
    return len;
}

/* Returns the stored length, or 0 if RAW has too little base64. Even with uncompressed sections the result is shorter than RAW. */
static size_t compress_base64(const struct ph_codec *codec, struct ph_workspace *workspace, uint8_t kind,
                              struct ph_bytes raw, uint8_t *out)
{
    struct ph_base64_frame frame;
    if (!ph_base64_frame_split(raw, scratch_of(workspace, ph_base64_frame_scratch_bytes(raw.len)), &frame)) {
        return 0;
    }
    size_t len = PH_BASE64_FRAME_HEADER_BYTES + frame.runs.len;
    size_t literals = store_section(codec, workspace, kind, frame.literals, SAVING_PARTS, out + len);
    ph_base64_frame_begin(frame.runs, literals, out);
    len += literals;
    return len +
           store_section(codec, workspace, PH_BLOB_BODY, frame.decoded, DECODED_SAVING_PARTS, out + len);
}

size_t ph_codec_compress(const struct ph_codec *codec, struct ph_workspace *workspace, uint8_t kind,
                         struct ph_bytes frame, uint8_t *out)
{
    bool is_wanted =
        kind == PH_BLOB_HEADER ? codec->options.compress_headers : codec->options.compress_bodies;
    size_t small = kind == PH_BLOB_MESSAGE ? (size_t)2 * SMALL_BYTES : SMALL_BYTES;
    if (!is_wanted || frame.len < small) {
        return frame.len;
    }
    size_t len = kind != PH_BLOB_HEADER && !codec->options.avoids_base64_frames
                     ? compress_base64(codec, workspace, kind, frame, out)
                     : 0;
    if (len == 0) {
        len = compress_zstd(codec, workspace, kind, frame, out, worthwhile_length(frame.len, SAVING_PARTS));
    }
    return len == 0 ? frame.len : len;
}

static int decompress_zstd(const struct ph_codec *codec, struct ph_workspace *workspace, uint32_t dictionary,
                           struct ph_bytes stored, uint8_t *out, size_t raw_length)
{
    if (workspace->decompressor == NULL) {
        workspace->decompressor = ZSTD_createDCtx();
        if (workspace->decompressor == NULL) {
            return PH_EUNAVAILABLE;
        }
    }
    size_t len = dictionary == 0
                     ? ZSTD_decompressDCtx(workspace->decompressor, out, raw_length, stored.ptr, stored.len)
                     : ZSTD_decompress_usingDDict(workspace->decompressor, out, raw_length, stored.ptr,
                                                  stored.len, codec->dictionaries[dictionary - 1]);
    return ZSTD_isError(len) || len != raw_length ? PH_ECORRUPT : PH_OK;
}

/* Makes *SECTION a view of its RAW_LENGTH raw bytes. Decompresses it to SCRATCH if necessary. */
static int load_section(const struct ph_codec *codec, struct ph_workspace *workspace, uint32_t dictionary,
                        struct ph_bytes *section, uint8_t *scratch, size_t raw_length)
{
    const struct ph_bytes stored = *section;
    if (stored.len >= raw_length) {
        return stored.len == raw_length ? PH_OK : PH_ECORRUPT;
    }
    *section = ph_bytes_of(scratch, raw_length);
    return decompress_zstd(codec, workspace, dictionary, stored, scratch, raw_length);
}

static int decompress_base64(const struct ph_codec *codec, struct ph_workspace *workspace,
                             uint32_t dictionary, struct ph_bytes stored, uint8_t *out, size_t raw_length)
{
    struct ph_base64_frame frame;
    size_t literal_bytes = 0;
    size_t decoded_bytes = 0;
    int result = ph_base64_frame_parse(stored, raw_length, &frame, &literal_bytes, &decoded_bytes);
    if (result != PH_OK) {
        return result;
    }
    uint8_t *scratch = scratch_of(workspace, raw_length);
    result = load_section(codec, workspace, dictionary, &frame.literals, scratch, literal_bytes);
    if (result == PH_OK) {
        result = load_section(codec, workspace, 0, &frame.decoded, scratch + literal_bytes, decoded_bytes);
    }
    if (result == PH_OK) {
        ph_base64_frame_join(&frame, out);
    }
    return result;
}

int ph_codec_decompress(const struct ph_codec *codec, struct ph_workspace *workspace, uint32_t dictionary,
                        struct ph_bytes stored, uint8_t *out, uint32_t raw_length)
{
    if (dictionary > PH_DICTIONARY_COUNT) {
        return PH_ECORRUPT;
    }
    return stored.len > 0 && stored.ptr[0] == PH_BASE64_FRAME_TAG
               ? decompress_base64(codec, workspace, dictionary, stored, out, raw_length)
               : decompress_zstd(codec, workspace, dictionary, stored, out, raw_length);
}

/* ---- Encryption ---- */

const struct ph_cipher *ph_codec_cipher(const struct ph_codec *codec)
{
    return codec->options.cipher;
}

int ph_codec_decrypt(const struct ph_codec *codec, struct ph_workspace *workspace,
                     const struct ph_piece *piece, struct ph_bytes *stored, uint8_t *out, uint32_t raw_length)
{
    const struct ph_bytes value = *stored;
    if (value.len < PH_CIPHER_OVERHEAD || value.len - PH_CIPHER_OVERHEAD > raw_length) {
        return PH_ECORRUPT;
    }
    const size_t len = value.len - PH_CIPHER_OVERHEAD;
    uint8_t *space =
        len == raw_length ? out : enlarge(&workspace->decrypted, &workspace->decrypted_bytes, raw_length);
    *stored = ph_bytes_of(space, len);
    return ph_piece_decrypt(codec->options.cipher, piece, value, space);
}
