/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mail that leaves an isolated customer for another customer of the site. Every rule and limit for outside mail applies to it.
 *
 * If none of them objects, the mail is counted and delivered locally. Otherwise it is *stopped*: the address becomes an outside target,
 * which forwarding.c and owner.c withhold or hold like any other. A held copy is delivered locally when it is released.
 *
 * For the files of this layer. Errors are in the delivery's error.
 */
#ifndef PH_DELIVERY_OUTGOING_CROSSING_H
#define PH_DELIVERY_OUTGOING_CROSSING_H

#include "delivery/delivery-private.h"

/* The `is_stopped` of the delivery's struct ph_expansion_gate. */
bool ph_crossing_is_stopped(void *ctx, struct ph_bytes source, struct ph_bytes address);

/* Decides for all recipients. Call it before ph_forwarding_apply. */
int ph_crossings_apply(struct ph_delivery *delivery) PH_MUST_USE;
/* Decides for the mappings that a redirect of USER leads through. If any is stopped, the redirect must be resolved again. */
int ph_crossings_decide(struct ph_delivery *delivery, struct ph_id user, const struct ph_crossing *crossings,
                        bool *out_has_stopped) PH_MUST_USE;

/* Reports whether a user submitted the message, and another customer gets a copy. */
bool ph_crossings_leave_sender(const struct ph_delivery *delivery);

#endif
