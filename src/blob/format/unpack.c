/* SPDX-License-Identifier: Apache-2.0 */
#include "blob/format/unpack.h"

#include "base/local.h"

/* Replaces *STORED with its plaintext, which is at OUT unless it is compressed. */
static int decrypt(const struct ph_codec *codec, struct ph_workspace *workspace,
                   const struct ph_record *record, const struct ph_frame *frame, struct ph_bytes *stored,
                   uint8_t *out, const char **out_cause)
{
    if (ph_codec_cipher(codec) == NULL) {
        *out_cause = "it is encrypted, and the store's key is not loaded";
        return PH_EUNAVAILABLE;
    }
    if (!record->is_encrypted) {
        *out_cause = "it is not encrypted, although the store is";
        return PH_ECORRUPT;
    }
    const struct ph_piece piece = ph_frame_piece(record, frame->index);
    *out_cause = "its data fails authentication";
    return ph_codec_decrypt(codec, workspace, &piece, stored, out, frame->raw_length);
}

int ph_frame_unpack(const struct ph_codec *codec, struct ph_workspace *workspace,
                    const struct ph_record *record, const struct ph_frame *frame, struct ph_bytes stored,
                    uint8_t *out, const char **out_cause)
{
    if (record->is_encrypted || ph_codec_cipher(codec) != NULL) {
        PH_TRY(decrypt(codec, workspace, record, frame, &stored, out, out_cause));
    }
    if (ph_frame_is_compressed(frame)) {
        const int result =
            ph_codec_decompress(codec, workspace, record->dictionary, stored, out, frame->raw_length);
        *out_cause =
            result == PH_ECORRUPT ? "its data cannot be decompressed" : "out of memory while decompressing";
        return result;
    }
    if (stored.ptr != out) {
        memcpy(out, stored.ptr, stored.len);
    }
    return PH_OK;
}
