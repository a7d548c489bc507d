/* SPDX-License-Identifier: Apache-2.0 */
/* `domain add`, which prints the DNS records to publish. */
#include <sysexits.h>

#include "app/cli/cli.h"
#include "app/command/check_config.h"
#include "app/config/client_setup.h"
#include "app/dns/zone.h"
#include "app/setup/zone_command.h"
#include "app/storage/ask.h"
#include "base/local.h"

static void print_records(const struct ph_cli_call *call, const struct ph_config *config,
                          const json_t *domain, const char *digest, json_t *answer)
{
    json_auto_t *zone = ph_zone_new(config, domain, digest);
    if (ph_cli_has(call, PH_CLI_JSON)) {
        json_object_update(zone, answer);
        json_dumpf(zone, stdout, JSON_INDENT(2));
        fputc('\n', stdout);
    } else {
        ph_zone_print(zone, config->root->hostname, stdout);
        if (json_object_get(answer, "warning") != NULL) {
            fprintf(stderr, "posthouse: warning: %s\n", ph_zone_text(answer, "warning"));
        }
    }
}

static int add_and_print(const struct ph_cli_call *call, const struct ph_config *config, struct ph_error *err)
{
    /* Root gives up its privileges to open the store: a certificate file is read before that, one from ACME after. */
    const bool has_acme = ph_config_has_acme(config->root);
    char digest[PH_ZONE_DIGESTS_TEXT] = "";
    if (!has_acme) {
        (void)ph_zone_key_digest(config, digest);
    }
    json_auto_t *arguments = json_object();
    json_auto_t *answer = NULL;
    json_auto_t *domains = NULL;
    const struct ph_admin_request request = {.operation = call->command->name, .arguments = arguments};
    const struct ph_admin_sink sink = {0};
    PH_TRY(ph_cli_put_arguments(call, config, arguments, err));
    PH_TRY(ph_ask(config, &request, &sink, PH_ASK_ANY_STORE, &answer, err));
    PH_TRY(ph_zone_read_domains(config, call->words[0], &domains, err));
    if (has_acme) {
        (void)ph_zone_key_digest(config, digest);
    }
    print_records(call, config, json_array_get(domains, 0), digest, answer);
    return PH_OK;
}

int ph_cli_domain_add(const struct ph_cli_call *call)
{
    struct ph_config *config = NULL;
    struct ph_error err = {0};
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    if (add_and_print(call, config, &err) != PH_OK) {
        code = ph_cli_report(call, &err);
    }
    ph_config_free(&config);
    return code;
}
