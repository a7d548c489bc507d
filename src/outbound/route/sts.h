/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the MTA-STS policy (RFC 8461) that applies to a domain: from the store, or by fetching it.
 *
 * Threads: any. Nothing blocks except ph_sts_free.
 */
#ifndef PH_OUTBOUND_ROUTE_STS_H
#define PH_OUTBOUND_ROUTE_STS_H

#include "outbound/route/router.h"
#include "outbound/route/sts_policy.h"

struct ph_sts;

/* POLICY has mode PH_STS_NONE if there is none. FAILURE is NULL unless the store could not tell whether there is one. Both
 * are valid during the call, which must not block. */
typedef void ph_sts_done(void *ctx, const struct ph_sts_policy *policy, const struct ph_error *failure);

/* OPTIONS and RESOLVER are borrowed. */
int ph_sts_new(const struct ph_router_options *options, struct ph_resolver *resolver, struct ph_sts **out_sts,
               struct ph_error *err) PH_MUST_USE;
/* Completes all searches. The resolver must be stopped first. */
void ph_sts_free(struct ph_sts **sts);

/* DOMAIN is in lowercase A-labels. DONE is called once, possibly before this returns. */
void ph_sts_find(struct ph_sts *sts, const char *domain, ph_sts_done *done, void *ctx);

#endif
