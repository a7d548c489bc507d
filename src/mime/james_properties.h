/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The MIME properties that Apache James stores with a message: the Content-* fields of its top-level header, and its line count.
 * James answers BODYSTRUCTURE from them, and parses the content only if the stored type is multipart or message.
 *
 * The values follow James 3.8.1, also where it deviates from the RFCs, so they differ from those of mime/structure.h.
 * Any input is accepted. All text in the result is valid UTF-8, as Cassandra requires.
 */
#ifndef PH_MIME_JAMES_PROPERTIES_H
#define PH_MIME_JAMES_PROPERTIES_H

#include "base/arena.h"
#include "base/buf.h"

enum {
    PH_JAMES_FIELDS = 8,
    PH_JAMES_FIELD_BYTES_MAX = 16 << 10, /* the rest of a longer field is ignored */
    PH_JAMES_ITEMS_MAX = 100,            /* languages or parameters of one field; later ones are ignored */
};

/* A list of strings. In a map, names and values alternate, sorted by name. */
struct ph_james_strings {
    struct ph_bytes *items;
    size_t count;
};

/* A member whose ptr is NULL is absent. */
struct ph_james_properties {
    struct ph_bytes media_type;
    struct ph_bytes subtype;
    struct ph_bytes id;
    struct ph_bytes description;
    struct ph_bytes location;
    struct ph_bytes md5;
    struct ph_bytes encoding;
    struct ph_bytes disposition;
    struct ph_james_strings languages;
    struct ph_james_strings type_parameters;
    struct ph_james_strings disposition_parameters;
    uint64_t lines; /* 0 unless the media type is text */
};

struct ph_james_parser {
    struct ph_arena *arena;
    struct ph_james_properties *properties; /* set at the end of the header */
    struct ph_buf line;
    struct ph_buf fields[PH_JAMES_FIELDS]; /* unfolded values */
    unsigned seen;                         /* bit N: the header has field N */
    struct ph_buf *continued;              /* the field that a folded line continues, or NULL */
};

/* The result is allocated in ARENA. */
void ph_james_parser_init(struct ph_james_parser *parser, struct ph_arena *arena);
/* Consumes the next bytes of the message. Returns false once the rest cannot change the result. */
bool ph_james_parser_feed(struct ph_james_parser *parser, struct ph_bytes bytes);
/* Releases the parser and returns the result. */
const struct ph_james_properties *ph_james_parser_finish(struct ph_james_parser *parser);

#endif
