/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The total quota of a domain, or of all domains of a customer (account/domain_settings.h). The functions of mailbox/user/quota.h apply it together with the user's own.
 * Threads: any. Blocking: the store.
 */
#ifndef PH_MAILBOX_QUOTA_TOTAL_H
#define PH_MAILBOX_QUOTA_TOTAL_H

#include "mailbox/user/quota.h"

/* Gets the limits of USER's domain and, if it has any, its usage as this server knows it. `sources` is not set. */
int ph_quota_get_total(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_quota *out_quota,
                       struct ph_error *err) PH_MUST_USE;

#endif
