/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/message_file.h"

#include <unistd.h>

#include "base/local.h"
#include "migrate/files.h"
#include "migrate/format/mbox_separator.h"
#include "migrate/format/packing.h"

enum { PIECE_BYTES = 65536 };

static int write_unpacked(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    return ph_message_sink_write(ctx, bytes, err);
}

static bool has_only_cr_line_ends(struct ph_bytes start)
{
    return ph_bytes_find(start, '\n') == start.len && ph_mbox_looks_like_header(start);
}

/* Refuses content that is still compressed or encrypted after it was decompressed once. */
static int check_unpacked(struct ph_spool *content, struct ph_error *err)
{
    uint8_t start[PH_PACKING_LOOK_BYTES];
    size_t len = content->size < sizeof start ? (size_t)content->size : sizeof start;
    int result = len == 0 ? PH_OK : ph_spool_read(content, 0, start, len, err);
    const struct ph_packing *packing = result == PH_OK ? ph_packing_of(ph_bytes_of(start, len)) : NULL;
    return packing == NULL ? result : ph_packing_refuse(packing, err);
}

/* PIECE holds the first LEN bytes of the file. */
static int read_packed(int fd, enum ph_packing_codec codec, uint8_t *piece, size_t len,
                       struct ph_message_sink *sink, struct ph_error *err)
{
    struct ph_unpacker *unpacker = ph_unpacker_new(codec, write_unpacked, sink);
    int result = PH_OK;
    for (uint64_t at = len; result == PH_OK && len > 0; at += len) {
        result = ph_unpacker_write(unpacker, ph_bytes_of(piece, len), err);
        if (result == PH_OK) {
            result = ph_files_read_at(fd, at, piece, PIECE_BYTES, &len, err);
        }
    }
    if (result == PH_OK) {
        result = ph_unpacker_finish(unpacker, err);
    }
    ph_unpacker_free(&unpacker);
    return result == PH_OK ? check_unpacked(&sink->spool, err) : result;
}

/* Removes the mbox From line with which some clients begin a saved message. */
static struct ph_bytes without_from_line(struct ph_bytes text)
{
    struct ph_bytes rest;
    (void)ph_mbox_first_line(text, &rest);
    const bool has_from_line = ph_bytes_starts(text, PH_BYTES("From ")) && !ph_mbox_looks_like_header(text) &&
                               ph_mbox_looks_like_header(rest);
    return has_from_line ? rest : text;
}

/* PIECE holds the first LEN bytes of the file. */
static int read_plain(const struct ph_message_file *file, uint8_t *piece, size_t len,
                      struct ph_message_sink *sink, struct ph_error *err)
{
    struct ph_bytes text = ph_bytes_of(piece, len);
    if (file->has_other_size && !ph_mbox_looks_like_header(text) && ph_bytes_find(text, '\0') < len) {
        return ph_fail(err, PH_EINVALID,
                       "not imported: the file is compressed or encrypted in an unknown format; import from "
                       "the old server over IMAP");
    }
    text = file->is_saved_text ? without_from_line(ph_mbox_without_bom(text)) : text;
    if (file->is_saved_text && text.len == 0) {
        return ph_fail(err, PH_EINVALID, "not imported: the file is empty");
    }
    const bool converts_cr = file->is_saved_text && has_only_cr_line_ends(text);
    for (uint64_t at = len; len > 0; at += len) {
        for (size_t i = 0; converts_cr && i < len; i++) {
            piece[i] = piece[i] == '\r' ? '\n' : piece[i];
        }
        PH_TRY(ph_message_sink_write(sink, text, err));
        if (len < PIECE_BYTES) {
            break;
        }
        PH_TRY(ph_files_read_at(file->fd, at, piece, PIECE_BYTES, &len, err));
        text = ph_bytes_of(piece, len);
    }
    return PH_OK;
}

int ph_message_file_read(const struct ph_message_file *file, struct ph_message_sink *sink,
                         uint8_t out_digest[PH_DIGEST_BYTES], struct ph_error *err)
{
    uint8_t piece[PIECE_BYTES];
    size_t len = 0;
    ph_message_sink_begin(sink);
    int result = ph_files_read_at(file->fd, 0, piece, sizeof piece, &len, err);
    if (result == PH_OK) {
        const struct ph_packing *packing = ph_packing_of(ph_bytes_of(piece, len));
        if (packing == NULL) {
            result = read_plain(file, piece, len, sink, err);
        } else if (packing->codec == PH_PACKING_UNSUPPORTED) {
            result = ph_packing_refuse(packing, err);
        } else {
            result = read_packed(file->fd, packing->codec, piece, len, sink, err);
        }
    }
    ph_message_sink_end(sink, out_digest);
    return result;
}

bool ph_message_file_may_be_mail(int directory, const char *name)
{
    int fd = -1;
    struct stat info;
    int result = ph_files_open(directory, name, &fd, &info, NULL);
    if (result != PH_OK) {
        return result != PH_ENOTFOUND;
    }
    uint8_t piece[PH_MBOX_HEADER_LOOK_BYTES];
    size_t len = 0;
    result = ph_files_read_at(fd, 0, piece, sizeof piece, &len, NULL);
    close(fd);
    struct ph_bytes start = ph_mbox_without_bom(ph_bytes_of(piece, len));
    return result != PH_OK || ph_bytes_starts(start, PH_BYTES("From ")) || ph_mbox_looks_like_header(start) ||
           ph_packing_of(start) != NULL;
}
