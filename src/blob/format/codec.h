/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compression of frames, and the memory that it works in. A compressed frame is a zstd frame or, by its first byte, one of
 * blob/format/base64_frame.h. The codec of an encrypted store also carries its cipher.
 *
 * A workspace is what one put or read needs: zstd's contexts and buffers. They are dear to make, so a codec keeps
 * those that are idle and gives out the one that was used last.
 *
 * Threads: a codec any; a workspace the one that took it. Nothing blocks.
 */
#ifndef PH_BLOB_CODEC_H
#define PH_BLOB_CODEC_H

#include "blob/format/record.h"

struct ZSTD_CCtx_s;
struct ZSTD_DCtx_s;

struct ph_codec;

struct ph_codec_options {
    bool compress_headers; /* with the newest dictionary */
    bool compress_bodies;
    bool avoids_base64_frames;      /* base64 text is compressed like any other */
    const struct ph_cipher *cipher; /* borrowed; NULL: the store is not encrypted */
};

struct ph_workspace {
    uint8_t *frame;  /* PH_FRAME_BYTES: a frame of content, not compressed */
    uint8_t *stored; /* PH_WORKSPACE_STORED_BYTES: as it is stored, with a record's header in front */
    /* What is in frame, where has_frame: frame_index of blob frame_id. Whoever writes there clears has_frame. */
    struct ph_uuid frame_id;
    uint32_t frame_index;
    bool has_frame;
    /* The codec's. */
    struct ZSTD_CCtx_s *compressors[3]; /* by enum ph_blob_kind */
    struct ZSTD_DCtx_s *decompressor;
    uint8_t *scratch; /* the sections of a base64 frame */
    size_t scratch_bytes;
    uint8_t *decrypted; /* a frame or chunk between decryption and decompression */
    size_t decrypted_bytes;
    struct ph_workspace *next;
};

enum { PH_WORKSPACE_STORED_BYTES = PH_RECORD_HEADER_BYTES + PH_FRAME_BYTES + PH_CIPHER_OVERHEAD };

int ph_codec_new(const struct ph_codec_options *options, struct ph_codec **out_codec,
                 struct ph_error *err) PH_MUST_USE;
void ph_codec_free(struct ph_codec **codec);

/* A workspace, if possible one that holds frame INDEX of blob ID; ID may be NULL. */
struct ph_workspace *ph_codec_take(struct ph_codec *codec, const struct ph_uuid *id, uint32_t index);
void ph_codec_give(struct ph_codec *codec, struct ph_workspace *workspace);

/* The dictionary that content of KIND is compressed with; 0: none. */
uint32_t ph_codec_dictionary(const struct ph_codec *codec, uint8_t kind);

/* Compresses FRAME, or a chunk, to OUT, as long as FRAME. The result is the stored length; that of FRAME
 * where it is to be stored as it is, and OUT is then undefined. */
size_t ph_codec_compress(const struct ph_codec *codec, struct ph_workspace *workspace, uint8_t kind,
                         struct ph_bytes frame, uint8_t *out);

/* STORED, compressed with DICTIONARY, to exactly RAW_LENGTH octets at OUT. PH_ECORRUPT where it is not that. */
int ph_codec_decompress(const struct ph_codec *codec, struct ph_workspace *workspace, uint32_t dictionary,
                        struct ph_bytes stored, uint8_t *out, uint32_t raw_length) PH_MUST_USE;

/* Returns NULL if the store is not encrypted. */
const struct ph_cipher *ph_codec_cipher(const struct ph_codec *codec);

/* Decrypts *STORED, a frame or chunk with RAW_LENGTH bytes of content, and makes it a view of the result. That is at OUT if it
 * is the content itself, and in WORKSPACE if it is compressed. The codec must have a cipher. PH_ECORRUPT: it is not PIECE. */
int ph_codec_decrypt(const struct ph_codec *codec, struct ph_workspace *workspace,
                     const struct ph_piece *piece, struct ph_bytes *stored, uint8_t *out,
                     uint32_t raw_length) PH_MUST_USE;

#endif
