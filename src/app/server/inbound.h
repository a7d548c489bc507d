/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of a server that authenticate senders. They are opened and closed with its layers. If no check is configured they
 * do not exist, and the functions do nothing. Threads: one at a time.
 */
#ifndef PH_APP_SERVER_INBOUND_H
#define PH_APP_SERVER_INBOUND_H

#include "app/config/config.h"
#include "smtp/sender_auth/filter.h"

struct ph_server_inbound {
    struct ph_sender_auth auth;          /* owns the resolver and the verifier */
    const struct ph_smtp_filter *filter; /* NULL: no check is configured */
    struct ph_network *trusted_networks;
};

/* Leaves the blocklists to ph_live_apply. Call ph_server_inbound_close after a failure too. */
int ph_server_inbound_open(struct ph_server_inbound *inbound, const struct ph_config *config,
                           const struct ph_log *log, struct ph_error *err) PH_MUST_USE;
/* Ends pending lookups, so that no session stays parked. Call it before the pool ends its connections. */
void ph_server_inbound_stop(struct ph_server_inbound *inbound);
/* Call after the pool has ended its connections. */
void ph_server_inbound_close(struct ph_server_inbound *inbound);

#endif
