/* SPDX-License-Identifier: Apache-2.0 */
/* Domain names and texts for SPF, DMARC and DNS blocklists. The functions are pure, and their results are allocated in ARENA. */
#ifndef PH_MAILAUTH_NAMES_H
#define PH_MAILAUTH_NAMES_H

#include "base/arena.h"
#include "base/buf.h"
#include "net/address.h"

enum { PH_DOMAIN_LEN_MAX = 253, PH_TXT_LEN_MAX = 65535 };

/* Converts a mail domain to lowercase A-labels without a final dot. Returns NULL unless it is a host name. */
const char *ph_domain_normalize(struct ph_bytes domain, struct ph_arena *arena);
/* Reports whether NAME is PARENT or one of its subdomains. Both are in lowercase. */
bool ph_domain_is_within(const char *name, const char *parent);

/* Converts dot-separated labels of any bytes to a lowercase name in zone file syntax. Returns NULL if there are fewer than
 * two labels, if one is empty, or if a label or the name is too long. */
const char *ph_domain_to_query(struct ph_bytes name, struct ph_arena *arena);
/* Does the same for an uncompressed name in wire format, which may have one label. Returns NULL for the root. */
const char *ph_domain_from_wire(struct ph_bytes wire, struct ph_arena *arena);

/* Appends the bytes of an IPv4 address or the lowercase nibbles of an IPv6 address, in reverse order, each followed by a dot. */
void ph_domain_put_reversed_ip(const struct ph_address *address, struct ph_buf *out);

/* Copies at most MAX bytes of TEXT, replacing all but printable ASCII with question marks. */
const char *ph_printable_copy(struct ph_bytes text, size_t max, struct ph_arena *arena);

#endif
