/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Header text that is neither encoded words nor UTF-8. It is read in the charset that the message declares: that of its
 * Content-Type, or in a multipart that of the first text part that has a legacy charset. Without one, the text stays unchanged.
 *
 * Results point into the input or into the arena.
 */
#ifndef PH_MIME_RAW_TEXT_H
#define PH_MIME_RAW_TEXT_H

#include "mime/structure.h"

/* Tests whether TEXT has bytes that are not UTF-8, or the escape character of ISO-2022-JP. */
bool ph_raw_text_is_in(struct ph_bytes text);

/* Tests whether FIELDS are those of a multipart, whose charset only its structure shows. */
bool ph_raw_text_needs_structure(struct ph_bytes fields, struct ph_arena *arena);

/* Returns FIELDS with their raw text in UTF-8. ROOT is the structure of their message; with NULL, only the Content-Type among
 * FIELDS counts. */
struct ph_bytes ph_raw_text_fields(struct ph_bytes fields, const struct ph_part *root,
                                   struct ph_arena *arena);

/* Returns VALUE, a parameter or field of PART, with its raw text in UTF-8. */
struct ph_bytes ph_raw_text_value(struct ph_bytes value, const struct ph_part *part, struct ph_arena *arena);

#endif
