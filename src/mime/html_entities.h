/* SPDX-License-Identifier: Apache-2.0 */
/* The named character references of HTML. The build writes the table with mime/generate-entities. */
#ifndef PH_MIME_HTML_ENTITIES_H
#define PH_MIME_HTML_ENTITIES_H

#include <stddef.h>
#include <stdint.h>

/* A record is a name without '&' but with its ';' if it needs one, a NUL, its text in UTF-8, and a NUL. */
extern const uint8_t ph_html_entity_records[];
/* The start of each record, in the byte order of the names. */
extern const uint16_t ph_html_entity_offsets[];
extern const size_t ph_html_entity_count;

#endif
