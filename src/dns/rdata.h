/* SPDX-License-Identifier: Apache-2.0 */
/* Pure parsers for uncompressed RDATA. Each returns false for a malformed record. For A and AAAA, use ph_ip_from_bytes. */
#ifndef PH_DNS_RDATA_H
#define PH_DNS_RDATA_H

#include "base/buf.h"
#include "dns/endpoint.h"

/* Parses a PTR or CNAME record into a lowercase host name without the final dot. The root is the empty text. */
bool ph_rdata_name(struct ph_bytes rdata, char out[PH_HOST_NAME_MAX]);

struct ph_rdata_mx {
    unsigned preference;
    char host[PH_HOST_NAME_MAX]; /* empty for a null MX (RFC 7505) */
};
bool ph_rdata_mx(struct ph_bytes rdata, struct ph_rdata_mx *out_mx);

/* Replaces the content of OUT with the concatenated strings of a TXT record. Also returns false if they exceed its maximum. */
bool ph_rdata_txt(struct ph_bytes rdata, struct ph_buf *out);

struct ph_rdata_tlsa {
    uint8_t usage;
    uint8_t selector;
    uint8_t matching_type;
    struct ph_bytes data; /* points into the RDATA */
};
bool ph_rdata_tlsa(struct ph_bytes rdata, struct ph_rdata_tlsa *out_tlsa);

#endif
