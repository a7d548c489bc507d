/* SPDX-License-Identifier: Apache-2.0 */
/* The IPv4 and IPv6 addresses of a host, from two parallel lookups. Threads: as for dns/resolver.h. */
#ifndef PH_DNS_ADDRESSES_H
#define PH_DNS_ADDRESSES_H

#include "dns/endpoint.h"
#include "dns/resolver.h"

enum ph_ip_versions { PH_IP_ALL, PH_IP_V4, PH_IP_V6 };

static inline bool ph_ip_versions_have(enum ph_ip_versions versions, const struct ph_address *address)
{
    return versions == PH_IP_ALL || (versions == PH_IP_V4) == ph_address_is_ipv4(address);
}

enum { PH_HOST_ADDRESSES_MAX = 16 }; /* half of them for each IP version */

struct ph_host_addresses {
    /* FOUND if either lookup found an address; otherwise a failure if either failed. */
    enum ph_dns_status status;
    bool is_secure; /* every answer that arrived is secure */
    uint32_t ttl_seconds;
    char alias_target[PH_HOST_NAME_MAX];           /* empty if the name is not an alias */
    char reason[200];                              /* empty unless an address may be missing */
    struct ph_address list[PH_HOST_ADDRESSES_MAX]; /* IPv4 and IPv6 alternate; the ports are 0 */
    unsigned count;
};

/* ADDRESSES is valid during the call. */
typedef void ph_addresses_done(void *ctx, const struct ph_host_addresses *addresses);

struct ph_address_question {
    const char *name;
    enum ph_ip_versions versions;
    bool skips_validation;
};

/* DONE is called once, possibly before this returns. */
void ph_addresses_find(struct ph_resolver *resolver, const struct ph_address_question *question,
                       ph_addresses_done *done, void *ctx);

#endif
