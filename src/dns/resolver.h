/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asynchronous, cached DNS lookups with DNSSEC validation.
 *
 * Threads: any may start a lookup. Completions run on the resolver's thread. They must not block, but may start lookups.
 */
#ifndef PH_DNS_RESOLVER_H
#define PH_DNS_RESOLVER_H

#include "base/arena.h"
#include "base/log.h"

enum ph_rr_type {
    PH_RR_A = 1,
    PH_RR_CNAME = 5,
    PH_RR_PTR = 12,
    PH_RR_MX = 15,
    PH_RR_TXT = 16,
    PH_RR_AAAA = 28,
    PH_RR_SRV = 33,
    PH_RR_DNSKEY = 48,
    PH_RR_TLSA = 52,
};

enum ph_dns_status {
    PH_DNS_FOUND,
    PH_DNS_NO_DATA,   /* the name exists, but has no record of this type */
    PH_DNS_NO_DOMAIN, /* NXDOMAIN */
    PH_DNS_BOGUS,     /* DNSSEC validation failed */
    PH_DNS_FAILED,    /* a timeout, SERVFAIL or another temporary failure */
};

enum { PH_DNS_ANSWER_RECORDS_MAX = 128 };

struct ph_dns_answer {
    enum ph_dns_status status;
    bool is_secure; /* DNSSEC proves the records, or their absence */
    bool
        is_unproven; /* NO_DATA without a SOA record, as from dnsmasq, but also from a server without recursion */
    uint32_t ttl_seconds;     /* the remaining lifetime */
    const char *alias_target; /* where the name's CNAME chain ends, with a final dot; NULL if it has none */
    const char *reason;       /* for BOGUS and FAILED; otherwise empty */
    const struct ph_bytes *records; /* uncompressed RDATA, for dns/rdata.h */
    unsigned record_count;
};

/* Reports whether the lookup gave no usable answer, so that it is unknown whether the records exist. */
static inline bool ph_dns_is_failure(const struct ph_dns_answer *answer)
{
    return answer->status == PH_DNS_BOGUS || answer->status == PH_DNS_FAILED;
}

/* ANSWER is valid during the call. */
typedef void ph_dns_done(void *ctx, const struct ph_dns_answer *answer);

struct ph_dns_question {
    const char *name;
    enum ph_rr_type type;
    bool skips_validation; /* for names from the configuration, which the public DNS may not know */
};

/* The interface that libunbound and the test double implement. */
struct ph_resolver {
    void (*ask)(struct ph_resolver *resolver, const struct ph_dns_question *question, ph_dns_done *done,
                void *ctx);
    void (*stop)(struct ph_resolver *resolver);
    void (*destroy)(struct ph_resolver *resolver);
};

enum ph_dnssec {
    PH_DNSSEC_AUTO, /* validate if the trust anchor can be validated; otherwise warn, and answer as insecure */
    PH_DNSSEC_REQUIRE, /* always validate */
    PH_DNSSEC_OFF,
};

/* Borrowed during ph_resolver_new, except the log, which must outlive the resolver. */
struct ph_resolver_options {
    const char *const *servers; /* IP addresses with optional ports; none: those of /etc/resolv.conf */
    unsigned server_count;
    enum ph_dnssec dnssec;
    const char *trust_anchor_file;
    const char *const *insecure_domains;
    unsigned insecure_domain_count;
    const struct ph_log *log;
    bool is_temporary; /* it serves one check, and so raises no problem that only it could clear */
};

/* Starts its own thread. No query is sent before the first lookup. */
int ph_resolver_new(const struct ph_resolver_options *options, struct ph_resolver **out_resolver,
                    struct ph_error *err) PH_MUST_USE;
/* Completes all lookups as PH_DNS_FAILED before it returns. Later lookups fail immediately. */
void ph_resolver_stop(struct ph_resolver *resolver);
/* Stops the resolver, if necessary, and frees it. */
void ph_resolver_free(struct ph_resolver **resolver);

/* Looks up NAME, following CNAMEs. DONE is called once, possibly before this returns. */
void ph_resolver_find(struct ph_resolver *resolver, const char *name, enum ph_rr_type type, ph_dns_done *done,
                      void *ctx);
/* Like ph_resolver_find, but blocks. The answer is allocated in ARENA. Never call it from a completion. */
void ph_resolver_wait(struct ph_resolver *resolver, const char *name, enum ph_rr_type type,
                      struct ph_arena *arena, struct ph_dns_answer *out_answer);

/* Copies ANSWER, with everything that it points to, into ARENA. */
struct ph_dns_answer ph_dns_answer_copy(const struct ph_dns_answer *answer, struct ph_arena *arena);

#endif
