/* SPDX-License-Identifier: Apache-2.0 */
/* SPF macros (RFC 7208, section 7). The functions are pure and accept any bytes. */
#ifndef PH_MAILAUTH_SPF_MACRO_H
#define PH_MAILAUTH_SPF_MACRO_H

#include "base/buf.h"
#include "net/address.h"

enum ph_spf_macro_context {
    PH_SPF_MACRO_DOMAIN,      /* domain-spec */
    PH_SPF_MACRO_MODIFIER,    /* macro-string: the value of an unknown modifier */
    PH_SPF_MACRO_EXPLANATION, /* explain-string */
};

struct ph_spf_macro_values {
    struct ph_address client;  /* i, c, v */
    const char *sender;        /* s */
    const char *local_part;    /* l */
    const char *sender_domain; /* o */
    const char *domain;        /* d */
    const char *client_name;   /* p */
    const char *helo;          /* h */
    const char *receiver;      /* r */
    uint64_t now_seconds;      /* t */
};

bool ph_spf_macro_is_valid(struct ph_bytes text, enum ph_spf_macro_context context);
/* Reports whether the valid TEXT uses %{p}, which needs DNS lookups. */
bool ph_spf_macro_needs_client_name(struct ph_bytes text);
/* Appends the expansion of the valid TEXT. Stops when OUT overflows. */
void ph_spf_macro_expand(struct ph_bytes text, const struct ph_spf_macro_values *values, struct ph_buf *out);

#endif
