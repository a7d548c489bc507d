/* SPDX-License-Identifier: Apache-2.0 */
/* Writes header fields whose text comes from a script. */
#ifndef PH_SIEVE_FIELD_H
#define PH_SIEVE_FIELD_H

#include "base/buf.h"

/* Appends "NAME: VALUE" and CRLF, folded, and encoded (RFC 2047) if necessary. Line ends in VALUE become spaces. */
void ph_sieve_put_field(struct ph_buf *out, struct ph_bytes name, struct ph_bytes value);

#endif
