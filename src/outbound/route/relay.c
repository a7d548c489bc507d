/* SPDX-License-Identifier: Apache-2.0 */
/* The route to a configured relay. A relay that cannot be found is a fault of this site, so mail is deferred, never bounced. */
#include "outbound/route/router-private.h"

static void on_addresses(void *ctx, const struct ph_host_addresses *addresses)
{
    struct ph_route_lookup *lookup = ctx;
    const struct ph_relay *relay = lookup->relay;
    const char *name = relay->endpoint.host;
    if (addresses->count == 0) {
        ph_route_lookup_fail(lookup, "4.4.3", "cannot find the address of the relay %s: %s", name,
                             addresses->reason[0] != '\0' ? addresses->reason
                                                          : "it is not in the DNS or in /etc/hosts");
        return;
    }
    /* A recipient's policy can raise the level of the connection to the relay, but not lower it. */
    enum ph_tls_level level = relay->tls_level;
    if (lookup->policy != NULL && lookup->policy->level >= PH_TLS_LEVEL_ENCRYPT &&
        lookup->policy->level > level) {
        level = lookup->policy->level;
    }
    const bool has_login = relay->credentials.user[0] != '\0';
    struct ph_route_host hosts[PH_HOST_ADDRESSES_MAX];
    for (unsigned i = 0; i < addresses->count; i++) {
        hosts[i] = (struct ph_route_host){
            .name = name,
            .address = addresses->list[i],
            .tls_level = level,
            .is_implicit_tls = relay->is_implicit_tls,
            .tls_names = &name,
            .tls_name_count = 1,
            .user = has_login ? relay->credentials.user : NULL,
            .password = has_login ? relay->credentials.password : NULL,
        };
        hosts[i].address.port = relay->endpoint.port;
    }
    ph_route_lookup_succeed(lookup, ph_route_new(lookup->router, hosts, addresses->count, true),
                            addresses->ttl_seconds);
}

void ph_route_find_relay(struct ph_route_lookup *lookup)
{
    const struct ph_endpoint *endpoint = &lookup->relay->endpoint;
    if (endpoint->is_ip) {
        on_addresses(lookup, &(struct ph_host_addresses){
                                 .list = {endpoint->address}, .count = 1, .ttl_seconds = UINT32_MAX});
        return;
    }
    ph_system_names_find(lookup->router->system_names, endpoint->host, lookup->router->options.ip_versions,
                         on_addresses, lookup);
}
