/* SPDX-License-Identifier: Apache-2.0 */
/* Where the site's own mail goes, such as that for the postmaster and for root. Threads: any. Blocking: the store. */
#ifndef PH_DELIVERY_EXPAND_POSTMASTER_H
#define PH_DELIVERY_EXPAND_POSTMASTER_H

#include "delivery/delivery.h"

/* Finds the site's own domain: the nearest local one that the host name is in, or that of smtp.postmaster, or else the only domain,
 * unless that is isolated. Any other may be a customer's. PH_ENOTFOUND: there is none. */
int ph_site_domain(const struct ph_deliveries *deliveries, struct ph_arena *arena,
                   struct ph_bytes *out_domain, struct ph_error *err) PH_MUST_USE;

#endif
