/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The protocol versions, cipher suites and curves that an operator prescribes, for listeners or for a route. A profile is a plain
 * value, and a zeroed one has OpenSSL's defaults with TLS 1.2 and 1.3. Threads: any.
 */
#ifndef PH_NET_TLS_PROFILE_H
#define PH_NET_TLS_PROFILE_H

#include <stdbool.h>
#include <stdint.h>

#include <openssl/types.h>

#include "base/error.h"

enum { PH_TLS_SUITES_MAX = 48, PH_TLS_CURVES_MAX = 16, PH_TLS_CURVE_NAME_MAX = 32 };

struct ph_tls_profile {
    bool lacks_tls12;
    bool lacks_tls13;
    bool lacks_client_cbc; /* CBC suites are offered only to other mail servers */
    uint8_t suite_count;   /* 0: the default, here and for the curves */
    uint8_t curve_count;
    uint16_t suites[PH_TLS_SUITES_MAX]; /* IANA's numbers, the preferred first */
    char curves[PH_TLS_CURVES_MAX][PH_TLS_CURVE_NAME_MAX];
};

struct ph_tls_wishes {
    const char *prefix; /* of the keys' names in errors, such as "tls." */
    bool lacks_tls12;
    bool lacks_tls13;
    bool lacks_client_cbc;
    char *const *suites; /* by IANA's or OpenSSL's names, in any case */
    unsigned suite_count;
    char *const *curves;
    unsigned curve_count;
};

/* A version for which no suite is listed is turned off. PH_EINVALID: a name is unknown, or nothing is left to negotiate. */
int ph_tls_profile_init(struct ph_tls_profile *profile, const struct ph_tls_wishes *wishes,
                        struct ph_error *err) PH_MUST_USE;
/* Sets everything but `lacks_client_cbc`. Returns false if OpenSSL refuses. */
bool ph_tls_profile_apply(const struct ph_tls_profile *profile, SSL_CTX *context);

#endif
