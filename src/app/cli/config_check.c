/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse check-config` and `posthouse version`. */
#include <jansson.h>
#include <sysexits.h>

#include "app/cli/cli.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/config/client_cas.h"
#include "app/config/router.h"
#include "app/config/table.h"
#include "app/storage/cassandra.h"
#include "app/storage/layers.h"
#include "app/storage/ldap.h"
#include "app/storage/route_warnings.h"
#include "app/storage/s3.h"
#include "store/key/master_key.h"

static void print_settings(const struct ph_config *config)
{
    json_auto_t *all = json_object();
    for (size_t i = 0; i < config->setting_count; i++) {
        json_t *value = json_string(config->settings[i].value);
        json_object_set_new(all, config->settings[i].path, value == NULL ? json_null() : value);
    }
    json_dumpf(all, stdout, JSON_INDENT(2));
    fputc('\n', stdout);
}

static void print_warning(void *ctx, const char *problem, const char *remedy)
{
    (void)ctx;
    ph_terminal_printf(stderr, "posthouse: warning: %s; %s\n", problem, remedy);
}

int ph_cli_check_config(const struct ph_cli_call *call)
{
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    struct ph_tls_context *tls = NULL;
    struct ph_client_cas client_cas = {0};
    struct ph_catalogs *catalogs = NULL;
    const struct ph_catalogs_options texts = ph_layers_texts(config->root);
    struct ph_error err = {0};
    bool is_cassandra = config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
    if (ph_config_tls(config, &tls, &err) != PH_OK || ph_app_router_check(config, &err) != PH_OK ||
        ph_client_cas_read(config->root, &config->root->tls, NULL, &client_cas, &err) != PH_OK ||
        ph_app_ldap_check(config, &err) != PH_OK || ph_catalogs_new(&texts, &catalogs, &err) != PH_OK ||
        (is_cassandra && ph_app_cassandra_check(config, &err) != PH_OK) ||
        (config->root->store.content == PH_CONFIG_CONTENT_S3 && ph_app_s3_check(config, &err) != PH_OK)) {
        (void)ph_cli_report(call, &err);
        code = EX_CONFIG;
    } else if (ph_cli_has(call, PH_CLI_JSON)) {
        print_settings(config);
    } else {
        printf("%s: ok\n", ph_cli_config_path(call));
    }
    if (code == EX_OK) {
        ph_config_warn_of_routes(config, NULL, print_warning, NULL);
        ph_config_warn_of_client_usage(config, print_warning, NULL);
    }
    if (code == EX_OK && ph_catalogs_warning(catalogs) != NULL) {
        print_warning(NULL, ph_catalogs_warning(catalogs), "copy the key from en.json, or remove the entry");
    }
    /* No error: only the server itself may get the systemd credential. */
    if (code == EX_OK && config->master_key != NULL &&
        ph_master_key_check(config->master_key, &err) != PH_OK) {
        print_warning(NULL, err.text, "the server does not start without it");
    }
    ph_catalogs_free(&catalogs);
    ph_client_cas_fini(&client_cas);
    ph_tls_context_unref(&tls);
    ph_config_free(&config);
    return code;
}

int ph_cli_version(const struct ph_cli_call *call)
{
    printf(ph_cli_has(call, PH_CLI_JSON) ? "{\"version\":\"%s\"}\n" : "posthouse %s\n", PH_VERSION);
    return EX_OK;
}
