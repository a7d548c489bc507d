/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A resolver that repeats another one's recent answers on the caller's thread. libunbound has a cache too, but reaching
 * it takes four thread switches, and the checks of one message make four or more lookups in a row.
 *
 * An answer is kept for its remaining TTL. Failures are not kept, and neither are large answers. Threads: any.
 */
#ifndef PH_DNS_ANSWER_CACHE_H
#define PH_DNS_ANSWER_CACHE_H

#include "base/clock.h"
#include "dns/resolver.h"

/* Takes over NEXT, which is stopped and freed with the result. CLOCK must outlive the result. */
struct ph_resolver *ph_answer_cache_new(struct ph_resolver *next, const struct ph_clock *clock);

#endif
