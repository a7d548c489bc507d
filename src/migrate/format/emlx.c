/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/format/emlx.h"

#include <openssl/evp.h>

#include "migrate/format/mbox_separator.h"
#include "mime/summary.h"
#include "store/message/row.h"

enum { BASE64_LINE_BYTES = 57, SECONDS_DIGITS_MAX = 11, FORWARDED_BIT = 8, JUNK_BIT = 24 };

/* ---- The file ---- */

/* Returns the digits at the start of the element that follows KEY. */
static struct ph_bytes digits_after(struct ph_bytes plist, struct ph_bytes key)
{
    const uint8_t *at = plist.len == 0 ? NULL : memmem(plist.ptr, plist.len, key.ptr, key.len);
    if (at == NULL) {
        return (struct ph_bytes){0};
    }
    struct ph_bytes rest = ph_bytes_from(plist, (size_t)(at - plist.ptr) + key.len);
    rest = ph_bytes_trim(ph_bytes_from(rest, ph_bytes_find(rest, '>') + 1));
    size_t len = 0;
    while (len < rest.len && rest.ptr[len] >= '0' && rest.ptr[len] <= '9') {
        len++;
    }
    return ph_bytes_first(rest, len);
}

static void read_plist(struct ph_bytes plist, struct ph_emlx *emlx)
{
    static const unsigned flag_of_bit[] = {[0] = PH_FLAG_SEEN,
                                           [1] = PH_FLAG_DELETED,
                                           [2] = PH_FLAG_ANSWERED,
                                           [4] = PH_FLAG_FLAGGED,
                                           [6] = PH_FLAG_DRAFT};
    /* By the bit for forwarded mail, and by the two bits for junk and not junk. */
    static const char *const keywords[2][4] = {
        {"", "$Junk", "$NotJunk", ""},
        {"$Forwarded", "$Forwarded $Junk", "$Forwarded $NotJunk", "$Forwarded"}};
    uint64_t bits = 0;
    (void)ph_bytes_to_u64(digits_after(plist, PH_BYTES("<key>flags</key>")), &bits);
    for (unsigned i = 0; i < sizeof flag_of_bit / sizeof flag_of_bit[0]; i++) {
        emlx->flags |= (bits >> i & 1) != 0 ? flag_of_bit[i] : 0;
    }
    emlx->keywords = keywords[bits >> FORWARDED_BIT & 1][bits >> JUNK_BIT & 3];
    const struct ph_bytes date = digits_after(plist, PH_BYTES("<key>date-received</key>"));
    uint64_t seconds = 0;
    if (date.len <= SECONDS_DIGITS_MAX && ph_bytes_to_u64(date, &seconds)) {
        emlx->received_ms = (int64_t)seconds * 1000;
    }
}

static struct ph_bytes skip_space(struct ph_bytes text)
{
    while (text.len > 0 && text.ptr[0] <= ' ') {
        text = ph_bytes_from(text, 1);
    }
    return text;
}

int ph_emlx_parse(struct ph_bytes file, struct ph_emlx *out_emlx, struct ph_error *err)
{
    struct ph_bytes rest;
    uint64_t length = 0;
    file = ph_mbox_without_bom(file);
    if (!ph_bytes_to_u64(ph_bytes_trim(ph_bytes_first(file, ph_mbox_first_line(file, &rest))), &length)) {
        return ph_fail(err, PH_EINVALID,
                       "not imported: an .emlx file must begin with the length of its message");
    }
    if (length > rest.len) {
        return ph_fail(err, PH_EINVALID, "not imported: the file is truncated: it has %zu of %llu bytes",
                       rest.len, (unsigned long long)length);
    }
    const struct ph_bytes plist = skip_space(ph_bytes_from(rest, (size_t)length));
    if (plist.len > 0 && !ph_bytes_starts(plist, PH_BYTES("<?xml")) &&
        !ph_bytes_starts(plist, PH_BYTES("<plist")) && !ph_bytes_starts(plist, PH_BYTES("<!DOCTYPE plist"))) {
        return ph_fail(
            err, PH_EINVALID,
            "not imported: the message does not have the length in the first line; were its line ends converted?");
    }
    *out_emlx = (struct ph_emlx){.message = ph_bytes_first(rest, (size_t)length)};
    read_plist(plist, out_emlx);
    return PH_OK;
}

/* ---- Placeholders ---- */

struct completion {
    struct ph_bytes message;
    size_t body_offset;
    size_t copied; /* bytes of the message that are in OUT */
    const struct ph_emlx_parts *parts;
    struct ph_buf *out;
    struct ph_buf section;
    struct ph_buf content;
    unsigned missing;
};

static void put_base64(struct ph_bytes content, struct ph_buf *out)
{
    for (; content.len > 0; content = ph_bytes_from(content, BASE64_LINE_BYTES)) {
        uint8_t line[80];
        const int len =
            EVP_EncodeBlock(line, content.ptr, (int)ph_bytes_first(content, BASE64_LINE_BYTES).len);
        ph_buf_append(out, line, (size_t)len);
        ph_buf_str(out, "\r\n");
    }
}

static void put_part(struct ph_bytes header, struct ph_bytes content, bool needs_base64, struct ph_buf *out)
{
    struct ph_header_field field;
    while (ph_header_next(&header, &field)) {
        if (!ph_header_is(&field, PH_BYTES("X-Apple-Content-Length")) &&
            !(needs_base64 && ph_header_is(&field, PH_BYTES("Content-Transfer-Encoding")))) {
            ph_buf_bytes(out, field.whole);
            ph_buf_str(out, field.whole.ptr[field.whole.len - 1] == '\n' ? "" : "\r\n");
        }
    }
    ph_buf_str(out, needs_base64 ? "Content-Transfer-Encoding: base64\r\n\r\n" : "\r\n");
    if (needs_base64) {
        put_base64(content, out);
    } else {
        ph_buf_bytes(out, content);
    }
}

/* Fills PART if it is a placeholder. Returns whether it is one. */
static bool fill(struct completion *completion, const struct ph_part *part)
{
    const size_t start = part->parent == NULL ? 0 : completion->body_offset + (size_t)part->header_offset;
    const size_t content_start = completion->body_offset + (size_t)ph_part_offset(part);
    const struct ph_bytes header = ph_bytes_from(ph_bytes_first(completion->message, content_start), start);
    struct ph_bytes value;
    uint64_t length = 0;
    if (start < completion->copied || !ph_header_find(header, PH_BYTES("X-Apple-Content-Length"), &value) ||
        (ph_bytes_to_u64(ph_bytes_trim(value), &length) && length <= part->octets &&
         skip_space(ph_bytes_first(ph_bytes_from(completion->message, content_start), (size_t)part->octets))
                 .len > 0)) {
        return false;
    }
    ph_buf_clear(&completion->content);
    const char *section = completion->section.len == 0 ? "1" : ph_buf_cstr(&completion->section);
    const enum ph_emlx_content found =
        completion->parts->read(completion->parts->ctx, section, &completion->content);
    if (found == PH_EMLX_MISSING) {
        completion->missing++;
        return true;
    }
    ph_buf_bytes(completion->out,
                 ph_bytes_from(ph_bytes_first(completion->message, start), completion->copied));
    put_part(header, ph_buf_view(&completion->content),
             found == PH_EMLX_DECODED && part->kind == PH_PART_LEAF, completion->out);
    completion->copied = content_start + (size_t)part->octets;
    /* The line end before a boundary can be the last one of an empty part's header. */
    if (ph_bytes_starts(ph_bytes_from(completion->message, completion->copied), PH_BYTES("--"))) {
        ph_buf_str(completion->out, "\r\n");
    }
    return true;
}

/* Visits PART and the parts in it, numbered as in IMAP. PH_STRUCTURE_DEPTH_MAX limits the recursion. */
static void visit(struct completion *completion, const struct ph_part *part) /* NOLINT(misc-no-recursion) */
{
    if ((part->kind != PH_PART_MULTIPART || part->children == NULL) && fill(completion, part)) {
        return;
    }
    const size_t len = completion->section.len;
    unsigned number = 0;
    for (const struct ph_part *child = part->children; child != NULL; child = child->next) {
        if (part->kind != PH_PART_MESSAGE || child->kind != PH_PART_MULTIPART) {
            ph_buf_printf(&completion->section, "%s%u", len > 0 ? "." : "", ++number);
        }
        visit(completion, child);
        completion->section.len = len;
    }
}

unsigned ph_emlx_complete(struct ph_bytes message, const struct ph_emlx_parts *parts, struct ph_buf *out)
{
    struct ph_header_end end = {0};
    ph_header_end_feed(&end, message);
    struct completion completion = {.message = message,
                                    .body_offset = (size_t)end.offset,
                                    .parts = parts,
                                    .out = out,
                                    .section = PH_BUF(SIZE_MAX),
                                    .content = PH_BUF(out->max)};
    struct ph_summary summary;
    ph_summary_init_large(&summary);
    ph_summary_feed(&summary, message);
    const struct ph_part *root = ph_summary_finish_tree(&summary);
    if (root != NULL) {
        visit(&completion, root);
    }
    ph_summary_fini(&summary);
    ph_buf_bytes(out, ph_bytes_from(message, completion.copied));
    ph_buf_fini(&completion.section);
    ph_buf_fini(&completion.content);
    const bool lacks_body =
        completion.copied == 0 && skip_space(ph_bytes_from(message, completion.body_offset)).len == 0;
    return root == NULL || lacks_body ? 1 : completion.missing;
}
