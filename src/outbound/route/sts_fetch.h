/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Downloads MTA-STS policy files (RFC 8461 section 3.3). One thread runs all transfers, so a stalled host delays no other.
 *
 * Threads: any may start a download.
 */
#ifndef PH_OUTBOUND_ROUTE_STS_FETCH_H
#define PH_OUTBOUND_ROUTE_STS_FETCH_H

#include "dns/addresses.h"

struct ph_sts_fetcher;

/* FAILURE is NULL on success. Both texts are valid during the call, which must not block. */
typedef void ph_sts_fetched(void *ctx, struct ph_bytes body, const char *failure);

/* CA_FILE is borrowed; empty selects the system's CAs. */
int ph_sts_fetcher_new(const char *ca_file, struct ph_sts_fetcher **out_fetcher,
                       struct ph_error *err) PH_MUST_USE;
/* Fails all downloads before it returns. Later ones fail immediately. */
void ph_sts_fetcher_stop(struct ph_sts_fetcher *fetcher);
void ph_sts_fetcher_free(struct ph_sts_fetcher **fetcher);

/* Downloads the policy from HOST, connecting only to ADDRESSES. DONE is called once, possibly before this returns. */
void ph_sts_fetch(struct ph_sts_fetcher *fetcher, const char *host, const struct ph_host_addresses *addresses,
                  ph_sts_fetched *done, void *ctx);

#endif
