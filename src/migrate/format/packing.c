/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/format/packing.h"

#include <stdlib.h>

#define ZLIB_CONST
#include <bzlib.h>
#include <lzma.h>
#include <zlib.h>
#include <zstd.h>

#include "base/mem.h"

enum {
    PIECE_BYTES = 65536,
    GZIP_WINDOW_BITS = 16 + MAX_WBITS,
    ZSTD_WINDOW_BITS_MAX = 27,
    XZ_MEMORY_MAX = 129 << 20,
    TAR_MAGIC_OFFSET = 257
};

/* ---- Formats ---- */

static const char DECOMPRESS[] = "decompress it first";
static const char EXTRACT[] = "extract it first, and import the extracted file or directory";
static const char DECRYPT[] = "decrypt it first, or import from the old server over IMAP";
static const char CONVERT[] = "save it as a plain message first";

#define MAGIC(text) text, sizeof(text) - 1

static const struct {
    const char *magic;
    size_t magic_len;
    struct ph_packing packing;
} formats[] = {
    {MAGIC("\x1f\x8b\x08"), {"compressed with gzip", DECOMPRESS, PH_PACKING_GZIP}},
    {MAGIC("\x28\xb5\x2f\xfd"), {"compressed with zstd", DECOMPRESS, PH_PACKING_ZSTD}},
    {MAGIC("\x50\x2a\x4d\x18"), {"compressed with zstd", DECOMPRESS, PH_PACKING_ZSTD}}, /* by pzstd */
    {MAGIC("\xfd\x37\x7a\x58\x5a\x00"), {"compressed with xz", DECOMPRESS, PH_PACKING_XZ}},
    {MAGIC("\x04\x22\x4d\x18"), {"compressed with lz4", DECOMPRESS}},
    {MAGIC("Dovecot-LZ4\x0d\x2a\x9b\xc5"),
     {"compressed with Dovecot's lz4", "import from the old server over IMAP"}},
    {MAGIC("\x1f\x9d\x90"), {"compressed with compress(1)", DECOMPRESS}},
    {MAGIC("PK\x03\x04"), {"a zip archive", EXTRACT}},
    {MAGIC("7z\xbc\xaf\x27\x1c"), {"a 7z archive", EXTRACT}},
    {MAGIC("Rar!\x1a\x07"), {"a RAR archive", EXTRACT}},
    {MAGIC("!BDN"),
     {"an Outlook .pst or .ost file", "convert it to mbox files first, for example with readpst"}},
    {MAGIC("CRYPTED\x03\x07"), {"encrypted by Dovecot's mail_crypt plugin", DECRYPT}},
    {MAGIC("Salted__"), {"encrypted with OpenSSL", DECRYPT}},
    {MAGIC("age-encryption.org/"), {"encrypted with age", DECRYPT}},
    {MAGIC("-----BEGIN PGP MESSAGE-----"), {"encrypted as a whole with OpenPGP", DECRYPT}},
    {MAGIC("\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"), {"an Outlook .msg file or an Office document", CONVERT}},
    {MAGIC("\x00\x05\x16\x07"), {"macOS metadata (AppleDouble)", "it contains no mail"}},
};

/* Matches "BZh", the block size, and the magic number of the first block or of the end of the stream. */
static bool is_bzip2(struct ph_bytes start)
{
    struct ph_bytes block = ph_bytes_from(start, 4);
    return ph_bytes_starts(start, PH_BYTES("BZh")) &&
           (ph_bytes_starts(block, PH_BYTES("1AY&SY")) || ph_bytes_starts(block, PH_BYTES("\x17rE8P\x90")));
}

/* Matches a byte order mark that an ASCII character follows. */
static bool is_utf16(struct ph_bytes start)
{
    return start.len >= 4 && ((ph_bytes_starts(start, PH_BYTES("\xff\xfe")) && start.ptr[3] == 0) ||
                              (ph_bytes_starts(start, PH_BYTES("\xfe\xff")) && start.ptr[2] == 0));
}

const struct ph_packing *ph_packing_of(struct ph_bytes start)
{
    static const struct ph_packing bzip2 = {"compressed with bzip2", DECOMPRESS, PH_PACKING_BZIP2};
    static const struct ph_packing tar = {"a tar archive", EXTRACT};
    static const struct ph_packing utf16 = {"UTF-16 text", "convert it to UTF-8 first"};
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        if (ph_bytes_starts(start, ph_bytes_of(formats[i].magic, formats[i].magic_len))) {
            return &formats[i].packing;
        }
    }
    /* In a tar header, the padding of a name precedes the magic. */
    if (ph_bytes_starts(ph_bytes_from(start, TAR_MAGIC_OFFSET), PH_BYTES("ustar")) &&
        start.ptr[TAR_MAGIC_OFFSET - 1] == 0) {
        return &tar;
    }
    return is_bzip2(start) ? &bzip2 : is_utf16(start) ? &utf16 : NULL;
}

int ph_packing_refuse(const struct ph_packing *packing, struct ph_error *err)
{
    return ph_fail(err, PH_EINVALID, "not imported: the file is %s; %s", packing->description,
                   packing->advice);
}

/* ---- Decompression ---- */

struct ph_unpacker {
    int (*output)(void *ctx, struct ph_bytes bytes, struct ph_error *err);
    void *ctx;
    enum ph_packing_codec codec;
    ZSTD_DCtx *zstd;
    z_stream gzip;
    bz_stream bzip2;
    lzma_stream xz;
    bool is_complete; /* the input so far ends where a stream ends */
    uint8_t piece[PIECE_BYTES];
};

struct ph_unpacker *ph_unpacker_new(enum ph_packing_codec codec,
                                    int (*output)(void *ctx, struct ph_bytes bytes, struct ph_error *err),
                                    void *ctx)
{
    struct ph_unpacker *unpacker = ph_zalloc(sizeof *unpacker);
    unpacker->output = output;
    unpacker->ctx = ctx;
    unpacker->codec = codec;
    bool is_ready;
    if (codec == PH_PACKING_ZSTD) {
        unpacker->zstd = ZSTD_createDCtx();
        is_ready =
            unpacker->zstd != NULL &&
            !ZSTD_isError(ZSTD_DCtx_setParameter(unpacker->zstd, ZSTD_d_windowLogMax, ZSTD_WINDOW_BITS_MAX));
    } else if (codec == PH_PACKING_BZIP2) {
        is_ready = BZ2_bzDecompressInit(&unpacker->bzip2, 0, 0) == BZ_OK;
    } else if (codec == PH_PACKING_XZ) {
        is_ready = lzma_stream_decoder(&unpacker->xz, XZ_MEMORY_MAX, 0) == LZMA_OK;
    } else {
        is_ready = inflateInit2(&unpacker->gzip, GZIP_WINDOW_BITS) == Z_OK;
    }
    if (!is_ready) {
        ph_out_of_memory();
    }
    return unpacker;
}

void ph_unpacker_free(struct ph_unpacker **unpacker)
{
    if (*unpacker == NULL) {
        return;
    }
    switch ((*unpacker)->codec) {
    case PH_PACKING_ZSTD: ZSTD_freeDCtx((*unpacker)->zstd); break;
    case PH_PACKING_BZIP2: BZ2_bzDecompressEnd(&(*unpacker)->bzip2); break;
    case PH_PACKING_XZ: lzma_end(&(*unpacker)->xz); break;
    default: inflateEnd(&(*unpacker)->gzip);
    }
    free(*unpacker);
    *unpacker = NULL;
}

/* Decompresses from the front of *INPUT into the piece, as step_zstd does. */
static int step_gzip(struct ph_unpacker *unpacker, struct ph_bytes *input, size_t *out_len,
                     struct ph_error *err)
{
    z_stream *stream = &unpacker->gzip;
    const size_t offered = ph_bytes_first(*input, PIECE_BYTES).len;
    stream->next_in = input->ptr;
    stream->avail_in = (uInt)offered;
    stream->next_out = unpacker->piece;
    stream->avail_out = PIECE_BYTES;
    int status = inflate(stream, Z_NO_FLUSH);
    *input = ph_bytes_from(*input, offered - stream->avail_in);
    *out_len = PIECE_BYTES - stream->avail_out;
    unpacker->is_complete = status == Z_STREAM_END;
    if (unpacker->is_complete) {
        status = inflateReset(stream);
    }
    return status == Z_OK || status == Z_BUF_ERROR
               ? PH_OK
               : ph_fail(err, PH_ECORRUPT, "not imported: damaged gzip data (%s)",
                         stream->msg != NULL ? stream->msg : zError(status));
}

static int step_zstd(struct ph_unpacker *unpacker, struct ph_bytes *input, size_t *out_len,
                     struct ph_error *err)
{
    ZSTD_inBuffer in = {input->ptr, input->len, 0};
    ZSTD_outBuffer out = {unpacker->piece, PIECE_BYTES, 0};
    size_t status = ZSTD_decompressStream(unpacker->zstd, &out, &in);
    *input = ph_bytes_from(*input, in.pos);
    *out_len = out.pos;
    unpacker->is_complete = status == 0;
    return ZSTD_isError(status)
               ? ph_fail(err, PH_ECORRUPT, "not imported: damaged zstd data (%s)", ZSTD_getErrorName(status))
               : PH_OK;
}

static int step_bzip2(struct ph_unpacker *unpacker, struct ph_bytes *input, size_t *out_len,
                      struct ph_error *err)
{
    bz_stream *stream = &unpacker->bzip2;
    const size_t offered = ph_bytes_first(*input, PIECE_BYTES).len;
    stream->next_in = (char *)input->ptr; /* the library only reads it */
    stream->avail_in = (unsigned)offered;
    stream->next_out = (char *)unpacker->piece;
    stream->avail_out = PIECE_BYTES;
    int status = BZ2_bzDecompress(stream);
    *input = ph_bytes_from(*input, offered - stream->avail_in);
    *out_len = PIECE_BYTES - stream->avail_out;
    unpacker->is_complete = status == BZ_STREAM_END;
    if (unpacker->is_complete) {
        BZ2_bzDecompressEnd(stream);
        status = BZ2_bzDecompressInit(stream, 0, 0);
    }
    return status == BZ_OK ? PH_OK : ph_fail(err, PH_ECORRUPT, "not imported: damaged bzip2 data");
}

static int step_xz(struct ph_unpacker *unpacker, struct ph_bytes *input, size_t *out_len,
                   struct ph_error *err)
{
    lzma_stream *stream = &unpacker->xz;
    *out_len = 0;
    if (unpacker->is_complete && input->ptr[0] == 0) {
        *input = ph_bytes_from(*input, 1); /* padding after a stream */
        return PH_OK;
    }
    stream->next_in = input->ptr;
    stream->avail_in = input->len;
    stream->next_out = unpacker->piece;
    stream->avail_out = PIECE_BYTES;
    lzma_ret status = lzma_code(stream, LZMA_RUN);
    *input = ph_bytes_from(*input, input->len - stream->avail_in);
    *out_len = PIECE_BYTES - stream->avail_out;
    unpacker->is_complete = status == LZMA_STREAM_END;
    if (unpacker->is_complete) {
        status = lzma_stream_decoder(stream, XZ_MEMORY_MAX, 0);
    }
    return status == LZMA_OK || status == LZMA_BUF_ERROR
               ? PH_OK
               : ph_fail(err, PH_ECORRUPT, "not imported: %s",
                         status == LZMA_MEMLIMIT_ERROR ? "the xz data needs too much memory"
                                                       : "damaged xz data");
}

static const struct {
    const char *name;
    int (*step)(struct ph_unpacker *unpacker, struct ph_bytes *input, size_t *out_len, struct ph_error *err);
} codecs[] = {
    [PH_PACKING_GZIP] = {"gzip", step_gzip},
    [PH_PACKING_ZSTD] = {"zstd", step_zstd},
    [PH_PACKING_BZIP2] = {"bzip2", step_bzip2},
    [PH_PACKING_XZ] = {"xz", step_xz},
};

int ph_unpacker_write(struct ph_unpacker *unpacker, struct ph_bytes input, struct ph_error *err)
{
    int result = PH_OK;
    size_t len = 0;
    /* After a full piece, the library can hold more output although it has taken all input. */
    while (result == PH_OK && (input.len > 0 || (len == PIECE_BYTES && !unpacker->is_complete))) {
        result = codecs[unpacker->codec].step(unpacker, &input, &len, err);
        if (result == PH_OK && len > 0) {
            result = unpacker->output(unpacker->ctx, ph_bytes_of(unpacker->piece, len), err);
        }
    }
    return result;
}

int ph_unpacker_finish(const struct ph_unpacker *unpacker, struct ph_error *err)
{
    return unpacker->is_complete ? PH_OK
                                 : ph_fail(err, PH_ECORRUPT, "not imported: the %s data is truncated",
                                           codecs[unpacker->codec].name);
}
