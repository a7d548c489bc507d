/* SPDX-License-Identifier: Apache-2.0 */
/* Creation of a router. outbound/route.h describes its use. */
#ifndef PH_OUTBOUND_ROUTE_ROUTER_H
#define PH_OUTBOUND_ROUTE_ROUTER_H

#include "dns/addresses.h"
#include "outbound/route.h"
#include "outbound/route/credentials.h"
#include "outbound/route/domain.h"

struct ph_db;

struct ph_relay {
    struct ph_endpoint endpoint; /* with a port */
    enum ph_tls_level tls_level;
    bool is_implicit_tls;
    struct ph_credentials credentials; /* an empty user: no AUTH */
};

struct ph_route_rule {
    struct ph_domain_pattern sender;
    struct ph_domain_pattern recipient;
    bool has_relay; /* otherwise mail goes to the recipient's MX */
    struct ph_relay relay;
};

struct ph_tls_policy {
    struct ph_domain_pattern domain;
    enum ph_tls_level level; /* not PH_TLS_LEVEL_DANE */
};

/* The arrays are copied. The texts and objects are borrowed until the router is freed. */
struct ph_router_options {
    const struct ph_route_rule
        *rules; /* the first match is used; with none, mail goes to the recipient's MX */
    unsigned rule_count;
    const struct ph_tls_policy *policies;
    unsigned policy_count;
    const struct ph_network
        *allowed_networks; /* special networks in which MX and policy hosts are accepted */
    unsigned allowed_network_count;
    const struct ph_address *listeners; /* where this server accepts SMTP, for loop detection */
    unsigned listener_count;
    const char *hostname;
    const char *hosts_path;
    const char *ca_file; /* for MTA-STS; empty for the system's CAs */
    enum ph_ip_versions ip_versions;
    bool uses_dane;
    bool uses_mta_sts;
    struct ph_db *db; /* for MTA-STS policies */
    const struct ph_clock *clock;
    const struct ph_log *log;
};

/* Takes ownership of RESOLVER, also on failure. */
int ph_router_new(const struct ph_router_options *options, struct ph_resolver *resolver,
                  struct ph_router **out_router, struct ph_error *err) PH_MUST_USE;

#endif
