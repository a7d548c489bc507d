/* SPDX-License-Identifier: Apache-2.0 */
#include "sieve/text.h"

#include <stdio.h>

#include "base/utf8.h"

int ph_sieve_hex(int c)
{
    if (ph_sieve_is_digit(c)) {
        return c - '0';
    }
    return ph_sieve_is_in(c, "abcdefABCDEF") ? ph_sieve_lower((uint8_t)c) - 'a' + 10 : -1;
}

size_t ph_sieve_length(struct ph_bytes text)
{
    size_t count = 0;
    for (uint32_t code = 0; text.len > 0; count++) {
        (void)ph_utf8_next(&text, &code);
    }
    return count;
}

struct ph_bytes ph_sieve_truncate(struct ph_bytes text, size_t max_bytes)
{
    size_t len = max_bytes;
    while (len > 0 && len < text.len && max_bytes - len < 3 && (text.ptr[len] & 0xC0) == 0x80) {
        len--;
    }
    return ph_bytes_first(text, len);
}

bool ph_sieve_is_identifier(struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (!ph_sieve_is_word(text.ptr[i])) {
            return false;
        }
    }
    return text.len > 0 && !ph_sieve_is_digit(text.ptr[0]);
}

static bool is_visible_except(struct ph_bytes text, const char *excluded)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] <= ' ' || text.ptr[i] > '~' || ph_sieve_is_in(text.ptr[i], excluded)) {
            return false;
        }
    }
    return text.len > 0;
}

bool ph_sieve_is_field_name(struct ph_bytes name)
{
    return is_visible_except(name, ":");
}

bool ph_sieve_is_atom(struct ph_bytes text)
{
    return is_visible_except(text, "(){%*\"\\]");
}

bool ph_sieve_is_special_use(struct ph_bytes attribute)
{
    return ph_sieve_peek(attribute, 0) == '\\' && ph_sieve_is_atom(ph_bytes_from(attribute, 1));
}

static bool is_control(uint32_t code)
{
    return code < ' ' || (code >= 0x7F && code <= 0x9F) || code == 0x2028 || code == 0x2029;
}

bool ph_sieve_is_name(struct ph_bytes name)
{
    uint32_t code = 0;
    for (struct ph_bytes rest = name; rest.len > 0;) {
        if (!ph_utf8_next(&rest, &code) || is_control(code)) {
            return false;
        }
    }
    return name.len > 0;
}

bool ph_sieve_is_notify_option(struct ph_bytes option)
{
    size_t equals = ph_bytes_find(option, '=');
    for (size_t i = 0; i < equals; i++) {
        uint8_t c = option.ptr[i];
        if (!ph_sieve_is_letter(c) && !ph_sieve_is_digit(c) && (i == 0 || !ph_sieve_is_in(c, ".-_"))) {
            return false;
        }
    }
    return equals > 0 && equals < option.len && ph_bytes_find(option, '\r') == option.len &&
           ph_bytes_find(option, '\n') == option.len && ph_bytes_find(option, 0) == option.len;
}

bool ph_sieve_zone_parse(struct ph_bytes text, int *out_minutes)
{
    uint64_t digits = 0;
    if (text.len != 5 || !ph_sieve_is_in(text.ptr[0], "+-") ||
        !ph_bytes_to_u64(ph_bytes_from(text, 1), &digits)) {
        return false;
    }
    int minutes = (int)(digits / 100 * 60 + digits % 100);
    *out_minutes = text.ptr[0] == '-' ? -minutes : minutes;
    return true;
}

void ph_sieve_put_clean(struct ph_buf *out, struct ph_bytes text, bool is_one_line)
{
    while (text.len > 0) {
        struct ph_bytes before = text;
        uint32_t code = 0;
        if (!ph_utf8_next(&text, &code) || code == 0) {
            ph_buf_byte(out, '?');
        } else if (!is_one_line || !is_control(code)) {
            ph_buf_append(out, before.ptr, before.len - text.len);
        } else if (code != '\r' || ph_sieve_peek(text, 0) != '\n') {
            ph_buf_byte(out, ' ');
        }
    }
}

void ph_sieve_diagnose(struct ph_sieve_diagnostic *out_diagnostic, unsigned line, unsigned column,
                       const char *fmt, va_list args)
{
    char raw[sizeof out_diagnostic->text];
    (void)vsnprintf(raw, sizeof raw, fmt, args);
    struct ph_buf clean = PH_BUF(sizeof raw);
    ph_sieve_put_clean(&clean, ph_bytes_str(raw), true);
    *out_diagnostic = (struct ph_sieve_diagnostic){.line = line, .column = column};
    if (clean.len > 0) {
        memcpy(out_diagnostic->text, clean.ptr, clean.len);
    }
    ph_buf_fini(&clean);
}
