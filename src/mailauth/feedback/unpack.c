/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A zip archive is read by its central directory, because a streaming writer leaves the sizes out of the local headers.
 * Source: PKWARE's APPNOTE.TXT, section 4.3.
 */
#include "mailauth/feedback/unpack.h"

#define ZLIB_CONST
#include <zlib.h>

#include "base/mem.h"

enum { PIECE_BYTES = 65536, GZIP_WINDOW = 16 + MAX_WBITS, RAW_WINDOW = -MAX_WBITS };
enum { STORED = 0, DEFLATED = 8, ENCRYPTED = 1 };

/* Offsets in the end record, in a directory entry and in a local header. */
enum { END_COUNT = 10, END_DIRECTORY = 16, END_BYTES = 22, END_COMMENT_MAX = 65535 };
enum {
    ENTRY_FLAGS = 8,
    ENTRY_METHOD = 10,
    ENTRY_CRC = 16,
    ENTRY_SIZE = 24,
    ENTRY_NAME_LEN = 28,
    ENTRY_EXTRA_LEN = 30,
    ENTRY_COMMENT_LEN = 32,
    ENTRY_LOCAL = 42,
    ENTRY_BYTES = 46
};
enum { LOCAL_NAME_LEN = 26, LOCAL_EXTRA_LEN = 28, LOCAL_BYTES = 30 };

static int spend(size_t *budget, size_t len, struct ph_error *err)
{
    const bool fits = *budget > 0 && len <= *budget;
    *budget = fits ? *budget - len : 0;
    return fits ? PH_OK
                : ph_fail(err, PH_ELIMIT, "the message unpacks to more than %d MiB", PH_UNPACK_MIB_MAX);
}

static int decompress(struct ph_bytes input, int window, size_t *budget, struct ph_buf *out,
                      struct ph_error *err)
{
    z_stream stream = {.next_in = input.ptr, .avail_in = (uInt)input.len};
    if (inflateInit2(&stream, window) != Z_OK) {
        ph_out_of_memory();
    }
    int status = Z_OK;
    int result = spend(budget, 0, err);
    while (result == PH_OK && status == Z_OK) {
        stream.next_out = ph_buf_reserve(out, PIECE_BYTES);
        stream.avail_out = PIECE_BYTES;
        status = inflate(&stream, Z_NO_FLUSH);
        out->len += PIECE_BYTES - stream.avail_out;
        result = spend(budget, PIECE_BYTES - stream.avail_out, err);
        if (status == Z_STREAM_END && window == GZIP_WINDOW &&
            ph_is_gzip(ph_bytes_of(stream.next_in, stream.avail_in))) {
            status = inflateReset(&stream);
        }
    }
    if (result == PH_OK && status == Z_BUF_ERROR) {
        result = ph_fail(err, PH_ECORRUPT, "the compressed data is truncated");
    } else if (result == PH_OK && status != Z_STREAM_END) {
        result = ph_fail(err, PH_ECORRUPT, "the compressed data is damaged: %s",
                         stream.msg != NULL ? stream.msg : zError(status));
    }
    inflateEnd(&stream);
    return result;
}

bool ph_is_gzip(struct ph_bytes file)
{
    return ph_bytes_starts(file, PH_BYTES("\x1f\x8b"));
}

int ph_gunzip(struct ph_bytes file, size_t *budget, struct ph_buf *out, struct ph_error *err)
{
    return decompress(file, GZIP_WINDOW, budget, out, err);
}

/* ---- zip ---- */

bool ph_is_zip(struct ph_bytes file)
{
    return ph_bytes_starts(file, PH_BYTES("PK\x03\x04"));
}

/* Reads a little-endian number. Bytes past the end of RECORD are 0. */
static uint32_t number_at(struct ph_bytes record, size_t offset, size_t len)
{
    const struct ph_bytes field = ph_bytes_first(ph_bytes_from(record, offset), len);
    uint32_t number = 0;
    for (size_t i = field.len; i > 0; i--) {
        number = number << 8 | field.ptr[i - 1];
    }
    return number;
}

static struct ph_bytes find_end(struct ph_bytes archive)
{
    for (size_t len = END_BYTES; len <= archive.len && len <= END_BYTES + END_COMMENT_MAX; len++) {
        const struct ph_bytes end = ph_bytes_from(archive, archive.len - len);
        if (ph_bytes_starts(end, PH_BYTES("PK\x05\x06"))) {
            return end;
        }
    }
    return PH_BYTES("");
}

int ph_zip_list(struct ph_bytes archive, struct ph_zip_file out_files[PH_ZIP_FILES_MAX], size_t *out_count,
                struct ph_error *err)
{
    const struct ph_bytes end = find_end(archive);
    const size_t count = number_at(end, END_COUNT, 2);
    *out_count = 0;
    if (end.len == 0) {
        return ph_fail(err, PH_ECORRUPT, "the zip archive is truncated");
    }
    if (count > PH_ZIP_FILES_MAX) {
        return ph_fail(err, PH_ELIMIT, "the zip archive has more than %d files", PH_ZIP_FILES_MAX);
    }
    struct ph_bytes entry = ph_bytes_from(archive, number_at(end, END_DIRECTORY, 4));
    for (size_t i = 0; i < count; i++) {
        const struct ph_bytes local = ph_bytes_from(archive, number_at(entry, ENTRY_LOCAL, 4));
        if (!ph_bytes_starts(entry, PH_BYTES("PK\x01\x02")) || !ph_is_zip(local)) {
            return ph_fail(err, PH_ECORRUPT, "the zip directory is damaged, or uses ZIP64 offsets");
        }
        const size_t name_len = number_at(entry, ENTRY_NAME_LEN, 2);
        out_files[i] = (struct ph_zip_file){
            .name = ph_bytes_first(ph_bytes_from(entry, ENTRY_BYTES), name_len),
            .data = ph_bytes_from(local, (size_t)LOCAL_BYTES + number_at(local, LOCAL_NAME_LEN, 2) +
                                             number_at(local, LOCAL_EXTRA_LEN, 2)),
            .size = number_at(entry, ENTRY_SIZE, 4),
            .crc = number_at(entry, ENTRY_CRC, 4),
            .method = number_at(entry, ENTRY_METHOD, 2),
            .is_encrypted = (number_at(entry, ENTRY_FLAGS, 2) & ENCRYPTED) != 0,
        };
        entry = ph_bytes_from(entry, ENTRY_BYTES + name_len + number_at(entry, ENTRY_EXTRA_LEN, 2) +
                                         number_at(entry, ENTRY_COMMENT_LEN, 2));
    }
    *out_count = count;
    return PH_OK;
}

int ph_zip_extract(const struct ph_zip_file *file, size_t *budget, struct ph_buf *out, struct ph_error *err)
{
    if (file->is_encrypted) {
        return ph_fail(err, PH_ECORRUPT, "the zip archive is encrypted");
    }
    int result;
    if (file->method == DEFLATED) {
        result = decompress(file->data, RAW_WINDOW, budget, out, err);
    } else if (file->method == STORED) {
        const struct ph_bytes content = ph_bytes_first(file->data, file->size);
        result = spend(budget, content.len, err);
        ph_buf_bytes(out, result == PH_OK ? content : PH_BYTES(""));
    } else {
        result = ph_fail(err, PH_ECORRUPT, "zip compression method %u is not supported", file->method);
    }
    return result != PH_OK || crc32_z(0, out->ptr, out->len) == file->crc
               ? result
               : ph_fail(err, PH_ECORRUPT, "a file in the zip archive has a wrong checksum");
}
