/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Direct delivery (RFC 5321 section 5.1): first the MX records, then all hosts and the MTA-STS policy in parallel. Each
 * completion writes only its own fields, and the last one selects the hosts.
 */
#include <stdlib.h>
#include <strings.h>

#include "base/mem.h"
#include "dns/rdata.h"
#include "outbound/route/direct-private.h"
#include "outbound/route/sts.h"

struct record {
    struct ph_rdata_mx mx;
    uint32_t lot; /* orders hosts of equal preference */
};

static void release(void *ctx)
{
    struct ph_direct *direct = ctx;
    if (atomic_fetch_sub(&direct->pending, 1) != 1) {
        return;
    }
    ph_direct_select(direct);
    for (unsigned i = 0; i < direct->exchanger_count; i++) {
        ph_exchanger_fini(&direct->exchangers[i]);
    }
    ph_arena_fini(&direct->arena);
    free(direct->exchangers);
    free(direct);
}

static void on_sts_policy(void *ctx, const struct ph_sts_policy *policy, const struct ph_error *failure)
{
    struct ph_direct *direct = ctx;
    direct->sts = *policy;
    direct->sts.text = ph_arena_bytes(&direct->arena, policy->text);
    if (failure != NULL) {
        direct->sts_failure = *failure;
    }
    release(direct);
}

static void resolve_hosts(struct ph_route_lookup *lookup, const struct ph_dns_answer *answer,
                          const struct record *records, unsigned count)
{
    struct ph_router *router = lookup->router;
    /* The policies `none` and `may` are the operator's way around a domain's broken DANE or MTA-STS. */
    const bool follows_domain = !lookup->is_literal && (!lookup->choice.has_policy ||
                                                        lookup->choice.policy_level >= PH_TLS_LEVEL_ENCRYPT);
    struct ph_direct *direct = ph_zalloc(sizeof *direct);
    direct->lookup = lookup;
    direct->port =
        lookup->choice.relay.endpoint.port != 0 ? lookup->choice.relay.endpoint.port : PH_SMTP_PORT;
    direct->is_implicit_mx = answer->status != PH_DNS_FOUND;
    direct->ttl_seconds = answer->ttl_seconds;
    (void)ph_domain_to_ascii(ph_bytes_str(answer->alias_target), direct->alias_target);
    ph_arena_init(&direct->arena, 0);
    direct->exchangers = ph_zalloc(count * sizeof *direct->exchangers);
    direct->exchanger_count = count;
    atomic_init(&direct->pending, count + 1);
    for (unsigned i = 0; i < count; i++) {
        struct ph_exchanger *exchanger = &direct->exchangers[i];
        memcpy(exchanger->name, records[i].mx.host, sizeof exchanger->name);
        exchanger->preference = records[i].mx.preference;
        /* Without MX records the host is the domain itself, and its address lookup decides (RFC 7672 section 2.2.2). */
        exchanger->wants_dane =
            follows_domain && router->options.uses_dane && (answer->is_secure || direct->is_implicit_mx);
        exchanger->port = direct->port;
        exchanger->resolver = router->resolver;
        exchanger->done = release;
        exchanger->ctx = direct;
        ph_exchanger_resolve(exchanger, router->options.ip_versions);
    }
    /* A policy of MTA-STS is about the hosts on port 25. */
    if (follows_domain && router->sts != NULL && direct->port == PH_SMTP_PORT) {
        ph_sts_find(router->sts, lookup->domain, on_sts_policy, direct);
    } else {
        release(direct);
    }
}

static void use_domain_as_host(struct ph_route_lookup *lookup, const struct ph_dns_answer *answer)
{
    struct record record = {0};
    memcpy(record.mx.host, lookup->domain, sizeof record.mx.host);
    resolve_hosts(lookup, answer, &record, 1);
}

static int compare_records(const void *left, const void *right)
{
    const struct record *a = left;
    const struct record *b = right;
    if (a->mx.preference != b->mx.preference) {
        return a->mx.preference < b->mx.preference ? -1 : 1;
    }
    return (a->lot > b->lot) - (a->lot < b->lot);
}

/* Sorts the records, drops repeated hosts, and returns how many to use. This server's own name is never cut off in favor of
 * a host of equal preference, because that would hide a loop. */
static unsigned order_records(struct record *records, unsigned count, const char *hostname)
{
    for (unsigned i = 0; i < count; i++) {
        ph_rand_fill(&ph_rand_system, &records[i].lot, sizeof records[i].lot);
        records[i].lot = strcasecmp(records[i].mx.host, hostname) == 0 ? 0 : records[i].lot | 1U;
    }
    qsort(records, count, sizeof *records, compare_records);
    unsigned kept = 0;
    for (unsigned i = 0; i < count && kept < PH_ROUTE_MX_MAX; i++) {
        unsigned earlier = 0;
        while (earlier < kept && strcmp(records[earlier].mx.host, records[i].mx.host) != 0) {
            earlier++;
        }
        if (earlier == kept) {
            memmove(&records[kept++], &records[i], sizeof *records);
        }
    }
    return kept;
}

static void use_records(struct ph_route_lookup *lookup, const struct ph_dns_answer *answer)
{
    struct record *records = ph_zalloc(answer->record_count * sizeof *records);
    unsigned count = 0;
    bool has_null_mx = false;
    for (unsigned i = 0; i < answer->record_count; i++) {
        if (ph_rdata_mx(answer->records[i], &records[count].mx)) {
            const bool is_null = records[count].mx.host[0] == '\0';
            has_null_mx |= is_null;
            count += is_null ? 0 : 1;
        }
    }
    if (count > 0) {
        resolve_hosts(lookup, answer, records,
                      order_records(records, count, lookup->router->options.hostname));
    } else if (has_null_mx) {
        ph_route_lookup_fail(lookup, "5.1.10", "the domain %s does not accept mail (null MX)",
                             lookup->domain);
    } else {
        ph_route_lookup_fail(lookup, "5.4.4", "the MX records of %s name no valid host", lookup->domain);
    }
    free(records);
}

static void on_mx(void *ctx, const struct ph_dns_answer *answer)
{
    struct ph_route_lookup *lookup = ctx;
    switch (answer->status) {
    case PH_DNS_FOUND: use_records(lookup, answer); break;
    case PH_DNS_NO_DATA: use_domain_as_host(lookup, answer); break;
    case PH_DNS_NO_DOMAIN:
        ph_route_lookup_fail(lookup, "5.1.2", "the domain %s does not exist (NXDOMAIN)", lookup->domain);
        break;
    case PH_DNS_BOGUS:
        ph_route_lookup_fail(lookup, "4.7.5", "DNSSEC validation of the MX records of %s failed: %s",
                             lookup->domain, answer->reason);
        break;
    case PH_DNS_FAILED:
        ph_route_lookup_fail(lookup, "4.4.3", "DNS lookup of the MX records of %s failed: %s", lookup->domain,
                             answer->reason);
        break;
    }
}

void ph_route_find_direct(struct ph_route_lookup *lookup)
{
    if (lookup->is_literal) {
        use_domain_as_host(lookup,
                           &(struct ph_dns_answer){.status = PH_DNS_NO_DATA, .ttl_seconds = UINT32_MAX});
        return;
    }
    ph_resolver_find(lookup->router->resolver, lookup->domain, PH_RR_MX, on_mx, lookup);
}
