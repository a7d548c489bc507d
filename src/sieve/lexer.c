/* SPDX-License-Identifier: Apache-2.0 */
/* The tokens of RFC 5228 section 8.1. A bare LF counts as CRLF, also in strings. */
#include "sieve/compiler-private.h"

static int peek(const struct ph_sieve_compiler *c, size_t ahead)
{
    return ph_sieve_peek(c->source, c->offset + ahead);
}

static void advance(struct ph_sieve_compiler *c)
{
    uint8_t byte = c->source.ptr[c->offset++];
    if (byte == '\n') {
        c->at = (struct ph_sieve_position){c->at.line + 1, 1};
    } else if ((byte & 0xC0) != 0x80) {
        c->at.column++;
    }
}

static bool take_line_end(struct ph_sieve_compiler *c)
{
    if (peek(c, 0) == '\r' && peek(c, 1) == '\n') {
        advance(c);
    }
    if (peek(c, 0) != '\n') {
        return false;
    }
    advance(c);
    return true;
}

static bool skip_comment_byte(struct ph_sieve_compiler *c)
{
    if (peek(c, 0) == 0) {
        return ph_sieve_invalid(c, c->at, "a comment contains a NUL character");
    }
    advance(c);
    return true;
}

static bool skip_hash_comment(struct ph_sieve_compiler *c)
{
    while (peek(c, 0) >= 0 && peek(c, 0) != '\n') {
        if (!skip_comment_byte(c)) {
            return false;
        }
    }
    return true;
}

static bool skip_bracket_comment(struct ph_sieve_compiler *c)
{
    struct ph_sieve_position start = c->at;
    advance(c);
    advance(c);
    while (peek(c, 0) != '*' || peek(c, 1) != '/') {
        if (peek(c, 0) < 0) {
            return ph_sieve_invalid(c, start, "the comment has no closing */");
        }
        if (!skip_comment_byte(c)) {
            return false;
        }
    }
    advance(c);
    advance(c);
    return true;
}

static bool skip_blanks(struct ph_sieve_compiler *c)
{
    for (bool is_valid = true; is_valid;) {
        if (ph_sieve_is_in(peek(c, 0), " \t\r\n")) {
            advance(c);
        } else if (peek(c, 0) == '#') {
            is_valid = skip_hash_comment(c);
        } else if (peek(c, 0) == '/' && peek(c, 1) == '*') {
            is_valid = skip_bracket_comment(c);
        } else {
            return true;
        }
    }
    return false;
}

/* Copies one byte or line end of a string. CLOSING describes what ends the string. */
static bool copy_character(struct ph_sieve_compiler *c, const char *closing)
{
    int byte = peek(c, 0);
    if (take_line_end(c)) {
        ph_buf_str(&c->string, "\r\n");
        return true;
    }
    if (byte < 0) {
        return ph_sieve_invalid(c, c->token.at, "the string has no closing %s", closing);
    }
    if (byte == 0 || byte == '\r') {
        return ph_sieve_invalid(c, c->at, "a string contains %s",
                                byte == 0 ? "a NUL character" : "a CR without LF");
    }
    ph_buf_byte(&c->string, (uint8_t)byte);
    advance(c);
    return true;
}

static bool end_string(struct ph_sieve_compiler *c)
{
    c->token.kind = PH_SIEVE_TOKEN_STRING;
    c->token.text = ph_buf_view(&c->string);
    return true;
}

static bool lex_quoted(struct ph_sieve_compiler *c)
{
    advance(c);
    while (peek(c, 0) != '"') {
        if (peek(c, 0) == '\\') {
            advance(c);
        }
        if (!copy_character(c, "quote")) {
            return false;
        }
    }
    advance(c);
    return end_string(c);
}

static bool lex_multiline(struct ph_sieve_compiler *c)
{
    do {
        advance(c);
    } while (peek(c, 0) == ' ' || peek(c, 0) == '\t');
    if (peek(c, 0) == '#' && !skip_hash_comment(c)) {
        return false;
    }
    if (!take_line_end(c)) {
        return ph_sieve_invalid(c, c->at, "expected a line end after text:");
    }
    for (;;) {
        if (c->at.column == 1 && c->source.ptr[c->offset - 1] == '\n' && peek(c, 0) == '.') {
            advance(c);
            if (take_line_end(c)) {
                return end_string(c);
            }
            if (peek(c, 0) != '.') {
                ph_buf_byte(&c->string, '.');
            }
        }
        if (!copy_character(c, "line with a single dot")) {
            return false;
        }
    }
}

static bool lex_number(struct ph_sieve_compiler *c)
{
    while (ph_sieve_is_digit(peek(c, 0))) {
        advance(c);
    }
    bool fits = ph_bytes_to_u64(ph_sieve_slice(c->source, c->token.offset, c->offset), &c->token.number);
    if (ph_sieve_is_in(peek(c, 0), "KkMmGg")) {
        uint8_t unit = ph_sieve_upper((uint8_t)peek(c, 0));
        unsigned shift = unit == 'K' ? 10 : 20;
        shift += unit == 'G' ? 10 : 0;
        fits = fits && c->token.number <= UINT64_MAX >> shift;
        c->token.number <<= shift;
        advance(c);
    }
    c->token.kind = PH_SIEVE_TOKEN_NUMBER;
    return fits || ph_sieve_invalid(c, c->token.at, "the number is too large");
}

static void lex_word(struct ph_sieve_compiler *c, int kind)
{
    size_t start = c->offset;
    while (ph_sieve_is_word(peek(c, 0))) {
        advance(c);
    }
    c->token.kind = kind;
    c->token.text = ph_sieve_slice(c->source, start, c->offset);
}

bool ph_sieve_lex(struct ph_sieve_compiler *c)
{
    c->previous_end = c->offset;
    if (!skip_blanks(c)) {
        return false;
    }
    ph_buf_clear(&c->string);
    c->token = (struct ph_sieve_token){.kind = PH_SIEVE_TOKEN_END, .at = c->at, .offset = c->offset};
    int byte = peek(c, 0);
    if (byte < 0) {
        return true;
    }
    if (byte == '"') {
        return lex_quoted(c);
    }
    if (ph_sieve_is_digit(byte)) {
        return lex_number(c);
    }
    if (ph_sieve_is_word(byte)) {
        lex_word(c, PH_SIEVE_TOKEN_IDENTIFIER);
        return peek(c, 0) != ':' || !ph_bytes_ieq(c->token.text, PH_BYTES("text")) || lex_multiline(c);
    }
    advance(c);
    if (byte == ':') {
        lex_word(c, PH_SIEVE_TOKEN_TAG);
        return ph_sieve_is_identifier(c->token.text) ||
               ph_sieve_invalid(c, c->token.at, "expected a tag name after ':'");
    }
    if (ph_sieve_is_in(byte, ";,()[]{}")) {
        c->token.kind = byte;
        return true;
    }
    if (byte > ' ' && byte <= '~') {
        return ph_sieve_invalid(c, c->token.at, "unexpected character '%c'", byte);
    }
    return ph_sieve_invalid(c, c->token.at, "unexpected byte 0x%02X outside a string", (unsigned)byte);
}
