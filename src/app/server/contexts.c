/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the protocols of a server get: of its configuration, and of its layers. ph_live_apply adds what a reload can change.
 */
#include "app/server/server.h"
#include "app/storage/schema.h"
#include "auth/throttle.h"
#include "base/mem.h"

int ph_server_parse_networks(char *const *texts, unsigned count, struct ph_networks *out_networks,
                             struct ph_error *err)
{
    out_networks->list = ph_zalloc((count + 1U) * sizeof out_networks->list[0]);
    for (unsigned i = 0; i < count; i++) {
        int result = ph_network_parse(texts[i], &out_networks->list[i], err);
        if (result != PH_OK) {
            return result;
        }
        out_networks->count++;
    }
    return PH_OK;
}

static int check_schema(void *ctx, void (*each)(const char *text, const char *statement, void *each_ctx),
                        void *each_ctx, struct ph_error *err)
{
    const struct ph_server *server = ctx;
    const struct ph_app_schema_request request = {.work = PH_APP_SCHEMA_CHECK,
                                                  .keyspace = ph_app_cassandra_keyspace(server->config)};
    return ph_app_schema(server->config, &request, each, each_ctx, err);
}

static int reload_by_request(void *ctx, json_t *restart_keys, struct ph_error *err)
{
    return ph_server_reload(ctx, restart_keys, err);
}

/* Only the operator knows by which address clients come. */
static const char *jmap_url(const struct ph_config_root *root)
{
    return ph_app_serves_jmap(root) && root->jmap.url[0] != '\0' ? root->jmap.url : NULL;
}

int ph_server_prepare_contexts(struct ph_server *server, struct ph_error *err)
{
    const struct ph_config_root *root = server->config->root;
    int result = ph_server_parse_networks(root->auth.plaintext_networks, root->auth.plaintext_networks_count,
                                          &server->plaintext_networks, err);
    if (result == PH_OK) {
        result = ph_server_parse_networks(root->proxy_protocol.networks, root->proxy_protocol.networks_count,
                                          &server->proxy_networks, err);
    }
    if (result == PH_OK) {
        result = ph_live_new(server->config, NULL, &server->live, err);
    }
    if (result != PH_OK) {
        return result;
    }
    if (root->pop3.login_delay_seconds > 0) {
        server->login_delays = ph_login_delays_new(root->pop3.login_delay_seconds, &ph_clock_system);
    }
    return PH_OK;
}

static void fill_smtp_limits(struct ph_smtp_limits limits[PH_SMTP_COLUMNS], const struct ph_config_root *root)
{
    limits[PH_SMTP_STRANGER] = limits[PH_SMTP_KNOWN] = (struct ph_smtp_limits){
        .recipients_max = root->limits.recipients,
        .errors_max = root->limits.errors,
        .unknown_max = root->smtp.unknown_commands,
        .useless_max = root->smtp.useless_commands,
        .bare_newline = root->smtp.bare_newline == PH_CONFIG_BARE_NEWLINE_ACCEPT
                            ? PH_SMTP_BARE_NEWLINE_ACCEPT
                            : PH_SMTP_BARE_NEWLINE_REJECT,
    };
    struct ph_smtp_limits *known = &limits[PH_SMTP_KNOWN];
    known->recipients_max =
        root->limits.known_recipients > 0 ? root->limits.known_recipients : known->recipients_max;
    known->useless_max = UINT_MAX;
    known->bare_newline = PH_SMTP_BARE_NEWLINE_REPAIR;
    known->may_idle = true;
    known->may_try_recipients = true;
}

void ph_server_fill_contexts(struct ph_server *server)
{
    const struct ph_config_root *root = server->config->root;
    ph_throttle_share(ph_auth_throttle(server->layers.auth), root->auth.failing_users_per_address);
    server->pop3 = (struct ph_pop3_context){
        .mailboxes = server->layers.mailboxes,
        .auth = server->layers.auth,
        .hostname = root->hostname,
        .plaintext_networks = server->plaintext_networks.list,
        .plaintext_network_count = server->plaintext_networks.count,
        .login_delays = server->login_delays,
        .expire_days = root->pop3.expire_days,
        .accounts = server->layers.accounts,
        .retention = &server->retention,
        .errors_max = root->limits.errors,
        .timeout_ms = root->pop3.idle_seconds * 1000U,
        .login_timeout_ms = root->pop3.login_seconds * 1000U,
    };
    server->imap = (struct ph_imap_context){
        .accounts = server->layers.accounts,
        .mailboxes = server->layers.mailboxes,
        .blobs = server->layers.blobs,
        .auth = server->layers.auth,
        .hostname = root->hostname,
        .plaintext_networks = server->plaintext_networks.list,
        .plaintext_network_count = server->plaintext_networks.count,
        .jmap_url = jmap_url(root),
        .metadata = {.entries_max = root->imap.metadata_entries,
                     .value_max_bytes = (unsigned)root->imap.metadata_value_bytes,
                     .server_comment = root->imap.server_comment,
                     .server_admin = root->imap.server_admin},
        .spool_dir = server->layers.spool_directory,
        .errors_max = root->limits.errors,
        .timeout_ms = root->imap.idle_seconds * 1000U,
        .login_timeout_ms = root->imap.login_seconds * 1000U,
        .progress_ms = root->imap.progress_ms,
        .keepalive_ms = root->imap.keepalive_seconds * 1000U,
        .hidden_capabilities = root->imap.hidden_capabilities,
        .hidden_capability_count = root->imap.hidden_capabilities_count,
    };
    server->managesieve = (struct ph_managesieve_context){
        .mailboxes = server->layers.mailboxes,
        .auth = server->layers.auth,
        .plaintext_networks = server->plaintext_networks.list,
        .plaintext_network_count = server->plaintext_networks.count,
        .errors_max = root->limits.errors,
        .timeout_ms = root->managesieve.idle_seconds * 1000U,
        .login_timeout_ms = root->managesieve.login_seconds * 1000U,
        .deliveries = server->layers.deliveries,
    };
    server->smtp = (struct ph_smtp_context){
        .deliveries = server->layers.deliveries,
        .accounts = server->layers.accounts,
        .auth = server->layers.auth,
        .hostname = root->hostname,
        .command_timeout_ms = root->smtp.command_seconds * 1000U,
        .data_timeout_ms = root->smtp.data_seconds * 1000U,
        .message_timeout_ms = root->smtp.message_seconds * 1000U,
        .plaintext_networks = server->plaintext_networks.list,
        .plaintext_network_count = server->plaintext_networks.count,
        .sender_auth = server->inbound.filter,
        .refuses_full_for_good = root->quota.reply == PH_CONFIG_QUOTA_PERMANENT,
        .may_talk_early = root->smtp.early_talkers,
        .subaddress_separator = root->smtp.subaddress_separator[0],
    };
    fill_smtp_limits(server->smtp.limits, root);
    ph_sendmail_listener_fill(server);
    server->admin = ph_layers_admin(&server->layers);
    server->admin.started_us = server->started_us;
    server->admin.pool = server->pool;
    server->admin.reload = reload_by_request;
    server->admin.mirrors = server->standby.mirrors;
    server->admin.is_handing_over = server->standby.mode == PH_MODE_HANDOVER;
    server->admin.server = server;
    server->admin.has_no_network = ph_sandbox_blocks_network(server->config);
    server->admin_context = (struct ph_admin_context){
        .admin = &server->admin,
        .spool_directory = server->layers.spool_directory,
    };
    server->http.api = (struct ph_api){
        .admin = &server->admin,
        .spool_directory = server->layers.spool_directory,
        .check_schema = check_schema,
        .answer_mirror = ph_mirror_answer,
        .server = server,
    };
    server->http.jmap = (struct ph_jmap){
        .mailboxes = server->layers.mailboxes,
        .blobs = server->layers.blobs,
        .accounts = server->layers.accounts,
        .auth = server->layers.auth,
        .deliveries = server->layers.deliveries,
        .db = server->layers.db,
        .queue = server->layers.queue,
        .clock = &ph_clock_system,
        .log = &server->log,
        .metrics = ph_pool_metrics(server->pool),
        .spool_directory = server->layers.spool_directory,
        .url = root->jmap.url,
        .hostname = root->hostname,
        .push_contact = root->jmap.push_contact,
        .websocket_origins = root->jmap.websocket_origins,
        .websocket_origin_count = root->jmap.websocket_origins_count,
        .recipients_max = server->smtp.limits[PH_SMTP_KNOWN].recipients_max,
        .subaddress_separator = root->smtp.subaddress_separator[0],
    };
}
