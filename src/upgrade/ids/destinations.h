/* SPDX-License-Identifier: Apache-2.0 */
/* The holders (delivery/expand/holders.h) of the addresses in queued mail and scripts. Threads: one. Blocking: the store. */
#ifndef PH_UPGRADE_IDS_DESTINATIONS_H
#define PH_UPGRADE_IDS_DESTINATIONS_H

#include "upgrade/ids/ids.h"

/* Finds the holder that ADDRESS had at the Unix time AT_US. It is not set if it can be omitted. */
int ph_upgrade_destination_at(const struct ph_upgrade_ids *ids, struct ph_bytes address, uint64_t at_us,
                              struct ph_arena *arena, struct ph_id *out_holder,
                              struct ph_error *err) PH_MUST_USE;

#endif
