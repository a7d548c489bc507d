/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two spellings of an international domain (RFC 5891): U-labels such as müller.example, and A-labels such as xn--mller-kva.example.
 * Results are in the arena, or are the input. ERR may be NULL; the only error is PH_EINVALID. Threads: any.
 */
#ifndef PH_BASE_TEXT_IDNA_H
#define PH_BASE_TEXT_IDNA_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/error.h"

bool ph_idna_has_a_label(struct ph_bytes domain);
bool ph_idna_eq(struct ph_bytes a, struct ph_bytes b);
/* Returns an ASCII DOMAIN unchanged. Neither function checks for a valid host name. */
int ph_idna_to_ascii(struct ph_bytes domain, struct ph_arena *arena, struct ph_bytes *out_domain,
                     struct ph_error *err) PH_MUST_USE;
int ph_idna_to_unicode(struct ph_bytes domain, struct ph_arena *arena, struct ph_bytes *out_domain,
                       struct ph_error *err) PH_MUST_USE;

/* Returns ADDRESS as the server writes it: with A-labels, if that makes all of it ASCII, so that it needs no SMTPUTF8.
 * A changed address is followed by NUL. */
struct ph_bytes ph_idna_address(struct ph_bytes address, struct ph_arena *arena);
void ph_idna_put_address(struct ph_buf *out, struct ph_bytes address);

#endif
