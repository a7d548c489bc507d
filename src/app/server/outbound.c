/* SPDX-License-Identifier: Apache-2.0 */
#include "app/server/outbound.h"

#include <sys/resource.h>

#include "app/config/router.h"
#include "app/server/sandbox.h"
#include "base/local.h"
#include "delivery/outgoing/sending.h"

/* Stalled destinations must leave file descriptors for incoming connections and the store. */
static unsigned connections_max(unsigned configured)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur / 2 < configured) {
        return (unsigned)(limit.rlim_cur / 2);
    }
    return configured;
}

static int open_clients(struct ph_server_outbound *outbound, const struct ph_layers *layers,
                        struct ph_pool *pool, struct ph_error *err)
{
    const struct ph_config_root *root = layers->config->root;
    const struct ph_config_outbound *config = &root->outbound;
    const struct ph_smtp_clients_options options = {
        .pool = pool,
        .queue = layers->queue,
        .signer = layers->signer,
        .spool_directory = layers->spool_directory,
        .hostname = root->hostname,
        .ca_file = config->ca_file,
        .timeouts = {.connect_ms = config->connect_seconds * 1000U,
                     .command_ms = config->command_seconds * 1000U,
                     .content_ms = config->content_seconds * 1000U,
                     .final_ms = config->final_reply_seconds * 1000U},
    };
    return ph_smtp_clients_new(&options, &outbound->clients, err);
}

static struct ph_runner_limits limits_of(const struct ph_config_outbound *config)
{
    const unsigned most = config->destination_connections;
    return (struct ph_runner_limits){
        .connections = connections_max(config->connections),
        .destination_initial = config->initial_connections < most ? config->initial_connections : most,
        .destination_connections = most,
        .recipients = config->transaction_recipients,
        .idle_seconds = config->idle_seconds,
        .reuse_seconds = config->reuse_seconds,
        .bounce_bytes = (size_t)config->bounce_bytes,
        .undeliverable_bytes = config->undeliverable_bytes,
    };
}

static int open_runner(struct ph_server_outbound *outbound, struct ph_layers *layers, struct ph_pool *pool,
                       struct ph_error *err)
{
    const struct ph_config_root *root = layers->config->root;
    const struct ph_config_outbound *config = &root->outbound;
    outbound->submissions = (struct ph_submission_store){layers->db, &layers->ids, layers->accounts};
    const struct ph_runner_options options = {
        .queue = layers->queue,
        .router = outbound->router,
        .clients = outbound->clients,
        .pool = pool,
        .deliveries = layers->deliveries,
        .accounts = layers->accounts,
        .mailboxes = layers->mailboxes,
        .ids = &layers->ids,
        .clock = &ph_clock_system,
        .log = layers->log,
        .hostname = root->hostname,
        .spool_directory = layers->spool_directory,
        .subaddress_separator = root->smtp.subaddress_separator[0],
        .schedule = {.first_seconds = config->retry_seconds,
                     .max_seconds = config->retry_max_seconds,
                     .warning_seconds = config->delay_warning_seconds,
                     .lifetime_seconds = config->lifetime_seconds},
        .limits = limits_of(config),
        .tracker = {ph_submission_is_tracked, ph_submission_track, &outbound->submissions},
    };
    return ph_runner_new(&options, &outbound->runner, err);
}

/* Many report addresses do not work, and automatic mail causes no bounce. The runner logs each failure. */
static int send_report(void *ctx, const char *recipient, struct ph_bytes message, struct ph_error *err)
{
    static const struct ph_trace trace = {.protocol = "local", .tls = "", .is_utf8 = true};
    const struct ph_layers *layers = ctx;
    struct ph_delivery *delivery =
        ph_delivery_new(layers->deliveries, &(struct ph_origin){.entry = PH_ENTRY_DMARC},
                        ph_bytes_str(layers->config->root->dmarc_reports.sender));
    unsigned index;
    int result = ph_delivery_add_recipient(delivery, ph_bytes_str(recipient), &index, err);
    result = result == PH_OK ? ph_delivery_write(delivery, message, err) : result;
    if (result == PH_OK) {
        result = ph_delivery_finish(delivery, &trace);
        *err = *ph_delivery_error(delivery);
    }
    ph_delivery_free(&delivery);
    return result;
}

static int open_reports(struct ph_server_outbound *outbound, struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config_dmarc_reports *config = &layers->config->root->dmarc_reports;
    if (config->sender[0] == '\0') {
        return PH_OK;
    }
    PH_TRY(ph_app_resolver_new(layers->config, layers->log, &outbound->report_resolver, err));
    PH_LOCAL_HEAP char *path = ph_layers_path(layers->config, "dmarc-reports.jsonl");
    const struct ph_dmarc_reports_options options = {
        .resolver = outbound->report_resolver,
        .clock = &ph_clock_system,
        .log = layers->log,
        .path = path,
        .hostname = layers->config->root->hostname,
        .organization = config->organization,
        .sender = config->sender,
        .interval_seconds = config->interval_seconds,
        .memory_max_bytes = (size_t)config->memory_bytes,
        .send = send_report,
        .ctx = layers,
    };
    outbound->dmarc_reports = ph_dmarc_reports_new(&options);
    return ph_dmarc_reports_start(outbound->dmarc_reports, err);
}

static int open_routes(struct ph_server_outbound *outbound, const struct ph_config *config,
                       struct ph_error *err)
{
    const struct ph_config_root *root = config->root;
    const int result = ph_app_routes_new(config, &outbound->routes, err);
    outbound->allows_direct =
        result == PH_OK && (ph_route_table_has_direct(outbound->routes) ||
                            (root->dns.dnssec == PH_CONFIG_DNSSEC_OFF && !root->outbound.mta_sts));
    return result;
}

int ph_server_outbound_open(struct ph_server_outbound *outbound, struct ph_layers *layers,
                            struct ph_pool *pool, struct ph_error *err)
{
    if (layers->config->root->outbound.mode == PH_CONFIG_OUTBOUND_OFF) {
        return PH_OK;
    }
    PH_TRY(outbound->routes == NULL ? open_routes(outbound, layers->config, err) : PH_OK);
    PH_TRY(ph_app_router_new(layers->config, outbound->routes, outbound->allows_direct, layers->db,
                             layers->log, &outbound->router, err));
    PH_TRY(open_clients(outbound, layers, pool, err));
    PH_TRY(open_runner(outbound, layers, pool, err));
    return open_reports(outbound, layers, err);
}

void ph_server_outbound_start(struct ph_server_outbound *outbound)
{
    if (outbound->runner != NULL) {
        ph_runner_start(outbound->runner);
    }
}

void ph_server_outbound_stop(struct ph_server_outbound *outbound)
{
    if (outbound->dmarc_reports != NULL) {
        ph_dmarc_reports_stop(outbound->dmarc_reports);
    }
    if (outbound->runner != NULL) {
        ph_runner_stop(outbound->runner);
    }
}

void ph_server_outbound_close(struct ph_server_outbound *outbound)
{
    if (outbound->dmarc_reports != NULL) {
        ph_dmarc_reports_stop(outbound->dmarc_reports);
        ph_resolver_stop(outbound->report_resolver);
        ph_dmarc_reports_free(&outbound->dmarc_reports);
        ph_resolver_free(&outbound->report_resolver);
    }
    ph_runner_free(&outbound->runner);
    if (outbound->router != NULL) {
        ph_router_free(&outbound->router);
    }
    if (outbound->clients != NULL) {
        ph_smtp_clients_free(&outbound->clients);
    }
}

void ph_server_outbound_fini(struct ph_server_outbound *outbound)
{
    ph_route_table_free(&outbound->routes);
}

/* ---- Reload ---- */

/* Returns a credentials file that the sandbox keeps the server from reading, or NULL. */
static const char *find_blocked_file(const struct ph_config_outbound *config)
{
    for (unsigned i = 0; i < config->routes_count; i++) {
        if (ph_sandbox_blocks(config->routes[i].relay_credentials_file)) {
            return config->routes[i].relay_credentials_file;
        }
    }
    return ph_sandbox_blocks(config->relay_credentials_file) ? config->relay_credentials_file : NULL;
}

int ph_server_outbound_prepare(const struct ph_server_outbound *outbound, const struct ph_config *config,
                               struct ph_route_table **out_routes, struct ph_error *err)
{
    *out_routes = NULL;
    if (outbound->routes == NULL) {
        return PH_OK;
    }
    const int result = ph_app_routes_new(config, out_routes, err);
    const char *blocked = result == PH_OK ? NULL : find_blocked_file(&config->root->outbound);
    if (blocked != NULL) {
        return ph_fail(err, PH_EDENIED,
                       "%.120s: Landlock blocks this credentials file, because it was not in use at startup; "
                       "restart the server",
                       blocked);
    }
    if (result == PH_OK && !outbound->allows_direct && ph_route_table_has_direct(*out_routes)) {
        ph_route_table_free(out_routes);
        return ph_fail(
            err, PH_EINVALID,
            "outbound.routes: `relay_host: direct` needs DNSSEC and MTA-STS, which were not started "
            "because all mail went to relays; restart the server");
    }
    return result;
}

void ph_server_outbound_reload(struct ph_server_outbound *outbound, struct ph_route_table **routes)
{
    if (*routes != NULL) {
        ph_route_table_replace(outbound->routes, routes);
    }
}
