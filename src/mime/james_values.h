/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Values of Content-* fields as Apache James interprets them; see mime/james_properties.h. Input is an unfolded field value of
 * at most PH_JAMES_FIELD_BYTES_MAX bytes. Results are valid UTF-8, are allocated in ARENA, and never have a NULL ptr.
 */
#ifndef PH_MIME_JAMES_VALUES_H
#define PH_MIME_JAMES_VALUES_H

#include "mime/james_properties.h"

/* Copies BYTES, and replaces invalid UTF-8 with U+FFFD. */
struct ph_bytes ph_james_text(struct ph_bytes bytes, struct ph_arena *arena);
struct ph_bytes ph_james_lower(struct ph_bytes text, struct ph_arena *arena);
/* Consumes *REST up to the first of DELIMITERS. Drops comments and collapses white space. */
struct ph_bytes ph_james_token(struct ph_bytes *rest, const char *delimiters, struct ph_arena *arena);
struct ph_bytes ph_james_location(struct ph_bytes value, struct ph_arena *arena);
struct ph_james_strings ph_james_languages(struct ph_bytes value, struct ph_arena *arena);
/* Parses "; name=value; ..." to a map that has space for one more entry. James applies RFC 2231 only to a disposition. */
struct ph_james_strings ph_james_parameters(struct ph_bytes rest, bool is_disposition,
                                            struct ph_arena *arena);

/* Returns a NULL ptr if MAP has no such entry. */
struct ph_bytes ph_james_map_get(const struct ph_james_strings *map, struct ph_bytes name);
/* Adds or replaces an entry of a map from ph_james_parameters. */
void ph_james_map_put(struct ph_james_strings *map, struct ph_bytes name, struct ph_bytes value);

#endif
