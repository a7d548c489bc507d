/* SPDX-License-Identifier: Apache-2.0 */
#include "mime/opening.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/scan.h"
#include "base/text/small_file.h"
#include "mime/charset.h"

enum { PIECE_BYTES = 32 * 1024 };

struct ph_bytes ph_line_repair(struct ph_line_repair *repair, struct ph_bytes text, struct ph_buf *space)
{
    if (!repair->is_converting && !repair->header.is_found && text.len > 0) {
        const uint64_t before = repair->header.offset;
        ph_header_end_feed(&repair->header, text);
        const struct ph_bytes header = ph_bytes_first(text, (size_t)(repair->header.offset - before));
        repair->is_converting = (text.ptr[0] == '\n' && !repair->newline.is_behind_cr) ||
                                ph_scan_find(header, PH_SCAN_BARE_LF) < header.len;
        if (!repair->is_converting) {
            repair->newline.is_behind_cr = text.ptr[text.len - 1] == '\r';
        }
    }
    return repair->is_converting ? ph_newline_view(&repair->newline, text, space) : text;
}

struct opening {
    bool is_begun;
    bool is_utf16;
    bool has_cr_lines;  /* as the classic Mac OS wrote them */
    bool has_double_cr; /* after a second conversion to CRLF */
    struct ph_charset charset;
    struct ph_line_repair repair;
    struct ph_buf text;
    struct ph_buf lines;
};

static struct opening opening_for(enum ph_opening_purpose purpose)
{
    return (struct opening){.repair.is_converting = purpose == PH_OPEN_TO_STORE,
                            .text = PH_BUF(SIZE_MAX),
                            .lines = PH_BUF(SIZE_MAX)};
}

static void opening_fini(struct opening *opening)
{
    ph_charset_close(&opening->charset);
    ph_buf_fini(&opening->text);
    ph_buf_fini(&opening->lines);
}

/* The first piece decides, so it is all of the bytes or PIECE_BYTES long. */
static struct ph_bytes open_piece(struct opening *opening, struct ph_bytes piece)
{
    const bool is_first = !opening->is_begun;
    const char *wide = is_first ? ph_text_wide_charset(piece) : NULL;
    opening->is_begun = true;
    opening->is_utf16 =
        opening->is_utf16 || (wide != NULL && ph_charset_open(&opening->charset, ph_bytes_str(wide)));
    ph_buf_clear(&opening->text);
    if (opening->is_utf16) {
        ph_charset_convert(&opening->charset, piece, &opening->text);
        piece = ph_buf_view(&opening->text);
    }
    if (is_first) {
        opening->has_double_cr =
            ph_bytes_starts(ph_bytes_from(piece, ph_bytes_find(piece, '\r')), PH_BYTES("\r\r\n")) &&
            ph_bytes_find(piece, '\r') < ph_bytes_find(piece, '\n');
        opening->has_cr_lines =
            ph_bytes_find(piece, '\n') == piece.len && ph_bytes_find(piece, '\r') + 1 < piece.len;
    }
    if (opening->has_cr_lines || opening->has_double_cr) {
        size_t len = 0;
        ph_buf_append(&opening->text, piece.ptr, opening->is_utf16 ? 0 : piece.len);
        for (size_t i = 0; i < opening->text.len; i++) {
            const bool is_cr = opening->text.ptr[i] == '\r';
            opening->text.ptr[len] = is_cr ? (uint8_t)'\n' : opening->text.ptr[i];
            len += !(is_cr && opening->has_double_cr);
        }
        piece = ph_bytes_of(opening->text.ptr, len);
    }
    return ph_line_repair(&opening->repair, ph_bytes_from(piece, is_first ? ph_message_prefix_len(piece) : 0),
                          &opening->lines);
}

int ph_message_open_spool(struct ph_spool *content, uint64_t offset, enum ph_opening_purpose purpose,
                          ph_message_writer *write, void *ctx, struct ph_error *err)
{
    struct opening opening = opening_for(purpose);
    uint8_t *piece = ph_alloc(PIECE_BYTES);
    int result = PH_OK;
    for (uint64_t at = offset; result == PH_OK && at < content->size; at += PIECE_BYTES) {
        const size_t len = content->size - at < PIECE_BYTES ? (size_t)(content->size - at) : PIECE_BYTES;
        result = ph_spool_read(content, at, piece, len, err);
        result = result == PH_OK ? write(ctx, open_piece(&opening, ph_bytes_of(piece, len)), err) : result;
    }
    free(piece);
    opening_fini(&opening);
    return result;
}

static int write_to_spool(void *ctx, struct ph_bytes lines, struct ph_error *err)
{
    return ph_spool_write(ctx, lines, err);
}

int ph_message_open_in_place(struct ph_spool *content, struct ph_error *err)
{
    PH_LOCAL(ph_spool_fini) struct ph_spool bytes = *content;
    ph_spool_init(content, bytes.directory, bytes.memory_max, bytes.size_max);
    return ph_message_open_spool(&bytes, 0, PH_OPEN_TO_READ, write_to_spool, content, err);
}

void ph_message_open_bytes(struct ph_bytes bytes, struct ph_buf *out)
{
    struct opening opening = opening_for(PH_OPEN_TO_READ);
    for (; bytes.len > 0; bytes = ph_bytes_from(bytes, PIECE_BYTES)) {
        ph_buf_bytes(out, open_piece(&opening, ph_bytes_first(bytes, PIECE_BYTES)));
    }
    opening_fini(&opening);
}
