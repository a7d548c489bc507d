/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Only the differences that change the text are kept of the standard's states: a DOCTYPE is a bogus comment, and one state serves all
 * elements whose content has no markup. No HTML library in Debian streams, so tests/cli/test_visible_text.py compares this with html5lib.
 */
#include "mime/html_text.h"

#include <stdlib.h>

enum state {
    DATA,
    TAG_OPEN,
    END_TAG_OPEN,
    TAG_NAME,
    BEFORE_ATTRIBUTE,
    ATTRIBUTE_NAME,
    AFTER_ATTRIBUTE_NAME,
    BEFORE_VALUE,
    VALUE,
    DECLARATION, /* after "<!" */
    COMMENT_START,
    COMMENT,
    COMMENT_END_BANG,
    BOGUS_COMMENT,
    RAW,
    RAW_TAG, /* after "<" in raw text */
};

enum {
    BLOCK = 1,
    IS_RAW = 2,
    HIDDEN = 4,
    HAS_REFERENCES = 8, /* although it is raw */
    FOREIGN = 16,
    NEVER_ENDS = 32,
    NO_LINK = 64,
};

struct ph_html_element {
    const char *name;
    unsigned flags;
};

/* Sorted. A browser shows every other element inline, including unknown ones. */
/* clang-format off */
static const struct ph_html_element elements[] = {
    {"address", BLOCK}, {"article", BLOCK}, {"aside", BLOCK}, {"blockquote", BLOCK}, {"br", BLOCK}, {"button", BLOCK},
    {"caption", BLOCK}, {"center", BLOCK}, {"dd", BLOCK}, {"details", BLOCK}, {"dialog", BLOCK}, {"dir", BLOCK}, {"div", BLOCK},
    {"dl", BLOCK}, {"dt", BLOCK}, {"fieldset", BLOCK}, {"figcaption", BLOCK}, {"figure", BLOCK}, {"footer", BLOCK}, {"form", BLOCK},
    {"h1", BLOCK}, {"h2", BLOCK}, {"h3", BLOCK}, {"h4", BLOCK}, {"h5", BLOCK}, {"h6", BLOCK}, {"header", BLOCK}, {"hr", BLOCK},
    {"iframe", IS_RAW | HIDDEN}, {"img", BLOCK}, {"legend", BLOCK}, {"li", BLOCK}, {"link", NO_LINK}, {"listing", BLOCK},
    {"main", BLOCK}, {"math", FOREIGN}, {"menu", BLOCK}, {"nav", BLOCK}, {"noembed", IS_RAW | HIDDEN}, {"noframes", IS_RAW | HIDDEN},
    {"ol", BLOCK}, {"optgroup", BLOCK}, {"option", BLOCK}, {"p", BLOCK}, {"plaintext", BLOCK | IS_RAW | NEVER_ENDS}, {"pre", BLOCK},
    {"script", IS_RAW | HIDDEN}, {"section", BLOCK}, {"select", BLOCK}, {"style", IS_RAW | HIDDEN}, {"summary", BLOCK},
    {"svg", FOREIGN}, {"table", BLOCK}, {"tbody", BLOCK}, {"td", BLOCK}, {"textarea", BLOCK | IS_RAW | HAS_REFERENCES},
    {"tfoot", BLOCK}, {"th", BLOCK}, {"thead", BLOCK}, {"title", IS_RAW | HIDDEN}, {"tr", BLOCK}, {"ul", BLOCK}, {"xmp", BLOCK | IS_RAW},
};
/* clang-format on */

static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\n' || c == '\r' || c == '\t' || c == '\f';
}

static bool is_letter(uint8_t c)
{
    return (uint8_t)((c | 0x20) - 'a') < 26;
}

static bool ends_name(uint8_t c)
{
    return is_space(c) || c == '/' || c == '>';
}

static struct ph_bytes name_of(const struct ph_html_text *html)
{
    return ph_bytes_of(html->name, html->len);
}

/* No name that matters is so long that it is cut. */
static void add_to_name(struct ph_html_text *html, char c)
{
    if (html->len < PH_HTML_NAME_MAX) {
        html->name[html->len++] = c;
    }
}

/* ---- Output ---- */

static void put_text(struct ph_html_text *html, struct ph_bytes text, struct ph_buf *out)
{
    uint8_t *const start = html->is_hidden || text.len == 0 ? NULL : ph_buf_reserve(out, text.len + 1);
    if (start == NULL) {
        return;
    }
    uint8_t *to = start;
    uint8_t gap = html->gap;
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        if (c > ' ' || (c != '\0' && !is_space(c))) {
            if (gap != 0 && (html->has_text || to > start)) {
                *to++ = gap;
            }
            gap = 0;
            *to++ = c;
        } else if (c != '\0' && gap == 0) {
            gap = ' ';
        }
    }
    html->gap = gap;
    html->has_text |= to > start;
    out->len += (size_t)(to - start);
}

/* A browser removes tabs and line ends from a URL. */
static void put_link(const struct ph_html_text *html, struct ph_bytes text)
{
    uint8_t *to = html->is_link ? ph_buf_reserve(html->links, text.len + 1) : NULL;
    for (size_t i = 0; to != NULL && i < text.len; i++) {
        if (text.ptr[i] >= ' ') {
            *to++ = text.ptr[i];
            html->links->len++;
        }
    }
}

/* Returns whether it has consumed C. */
static bool feed_reference(struct ph_html_text *html, uint8_t c, struct ph_buf *out)
{
    const enum ph_html_reference_step step =
        ph_html_reference_feed(&html->reference, c, html->state == VALUE);
    const struct ph_bytes text = ph_bytes_of(html->reference.text, html->reference.text_len);
    html->has_reference = step == PH_HTML_REFERENCE_MORE;
    if (html->state == VALUE) {
        put_link(html, text);
    } else {
        put_text(html, text, out);
    }
    return step != PH_HTML_REFERENCE_ENDS_BEFORE;
}

static void begin_reference(struct ph_html_text *html)
{
    html->has_reference = true;
    html->reference = (struct ph_html_reference){0};
}

/* ---- Tags ---- */

static int compare_element(const void *name, const void *element)
{
    return strcmp(name, ((const struct ph_html_element *)element)->name);
}

static unsigned flags_of(const struct ph_html_element *element)
{
    return element == NULL ? 0 : element->flags;
}

static void begin_tag(struct ph_html_text *html, bool is_end_tag)
{
    html->state = TAG_NAME;
    html->len = 0;
    html->is_end_tag = is_end_tag;
    html->is_self_closing = false;
}

/* In SVG and MathML every element has markup, and can close itself. A block of HTML ends them. */
static void end_tag(struct ph_html_text *html)
{
    const unsigned flags = flags_of(html->element);
    const bool opens =
        !html->is_end_tag && !(html->is_self_closing && (html->foreign_depth > 0 || (flags & FOREIGN) != 0));
    if ((flags & BLOCK) != 0) {
        html->gap = '\n';
        html->foreign_depth = (flags & IS_RAW) != 0 ? html->foreign_depth : 0;
    } else if ((flags & FOREIGN) != 0 && opens) {
        html->foreign_depth++;
    } else if ((flags & FOREIGN) != 0 && html->is_end_tag && html->foreign_depth > 0) {
        html->foreign_depth--;
    }
    html->is_hidden = opens && (flags & HIDDEN) != 0;
    html->state = opens && (flags & IS_RAW) != 0 && html->foreign_depth == 0 ? RAW : DATA;
    html->raw = html->element;
    html->script_escapes = 0;
}

static void end_value(struct ph_html_text *html)
{
    if (html->is_link) {
        ph_buf_byte(html->links, '\n');
    }
    html->is_link = false;
    html->state = BEFORE_ATTRIBUTE;
}

static void begin_value(struct ph_html_text *html, uint8_t quote)
{
    html->state = VALUE;
    html->quote = quote;
    html->is_link = html->links != NULL && !html->is_end_tag && (flags_of(html->element) & NO_LINK) == 0 &&
                    ph_bytes_has_word(PH_BYTES("href action xlink:href"), name_of(html));
}

/* The functions for a state return whether they have consumed C. If not, the next state gets it. */
static bool feed_tag(struct ph_html_text *html, uint8_t c)
{
    const bool is_in_name = html->state == TAG_NAME || html->state == ATTRIBUTE_NAME;
    if (c == '=' && (html->state == ATTRIBUTE_NAME || html->state == AFTER_ATTRIBUTE_NAME)) {
        html->state = BEFORE_VALUE;
    } else if (!ends_name(c)) {
        html->len = is_in_name ? html->len : 0;
        html->state = is_in_name ? html->state : ATTRIBUTE_NAME;
        add_to_name(html, ph_ascii_lower((char)c));
    } else if (html->state == TAG_NAME) {
        html->name[html->len] = '\0';
        html->element = strlen(html->name) < html->len
                            ? NULL
                            : bsearch(html->name, elements, sizeof elements / sizeof elements[0],
                                      sizeof elements[0], compare_element);
        html->state = BEFORE_ATTRIBUTE;
        return false;
    } else if (c == '>') {
        end_tag(html);
    } else {
        html->state = c == '/' || html->state == BEFORE_ATTRIBUTE ? BEFORE_ATTRIBUTE : AFTER_ATTRIBUTE_NAME;
    }
    html->is_self_closing = c == '/';
    return true;
}

static bool feed_value(struct ph_html_text *html, uint8_t c)
{
    if (html->state == BEFORE_VALUE) {
        const bool is_quote = c == '"' || c == '\'';
        if (!is_space(c)) {
            begin_value(html, is_quote ? c : 0);
        }
        return is_space(c) || is_quote;
    }
    if (html->quote != 0 ? c == html->quote : is_space(c) || c == '>') {
        end_value(html);
        return html->quote != 0;
    }
    if (c == '&' && html->is_link) {
        begin_reference(html);
    } else {
        put_link(html, ph_bytes_of(&c, 1));
    }
    return true;
}

static bool feed_tag_open(struct ph_html_text *html, uint8_t c, struct ph_buf *out)
{
    if (is_letter(c)) {
        begin_tag(html, html->state == END_TAG_OPEN);
        return false;
    }
    if (html->state == END_TAG_OPEN || c == '?') {
        html->state = BOGUS_COMMENT;
        return false;
    }
    html->len = 0;
    html->state = c == '/' ? END_TAG_OPEN : c == '!' ? DECLARATION : DATA;
    if (html->state == DATA) {
        put_text(html, PH_BYTES("<"), out);
    }
    return html->state != DATA;
}

/* ---- Comments ---- */

static bool feed_declaration(struct ph_html_text *html, uint8_t c)
{
    add_to_name(html, (char)c);
    const struct ph_bytes name = name_of(html);
    const struct ph_bytes wanted =
        name.ptr[0] == '[' && html->foreign_depth > 0 ? PH_BYTES("[CDATA[") : PH_BYTES("--");
    if (!ph_bytes_starts(wanted, name)) {
        html->state = BOGUS_COMMENT;
        return false;
    }
    if (name.len == wanted.len) {
        html->state = c == '-' ? COMMENT_START : DATA;
        html->dashes = 0;
    }
    return true;
}

static bool feed_comment(struct ph_html_text *html, uint8_t c)
{
    if (c == '>' && (html->state != COMMENT || html->dashes >= 2)) {
        html->state = DATA;
        return true;
    }
    const bool is_at_start = html->state == COMMENT_START && c == '-' && html->dashes == 0;
    html->state = is_at_start ? COMMENT_START : c == '!' && html->dashes >= 2 ? COMMENT_END_BANG : COMMENT;
    html->dashes = c != '-' ? 0 : html->dashes + (html->dashes < 2);
    return true;
}

/* ---- Raw text ---- */

static bool is_script(const struct ph_html_text *html)
{
    return strcmp(html->raw->name, "script") == 0;
}

/* In a script, "<!--" and then "<script" make the next end tag part of the script, and "-->" undoes both. */
static bool feed_raw(struct ph_html_text *html, uint8_t c, struct ph_buf *out)
{
    html->script_escapes = c == '>' && html->dashes >= 2 ? 0 : html->script_escapes;
    html->dashes = c != '-' ? 0 : html->dashes + (html->dashes < 2);
    if (c == '<' && (html->raw->flags & NEVER_ENDS) == 0) {
        html->state = RAW_TAG;
        html->len = 0;
    } else if (c == '&' && (html->raw->flags & HAS_REFERENCES) != 0) {
        begin_reference(html);
    } else {
        put_text(html, c == '\0' ? PH_BYTES("\xEF\xBF\xBD") : ph_bytes_of(&c, 1), out);
    }
    return true;
}

static void end_raw_tag_as_text(struct ph_html_text *html, struct ph_buf *out)
{
    put_text(html, PH_BYTES("<"), out);
    put_text(html, name_of(html), out);
    html->state = RAW;
}

static bool feed_raw_tag(struct ph_html_text *html, uint8_t c, struct ph_buf *out)
{
    const bool may_escape = html->script_escapes == 0 && html->len < 3 && is_script(html) &&
                            ph_bytes_starts(PH_BYTES("!--"), name_of(html));
    const bool is_escape = html->len > 0 && html->name[0] == '!';
    if (may_escape && c == (html->len == 0 ? '!' : '-')) {
        add_to_name(html, (char)c);
        if (html->len == 3) {
            html->state = RAW;
            html->script_escapes = 1;
            html->dashes = 2;
        }
        return true;
    }
    if (!is_escape && html->len < PH_HTML_NAME_MAX && (is_letter(c) || (c == '/' && html->len == 0))) {
        add_to_name(html, (char)c);
        return true;
    }
    const bool is_end_tag = html->len > 0 && html->name[0] == '/';
    const bool is_own =
        ends_name(c) && ph_bytes_ieq(ph_bytes_from(name_of(html), is_end_tag), ph_bytes_str(html->raw->name));
    if (is_own && is_end_tag && html->script_escapes < 2) {
        begin_tag(html, true);
        html->state = BEFORE_ATTRIBUTE;
        return false;
    }
    if (is_own && html->script_escapes > 0) {
        html->script_escapes = is_end_tag ? 1 : 2;
    }
    end_raw_tag_as_text(html, out);
    return false;
}

/* ---- Input ---- */

static bool feed_byte(struct ph_html_text *html, uint8_t c, struct ph_buf *out)
{
    if (html->has_reference) {
        return feed_reference(html, c, out);
    }
    switch ((enum state)html->state) {
    case DATA: break;
    case TAG_OPEN:
    case END_TAG_OPEN: return feed_tag_open(html, c, out);
    case TAG_NAME:
    case BEFORE_ATTRIBUTE:
    case ATTRIBUTE_NAME:
    case AFTER_ATTRIBUTE_NAME: return feed_tag(html, c);
    case BEFORE_VALUE:
    case VALUE: return feed_value(html, c);
    case DECLARATION: return feed_declaration(html, c);
    case COMMENT_START:
    case COMMENT:
    case COMMENT_END_BANG: return feed_comment(html, c);
    case BOGUS_COMMENT: html->state = c == '>' ? DATA : BOGUS_COMMENT; return true;
    case RAW: return feed_raw(html, c, out);
    case RAW_TAG: return feed_raw_tag(html, c, out);
    }
    if (c == '<') {
        html->state = TAG_OPEN;
    } else {
        begin_reference(html);
    }
    return true;
}

/* Handles the start of IN that cannot change the state, and returns its length. In DATA, that leaves only "<" and "&". */
static size_t feed_run(struct ph_html_text *html, struct ph_bytes in, struct ph_buf *out)
{
    if (html->has_reference) {
        return 0;
    }
    if (html->state == DATA) {
        size_t len = 0;
        while (len < in.len && in.ptr[len] != '<' && in.ptr[len] != '&') {
            len++;
        }
        put_text(html, ph_bytes_first(in, len), out);
        return len;
    }
    if (html->state == VALUE && html->quote != 0 && !html->is_link) {
        return ph_bytes_find(in, html->quote);
    }
    if (html->state == COMMENT && html->dashes == 0) {
        return ph_bytes_find(in, '-');
    }
    return html->state == RAW && html->is_hidden && html->script_escapes == 0 ? ph_bytes_find(in, '<') : 0;
}

void ph_html_text_feed(struct ph_html_text *html, struct ph_bytes in, struct ph_buf *out)
{
    for (size_t at = 0; at < in.len;) {
        at += feed_run(html, ph_bytes_from(in, at), out);
        at += at < in.len && feed_byte(html, in.ptr[at], out) ? 1 : 0;
    }
}

void ph_html_text_finish(struct ph_html_text *html, struct ph_buf *out)
{
    if (html->has_reference) {
        (void)feed_reference(html, 0, out);
    }
    if (html->state == TAG_OPEN || html->state == END_TAG_OPEN) {
        put_text(html, html->state == TAG_OPEN ? PH_BYTES("<") : PH_BYTES("</"), out);
    } else if (html->state == RAW_TAG) {
        end_raw_tag_as_text(html, out);
    }
    *html = (struct ph_html_text){.links = html->links};
}
