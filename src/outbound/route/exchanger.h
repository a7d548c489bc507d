/* SPDX-License-Identifier: Apache-2.0 */
/* One MX host: its addresses, and its TLSA records as RFC 7672 section 2.2 finds them. */
#ifndef PH_OUTBOUND_ROUTE_EXCHANGER_H
#define PH_OUTBOUND_ROUTE_EXCHANGER_H

#include "dns/addresses.h"

enum ph_dane_state {
    PH_DANE_ABSENT,
    PH_DANE_USABLE,
    PH_DANE_UNUSABLE, /* secure TLSA records exist, but none is usable: TLS is mandatory */
    PH_DANE_FAILED,   /* the lookup failed: the host must not be used */
};

enum { PH_TLSA_RECORDS_MAX = 32 };

struct ph_exchanger {
    /* Set by the caller; the rest starts as zeros. */
    char name[PH_HOST_NAME_MAX];
    unsigned preference;
    uint16_t port;
    bool wants_dane;
    struct ph_resolver *resolver;
    void (*done)(void *ctx);
    void *ctx;

    struct ph_host_addresses addresses;
    enum ph_dane_state dane;
    const char *tlsa_base; /* the name under which the TLSA records were looked up */
    struct ph_bytes tlsa[PH_TLSA_RECORDS_MAX];
    unsigned tlsa_count;
    bool has_trust_anchor; /* a DANE-TA record, so the names in the certificate matter */
    uint32_t ttl_seconds;
    const char *dane_failure;
    struct ph_arena arena;
};

/* Fills in EXCHANGER and calls its `done`, on any thread, possibly before this returns. */
void ph_exchanger_resolve(struct ph_exchanger *exchanger, enum ph_ip_versions versions);
void ph_exchanger_fini(struct ph_exchanger *exchanger);

#endif
