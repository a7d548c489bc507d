/* SPDX-License-Identifier: Apache-2.0 */
/* Lines are normalized into a buffer, because a call of the hash function for each would cost more than the hashing. */
#include "migrate/merge/digest.h"

#include <openssl/evp.h>

#include "base/local.h"
#include "base/mem.h"
#include "migrate/format/mbox.h"

enum { PIECE_BYTES = 65536 };

static const char READPST_BOUNDARY[] = "boundary-LibPST-iamunique-";

static void must(bool is_ok)
{
    if (!is_ok) {
        ph_out_of_memory();
    }
}

size_t ph_content_takeout_prefix(struct ph_bytes start)
{
    const size_t end = ph_bytes_find(start, '\n');
    return end < start.len && ph_bytes_istarts(start, PH_BYTES("X-GM-THRID:")) ? end + 1 : 0;
}

void ph_content_hasher_begin(struct ph_content_hasher *hasher)
{
    *hasher = (struct ph_content_hasher){.context = EVP_MD_CTX_new()};
    must(hasher->context != NULL && EVP_DigestInit_ex(hasher->context, EVP_sha256(), NULL) == 1);
}

static void put(struct ph_content_hasher *hasher, const void *text, size_t len)
{
    if (hasher->out_len + len > sizeof hasher->out) {
        must(EVP_DigestUpdate(hasher->context, hasher->out, hasher->out_len) == 1);
        hasher->out_len = 0;
    }
    memcpy(hasher->out + hasher->out_len, text, len);
    hasher->out_len += len;
}

/* Notes what the line that begins with TEXT belongs to. Returns TEXT without mbox quoting. */
static struct ph_bytes begin_line(struct ph_content_hasher *hasher, struct ph_bytes text)
{
    hasher->is_in_body |= text.len == 0;
    if (hasher->is_in_body) {
        hasher->is_skipping = false;
    } else if (!ph_ascii_is_blank(text.ptr[0])) {
        const struct ph_bytes name = ph_bytes_trim(ph_bytes_first(text, ph_bytes_find(text, ':')));
        hasher->is_skipping = ph_bytes_ieq(name, PH_BYTES("Lines")) || ph_mbox_is_own_field(name) ||
                              ph_bytes_ieq(name, PH_BYTES("X-GM-THRID")) ||
                              ph_bytes_ieq(name, PH_BYTES("X-Gmail-Labels")) ||
                              ph_bytes_istarts(name, PH_BYTES("X-Mozilla-Status")) ||
                              ph_bytes_ieq(name, PH_BYTES("X-Mozilla-Keys"));
    }
    size_t quotes = 0;
    while (quotes < text.len && text.ptr[quotes] == '>') {
        quotes++;
    }
    return quotes > 0 && ph_bytes_starts(ph_bytes_from(text, quotes), PH_BYTES("From "))
               ? ph_bytes_from(text, quotes)
               : text;
}

/* Returns the length of TEXT up to the end of the first MARKER, or 0. */
static size_t end_of(struct ph_bytes text, const char *marker)
{
    const uint8_t *found = text.len == 0 ? NULL : memmem(text.ptr, text.len, marker, strlen(marker));
    return found == NULL ? 0 : (size_t)(found - text.ptr) + strlen(marker);
}

/* Hashes TEXT without the random number that readpst puts into a boundary, or into the file name of an invitation, and
 * without the invitation's DTSTAMP, which is the time of the conversion. */
static void put_text(struct ph_content_hasher *hasher, struct ph_bytes text)
{
    if (hasher->is_converted && ph_bytes_starts(text, PH_BYTES("DTSTAMP:"))) {
        return;
    }
    size_t from = memchr(text.ptr, '-', text.len) == NULL ? 0 : end_of(text, READPST_BOUNDARY);
    hasher->is_converted |= from > 0;
    if (from == 0 && hasher->is_converted && end_of(text, ".ics\"") > 0) {
        from = end_of(text, "name=\"i");
    }
    size_t to = from;
    while (from > 0 && to < text.len && text.ptr[to] >= '0' && text.ptr[to] <= '9') {
        to++;
    }
    put(hasher, text.ptr, from);
    put(hasher, text.ptr + to, text.len - to);
}

/* TEXT is a line, or a piece of a long one. It has no NUL. */
static void take_line(struct ph_content_hasher *hasher, struct ph_bytes text)
{
    hasher->is_takeout |= !hasher->has_begun && ph_content_takeout_prefix(text) > 0;
    hasher->has_begun = true;
    const bool is_whole = text.len > 0 && text.ptr[text.len - 1] == '\n';
    text.len -= is_whole ? 1 : 0;
    text.len -= text.len > 0 && text.ptr[text.len - 1] == '\r' ? 1 : 0;
    text = hasher->is_in_line ? text : begin_line(hasher, text);
    if (!hasher->is_skipping) {
        for (; text.len > 0 && hasher->line_ends > 0; hasher->line_ends--) {
            put(hasher, "\n", 1);
        }
        put_text(hasher, text);
        hasher->line_ends += is_whole ? 1 : 0;
    }
    hasher->is_in_line = !is_whole;
    hasher->line_len = 0;
}

void ph_content_hasher_write(struct ph_content_hasher *hasher, struct ph_bytes bytes)
{
    const bool has_nul = ph_bytes_find(bytes, 0) < bytes.len;
    for (size_t at = 0, len = 0; at < bytes.len; at += len) {
        const size_t room = sizeof hasher->line - hasher->line_len;
        const uint8_t *start = bytes.ptr + at;
        len = bytes.len - at < room ? bytes.len - at : room;
        const uint8_t *end = memchr(start, '\n', len);
        len = end == NULL ? len : (size_t)(end - start) + 1;
        if (end != NULL && hasher->line_len == 0 && !has_nul) {
            take_line(hasher, ph_bytes_of(start, len));
            continue;
        }
        for (size_t i = 0; i < len; i++) {
            hasher->line[hasher->line_len + i] = start[i] == 0 ? 0x80 : start[i];
        }
        hasher->line_len += len;
        if (end != NULL || len == room) {
            take_line(hasher, ph_bytes_of(hasher->line, hasher->line_len));
        }
    }
}

struct ph_content_hash ph_content_hasher_end(struct ph_content_hasher *hasher)
{
    take_line(hasher, ph_bytes_of(hasher->line, hasher->line_len));
    struct ph_content_hash hash = {.is_takeout = hasher->is_takeout};
    must(EVP_DigestUpdate(hasher->context, hasher->out, hasher->out_len) == 1 &&
         EVP_DigestFinal_ex(hasher->context, hash.sha256, NULL) == 1);
    EVP_MD_CTX_free(hasher->context);
    hasher->context = NULL;
    return hash;
}

int ph_content_hash_spool(struct ph_spool *spool, uint64_t offset, uint64_t len, struct ph_content_hash *out,
                          struct ph_error *err)
{
    PH_LOCAL_HEAP uint8_t *piece = ph_alloc(PIECE_BYTES);
    struct ph_content_hasher hasher;
    int result = PH_OK;
    ph_content_hasher_begin(&hasher);
    for (uint64_t at = 0; result == PH_OK && at < len; at += PIECE_BYTES) {
        const size_t size = len - at < PIECE_BYTES ? (size_t)(len - at) : PIECE_BYTES;
        result = ph_spool_read(spool, offset + at, piece, size, err);
        ph_content_hasher_write(&hasher, ph_bytes_of(piece, result == PH_OK ? size : 0));
    }
    *out = ph_content_hasher_end(&hasher);
    return result;
}

int ph_content_digest_stored(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                             const struct ph_uuid *id, struct ph_content_digest *out, struct ph_error *err)
{
    struct ph_message_reader reader;
    int result =
        ph_message_open(mailboxes, &(struct ph_access){.is_administrator = true}, mailbox, id, &reader, err);
    if (result != PH_OK) {
        return result;
    }
    PH_LOCAL_BUF(piece, (size_t)4 * PIECE_BYTES);
    struct ph_content_hasher hasher;
    ph_content_hasher_begin(&hasher);
    do {
        ph_buf_clear(&piece);
        result = ph_message_read(mailboxes, &reader, PIECE_BYTES, &piece, err);
        ph_content_hasher_write(&hasher, ph_buf_view(&piece));
    } while (result == PH_OK && piece.len > 0);
    ph_message_close(&reader);
    const struct ph_content_hash hash = ph_content_hasher_end(&hasher);
    if (result == PH_OK) {
        *out = hash.digest;
    }
    return result;
}

bool ph_content_is_from_readpst(struct ph_spool *spool)
{
    PH_LOCAL_HEAP uint8_t *start = ph_alloc(PIECE_BYTES);
    const size_t len = spool->size < PIECE_BYTES ? (size_t)spool->size : PIECE_BYTES;
    return len > 0 && ph_spool_read(spool, 0, start, len, &(struct ph_error){0}) == PH_OK &&
           end_of(ph_bytes_of(start, len), READPST_BOUNDARY) > 0;
}
