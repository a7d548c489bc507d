/* SPDX-License-Identifier: Apache-2.0 */
#include "mime/html_reference.h"

#include <stdlib.h>
#include <unistr.h>

#include "mime/charset.h"
#include "mime/html_entities.h"

enum { CODE_MAX = 0x10FFFF, REPLACEMENT = 0xFFFD, LEGACY_NAME_MAX = 6 };

static bool is_alnum(uint8_t c)
{
    const char lower = ph_ascii_lower((char)c);
    return (lower >= 'a' && lower <= 'z') || (c >= '0' && c <= '9');
}

static void put(struct ph_html_reference *reference, const char *text, size_t len)
{
    memcpy(reference->text + reference->text_len, text, len);
    reference->text_len += (unsigned)len;
}

static enum ph_html_reference_step end_as_text(struct ph_html_reference *reference)
{
    put(reference, "&", 1);
    put(reference, reference->name, reference->len);
    return PH_HTML_REFERENCE_ENDS_BEFORE;
}

/* ---- Names ---- */

static const char *entity_at(const uint16_t *offset)
{
    return (const char *)&ph_html_entity_records[*offset];
}

static int compare_name(const void *name, const void *offset)
{
    return strcmp(name, entity_at(offset));
}

/* Writes the text of the entity that the first LEN bytes of the name and END spell, if there is one. */
static bool put_entity(struct ph_html_reference *reference, size_t len, char end)
{
    char name[PH_HTML_REFERENCE_MAX + 2] = "";
    memcpy(name, reference->name, len);
    name[len] = end;
    const uint16_t *offset =
        bsearch(name, ph_html_entity_offsets, ph_html_entity_count, sizeof *offset, compare_name);
    if (offset != NULL) {
        const char *text = entity_at(offset) + strlen(name) + 1;
        put(reference, text, strlen(text));
    }
    return offset != NULL;
}

/* The oldest names need no semicolon, except where they could be part of a URL's query. */
static enum ph_html_reference_step end_name(struct ph_html_reference *reference, uint8_t c,
                                            bool is_in_attribute)
{
    if (c == ';' && put_entity(reference, reference->len, ';')) {
        return PH_HTML_REFERENCE_ENDS_WITH;
    }
    for (size_t len = reference->len < LEGACY_NAME_MAX ? reference->len : LEGACY_NAME_MAX; len > 1; len--) {
        const bool may_be_query = len < reference->len || c == '=';
        if (!(is_in_attribute && may_be_query) && put_entity(reference, len, '\0')) {
            put(reference, reference->name + len, reference->len - len);
            return PH_HTML_REFERENCE_ENDS_BEFORE;
        }
    }
    return end_as_text(reference);
}

/* ---- Numbers ---- */

static enum ph_html_reference_step end_number(struct ph_html_reference *reference, uint8_t c)
{
    uint32_t code = reference->code;
    if (code == 0 || code > CODE_MAX || (code >= 0xD800 && code <= 0xDFFF)) {
        code = REPLACEMENT;
    } else if (code <= UINT8_MAX && ph_windows_1252_code((uint8_t)code) != REPLACEMENT) {
        code = ph_windows_1252_code((uint8_t)code);
    }
    reference->text_len = (unsigned)u8_uctomb(reference->text, code, sizeof reference->text);
    return c == ';' ? PH_HTML_REFERENCE_ENDS_WITH : PH_HTML_REFERENCE_ENDS_BEFORE;
}

static enum ph_html_reference_step feed_number(struct ph_html_reference *reference, uint8_t c)
{
    const char lower = ph_ascii_lower((char)c);
    if (reference->base == 0 && reference->len == 1 && lower == 'x') {
        reference->name[reference->len++] = (char)c;
        return PH_HTML_REFERENCE_MORE;
    }
    const unsigned base = reference->len == 1 ? 10 : 16;
    const unsigned digit = !is_alnum(c) ? base : c <= '9' ? c - (unsigned)'0' : (unsigned)(lower - 'a') + 10;
    if (digit >= base) {
        return reference->base == 0 ? end_as_text(reference) : end_number(reference, c);
    }
    reference->base = base;
    reference->code = reference->code > CODE_MAX ? reference->code : (reference->code * base) + digit;
    return PH_HTML_REFERENCE_MORE;
}

enum ph_html_reference_step ph_html_reference_feed(struct ph_html_reference *reference, uint8_t c,
                                                   bool is_in_attribute)
{
    if (reference->name[0] == '#') {
        return feed_number(reference, c);
    }
    if (reference->len < PH_HTML_REFERENCE_MAX && (is_alnum(c) || (c == '#' && reference->len == 0))) {
        reference->name[reference->len++] = (char)c;
        return PH_HTML_REFERENCE_MORE;
    }
    return end_name(reference, c, is_in_attribute);
}
