/* SPDX-License-Identifier: Apache-2.0 */
/* What direct.c has learned about a domain, from which direct_select.c makes the route. */
#ifndef PH_OUTBOUND_ROUTE_DIRECT_PRIVATE_H
#define PH_OUTBOUND_ROUTE_DIRECT_PRIVATE_H

#include "outbound/route/exchanger.h"
#include "outbound/route/router-private.h"
#include "outbound/route/sts_policy.h"

struct ph_direct {
    struct ph_route_lookup *lookup;
    atomic_uint pending;
    char alias_target[PH_HOST_NAME_MAX]; /* of the domain; empty if it is not an alias */
    bool is_implicit_mx;
    uint16_t port;
    uint32_t ttl_seconds;
    struct ph_exchanger *exchangers; /* by preference */
    unsigned exchanger_count;

    struct ph_sts_policy sts;    /* mode PH_STS_NONE if there is none */
    struct ph_error sts_failure; /* set if it is unknown whether a policy applies */
    struct ph_arena arena;
};

/* Ends the lookup, with a route or with the reason why no host can be used. */
void ph_direct_select(struct ph_direct *direct);

#endif
