/* SPDX-License-Identifier: Apache-2.0 */
/* Character classes and checks of strings that the compiler and the interpreter share. */
#ifndef PH_SIEVE_TEXT_H
#define PH_SIEVE_TEXT_H

#include "base/buf.h"
#include "sieve/script.h"

/* The arguments for a "%.*s" that quotes a script's text in a diagnostic. */
#define PH_SIEVE_QUOTE(bytes) \
    (int)((bytes).len < 80 ? (bytes).len : 80), ((bytes).len == 0 ? "" : (const char *)(bytes).ptr)

static inline bool ph_sieve_is_digit(int c)
{
    return c >= '0' && c <= '9';
}

static inline bool ph_sieve_is_letter(int c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static inline bool ph_sieve_is_word(int c)
{
    return ph_sieve_is_letter(c) || ph_sieve_is_digit(c) || c == '_';
}

static inline bool ph_sieve_is_in(int c, const char *set)
{
    return c > 0 && strchr(set, c) != NULL;
}

static inline uint8_t ph_sieve_upper(uint8_t c)
{
    return c >= 'a' && c <= 'z' ? (uint8_t)(c - ('a' - 'A')) : c;
}

static inline uint8_t ph_sieve_lower(uint8_t c)
{
    return (uint8_t)ph_ascii_lower((char)c);
}

/* Returns the byte at offset AT, or -1 after the end. */
static inline int ph_sieve_peek(struct ph_bytes text, size_t at)
{
    return at < text.len ? text.ptr[at] : -1;
}

static inline struct ph_bytes ph_sieve_slice(struct ph_bytes text, size_t from, size_t to)
{
    return ph_bytes_from(ph_bytes_first(text, to), from);
}

/* Returns the value of a hex digit, or -1. */
int ph_sieve_hex(int c);
/* Returns the number of UTF-8 characters. */
size_t ph_sieve_length(struct ph_bytes text);
/* Returns at most MAX_BYTES of TEXT without splitting a character. */
struct ph_bytes ph_sieve_truncate(struct ph_bytes text, size_t max_bytes);

bool ph_sieve_is_identifier(struct ph_bytes text);
bool ph_sieve_is_field_name(struct ph_bytes name);
/* Tests for non-empty UTF-8 without control characters. */
bool ph_sieve_is_name(struct ph_bytes name);
bool ph_sieve_is_atom(struct ph_bytes text);
bool ph_sieve_is_special_use(struct ph_bytes attribute);
/* Tests for "name=value" (RFC 5435 section 3.5). */
bool ph_sieve_is_notify_option(struct ph_bytes option);
/* Parses "+hhmm" or "-hhmm". */
bool ph_sieve_zone_parse(struct ph_bytes text, int *out_minutes);

/* Appends TEXT with invalid UTF-8 and NUL replaced by "?". With IS_ONE_LINE, line ends and other controls become a space. */
void ph_sieve_put_clean(struct ph_buf *out, struct ph_bytes text, bool is_one_line);

void ph_sieve_diagnose(struct ph_sieve_diagnostic *out_diagnostic, unsigned line, unsigned column,
                       const char *fmt, va_list args) PH_PRINTF(4, 0);

#endif
