/* SPDX-License-Identifier: Apache-2.0 */
#include "mime/james_properties.h"

#include "mime/james_values.h"

enum field { TYPE, ID, DESCRIPTION, LOCATION, MD5, ENCODING, DISPOSITION, LANGUAGE };

static const char *const field_names[PH_JAMES_FIELDS] = {
    [TYPE] = "Content-Type",
    [ID] = "Content-ID",
    [DESCRIPTION] = "Content-Description",
    [LOCATION] = "Content-Location",
    [MD5] = "Content-MD5",
    [ENCODING] = "Content-Transfer-Encoding",
    [DISPOSITION] = "Content-Disposition",
    [LANGUAGE] = "Content-Language",
};

/* ---- From fields to properties ---- */

static bool has(const struct ph_james_parser *parser, enum field field)
{
    return (parser->seen & 1U << field) != 0;
}

static struct ph_bytes text_of(const struct ph_james_parser *parser, enum field field)
{
    return has(parser, field)
               ? ph_james_text(ph_bytes_trim(ph_buf_view(&parser->fields[field])), parser->arena)
               : (struct ph_bytes){NULL, 0};
}

static bool is_text(const struct ph_james_properties *properties)
{
    return ph_bytes_eq(properties->media_type, PH_BYTES("text"));
}

static void parse_type(const struct ph_james_parser *parser, struct ph_james_properties *out)
{
    struct ph_bytes rest = ph_buf_view(&parser->fields[TYPE]);
    const struct ph_bytes type = ph_james_lower(ph_james_token(&rest, ";", parser->arena), parser->arena);
    const size_t slash = ph_bytes_find(type, '/');
    out->type_parameters = ph_james_parameters(rest, false, parser->arena);
    out->media_type = ph_bytes_trim(ph_bytes_first(type, slash));
    out->subtype = ph_bytes_trim(ph_bytes_from(type, slash + 1));
    const bool lacks_boundary = ph_bytes_eq(out->media_type, PH_BYTES("multipart")) &&
                                ph_james_map_get(&out->type_parameters, PH_BYTES("boundary")).ptr == NULL;
    if (out->media_type.len == 0 || out->subtype.len == 0 || lacks_boundary) {
        out->media_type = PH_BYTES("text");
        out->subtype = PH_BYTES("plain");
    }
    if (is_text(out) && ph_james_map_get(&out->type_parameters, PH_BYTES("charset")).ptr == NULL) {
        ph_james_map_put(&out->type_parameters, PH_BYTES("charset"), PH_BYTES("us-ascii"));
    }
}

static void end_header(struct ph_james_parser *parser)
{
    struct ph_arena *arena = parser->arena;
    struct ph_james_properties *out = ph_arena_zalloc(arena, sizeof *out);
    parse_type(parser, out);
    out->id = text_of(parser, ID);
    out->description = text_of(parser, DESCRIPTION);
    out->md5 = text_of(parser, MD5);
    out->encoding =
        has(parser, ENCODING) ? ph_james_lower(text_of(parser, ENCODING), arena) : PH_BYTES("7bit");
    out->languages = ph_james_languages(ph_buf_view(&parser->fields[LANGUAGE]), arena);
    if (has(parser, LOCATION)) {
        out->location = ph_james_location(ph_buf_view(&parser->fields[LOCATION]), arena);
    }
    if (has(parser, DISPOSITION)) {
        struct ph_bytes rest = ph_buf_view(&parser->fields[DISPOSITION]);
        out->disposition = ph_james_lower(ph_james_token(&rest, ";", arena), arena);
        out->disposition_parameters = ph_james_parameters(rest, true, arena);
    }
    parser->properties = out;
}

/* ---- From bytes to fields ---- */

/* James reads a header as ISO-8859-1, whatever its encoding. */
static void append_latin1(struct ph_buf *field, struct ph_bytes bytes)
{
    for (size_t i = 0; i < bytes.len && field->max - field->len >= 2; i++) {
        const uint8_t byte = bytes.ptr[i];
        if (byte >= 0x80) {
            ph_buf_byte(field, (uint8_t)(0xC0 | byte >> 6));
        }
        ph_buf_byte(field, byte >= 0x80 ? (uint8_t)(byte & 0xBF) : byte);
    }
}

/* Only the first field of each name counts. */
static void begin_field(struct ph_james_parser *parser, struct ph_bytes line)
{
    const size_t colon = ph_bytes_find(line, ':');
    const struct ph_bytes name = ph_bytes_trim(ph_bytes_first(line, colon));
    parser->continued = NULL;
    for (enum field field = TYPE; colon < line.len && field <= LANGUAGE; field++) {
        if (!has(parser, field) && ph_bytes_ieq(name, ph_bytes_str(field_names[field]))) {
            parser->seen |= 1U << field;
            parser->continued = &parser->fields[field];
            append_latin1(parser->continued, ph_bytes_from(line, colon + 1));
        }
    }
}

static void end_line(struct ph_james_parser *parser)
{
    struct ph_bytes line = ph_buf_view(&parser->line);
    line.len -= line.len > 0 && line.ptr[line.len - 1] == '\r' ? 1 : 0;
    if (line.len == 0) {
        end_header(parser);
    } else if (line.ptr[0] != ' ' && line.ptr[0] != '\t') {
        begin_field(parser, line);
    } else if (parser->continued != NULL) {
        append_latin1(parser->continued, line);
    }
    ph_buf_clear(&parser->line);
}

void ph_james_parser_init(struct ph_james_parser *parser, struct ph_arena *arena)
{
    *parser = (struct ph_james_parser){.arena = arena, .line = PH_BUF(PH_JAMES_FIELD_BYTES_MAX)};
    for (size_t i = 0; i < PH_JAMES_FIELDS; i++) {
        ph_buf_init(&parser->fields[i], PH_JAMES_FIELD_BYTES_MAX);
    }
}

bool ph_james_parser_feed(struct ph_james_parser *parser, struct ph_bytes bytes)
{
    while (parser->properties == NULL) {
        const size_t end = ph_bytes_find(bytes, '\n');
        const size_t space = parser->line.max - parser->line.len;
        ph_buf_bytes(&parser->line, ph_bytes_first(bytes, end < space ? end : space));
        if (end == bytes.len) {
            return true;
        }
        end_line(parser);
        bytes = ph_bytes_from(bytes, end + 1);
    }
    if (!is_text(parser->properties)) {
        return false;
    }
    /* James counts carriage returns. */
    for (size_t at; (at = ph_bytes_find(bytes, '\r')) < bytes.len; bytes = ph_bytes_from(bytes, at + 1)) {
        parser->properties->lines++;
    }
    return true;
}

const struct ph_james_properties *ph_james_parser_finish(struct ph_james_parser *parser)
{
    while (parser->properties == NULL) {
        end_line(parser); /* an unterminated line, if any, then the missing empty line */
    }
    ph_buf_fini(&parser->line);
    for (size_t i = 0; i < PH_JAMES_FIELDS; i++) {
        ph_buf_fini(&parser->fields[i]);
    }
    return parser->properties;
}
