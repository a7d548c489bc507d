/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends a digest of problems (admin/problems/mail.h), with the origin PH_ENTRY_PROBLEM. It may use the disk reserve.
 * TO is an address, or the bare `postmaster`. Threads: any. Blocking: the store.
 */
#ifndef PH_DELIVERY_PROBLEM_DIGEST_H
#define PH_DELIVERY_PROBLEM_DIGEST_H

#include "base/bytes.h"
#include "base/error.h"

struct ph_deliveries;

/* Checks that TO would be accepted as the recipient. */
int ph_problem_digest_check(struct ph_deliveries *deliveries, const char *to,
                            struct ph_error *err) PH_MUST_USE;
/* Returns PH_OK when the message is stored or queued, or the recipient's filter has rejected it. SUBJECT and TEXT are UTF-8. */
int ph_problem_digest_send(struct ph_deliveries *deliveries, const char *to, const char *subject,
                           struct ph_bytes text, struct ph_error *err) PH_MUST_USE;

#endif
