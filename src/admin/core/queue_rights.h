/* SPDX-License-Identifier: Apache-2.0 */
/* Which queued mail the caller with GRANT may see. Threads: any. Blocking: the store, for a limited grant. */
#ifndef PH_ADMIN_CORE_QUEUE_RIGHTS_H
#define PH_ADMIN_CORE_QUEUE_RIGHTS_H

#include "admin/core/rights.h"
#include "queue/queue.h"

/* Reports whether the caller may see MESSAGE: one of its users or domains owns it, or no account does and one of its addresses is a
 * recipient. */
bool ph_op_queue_is_visible(const struct ph_grant *grant, struct ph_accounts *accounts,
                            const struct ph_queue_message *message);
/* Reports whether the caller may see the recipient INDEX, if MESSAGE is visible. */
bool ph_op_queue_shows_recipient(const struct ph_grant *grant, struct ph_accounts *accounts,
                                 const struct ph_queue_message *message, unsigned index);
/* Counts those recipients. */
unsigned ph_op_queue_count_own_recipients(const struct ph_grant *grant, struct ph_accounts *accounts,
                                          const struct ph_queue_message *message);
/* Reports whether a domain of the caller owns MESSAGE, such as the copy for a group's outside members. */
bool ph_op_queue_is_of_own_domain(const struct ph_grant *grant, struct ph_accounts *accounts,
                                  const struct ph_queue_message *message);

#endif
