/* SPDX-License-Identifier: Apache-2.0 */
/* The recipients of a DMARC aggregate report, and the verification of external destinations (RFC 9990). */
#ifndef PH_MAILAUTH_REPORT_DESTINATION_H
#define PH_MAILAUTH_REPORT_DESTINATION_H

#include "mailauth/dmarc.h"

struct ph_report_address {
    const char *address; /* printable ASCII, safe in a header field */
    const char *host;    /* its domain, in lowercase A-labels */
};

/* Parses a mailto: URI with one address. Pure; accepts any bytes. */
bool ph_report_address_parse(struct ph_bytes uri, struct ph_arena *arena,
                             struct ph_report_address *out_address);

struct ph_report_recipients {
    const char *addresses[PH_DMARC_RUA_MAX];
    unsigned count;
};

/* Finds the addresses for URI, an item of the rua tag of POLICY_DOMAIN. Blocks on DNS.
 * PH_EINVALID: no usable mailto: URI. PH_EDENIED: the destination has not agreed. PH_EUNAVAILABLE: a lookup failed. */
int ph_report_recipients_find(struct ph_resolver *resolver, const char *policy_domain, struct ph_bytes uri,
                              struct ph_arena *arena, struct ph_report_recipients *out_recipients,
                              struct ph_error *err) PH_MUST_USE;

#endif
