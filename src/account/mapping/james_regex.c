/* SPDX-License-Identifier: Apache-2.0 */
#include "account/mapping/james_regex.h"

#include "base/local.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "account/address.h"
#include "base/buf.h"

enum { PATTERN_BYTES_MAX = 16384, MATCH_STEPS_MAX = 1000000, MATCH_HEAP_KIB_MAX = 4096 };

/* Java's names of ASCII classes. PCRE2 lacks them, or includes other scripts. */
static const struct {
    const char *java;
    const char *posix;
} classes[] = {
    {"{Lower}", "lower"},   {"{Upper}", "upper"}, {"{ASCII}", "ascii"}, {"{Alpha}", "alpha"},
    {"{Digit}", "digit"},   {"{Alnum}", "alnum"}, {"{Punct}", "punct"}, {"{Graph}", "graph"},
    {"{Print}", "print"},   {"{Blank}", "blank"}, {"{Cntrl}", "cntrl"}, {"{Space}", "space"},
    {"{XDigit}", "xdigit"},
};

/* Translates the escape at the start of REST, which has two bytes or more. Returns its length. */
static size_t translate_escape(struct ph_bytes rest, bool is_in_class, struct ph_buf *out)
{
    const uint8_t kind = rest.ptr[1];
    for (size_t i = 0; (kind == 'p' || kind == 'P') && i < sizeof classes / sizeof classes[0]; i++) {
        const struct ph_bytes name = ph_bytes_str(classes[i].java);
        if (ph_bytes_starts(ph_bytes_from(rest, 2), name)) {
            ph_buf_str(out, is_in_class ? "[:" : "[[:");
            ph_buf_str(out, kind == 'P' ? "^" : "");
            ph_buf_str(out, classes[i].posix);
            ph_buf_str(out, is_in_class ? ":]" : ":]]");
            return 2 + name.len;
        }
    }
    if (kind == 'u' && rest.len >= 6) {
        ph_buf_str(out, "\\x{");
        ph_buf_bytes(out, ph_bytes_of(rest.ptr + 2, 4));
        ph_buf_byte(out, '}');
        return 6;
    }
    size_t len = 2;
    while (kind == 'Q' && len < rest.len && (rest.ptr[len - 2] != '\\' || rest.ptr[len - 1] != 'E')) {
        len++;
    }
    ph_buf_bytes(out, ph_bytes_first(rest, len));
    return len;
}

/* Reports whether TEXT ends with a class such as \w. Java takes a "-" after it as a literal, and PCRE2 refuses it. */
static bool ends_with_class(struct ph_bytes text)
{
    if (text.ptr == NULL || text.len < 2) {
        return false;
    }
    const uint8_t *end = text.ptr + text.len - 2;
    const char letter = ph_ascii_lower((char)end[1]);
    return (end[0] == ':' && end[1] == ']') ||
           (end[0] == '\\' && (letter == 'w' || letter == 'd' || letter == 's'));
}

/* Writes a Java pattern in PCRE2's syntax. Returns false for a nested class or an intersection, which PCRE2 would misread. */
static bool translate(struct ph_bytes rest, struct ph_buf *out)
{
    bool is_in_class = false;
    while (rest.len > 0) {
        const uint8_t c = rest.ptr[0];
        if (c == '\\' && rest.len > 1) {
            rest = ph_bytes_from(rest, translate_escape(rest, is_in_class, out));
            continue;
        }
        if (is_in_class && (c == '[' || ph_bytes_starts(rest, PH_BYTES("&&")))) {
            return false;
        }
        size_t len = 1;
        if (c == '[') { /* a "]" at the start of a class is a literal */
            len += len < rest.len && rest.ptr[len] == '^' ? 1 : 0;
            len += len < rest.len && rest.ptr[len] == ']' ? 1 : 0;
        } else if (is_in_class && c == '-' && ends_with_class(ph_buf_view(out))) {
            ph_buf_byte(out, '\\');
        }
        is_in_class = c == '[' || (is_in_class && c != ']');
        ph_buf_bytes(out, ph_bytes_first(rest, len));
        rest = ph_bytes_from(rest, len);
    }
    return true;
}

static int fail_with_code(struct ph_error *err, int code)
{
    PCRE2_UCHAR text[120] = {0};
    (void)pcre2_get_error_message(code, text, sizeof text);
    return ph_fail(err, PH_EUNAVAILABLE, "%s", (const char *)text);
}

static int compile(struct ph_bytes pattern, pcre2_code **out_code, struct ph_error *err)
{
    struct ph_buf text = PH_BUF(PATTERN_BYTES_MAX);
    int result = PH_OK;
    if (!translate(pattern, &text)) {
        result = ph_fail(err, PH_EUNAVAILABLE, "nested character classes and && are not supported");
    } else if (text.has_overflowed) {
        result = ph_fail(err, PH_EUNAVAILABLE, "the pattern exceeds %d bytes", PATTERN_BYTES_MAX);
    } else {
        const struct ph_bytes view = text.len > 0 ? ph_buf_view(&text) : PH_BYTES("");
        int code;
        PCRE2_SIZE offset;
        *out_code = pcre2_compile(view.ptr, view.len,
                                  PCRE2_ANCHORED | PCRE2_ENDANCHORED | PCRE2_UTF | PCRE2_NEVER_BACKSLASH_C,
                                  &code, &offset, NULL);
        result = *out_code == NULL ? fail_with_code(err, code) : PH_OK;
    }
    ph_buf_fini(&text);
    return result;
}

/* Returns the length of the ${N} at the start of REST, or 0 if there is none with N below GROUP_END. */
static size_t parse_reference(struct ph_bytes rest, size_t group_end, size_t *out_group)
{
    if (!ph_bytes_starts(rest, PH_BYTES("${")) || rest.len < 4 || rest.ptr[2] == '0') {
        return 0;
    }
    size_t at = 2;
    size_t group = 0;
    while (at < rest.len && rest.ptr[at] >= '0' && rest.ptr[at] <= '9' && group < group_end) {
        group = group * 10 + (size_t)(rest.ptr[at++] - '0');
    }
    *out_group = group;
    return group > 0 && group < group_end && at < rest.len && rest.ptr[at] == '}' ? at + 1 : 0;
}

/* Returns an empty text if the result is too long for an address. */
static struct ph_bytes substitute(struct ph_bytes rest, struct ph_bytes address, pcre2_match_data *match,
                                  struct ph_arena *arena)
{
    const PCRE2_SIZE *offsets = pcre2_get_ovector_pointer(match);
    PH_LOCAL_BUF(text, PH_ENVELOPE_ADDRESS_MAX);
    while (rest.len > 0) {
        size_t group = 0;
        const size_t len = parse_reference(rest, pcre2_get_ovector_count(match), &group);
        if (len == 0) {
            ph_buf_byte(&text, rest.ptr[0]);
        } else if (offsets[2 * group] < offsets[2 * group + 1]) {
            ph_buf_bytes(&text, ph_bytes_of(address.ptr + offsets[2 * group],
                                            offsets[2 * group + 1] - offsets[2 * group]));
        }
        rest = ph_bytes_from(rest, len == 0 ? 1 : len);
    }
    return text.has_overflowed || text.len == 0 ? PH_BYTES("") : ph_arena_bytes(arena, ph_buf_view(&text));
}

int ph_james_regex_apply(struct ph_bytes rule, struct ph_bytes address, struct ph_arena *arena,
                         struct ph_bytes *out_address, struct ph_error *err)
{
    const size_t colon = ph_bytes_find(rule, ':');
    const struct ph_bytes replacement = ph_bytes_from(rule, colon < rule.len ? colon + 1 : colon);
    if (colon == rule.len || ph_bytes_find(replacement, ':') < replacement.len) {
        return ph_fail(err, PH_EINVALID, "expected PATTERN:REPLACEMENT with exactly one colon");
    }
    pcre2_code *code = NULL;
    int result = compile(ph_bytes_first(rule, colon), &code, err);
    if (result != PH_OK) {
        return result;
    }
    pcre2_match_data *match = pcre2_match_data_create_from_pattern(code, NULL);
    pcre2_match_context *limits = pcre2_match_context_create(NULL);
    int found = PCRE2_ERROR_NOMEMORY;
    if (match != NULL && limits != NULL) {
        (void)pcre2_set_match_limit(limits, MATCH_STEPS_MAX);
        (void)pcre2_set_heap_limit(limits, MATCH_HEAP_KIB_MAX);
        found = pcre2_match(code, address.ptr, address.len, 0, 0, match, limits);
    }
    if (found > 0) {
        *out_address = substitute(replacement, address, match, arena);
    } else {
        result = found == PCRE2_ERROR_NOMATCH ? PH_ENOTFOUND : fail_with_code(err, found);
    }
    pcre2_match_context_free(limits);
    pcre2_match_data_free(match);
    pcre2_code_free(code);
    return result;
}
