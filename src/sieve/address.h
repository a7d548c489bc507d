/* SPDX-License-Identifier: Apache-2.0 */
/* Strict parsers for the addresses and mailto URIs that a script sends mail to. */
#ifndef PH_SIEVE_ADDRESS_H
#define PH_SIEVE_ADDRESS_H

#include "base/arena.h"
#include "base/buf.h"

enum { PH_SIEVE_MAILTO_RECIPIENTS_MAX = 8, PH_SIEVE_MAILTO_BYTES_MAX = 64 * 1024 };

/* Parses `local@domain` or `Name <local@domain>` (RFC 5228 section 2.4.2.3). The result is the plain address, in ARENA. */
bool ph_sieve_address_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_bytes *out_address);

/* Appends the unquoted local part LOCAL, with quotes if it needs them. */
void ph_sieve_put_local_part(struct ph_buf *out, struct ph_bytes local);

enum ph_sieve_role { PH_SIEVE_TO, PH_SIEVE_CC, PH_SIEVE_BCC };

struct ph_sieve_mailto {
    struct {
        struct ph_bytes address;
        enum ph_sieve_role role;
    } recipients[PH_SIEVE_MAILTO_RECIPIENTS_MAX];
    size_t count;
    struct ph_bytes subject; /* a NULL ptr if absent */
    struct ph_bytes body;
    struct ph_bytes fields;
};

/* Parses URI (RFC 6068) into ARENA, without the fields that RFC 5436 forbids. Returns NULL, or the cause of the failure. */
const char *ph_sieve_mailto_parse(struct ph_bytes uri, struct ph_arena *arena,
                                  struct ph_sieve_mailto *out_mailto);

#endif
