/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mail that the server writes itself: warnings of quotas, answers for who is away. A thread of its own sends it, one letter after the
 * other, so the delivery that gave the reason does not wait; what finds the queue full is dropped.
 */
#ifndef PH_DELIVERY_LETTER_H
#define PH_DELIVERY_LETTER_H

#include "base/jobs.h"
#include "delivery/delivery-private.h"

/* Stopping sends what waits, for some seconds at most; the rest is not sent. */
int ph_letters_start(struct ph_deliveries *deliveries, struct ph_error *err) PH_MUST_USE;
void ph_letters_stop(struct ph_deliveries *deliveries);
/* For JOB, when it runs: it is to free itself and do nothing else. */
bool ph_letters_are_ending(const struct ph_deliveries *deliveries);
/* OWNER, a user or "@domain", takes turns with the others; empty means the site. IS_ANSWER: strangers can cause such a letter, so each
 * customer has a share of them. PH_EBUSY: there is no room. */
int ph_letters_submit(struct ph_deliveries *deliveries, struct ph_job *job, struct ph_id owner,
                      bool is_answer) PH_MUST_USE;

/* Ends *DELIVERY, which has its recipients, with TEXT, and waits for it. For the letters' own thread. */
int ph_letter_send(struct ph_delivery **delivery, struct ph_bytes text, struct ph_error *err) PH_MUST_USE;

#endif
