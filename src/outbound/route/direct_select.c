/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the resolved MX hosts of a domain into a route: drops loops and refused hosts, sets TLS levels, and orders the addresses. */
#include <stdio.h>
#include <strings.h>

#include "outbound/route/direct-private.h"

enum { ADDRESSES_PER_HOST_MAX = 8, TLS_NAMES_MAX = 4 };

struct candidate {
    struct ph_route_host host; /* without an address */
    const char *tls_names[TLS_NAMES_MAX];
    struct ph_address addresses[PH_HOST_ADDRESSES_MAX];
    unsigned address_count;
    unsigned used_count;
};

/* Why no host can be used. The first reason is kept, except that a temporary one replaces a permanent one. */
struct refusal {
    const char *status;
    char text[PH_QUEUE_REPLY_MAX];
};

PH_PRINTF(3, 4) static void refuse(struct refusal *refusal, const char *status, const char *fmt, ...)
{
    if (refusal->status != NULL && !(refusal->status[0] == '5' && status[0] == '4')) {
        return;
    }
    refusal->status = status;
    va_list arguments;
    va_start(arguments, fmt);
    vsnprintf(refusal->text, sizeof refusal->text, fmt, arguments);
    va_end(arguments);
}

static bool is_this_server(const struct ph_router_options *options, const struct ph_exchanger *exchanger)
{
    for (unsigned i = 0; i < exchanger->addresses.count; i++) {
        if (ph_router_is_own_address(options, &exchanger->addresses.list[i], exchanger->port)) {
            return true;
        }
    }
    return strcasecmp(exchanger->name, options->hostname) == 0 ||
           strcasecmp(exchanger->addresses.alias_target, options->hostname) == 0;
}

/* RFC 5321 section 5.1: only hosts that are preferred to this server may be used. */
static unsigned count_before_loop(const struct ph_direct *direct)
{
    unsigned count = 0;
    while (count < direct->exchanger_count &&
           !is_this_server(&direct->lookup->router->options, &direct->exchangers[count])) {
        count++;
    }
    if (count < direct->exchanger_count) {
        const unsigned own_preference = direct->exchangers[count].preference;
        while (count > 0 && direct->exchangers[count - 1].preference == own_preference) {
            count--;
        }
    }
    return count;
}

static bool take_addresses(const struct ph_direct *direct, const struct ph_exchanger *exchanger,
                           struct candidate *candidate, struct refusal *refusal)
{
    const struct ph_router_options *options = &direct->lookup->router->options;
    const struct ph_host_addresses *found = &exchanger->addresses;
    for (unsigned i = 0; i < found->count; i++) {
        if (ph_router_allows(options, &found->list[i])) {
            candidate->addresses[candidate->address_count] = found->list[i];
            candidate->addresses[candidate->address_count++].port = direct->port;
        }
    }
    if (candidate->address_count > 0) {
        return true;
    }
    if (found->status == PH_DNS_BOGUS) {
        refuse(refusal, "4.7.5", "DNSSEC validation of the address of %s failed: %s", exchanger->name,
               found->reason);
    } else if (found->reason[0] != '\0') {
        refuse(refusal, "4.4.3", "DNS lookup of the address of %s failed: %s", exchanger->name,
               found->reason);
    } else if (found->count > 0 && ph_ip_versions_have(options->ip_versions, &found->list[0])) {
        char ip[PH_ADDRESS_TEXT_MAX];
        ph_address_format_ip(&found->list[0], ip);
        refuse(
            refusal, "5.4.4",
            "the mail server %s has the loopback, private or reserved address %s, which is not in outbound.allowed_networks",
            exchanger->name, ip);
    } else {
        static const char *const versions[] = {[PH_IP_ALL] = "IP", [PH_IP_V4] = "IPv4", [PH_IP_V6] = "IPv6"};
        refuse(refusal, "5.4.4",
               direct->is_implicit_mx ? "%s has no MX record and no %s address"
                                      : "the MX host %s has no %s address",
               exchanger->name, versions[options->ip_versions]);
    }
    return false;
}

static void add_tls_name(struct candidate *candidate, const char *name)
{
    for (unsigned i = 0; i < candidate->host.tls_name_count; i++) {
        if (strcmp(candidate->tls_names[i], name) == 0) {
            return;
        }
    }
    if (name[0] != '\0') {
        candidate->tls_names[candidate->host.tls_name_count++] = name;
    }
}

/* RFC 7672 section 3.2.2. DANE-EE ignores names; leaving the domain out lets domains with the same MX share connections. */
static void use_dane(const struct ph_direct *direct, const struct ph_exchanger *exchanger,
                     struct candidate *candidate)
{
    candidate->host.tls_level = PH_TLS_LEVEL_DANE;
    candidate->host.tlsa = exchanger->tlsa;
    candidate->host.tlsa_count = exchanger->tlsa_count;
    add_tls_name(candidate, exchanger->tlsa_base);
    if (exchanger->has_trust_anchor) {
        add_tls_name(candidate, direct->lookup->domain);
        add_tls_name(candidate, direct->alias_target);
    }
}

static bool apply_sts(const struct ph_direct *direct, struct candidate *candidate, struct refusal *refusal)
{
    const char *domain = direct->lookup->domain;
    const char *name = candidate->host.name;
    if (direct->sts_failure.code != PH_OK) {
        refuse(refusal, "4.3.0", "cannot determine the MTA-STS policy of %s: %s", domain,
               direct->sts_failure.text);
        return false;
    }
    const bool is_listed = direct->sts.mode == PH_STS_NONE || ph_sts_policy_lists(&direct->sts, name);
    if (direct->sts.mode != PH_STS_ENFORCE) {
        if (!is_listed) {
            ph_log_event(
                direct->lookup->router->options.log, PH_LOG_INFO, "mta-sts-testing",
                "the MTA-STS policy of %s does not list the MX host %s; it is used because the mode is testing",
                domain, name);
        }
        return true;
    }
    if (!is_listed) {
        refuse(refusal, "4.7.5", "the MTA-STS policy of %s does not list the MX host %s", domain, name);
    }
    candidate->host.tls_level = PH_TLS_LEVEL_VERIFY;
    return is_listed;
}

/* DANE takes precedence over MTA-STS (RFC 8461 section 2). */
static bool choose_security(const struct ph_direct *direct, const struct ph_exchanger *exchanger,
                            struct candidate *candidate, struct refusal *refusal)
{
    const struct ph_route_choice *choice = &direct->lookup->choice;
    /* A recipient's policy can raise the level of a route with a port, but not lower it. */
    const bool has_own_level =
        choice->relay.endpoint.port != 0 &&
        (choice->policy_level < PH_TLS_LEVEL_ENCRYPT || choice->policy_level < choice->relay.tls_level);
    candidate->host =
        (struct ph_route_host){.name = exchanger->name,
                               .preference = exchanger->preference,
                               .tls_level = has_own_level ? choice->relay.tls_level : choice->policy_level,
                               .is_implicit_tls = choice->relay.is_implicit_tls,
                               .tls_names = candidate->tls_names};
    if (exchanger->dane == PH_DANE_FAILED) {
        refuse(refusal, "4.7.5", "DNS lookup of the TLSA records (DANE) of %s failed: %s", exchanger->name,
               exchanger->dane_failure);
        return false;
    }
    if (exchanger->dane == PH_DANE_USABLE) {
        use_dane(direct, exchanger, candidate);
        return true;
    }
    if (exchanger->dane == PH_DANE_UNUSABLE && candidate->host.tls_level < PH_TLS_LEVEL_ENCRYPT) {
        candidate->host.tls_level = PH_TLS_LEVEL_ENCRYPT;
    }
    add_tls_name(candidate, exchanger->name);
    return apply_sts(direct, candidate, refusal);
}

/* Takes addresses in rounds, so that every host is in the route before any has a third address. */
static void share_out(struct candidate *candidates, unsigned count)
{
    unsigned total = 0;
    for (unsigned round = 0; round < ADDRESSES_PER_HOST_MAX; round++) {
        for (unsigned i = 0; i < count && total < PH_ROUTE_HOSTS_MAX; i++) {
            if (round < candidates[i].address_count) {
                candidates[i].used_count++;
                total++;
            }
        }
    }
}

/* Appends the addresses of equivalent hosts. Each round takes two from every host, which are usually IPv4 and IPv6. */
static unsigned append_group(const struct candidate *group, unsigned count, struct ph_route_host *hosts,
                             unsigned total)
{
    for (unsigned start = 0; start < ADDRESSES_PER_HOST_MAX; start += 2) {
        for (unsigned i = 0; i < count; i++) {
            for (unsigned j = start; j < start + 2 && j < group[i].used_count; j++) {
                hosts[total] = group[i].host;
                hosts[total++].address = group[i].addresses[j];
            }
        }
    }
    return total;
}

static struct ph_route *make_route(const struct ph_route_lookup *lookup, struct candidate *candidates,
                                   unsigned count)
{
    struct ph_route_host hosts[PH_ROUTE_HOSTS_MAX];
    unsigned total = 0;
    share_out(candidates, count);
    for (unsigned first = 0, end = 0; first < count; first = end) {
        while (end < count && candidates[end].host.preference == candidates[first].host.preference) {
            end++;
        }
        total = append_group(candidates + first, end - first, hosts, total);
    }
    return ph_route_new(lookup, hosts, total);
}

void ph_direct_select(struct ph_direct *direct)
{
    struct ph_route_lookup *lookup = direct->lookup;
    const unsigned usable = count_before_loop(direct);
    if (usable == 0) {
        ph_route_lookup_fail(lookup, "5.4.6",
                             "mail for %s loops back to this server, which does not host that domain",
                             lookup->domain);
        return;
    }
    struct candidate candidates[PH_ROUTE_MX_MAX];
    struct refusal refusal = {0};
    unsigned count = 0;
    uint32_t ttl_seconds = direct->ttl_seconds;
    for (unsigned i = 0; i < usable; i++) {
        const struct ph_exchanger *exchanger = &direct->exchangers[i];
        candidates[count] = (struct candidate){0};
        if (take_addresses(direct, exchanger, &candidates[count], &refusal) &&
            choose_security(direct, exchanger, &candidates[count], &refusal)) {
            /* A host whose lookups time out must not make every message wait, so it does not shorten the lifetime. */
            const bool is_complete = exchanger->addresses.reason[0] == '\0';
            ttl_seconds =
                is_complete && exchanger->ttl_seconds < ttl_seconds ? exchanger->ttl_seconds : ttl_seconds;
            count++;
        }
    }
    if (count > 0) {
        ph_route_lookup_succeed(lookup, make_route(lookup, candidates, count), ttl_seconds);
    } else {
        ph_route_lookup_fail(lookup, refusal.status, "%s", refusal.text);
    }
}
