/* SPDX-License-Identifier: Apache-2.0 */
#include "sieve/field.h"

#include "base/local.h"
#include "base/text/idna.h"
#include "base/utf8.h"
#include "mime/address.h"
#include "sieve/text.h"

enum { LINE_BYTES = 78, LINE_BYTES_MAX = 998, ENCODED_LINE_BYTES = 60 };

static bool needs_encoding(struct ph_bytes text, size_t column)
{
    for (size_t i = 0; i < text.len; i++) {
        bool begins_word = text.ptr[i] == ' ' && i > 0 && text.ptr[i - 1] != ' ';
        column = begins_word ? LINE_BYTES : column + 1;
        if (column >= LINE_BYTES_MAX) {
            return true;
        }
    }
    return !ph_utf8_is_ascii(text);
}

static void put_encoded(struct ph_buf *out, struct ph_bytes text, size_t column)
{
    static const char opening[] = " =?utf-8?q?";
    ph_buf_str(out, opening);
    column += sizeof opening - 1;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (i > 0 && column > ENCODED_LINE_BYTES && (c & 0xC0) != 0x80) {
            ph_buf_printf(out, "?=\r\n%s", opening);
            column = sizeof opening - 1;
        }
        if (ph_sieve_is_letter(c) || ph_sieve_is_digit(c) || ph_sieve_is_in(c, " !*+-/")) {
            ph_buf_byte(out, c == ' ' ? '_' : c);
            column++;
        } else {
            ph_buf_printf(out, "=%02X", c);
            column += 3;
        }
    }
    ph_buf_str(out, "?=");
}

static void put_folded(struct ph_buf *out, struct ph_bytes text, size_t column)
{
    ph_buf_byte(out, ' ');
    column++;
    for (size_t at = 0, end = 0; at < text.len; at = end) {
        while (ph_sieve_peek(text, end) == ' ') {
            end++;
        }
        end += ph_bytes_find(ph_bytes_from(text, end), ' ');
        if (at > 0 && column + (end - at) > LINE_BYTES) {
            ph_buf_str(out, "\r\n");
            column = 0;
        }
        ph_buf_bytes(out, ph_sieve_slice(text, at, end));
        column += end - at;
    }
}

static void put_phrase(struct ph_buf *out, struct ph_bytes phrase)
{
    if (!ph_utf8_is_ascii(phrase)) {
        put_encoded(out, phrase, 0);
        return;
    }
    const bool is_encoded = ph_bytes_starts(phrase, PH_BYTES("=?"));
    ph_buf_str(out, is_encoded ? " " : " \"");
    for (size_t i = 0; i < phrase.len; i++) {
        ph_buf_str(out, ph_sieve_is_in(phrase.ptr[i], "\"\\") ? "\\" : "");
        ph_buf_byte(out, phrase.ptr[i]);
    }
    ph_buf_str(out, is_encoded ? "" : "\"");
}

/* Encodes only the display names (RFC 2047 section 5). Returns false and appends nothing if TEXT is not a list of addresses. */
static bool put_addresses(struct ph_buf *out, struct ph_bytes text)
{
    struct ph_mime_address_reader reader = ph_mime_addresses(text);
    struct ph_mime_address address;
    PH_LOCAL_ARENA(arena);
    const size_t before = out->len;
    const char *separator = "";
    bool is_valid = true;
    while (is_valid && ph_mime_address_next(&reader, &arena, &address)) {
        ph_buf_str(out, address.kind == PH_MIME_ADDRESS_GROUP_END ? ";" : separator);
        separator = address.kind == PH_MIME_ADDRESS_GROUP ? "" : ",\r\n";
        is_valid = address.name.len + address.mailbox.len + address.host.len < LINE_BYTES_MAX / 3;
        if (address.kind == PH_MIME_ADDRESS_GROUP) {
            put_phrase(out, address.mailbox);
            ph_buf_str(out, " :");
        } else if (address.kind == PH_MIME_ADDRESS_MAILBOX) {
            const char *local = ph_arena_strdup(&arena, address.mailbox);
            const char *quote = strpbrk(local, " ()<>[]:;@,") != NULL ? "\"" : "";
            const char *whole = ph_arena_printf(&arena, "%s%s%s@%s", quote, local, quote,
                                                ph_arena_strdup(&arena, address.host));
            is_valid = is_valid && address.host.len > 0 && strpbrk(local, "\"\\") == NULL;
            if (address.name.len > 0) {
                put_phrase(out, address.name);
            }
            ph_buf_str(out, " <");
            ph_buf_bytes(out, ph_idna_address(ph_bytes_str(whole), &arena));
            ph_buf_byte(out, '>');
        }
    }
    out->len = is_valid ? out->len : before;
    return out->len > before;
}

void ph_sieve_put_field(struct ph_buf *out, struct ph_bytes name, struct ph_bytes value)
{
    PH_LOCAL_BUF(line, value.len + 1);
    while (value.len > 0) {
        size_t end = ph_bytes_find_crlf(value);
        ph_sieve_put_clean(&line, ph_bytes_first(value, end), true);
        value = ph_bytes_from(value, end + 2);
        if (!ph_sieve_is_in(ph_sieve_peek(value, 0), " \t")) {
            ph_buf_byte(&line, ' ');
        }
    }
    struct ph_bytes text = ph_bytes_trim(ph_buf_view(&line));
    ph_buf_bytes(out, name);
    ph_buf_byte(out, ':');
    if (!needs_encoding(text, name.len + 2)) {
        put_folded(out, text, name.len + 1);
    } else if (!ph_mime_is_address_field(name) || !put_addresses(out, text)) {
        put_encoded(out, text, name.len + 1);
    }
    ph_buf_str(out, "\r\n");
}
