/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Destinations of outgoing connections: their written forms, and whether an address is on the public internet.
 * All functions are pure.
 */
#ifndef PH_DNS_ENDPOINT_H
#define PH_DNS_ENDPOINT_H

#include "net/address.h"

enum { PH_HOST_NAME_MAX = 254 }; /* with the NUL */

struct ph_endpoint {
    char host[PH_HOST_NAME_MAX]; /* lowercase, without brackets or a final dot */
    uint16_t port;               /* 0: not given */
    bool is_ip;
    struct ph_address address; /* if is_ip; its port is 0 */
};

/* Parses HOST, HOST:PORT, [HOST] or [HOST]:PORT. HOST is a name or an IP address, and PORT is a number, smtp, smtps,
 * submission or submissions. An IPv6 address needs brackets only before a port. */
bool ph_endpoint_parse(struct ph_bytes text, struct ph_endpoint *out_endpoint);

/* Parses "192.0.2.1" or "2001:db8::1". */
bool ph_ip_parse(struct ph_bytes text, struct ph_address *out_address);
/* Converts 4 or 16 bytes in network order. Returns false for any other length. */
bool ph_ip_from_bytes(struct ph_bytes bytes, struct ph_address *out_address);

/* Reports whether TEXT is a host name without a final dot. Underscores are accepted, because real hosts have them. */
bool ph_host_name_is_valid(struct ph_bytes text);

enum ph_address_scope {
    PH_SCOPE_PUBLIC,
    PH_SCOPE_DOCUMENTATION, /* RFC 5737 and RFC 3849 */
    PH_SCOPE_SPECIAL,       /* loopback, private, link-local, multicast and the rest of RFC 6890 */
};
enum ph_address_scope ph_address_scope(const struct ph_address *address);

#endif
