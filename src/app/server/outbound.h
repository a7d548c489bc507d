/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of a server that send mail. They are opened and closed with its layers. When sending is off they do not
 * exist, and the functions do nothing. Threads: one at a time.
 */
#ifndef PH_APP_SERVER_OUTBOUND_H
#define PH_APP_SERVER_OUTBOUND_H

#include "app/storage/layers.h"
#include "jmap/account/submission_track.h"
#include "mailauth/dmarc_reports.h"
#include "outbound/route/table.h"
#include "outbound/runner.h"

struct ph_server_outbound {
    struct ph_route_table
        *routes; /* kept until ph_server_outbound_fini, so that reloaded routes outlast a profile change */
    bool allows_direct; /* the router has the DNSSEC and MTA-STS that the configuration asks for */
    struct ph_router *router;
    struct ph_smtp_clients *clients;
    struct ph_submission_store submissions;
    struct ph_runner *runner;
    struct ph_resolver *report_resolver;
    struct ph_dmarc_reports *dmarc_reports; /* NULL unless they are configured */
};

/* Call ph_server_outbound_close after a failure too. */
int ph_server_outbound_open(struct ph_server_outbound *outbound, struct ph_layers *layers,
                            struct ph_pool *pool, struct ph_error *err) PH_MUST_USE;
/* Call when the pool is certain to run, so that it closes every connection. */
void ph_server_outbound_start(struct ph_server_outbound *outbound);
/* Call before the pool ends its connections. */
void ph_server_outbound_stop(struct ph_server_outbound *outbound);
/* Call after the pool has ended its connections, and before the layers are closed. */
void ph_server_outbound_close(struct ph_server_outbound *outbound);
/* Call once, at the end. */
void ph_server_outbound_fini(struct ph_server_outbound *outbound);

/* A reload has two steps, so that a failure between them changes nothing. Both may run on any thread, also while the layers are
 * closed. The first reads the routes, the credentials and the TLS policies. *OUT_ROUTES is NULL if sending is off. */
int ph_server_outbound_prepare(const struct ph_server_outbound *outbound, const struct ph_config *config,
                               struct ph_route_table **out_routes, struct ph_error *err) PH_MUST_USE;
/* Takes ROUTES, and applies them to all later attempts. */
void ph_server_outbound_reload(struct ph_server_outbound *outbound, struct ph_route_table **routes);

#endif
