/* SPDX-License-Identifier: Apache-2.0 */
/* Text in the header of a message that this server writes: folded, and encoded where it is not ASCII (RFC 5322, RFC 2047). Pure functions. */
#ifndef PH_DELIVERY_HEADER_TEXT_H
#define PH_DELIVERY_HEADER_TEXT_H

#include "base/buf.h"

enum { PH_HEADER_PLAIN_MAX = 200 }; /* octets without a blank, or blanks in a row */

/* What can stand in a field as it is: nothing that ends a line, or that would be a line of blanks alone, or one without an end. */
bool ph_header_text_is_plain(struct ph_bytes text);
/* Words of "=?UTF-8?B?...?=". */
void ph_header_put_encoded(struct ph_buf *out, struct ph_bytes text);
/* The value of an unstructured field, whichever of both it needs; COLUMN octets of its line are written already. */
void ph_header_put_text(struct ph_buf *out, struct ph_bytes text, size_t column);

#endif
