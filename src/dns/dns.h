/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blocking DNS lookups with the records as text, for administrative commands. Delivery uses dns/resolver.h.
 *
 * Threads: one, for one struct. Blocking: some seconds where no resolver answers.
 */
#ifndef PH_APP_DNS_H
#define PH_APP_DNS_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/buf.h"

enum { PH_DNS_ANSWER_MAX = 65536, PH_DNS_RECORDS_MAX = 32, PH_DNS_TEXT_MAX = 1024 };
struct ph_dns;
struct ph_resolver;

struct ph_dns_records {
    int count;
    char list[PH_DNS_RECORDS_MAX][PH_DNS_TEXT_MAX];
};

enum ph_dns_type {
    PH_DNS_A = 1,
    PH_DNS_CNAME = 5,
    PH_DNS_PTR = 12,
    PH_DNS_MX = 15,
    PH_DNS_TXT = 16,
    PH_DNS_AAAA = 28,
    PH_DNS_SRV = 33,
    PH_DNS_TLSA = 52
};

/* Takes ownership of RESOLVER. With NULL, lookups use the C library's resolver. */
int ph_dns_open(struct ph_resolver *resolver, struct ph_dns **out_dns, struct ph_error *err) PH_MUST_USE;
void ph_dns_close(struct ph_dns **dns);
/* Once another thread sets *IS_CANCELED, a lookup with a resolver stops waiting within a second, as if it had timed out. */
void ph_dns_set_cancel(struct ph_dns *dns, const atomic_bool *is_canceled);

/* The records of TYPE in a resolver's answer. PH_EUNAVAILABLE: it makes no sense. A pure function. */
int ph_dns_read(const uint8_t *answer, size_t len, enum ph_dns_type type, struct ph_dns_records *out_records,
                struct ph_error *err) PH_MUST_USE;
/* Records of NAME: an address, a host's name (of MX without its preference), a text, hex digits, or "PORT TARGET" for SRV.
 * None where there is no such name or record. PH_EUNAVAILABLE: no resolver answers. PH_EBUSY: only this lookup failed.
 * PH_ECORRUPT: DNSSEC validation failed. */
int ph_dns_find(struct ph_dns *dns, const char *name, enum ph_dns_type type,
                struct ph_dns_records *out_records, struct ph_error *err) PH_MUST_USE;
/* The names of an address, as ph_dns_find gives addresses. */
int ph_dns_find_names(struct ph_dns *dns, const char *address, struct ph_dns_records *out_records,
                      struct ph_error *err) PH_MUST_USE;

/* Reports whether the authority section of RESPONSE has a record of TYPE. */
bool ph_dns_has_authority(struct ph_bytes response, int type);
/* Reports whether the authority section of RESPONSE has NSEC or NSEC3 records and signatures. It validates nothing. */
bool ph_dns_has_signed_denial(struct ph_bytes response);

/* Appends TEXT as the data of a TXT record in a zone file: quoted strings of at most 255 bytes. */
void ph_dns_quote_text(struct ph_bytes text, struct ph_buf *out);

#endif
