/* SPDX-License-Identifier: Apache-2.0 */
#include "milter/peer_name.h"

#include <stdio.h>

#include "dns/rdata.h"

static void take_addresses(void *ctx, const struct ph_dns_answer *answer)
{
    struct ph_peer_name *lookup = ctx;
    for (unsigned i = 0; answer->status == PH_DNS_FOUND && i < answer->record_count; i++) {
        struct ph_address address;
        if (ph_ip_from_bytes(answer->records[i], &address) &&
            memcmp(address.ip, lookup->address.ip, sizeof address.ip) == 0) {
            lookup->is_verified = true;
        }
    }
    lookup->done(lookup->ctx);
}

static void take_name(void *ctx, const struct ph_dns_answer *answer)
{
    struct ph_peer_name *lookup = ctx;
    if (answer->status != PH_DNS_FOUND || answer->record_count == 0 ||
        !ph_rdata_name(answer->records[0], lookup->name) || lookup->name[0] == '\0') {
        lookup->name[0] = '\0';
        lookup->done(lookup->ctx);
        return;
    }
    ph_resolver_find(lookup->resolver, lookup->name,
                     ph_address_is_ipv4(&lookup->address) ? PH_RR_A : PH_RR_AAAA, take_addresses, lookup);
}

void ph_peer_name_find(struct ph_peer_name *lookup)
{
    lookup->is_verified = ph_address_is_here(&lookup->address);
    snprintf(lookup->name, sizeof lookup->name, "%s", lookup->is_verified ? "localhost" : "");
    if (lookup->is_verified || lookup->resolver == NULL) {
        lookup->done(lookup->ctx);
        return;
    }
    const uint8_t *ip = lookup->address.ip;
    struct ph_buf name = PH_BUF(PH_HOST_NAME_MAX);
    if (ph_address_is_ipv4(&lookup->address)) {
        ph_buf_printf(&name, "%d.%d.%d.%d.in-addr.arpa", ip[15], ip[14], ip[13], ip[12]);
    } else {
        for (size_t i = sizeof lookup->address.ip; i-- > 0;) {
            ph_buf_printf(&name, "%x.%x.", ip[i] & 0xFU, (unsigned)ip[i] >> 4);
        }
        ph_buf_str(&name, "ip6.arpa");
    }
    ph_resolver_find(lookup->resolver, ph_buf_cstr(&name), PH_RR_PTR, take_name, lookup);
    ph_buf_fini(&name);
}
