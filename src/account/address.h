/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names in their canonical form: one spelling for each address and each domain. ph_address_canonical and
 * ph_address_split are declared in account/accounts.h, for everybody; this is what accounts need besides.
 *
 * The canonical form is a fixed point: canonical(canonical(x)) is canonical(x). Threads: any.
 */
#ifndef PH_AUTH_ADDRESS_H
#define PH_AUTH_ADDRESS_H

#include "base/arena.h"
#include "base/error.h"

enum { PH_ADDRESS_LOCAL_MAX = 64, PH_ADDRESS_DOMAIN_MAX = 255 };
enum { PH_ADDRESS_MAX = PH_ADDRESS_LOCAL_MAX + 1 + PH_ADDRESS_DOMAIN_MAX };
/* The limit in an envelope, where local parts are often longer. Such an address still fits on a header line. */
enum { PH_ENVELOPE_ADDRESS_MAX = 900 };

/* Like ph_address_canonical, but also accepts addresses that no account can have: a long local part, or an underscore in an
 * ASCII domain. */
int ph_address_canonical_in_envelope(struct ph_bytes address, struct ph_arena *arena,
                                     struct ph_bytes *out_address, struct ph_error *err) PH_MUST_USE;

/* A domain name (no address literal, no trailing dot): lower case, U-labels. PH_EINVALID with the rule it breaks. */
int ph_domain_canonical(struct ph_bytes domain, struct ph_arena *arena, struct ph_bytes *out_domain,
                        struct ph_error *err) PH_MUST_USE;

/* Returns the canonical form of a user's local part, or PH_EINVALID with the rule it breaks. */
int ph_local_part_canonical(struct ph_bytes local, struct ph_arena *arena, struct ph_bytes *out_local,
                            struct ph_error *err) PH_MUST_USE;
struct ph_bytes ph_address_join(struct ph_bytes local, struct ph_bytes domain, struct ph_arena *arena);

/* Removes the quotes and backslashes of a quoted string. Returns false if QUOTED is none. */
bool ph_local_part_unquote(struct ph_bytes quoted, struct ph_arena *arena, struct ph_bytes *out_content);
/* Returns CONTENT as a local part, quoted if that is necessary. */
struct ph_bytes ph_local_part_quote(struct ph_bytes content, struct ph_arena *arena);
/* Checks the syntax of a local part, but not its length. */
bool ph_local_part_is_valid(struct ph_bytes local, struct ph_arena *arena);

#endif
