/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a user's events lead to. Two kinds of later events belong in a user's history although they do not show it:
 *
 * - Events on a stored copy have the id of that copy, but not the trace id that the operator asked for.
 * - The outcome of a forward does not name the user if the queued message also has other users' recipients.
 *
 * Each link records the server of the event that it came from; "" is this one.
 */
#ifndef PH_ADMIN_OPERATIONS_HISTORY_LINKS_H
#define PH_ADMIN_OPERATIONS_HISTORY_LINKS_H

#include "admin/operations/mail/history_read.h"

struct ph_history_links {
    struct ph_bytes trace; /* whose copies are followed; empty: none */
    json_t *copies;        /* id of a copy: server */
    json_t *queued;        /* queue id: {recipient without a final outcome: server} */
};

void ph_history_links_init(struct ph_history_links *links, struct ph_bytes trace);
void ph_history_links_fini(struct ph_history_links *links);

/* Updates the links with an event of the user's history. Pass events in order of time; a second pass does no harm. */
void ph_history_links_add(struct ph_history_links *links, const json_t *event);

/* Each returns the server of the link that leads to EVENT, or NULL. */
const char *ph_history_links_find_copy(const struct ph_history_links *links, const json_t *event);
const char *ph_history_links_find_queued(const struct ph_history_links *links, const json_t *event);

/* Returns a new set of the keys (ph_history_key) that linked events can have. EVENTS is the array of those that were added. */
json_t *ph_history_links_ids(const struct ph_history_links *links, const json_t *events);

#endif
