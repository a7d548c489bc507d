/* SPDX-License-Identifier: Apache-2.0 */
/* The addresses of this machine for its A and AAAA records. zone.c has the other records. */
#include <ifaddrs.h>
#include <netinet/in.h>

#include "app/setup/init.h"

/* Addresses that the world may reach; those behind a translator are not known here. */
static bool is_public(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET) {
        uint32_t ip = ntohl(((const struct sockaddr_in *)(const void *)address)->sin_addr.s_addr);
        return ip >> 24 != 127 && ip >> 24 != 10 && ip >> 20 != 0xAC1 && ip >> 16 != 0xC0A8 &&
               ip >> 16 != 0xA9FE && ip >> 22 != 0x191; /* 100.64/10 */
    }
    const struct in6_addr *ip = &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr;
    return (ip->s6_addr[0] & 0xE0) == 0x20; /* 2000::/3 */
}

void ph_init_public_addresses(void (*each)(void *ctx, const char *type, const char *address), void *ctx)
{
    struct ifaddrs *list = NULL;
    if (getifaddrs(&list) != 0) {
        return;
    }
    for (const struct ifaddrs *one = list; one != NULL; one = one->ifa_next) {
        int family = one->ifa_addr == NULL ? AF_UNSPEC : one->ifa_addr->sa_family;
        if ((family != AF_INET && family != AF_INET6) || !is_public(one->ifa_addr)) {
            continue;
        }
        char text[INET6_ADDRSTRLEN];
        const void *ip =
            family == AF_INET
                ? (const void *)&((const struct sockaddr_in *)(const void *)one->ifa_addr)->sin_addr
                : (const void *)&((const struct sockaddr_in6 *)(const void *)one->ifa_addr)->sin6_addr;
        if (inet_ntop(family, ip, text, sizeof text) != NULL) {
            each(ctx, family == AF_INET ? "A" : "AAAA", text);
        }
    }
    freeifaddrs(list);
}
