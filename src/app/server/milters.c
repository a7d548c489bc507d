/* SPDX-License-Identifier: Apache-2.0 */
#include "app/server/milters.h"

#include <stdio.h>

#include "base/mem.h"
#include "base/text/small_file.h"

enum {
    RSPAMD_MILTER_PORT = 11332,
    RSPAMD_CONTROLLER_PORT = 11334,
    LOOKUP_THREADS = 4,
};

static bool has_explicit_controller(const struct ph_config_root *root)
{
    return strncmp(root->rspamd.controller_url, "http", 4) == 0;
}

bool ph_server_milters_connect(const struct ph_config_root *root)
{
    return root->milters_count > 0 || has_explicit_controller(root);
}

static int set_milter(struct ph_server_milters *milters, const struct ph_config_milter *config,
                      struct ph_smtp_milter *milter, struct ph_error *err)
{
    static const enum ph_milter_action actions[] = {
        [PH_CONFIG_MILTER_TEMPFAIL] = PH_MILTER_ACTION_TEMPFAIL,
        [PH_CONFIG_MILTER_ACCEPT] = PH_MILTER_ACTION_ACCEPT,
        [PH_CONFIG_MILTER_REJECT] = PH_MILTER_ACTION_REJECT,
        [PH_CONFIG_MILTER_QUARANTINE] = PH_MILTER_ACTION_QUARANTINE,
    };
    const struct ph_config_root *running = milters->layers->config->root;
    struct ph_milter_address address;
    if (!ph_milter_address_parse(ph_bytes_str(config->address), &address)) {
        return ph_fail(err, PH_EINVALID, "milters: %.160s is not an address", config->address);
    }
    int result = PH_OK;
    if (address.path[0] == '\0' && !address.endpoint.is_ip && milters->lookups == NULL) {
        result =
            ph_jobs_new(LOOKUP_THREADS, running->limits.connections, "milter-names", &milters->lookups, err);
    }
    *milter = (struct ph_smtp_milter){
        .client = {.pool = milters->pool,
                   .address = address,
                   .lookups = milters->lookups,
                   .connect_ms = config->connect_seconds * 1000U,
                   .command_ms = config->command_seconds * 1000U,
                   .content_ms = config->content_seconds * 1000U},
        .resolver = milters->resolver,
        .hostname = running->hostname,
        .default_action = actions[config->default_action],
        .is_spam_filter = address.endpoint.port == RSPAMD_MILTER_PORT ||
                          strstr(address.path, "rspamd") != NULL ||
                          strstr(address.endpoint.host, "rspamd") != NULL,
    };
    for (unsigned i = 0; i < config->protocols_count; i++) {
        ph_smtp_milter_add_protocol(milter, config->protocols[i]);
    }
    ph_smtp_milter_init(milter, config->address);
    return result;
}

static int open_resolver(struct ph_server_milters *milters, struct ph_error *err)
{
    const struct ph_config_dns *config = &milters->layers->config->root->dns;
    const struct ph_resolver_options dns = {
        .servers = (const char *const *)config->resolvers,
        .server_count = config->resolvers_count,
        .dnssec = PH_DNSSEC_OFF,
        .log = milters->layers->log,
    };
    return milters->resolver == NULL ? ph_resolver_new(&dns, &milters->resolver, err) : PH_OK;
}

static int prepare_milters(struct ph_server_milters *milters, const struct ph_config_root *root,
                           struct ph_milter_settings *settings, struct ph_error *err)
{
    if (root->milters_count == 0) {
        return PH_OK;
    }
    settings->milters = ph_milters_new(root->milters_count);
    int result = open_resolver(milters, err);
    for (unsigned i = 0; result == PH_OK && i < root->milters_count; i++) {
        result = set_milter(milters, &root->milters[i], &settings->milters->list[i], err);
    }
    return result;
}

/* Sets the controller's URL, unless training is off. */
static void find_controller(const struct ph_config_root *root, struct ph_milter_settings *settings)
{
    char *out = settings->controller_url;
    if (has_explicit_controller(root)) {
        snprintf(out, PH_CONTROLLER_URL_MAX, "%s", root->rspamd.controller_url);
    }
    const bool is_auto = strcmp(root->rspamd.controller_url, "auto") == 0;
    for (size_t i = 0; is_auto && out[0] == '\0' && i < root->milters_count; i++) {
        const struct ph_endpoint *endpoint = &settings->milters->list[i].client.address.endpoint;
        if (endpoint->port == RSPAMD_MILTER_PORT) {
            const bool is_ipv6 = strchr(endpoint->host, ':') != NULL;
            snprintf(out, PH_CONTROLLER_URL_MAX, "http://%s%s%s:%d", is_ipv6 ? "[" : "", endpoint->host,
                     is_ipv6 ? "]" : "", RSPAMD_CONTROLLER_PORT);
        }
    }
}

static int prepare_training(struct ph_server_milters *milters, const struct ph_config_root *root,
                            struct ph_milter_settings *settings, struct ph_error *err)
{
    find_controller(root, settings);
    if (settings->controller_url[0] == '\0') {
        return PH_OK;
    }
    const char *file = root->rspamd.password_file;
    const int result = file[0] != '\0' ? ph_secret_file_read("rspamd.password_file", file, settings->password,
                                                             sizeof settings->password, err)
                                       : PH_OK;
    return result == PH_OK && milters->training == NULL
               ? ph_training_new(milters->layers->mailboxes, milters->layers->log, &milters->training, err)
               : result;
}

int ph_server_milters_prepare(struct ph_server_milters *milters, const struct ph_config_root *root,
                              struct ph_milter_settings *settings, struct ph_error *err)
{
    const int result = prepare_milters(milters, root, settings, err);
    return result == PH_OK ? prepare_training(milters, root, settings, err) : result;
}

void ph_server_milters_apply(struct ph_server_milters *milters, struct ph_milter_settings *settings)
{
    ph_deliveries_set_milters(milters->layers->deliveries, &settings->milters);
    if (milters->training != NULL) {
        ph_training_set_controller(milters->training, settings->controller_url, settings->password);
    }
}

void ph_milter_settings_fini(struct ph_milter_settings *settings)
{
    ph_milters_unref(&settings->milters);
    ph_wipe(settings->password, sizeof settings->password);
}

int ph_server_milters_open(struct ph_server_milters *milters, const struct ph_layers *layers,
                           struct ph_pool *pool, struct ph_error *err)
{
    *milters = (struct ph_server_milters){.layers = layers, .pool = pool};
    struct ph_milter_settings settings = {0};
    const int result = ph_server_milters_prepare(milters, layers->config->root, &settings, err);
    if (result == PH_OK) {
        ph_server_milters_apply(milters, &settings);
    }
    ph_milter_settings_fini(&settings);
    return result;
}

void ph_server_milters_stop(struct ph_server_milters *milters)
{
    if (milters->resolver != NULL) {
        ph_resolver_stop(milters->resolver);
    }
}

void ph_server_milters_close(struct ph_server_milters *milters)
{
    if (milters->layers != NULL) {
        ph_deliveries_set_milters(milters->layers->deliveries, &(struct ph_milters *){NULL});
    }
    ph_training_free(&milters->training);
    if (milters->lookups != NULL) {
        ph_jobs_free(&milters->lookups);
    }
    if (milters->resolver != NULL) {
        ph_resolver_free(&milters->resolver);
    }
    *milters = (struct ph_server_milters){0};
}
