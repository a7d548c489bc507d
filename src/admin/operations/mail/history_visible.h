/* SPDX-License-Identifier: Apache-2.0 */
/* The events of the message history that a caller with limited domains may see. */
#ifndef PH_ADMIN_OPERATIONS_HISTORY_VISIBLE_H
#define PH_ADMIN_OPERATIONS_HISTORY_VISIBLE_H

#include "admin/operations/mail/history_read.h"

/* Reports whether EVENT is about a user of GRANT's domains, or has no user and is about a recipient there. What an earlier
 * customer of the domain sent or received is not visible. */
bool ph_history_is_visible(const struct ph_grant *grant, struct ph_accounts *accounts, const json_t *event);
/* Reduces the array EVENTS to those, and to what became of the mail that they put into the queue. */
void ph_history_keep_visible(const struct ph_grant *grant, struct ph_accounts *accounts, json_t *events);
/* Returns a copy of the visible EVENT without the ids of accounts, and without the device of a sender in another domain than GRANT's. */
json_t *ph_history_shown(const struct ph_grant *grant, struct ph_accounts *accounts, const json_t *event);

#endif
