/* SPDX-License-Identifier: Apache-2.0 */
#include "managesieve/parser.h"

enum state {
    BETWEEN,      /* before a word */
    AFTER_STRING, /* a space or the end of the line must follow */
    ATOM,
    QUOTED,
    ESCAPE,
    SIZE,      /* after "{" */
    SIZE_PLUS, /* after "{12+" */
    SIZE_END,  /* after "}" */
    SIZE_CR,   /* after "}" CR */
    LITERAL,
    LINE_CR,
    DONE,
};

enum { FIRST_BYTES = 1024 }; /* holds a password without growing, which would leave a copy */

static void fail(struct ph_managesieve_parser *parser, const char *problem)
{
    if (parser->problem == NULL) {
        parser->problem = problem;
    }
}

static void keep(struct ph_managesieve_parser *parser, const uint8_t *bytes, size_t len)
{
    if (!parser->is_too_large) {
        ph_buf_append(&parser->text, bytes, len);
        parser->is_too_large = parser->text.has_overflowed;
    }
}

static void begin_word(struct ph_managesieve_parser *parser, bool is_string)
{
    if (parser->word_count <= PH_MANAGESIEVE_WORDS_MAX) {
        parser->words[parser->word_count].is_string = is_string;
        parser->words[parser->word_count].start = parser->text.len;
        parser->word_count++;
    }
}

static enum state take_between(struct ph_managesieve_parser *parser, uint8_t c)
{
    switch (c) {
    case ' ':
    case '\t': return BETWEEN;
    case '\r': return LINE_CR;
    case '\n': return DONE;
    case '"': begin_word(parser, true); return QUOTED;
    case '{':
        begin_word(parser, true);
        parser->literal_bytes = 0;
        parser->has_digits = false;
        return SIZE;
    default:
        begin_word(parser, false);
        keep(parser, &c, 1);
        return ATOM;
    }
}

/* Records PROBLEM and continues with C as the start of the next word. */
static enum state recover(struct ph_managesieve_parser *parser, uint8_t c, const char *problem)
{
    fail(parser, problem);
    return take_between(parser, c);
}

static enum state take_after_word(struct ph_managesieve_parser *parser, uint8_t c)
{
    const bool is_separator = c == ' ' || c == '\t' || c == '\r' || c == '\n';
    return is_separator ? take_between(parser, c) : recover(parser, c, "Missing space between arguments");
}

static enum state take_atom(struct ph_managesieve_parser *parser, uint8_t c)
{
    if (c == ' ' || c == '\t' || c == '\r' || c == '\n' || c == '"' || c == '{') {
        return take_after_word(parser, c);
    }
    keep(parser, &c, 1);
    return ATOM;
}

static enum state take_quoted(struct ph_managesieve_parser *parser, uint8_t c, bool is_escaped)
{
    if (c == '\r' || c == '\n') {
        return recover(parser, c, "Missing closing quote");
    }
    if (!is_escaped && (c == '"' || c == '\\')) {
        return c == '"' ? AFTER_STRING : ESCAPE;
    }
    if (is_escaped && c != '"' && c != '\\') {
        fail(parser, "Only a quote or a backslash may follow a backslash");
    } else if (c == '\0') {
        fail(parser, "NUL in a quoted string");
    }
    keep(parser, &c, 1);
    return QUOTED;
}

static enum state take_size(struct ph_managesieve_parser *parser, enum state state, uint8_t c)
{
    if (state == SIZE && c >= '0' && c <= '9') {
        /* Saturates above the largest number of the grammar, which exceeds every budget. */
        if (parser->literal_bytes <= UINT32_MAX) {
            parser->literal_bytes = parser->literal_bytes * 10 + (uint64_t)(c - '0');
        }
        parser->has_digits = true;
        return SIZE;
    }
    if (state == SIZE && c == '+') {
        return SIZE_PLUS;
    }
    if ((state == SIZE || state == SIZE_PLUS) && c == '}' && parser->has_digits) {
        return SIZE_END;
    }
    if (state == SIZE_END && c == '\r') {
        return SIZE_CR;
    }
    if ((state == SIZE_END || state == SIZE_CR) && c == '\n') {
        return parser->literal_bytes > 0 ? LITERAL : AFTER_STRING;
    }
    return recover(parser, c, "A literal must start with {SIZE+} at the end of a line");
}

static enum state take_byte(struct ph_managesieve_parser *parser, uint8_t c)
{
    const enum state state = parser->state;
    switch (state) {
    case BETWEEN: return take_between(parser, c);
    case AFTER_STRING: return take_after_word(parser, c);
    case ATOM: return take_atom(parser, c);
    case QUOTED:
    case ESCAPE: return take_quoted(parser, c, state == ESCAPE);
    case LINE_CR: return c == '\n' ? DONE : recover(parser, c, "CR without LF");
    default: return take_size(parser, state, c);
    }
}

/* Returns how many bytes of INPUT, which is not empty, belong to the literal. */
static size_t take_literal(struct ph_managesieve_parser *parser, struct ph_bytes input)
{
    const size_t len = parser->literal_bytes < input.len ? (size_t)parser->literal_bytes : input.len;
    keep(parser, input.ptr, len);
    parser->literal_bytes -= len;
    parser->state = parser->literal_bytes > 0 ? LITERAL : AFTER_STRING;
    return len;
}

enum ph_managesieve_parse ph_managesieve_parser_feed(struct ph_managesieve_parser *parser,
                                                     const struct ph_managesieve_budget *budget,
                                                     struct ph_bytes input, size_t *out_consumed)
{
    if (parser->text.ptr == NULL) {
        ph_buf_init(&parser->text, budget->kept_bytes);
        (void)ph_buf_reserve(&parser->text,
                             budget->kept_bytes < FIRST_BYTES ? budget->kept_bytes : FIRST_BYTES);
    }
    *out_consumed = 0;
    while (*out_consumed < input.len) {
        size_t len = 1;
        if (parser->state == LITERAL) {
            len = take_literal(parser, ph_bytes_from(input, *out_consumed));
        } else {
            parser->state = take_byte(parser, input.ptr[*out_consumed]);
        }
        *out_consumed += len;
        parser->total_bytes += len;
        if (parser->total_bytes + (parser->state == LITERAL ? parser->literal_bytes : 0) >
            budget->total_bytes) {
            return PH_MANAGESIEVE_OVER_BUDGET;
        }
        if (parser->state == DONE) {
            return PH_MANAGESIEVE_COMPLETE;
        }
    }
    return PH_MANAGESIEVE_NEEDS_MORE;
}

struct ph_bytes ph_managesieve_parser_word(const struct ph_managesieve_parser *parser, unsigned index)
{
    if (index >= parser->word_count) {
        return ph_bytes_of(NULL, 0);
    }
    const size_t start = parser->words[index].start;
    const size_t end = index + 1 < parser->word_count ? parser->words[index + 1].start : parser->text.len;
    return end > start ? ph_bytes_of(parser->text.ptr + start, end - start) : PH_BYTES("");
}

bool ph_managesieve_parser_is_complete(const struct ph_managesieve_parser *parser)
{
    return parser->state == DONE;
}

void ph_managesieve_parser_reset(struct ph_managesieve_parser *parser)
{
    ph_buf_wipe(&parser->text);
    *parser = (struct ph_managesieve_parser){0};
}
