/* SPDX-License-Identifier: Apache-2.0 */
#include "outbound/route/exchanger.h"

#include <stdio.h>

#include "dns/rdata.h"

enum { USAGE_DANE_TA = 2, USAGE_DANE_EE = 3, MATCH_FULL = 0, MATCH_SHA256 = 1, MATCH_SHA512 = 2 };

/* RFC 7672 section 3.1.3: the PKIX usages are unusable for SMTP. */
static bool is_usable(const struct ph_rdata_tlsa *tlsa)
{
    return (tlsa->usage == USAGE_DANE_TA || tlsa->usage == USAGE_DANE_EE) && tlsa->selector <= 1 &&
           (tlsa->matching_type == MATCH_FULL ||
            (tlsa->matching_type == MATCH_SHA256 && tlsa->data.len == 32) ||
            (tlsa->matching_type == MATCH_SHA512 && tlsa->data.len == 64));
}

static void take_records(struct ph_exchanger *exchanger, const struct ph_dns_answer *answer)
{
    for (unsigned i = 0; i < answer->record_count && exchanger->tlsa_count < PH_TLSA_RECORDS_MAX; i++) {
        struct ph_rdata_tlsa tlsa;
        if (ph_rdata_tlsa(answer->records[i], &tlsa) && is_usable(&tlsa)) {
            exchanger->tlsa[exchanger->tlsa_count++] = ph_arena_bytes(&exchanger->arena, answer->records[i]);
            exchanger->has_trust_anchor |= tlsa.usage == USAGE_DANE_TA;
        }
    }
    exchanger->dane = exchanger->tlsa_count > 0 ? PH_DANE_USABLE : PH_DANE_UNUSABLE;
}

static void fail(struct ph_exchanger *exchanger, const struct ph_dns_answer *answer)
{
    exchanger->dane = PH_DANE_FAILED;
    exchanger->dane_failure = ph_arena_strdup(&exchanger->arena, ph_bytes_str(answer->reason));
    exchanger->ttl_seconds = 0;
    exchanger->done(exchanger->ctx);
}

static void on_tlsa(void *ctx, const struct ph_dns_answer *answer);

static void ask_tlsa(struct ph_exchanger *exchanger, const char *base)
{
    char name[sizeof "_65535._tcp." + PH_HOST_NAME_MAX];
    exchanger->tlsa_base = base;
    if (snprintf(name, sizeof name, "_%u._tcp.%s", exchanger->port, base) >= PH_HOST_NAME_MAX) {
        on_tlsa(exchanger, &(struct ph_dns_answer){.status = PH_DNS_NO_DOMAIN, .reason = ""});
        return;
    }
    ph_resolver_find(exchanger->resolver, name, PH_RR_TLSA, on_tlsa, exchanger);
}

static void on_tlsa(void *ctx, const struct ph_dns_answer *answer)
{
    struct ph_exchanger *exchanger = ctx;
    if (ph_dns_is_failure(answer)) {
        fail(exchanger, answer);
        return;
    }
    if (answer->ttl_seconds < exchanger->ttl_seconds) {
        exchanger->ttl_seconds = answer->ttl_seconds;
    }
    if (answer->status == PH_DNS_FOUND && answer->is_secure) {
        take_records(exchanger, answer);
    } else if (exchanger->tlsa_base != exchanger->name) {
        ask_tlsa(exchanger, exchanger->name);
        return;
    }
    exchanger->done(exchanger->ctx);
}

/* A secure alias for an insecure name can still have TLSA records of its own. */
static void on_cname(void *ctx, const struct ph_dns_answer *answer)
{
    struct ph_exchanger *exchanger = ctx;
    if (ph_dns_is_failure(answer)) {
        fail(exchanger, answer);
    } else if (answer->is_secure) {
        ask_tlsa(exchanger, exchanger->name);
    } else {
        exchanger->done(exchanger->ctx);
    }
}

static void on_addresses(void *ctx, const struct ph_host_addresses *addresses)
{
    struct ph_exchanger *exchanger = ctx;
    exchanger->addresses = *addresses;
    exchanger->ttl_seconds = addresses->ttl_seconds;
    const bool is_alias = addresses->alias_target[0] != '\0';
    const bool needs_tlsa = exchanger->wants_dane && addresses->count > 0;
    if (needs_tlsa && addresses->is_secure) {
        ask_tlsa(exchanger, is_alias ? exchanger->addresses.alias_target : exchanger->name);
    } else if (needs_tlsa && is_alias) {
        ph_resolver_find(exchanger->resolver, exchanger->name, PH_RR_CNAME, on_cname, exchanger);
    } else {
        exchanger->done(exchanger->ctx);
    }
}

void ph_exchanger_resolve(struct ph_exchanger *exchanger, enum ph_ip_versions versions)
{
    ph_arena_init(&exchanger->arena, 512);
    struct ph_host_addresses literal = {.status = PH_DNS_FOUND, .count = 1, .ttl_seconds = UINT32_MAX};
    /* Besides address literals, this accepts the common mistake of an IP address in an MX record, as Postfix does. */
    if (ph_ip_parse(ph_bytes_str(exchanger->name), &literal.list[0])) {
        on_addresses(exchanger, &literal);
        return;
    }
    ph_addresses_find(exchanger->resolver, &(struct ph_address_question){exchanger->name, versions, false},
                      on_addresses, exchanger);
}

void ph_exchanger_fini(struct ph_exchanger *exchanger)
{
    ph_arena_fini(&exchanger->arena);
}
