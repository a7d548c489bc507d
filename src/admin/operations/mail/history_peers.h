/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks the servers in history.servers for events, once or several times in one operation. A server that fails is recorded and not
 * asked again. Nor is this server, once it has recognized its own answer. Blocking: see admin/health/peers.h.
 */
#ifndef PH_ADMIN_OPERATIONS_HISTORY_PEERS_H
#define PH_ADMIN_OPERATIONS_HISTORY_PEERS_H

#include "admin/operations/mail/history_read.h"

struct ph_history_peers {
    const struct ph_admin *admin;
    json_t *urls;       /* of the servers that are still asked */
    json_t *unanswered; /* objects with "server" and "reason" */
};

/* With the argument "here", or without history.servers, no server is asked. */
void ph_history_peers_init(struct ph_history_peers *peers, const struct ph_operation *op);
void ph_history_peers_fini(struct ph_history_peers *peers);

/* Gets the array at PATH from each server, and passes its events to TAKE with the member "server". If TAKE returns anything but
 * PH_OK, the rest of that server's answer is dropped. */
void ph_history_peers_ask(struct ph_history_peers *peers, const char *path, ph_history_take *take, void *ctx);

#endif
