/* SPDX-License-Identifier: Apache-2.0 */
/*
 * SPF (RFC 7208): whether a client may use a domain in MAIL FROM or HELO.
 *
 * Nothing blocks, and the resolver caches the lookups. The completion runs exactly once: on the resolver's thread, or
 * before the call returns. A check cannot be cancelled; stopping the resolver ends it.
 */
#ifndef PH_MAILAUTH_SPF_H
#define PH_MAILAUTH_SPF_H

#include "base/clock.h"
#include "dns/resolver.h"
#include "net/address.h"

enum ph_spf_result {
    PH_SPF_NONE,
    PH_SPF_NEUTRAL,
    PH_SPF_PASS,
    PH_SPF_FAIL,
    PH_SPF_SOFTFAIL,
    PH_SPF_TEMPERROR,
    PH_SPF_PERMERROR,
};

enum {
    PH_SPF_TIMEOUT_MS = 20 * 1000, /* RFC 7208, section 4.6.4 */
    PH_SPF_EXPLANATION_MAX = 400,  /* bytes; a longer one is truncated, so that it fits an SMTP reply */
};

/* Copied by ph_spf_check, except the clock, which must outlive the check. */
struct ph_spf_request {
    struct ph_address client;
    const char *helo;
    const char
        *sender; /* without angle brackets. NULL or empty: check the HELO identity, as for a null sender */
    const char *receiver;         /* this server's host name, for %{r}; may be NULL */
    const struct ph_clock *clock; /* NULL: the system clock */
    uint32_t timeout_ms;          /* no lookup starts after this time; 0: PH_SPF_TIMEOUT_MS */
};

/* All texts are printable ASCII, and none is NULL. */
struct ph_spf_outcome {
    enum ph_spf_result result;
    bool is_helo;       /* the HELO identity was checked */
    const char *domain; /* the checked domain, in lowercase A-labels; empty if it is malformed */
    const char *reason; /* the matching mechanism, or the cause of `none` or an error; may quote the record */
    const char *explanation; /* for `fail`: the domain's own text (exp=), or empty */
    /* A lookup for `ptr` or %{p} failed, which RFC 7208 treats as no match, and the result is not `pass`. A later check
     * may pass, so this result must not cause a permanent rejection. */
    bool has_ignored_dns_failure;
};

/* OUTCOME is valid during the call, which must not block. */
typedef void ph_spf_done(void *ctx, const struct ph_spf_outcome *outcome);

void ph_spf_check(struct ph_resolver *resolver, const struct ph_spf_request *request, ph_spf_done *done,
                  void *ctx);

/* Returns the result's keyword for Authentication-Results, such as "softfail". */
const char *ph_spf_result_name(enum ph_spf_result result);

#endif
