/* SPDX-License-Identifier: Apache-2.0 */
/* The next hop of a stored route, and its written forms. Threads: any. */
#ifndef PH_OUTBOUND_ROUTE_HOP_H
#define PH_OUTBOUND_ROUTE_HOP_H

#include "dns/endpoint.h"

enum {
    PH_HOP_PATH_MAX = 108,                   /* with the NUL, as in struct sockaddr_un */
    PH_HOP_TEXT_MAX = PH_HOST_NAME_MAX + 16, /* with the NUL */
};

enum ph_hop_kind {
    PH_HOP_DEFAULT, /* outbound.routes, then the MX records */
    PH_HOP_SMTP,
    PH_HOP_LMTP,
};

struct ph_hop {
    enum ph_hop_kind kind;
    struct ph_endpoint endpoint; /* with a port; empty for a unix socket */
    char path[PH_HOP_PATH_MAX];  /* of a unix socket, or empty */
};

/* Parses "smtp:HOST[:PORT]", "lmtp:HOST[:PORT]", "lmtp:unix:PATH" or "default", and Postfix's "smtp:[HOST]:PORT" and
 * "lmtp:inet:HOST:PORT". An IPv6 address is in brackets. The default ports are 25 and 24. Returns PH_OK or PH_EINVALID. */
int ph_hop_parse(struct ph_bytes text, struct ph_hop *out, struct ph_error *err) PH_MUST_USE;

/* PH_EINVALID if the sandbox of this process blocks the port. */
int ph_hop_check_port(const struct ph_hop *hop, struct ph_error *err) PH_MUST_USE;

/* Writes the stored form, which always has the port, and returns OUT. */
const char *ph_hop_format(const struct ph_hop *hop, char out[PH_HOP_TEXT_MAX]);

#endif
