/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An address in a user's script means the holder (delivery/expand/holders.h) that it had when the script was stored. The references
 * that are stored with the script (mailbox/user/scripts.h) have one field on each line:
 *
 *     the Unix time of storing, in microseconds
 *     for each address of a redirect, a notification or another user's mailbox: its canonical form, and the id of its holder
 *
 * They are empty if no address had changed hands. For an address that the script computes, and in James's tables, the time decides.
 * Results are in ARENA. Threads: any. Blocking: the store.
 */
#ifndef PH_DELIVERY_FILING_SCRIPT_IDS_H
#define PH_DELIVERY_FILING_SCRIPT_IDS_H

#include "delivery/delivery.h"
#include "sieve/script.h"

/* Return the references for a script that is about to be stored. */
struct ph_bytes ph_script_ids(struct ph_deliveries *deliveries, const struct ph_sieve_script *script,
                              struct ph_arena *arena);
struct ph_bytes ph_script_ids_of_source(struct ph_deliveries *deliveries, struct ph_bytes source,
                                        struct ph_arena *arena);

/* For a script that was stored at another time. */
struct ph_script_binding {
    uint64_t stored_us;
    char mailbox_separator;
    /* ADDRESS is canonical. An id that is not set has the text of ADDRESS. */
    struct ph_id (*holder_of)(const struct ph_script_binding *binding, struct ph_bytes address,
                              struct ph_arena *arena);
    const void *ctx;
};
/* SCRIPT is NULL if it does not compile. */
struct ph_bytes ph_script_ids_for(const struct ph_script_binding *binding,
                                  const struct ph_sieve_script *script, struct ph_arena *arena);

/* Returns the id that REFERENCES have for the canonical ADDRESS, if any. Never blocks. */
struct ph_id ph_script_ids_find(struct ph_bytes references, struct ph_bytes address);

#endif
