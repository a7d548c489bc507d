/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the events of a set of ids from the message histories of all servers. */
#ifndef PH_ADMIN_OPERATIONS_HISTORY_COLLECT_H
#define PH_ADMIN_OPERATIONS_HISTORY_COLLECT_H

#include "admin/operations/mail/history_peers.h"

enum { PH_HISTORY_EVENTS_MAX = 20000 };

/* Appends to the array EVENTS each event whose key (ph_history_key) is in IDS, so disjoint sets give disjoint events. Stops when
 * the array has more than PH_HISTORY_EVENTS_MAX. PEERS may be NULL. */
int ph_history_collect(struct ph_operation *op, struct ph_history_peers *peers, json_t *ids,
                       json_t *events) PH_MUST_USE;

#endif
