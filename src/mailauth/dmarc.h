/* SPDX-License-Identifier: Apache-2.0 */
/*
 * DMARC (RFC 9989): policy discovery by the DNS tree walk, and identifier alignment.
 *
 * Nothing blocks, and the resolver caches the lookups. The completion runs exactly once: on the resolver's thread, or
 * before the call returns. Stopping the resolver ends a check. A DNS failure never gives `fail`.
 */
#ifndef PH_MAILAUTH_DMARC_H
#define PH_MAILAUTH_DMARC_H

#include "base/clock.h"
#include "dns/resolver.h"

enum ph_dmarc_result {
    PH_DMARC_NONE, /* the domain has no usable policy */
    PH_DMARC_PASS,
    PH_DMARC_FAIL,
    PH_DMARC_TEMPERROR,
    PH_DMARC_PERMERROR, /* the author domain is malformed */
};

enum ph_dmarc_policy { PH_DMARC_POLICY_NONE, PH_DMARC_POLICY_QUARANTINE, PH_DMARC_POLICY_REJECT };
enum ph_dmarc_psd { PH_DMARC_PSD_UNKNOWN, PH_DMARC_PSD_YES, PH_DMARC_PSD_NO };

enum { PH_DMARC_RUA_MAX = 8, PH_DMARC_TIMEOUT_MS = 20 * 1000 };

/* A policy record, with the defaults filled in. */
struct ph_dmarc_record {
    bool has_policy; /* false: p, sp or np is invalid and there is no rua, so DMARC does not apply */
    enum ph_dmarc_policy p, sp, np;
    enum ph_dmarc_psd psd;
    bool is_dkim_strict;
    bool is_spf_strict;
    bool is_testing;                   /* t=y */
    unsigned percent;                  /* pct of RFC 7489; 100 if it is absent or the record has a t tag */
    const char *failure_options;       /* fo */
    const char *rua[PH_DMARC_RUA_MAX]; /* URIs of any scheme, without a size limit; not percent-decoded */
    unsigned rua_count;
};

/* A domain for which SPF or DKIM gave `pass` or `temperror`. Leave out all other results. */
struct ph_dmarc_identifier {
    const char *domain;
    bool is_temperror; /* if it is aligned and nothing else passes, the result is `temperror` */
};

/* Copied by ph_dmarc_check, except the clock, which must outlive the check. Domains may be UTF-8, in any case. */
struct ph_dmarc_request {
    const char *author_domain;      /* of the From field */
    struct ph_dmarc_identifier spf; /* of MAIL FROM, or of HELO for a null sender; a NULL domain: none */
    const struct ph_dmarc_identifier *dkim;
    size_t dkim_count;
    const struct ph_clock *clock; /* NULL: the system clock */
    const struct ph_rand *rand;   /* for pct; NULL: the system's source */
    uint32_t timeout_ms;          /* no lookup starts after this time; 0: PH_DMARC_TIMEOUT_MS */
};

/* All texts are printable ASCII, and none is NULL. */
struct ph_dmarc_outcome {
    enum ph_dmarc_result result;
    const char *author_domain;            /* in lowercase A-labels; empty if it is malformed */
    const char *policy_domain;            /* where the record is published; empty without a record */
    const struct ph_dmarc_record *record; /* never NULL for `pass` and `fail` */
    enum ph_dmarc_policy policy;          /* p, sp or np, whichever applies */
    /* What the domain requests for this message: NONE unless the result is `fail`; one level below `policy` if
     * is_policy_lowered is set. */
    enum ph_dmarc_policy disposition;
    bool is_policy_lowered; /* by t=y or pct */
    bool is_spf_aligned;    /* passed and aligned */
    bool is_dkim_aligned;
    const char *reason; /* the cause of `none` or an error; otherwise empty */
};

/* OUTCOME is valid during the call, which must not block. */
typedef void ph_dmarc_done(void *ctx, const struct ph_dmarc_outcome *outcome);

void ph_dmarc_check(struct ph_resolver *resolver, const struct ph_dmarc_request *request, ph_dmarc_done *done,
                    void *ctx);

/* ORGANIZATION is NULL after a DNS failure or for a malformed domain. It is valid during the call. */
typedef void ph_dmarc_organization_done(void *ctx, const char *organization);
/* Finds the Organizational Domain of DOMAIN (section 4.10.2). */
void ph_dmarc_find_organization(struct ph_resolver *resolver, const char *domain,
                                ph_dmarc_organization_done *done, void *ctx);

/* Parses the text of a TXT record; the texts of OUT_RECORD are allocated in ARENA. Returns false unless it starts with v=DMARC1. */
bool ph_dmarc_record_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_dmarc_record *out_record);

/* Return the keywords for Authentication-Results and reports, such as "pass" and "quarantine". */
const char *ph_dmarc_result_name(enum ph_dmarc_result result);
const char *ph_dmarc_policy_name(enum ph_dmarc_policy policy);

#endif
