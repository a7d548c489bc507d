/* SPDX-License-Identifier: Apache-2.0 */
/* The parser for SPF records (RFC 7208, sections 4.5, 4.6 and 12). It is pure, accepts any bytes and takes linear time. */
#ifndef PH_MAILAUTH_SPF_TERMS_H
#define PH_MAILAUTH_SPF_TERMS_H

#include "mailauth/spf.h"

enum { PH_SPF_DNS_TERMS_MAX = 10 };

enum ph_spf_mechanism {
    PH_SPF_ALL,
    PH_SPF_IP4,
    PH_SPF_IP6,
    /* The rest count toward PH_SPF_DNS_TERMS_MAX. */
    PH_SPF_INCLUDE,
    PH_SPF_A,
    PH_SPF_MX,
    PH_SPF_PTR,
    PH_SPF_EXISTS,
};

/* A domain-spec. The evaluation stores the expansion here. */
struct ph_spf_target {
    struct ph_bytes spec; /* empty: absent */
    bool is_expanded;
    const char *name;  /* without a final dot */
    const char *query; /* the name in zone file syntax; NULL if it is malformed */
};

struct ph_spf_directive {
    struct ph_bytes text;
    enum ph_spf_result result; /* of the qualifier */
    enum ph_spf_mechanism mechanism;
    struct ph_spf_target target;
    struct ph_address network; /* for ip4 and ip6 */
    uint8_t ip4_bits;
    uint8_t ip6_bits;
};

struct ph_spf_terms {
    struct ph_spf_directive *directives; /* without those that the limit on DNS terms makes unreachable */
    size_t count;
    struct ph_spf_target redirect;
    struct ph_spf_target explanation;
    struct ph_bytes bad_term; /* the first invalid term or repeated modifier; empty if the record is valid */
};

/* Reports whether TEXT starts with the version "v=spf1". */
bool ph_spf_is_record(struct ph_bytes text);
/* Parses a record. OUT_TERMS points into TEXT and ARENA. */
void ph_spf_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_spf_terms *out_terms);

#endif
