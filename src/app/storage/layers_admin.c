/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the administrative operations the open layers, and the settings that they read. */
#include "app/config/client_setup.h"
#include "app/config/router.h"
#include "app/dns/dns_check.h"
#include "app/storage/cassandra.h"
#include "app/storage/layers.h"
#include "app/storage/site_files.h"

struct ph_admin ph_layers_admin(const struct ph_layers *layers)
{
    const struct ph_config_history *history = &layers->config->root->history;
    return (struct ph_admin){
        .db = layers->db,
        .master_key = layers->cipher == NULL ? NULL : layers->config->master_key,
        .blobs = layers->blobs,
        .accounts = layers->accounts,
        .auth = layers->auth,
        .mailboxes = layers->mailboxes,
        .deliveries = layers->deliveries,
        .signer = layers->signer,
        .audit = layers->audit,
        .dns_servers = (const char *const *)layers->config->root->dns.resolvers,
        .dns_server_count = layers->config->root->dns.resolvers_count,
        .check_dns = ph_dns_check_for_admin,
        .load_routes = ph_app_routes_new,
        .config = layers->config,
        .collect_site = ph_site_files_collect,
        .account_page = ph_config_account_page,
        .queue = layers->queue,
        .clock = &ph_clock_system,
        .log = layers->log,
        .engine = ph_layers_engine(layers->config),
        .data_dir = layers->config->root->data_dir,
        .version = PH_VERSION,
        .postmaster = layers->config->root->smtp.postmaster,
        .password_min_length = layers->config->root->auth.password_min_length,
        .subaddress_separator = layers->config->root->smtp.subaddress_separator[0],
        .message_max_bytes = layers->config->root->limits.message_bytes,
        .vault_days = layers->config->root->vault.days,
        .history_days = history->days,
        .scrub_days = layers->config->root->scrub.days,
        .erasure = {.deadline_days = layers->config->root->erasure.deadline_days,
                    .bytes_per_second = layers->config->root->store.compact_bytes_per_second,
                    .has_bucket = layers->config->root->store.content == PH_CONFIG_CONTENT_S3},
        .mirror_primary = layers->config->root->mirror.primary,
        .mirror_lag_seconds = layers->config->root->mirror.max_lag_seconds,
        .is_mirror = layers->is_mirror,
        .peers = history->servers_count > 0 ? &layers->peers : NULL,
        .describe_store = !ph_db_traits(layers->db)->is_local ? ph_app_cassandra_figures : NULL,
    };
}
