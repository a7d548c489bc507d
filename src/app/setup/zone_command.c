/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse dns DOMAIN`. Everything that is not a record of the domain's zone is printed as a comment. */
#include <sysexits.h>

#include "app/cli/ask.h"
#include "app/config/check_config.h"
#include "app/config/client_setup.h"
#include "app/setup/init.h"
#include "app/setup/zone.h"

static int keep_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    json_array_append(ctx, item);
    return PH_OK;
}

/* Runs OPERATION with the argument KEY, unless VALUE is NULL. */
static int read_items(const struct ph_config *config, struct ph_admin *admin, const char *operation,
                      const char *key, const char *value, json_t **out_items, struct ph_error *err)
{
    *out_items = json_array();
    json_t *arguments = json_pack("{s:s*}", key, value);
    if (value != NULL && json_object_get(arguments, key) == NULL) {
        json_decref(arguments);
        return ph_fail(err, PH_EINVALID, "%s: expected UTF-8, found invalid bytes", key);
    }
    json_t *answer = NULL;
    const struct ph_admin_request request = {.operation = operation, .arguments = arguments};
    const struct ph_admin_sink sink = {.ctx = *out_items, .item = keep_item};
    const int result = admin != NULL ? ph_admin_run(admin, &request, &sink, &answer, err)
                                     : ph_ask(config, &request, &sink, PH_ASK_EXISTING_STORE, &answer, err);
    json_decref(answer);
    json_decref(arguments);
    return result;
}

int ph_zone_read_domains_of(const struct ph_config *config, struct ph_admin *admin, const char *name,
                            json_t **out_domains, struct ph_error *err)
{
    return read_items(config, admin, "domain describe", "domain", name, out_domains, err);
}

int ph_zone_read_domains(const struct ph_config *config, const char *name, json_t **out_domains,
                         struct ph_error *err)
{
    return ph_zone_read_domains_of(config, NULL, name, out_domains, err);
}

bool ph_zone_key_digest_of(const struct ph_config *config, struct ph_admin *admin,
                           char out_hex[PH_X509_DIGEST_TEXT])
{
    const struct ph_config_root *root = config->root;
    out_hex[0] = '\0';
    if (!ph_config_has_acme(root)) {
        return root->tls.certificates_count > 0 &&
               ph_init_key_digest(root->tls.certificates[0].certificate, out_hex, NULL) == PH_OK;
    }
    json_t *items = NULL;
    struct ph_error err = {0};
    if (read_items(config, admin, "certificate list", "name", root->hostname, &items, &err) == PH_OK) {
        snprintf(out_hex, PH_X509_DIGEST_TEXT, "%s", ph_zone_text(json_array_get(items, 0), "key_digest"));
    }
    json_decref(items);
    return out_hex[0] != '\0';
}

bool ph_zone_key_digest(const struct ph_config *config, char out_hex[PH_X509_DIGEST_TEXT])
{
    return ph_zone_key_digest_of(config, NULL, out_hex);
}

static void print_policy(const json_t *mta_sts, FILE *out)
{
    fprintf(
        out,
        "\n; The MTA-STS policy. %s, with a trusted certificate, at\n; %s\n"
        "; Set mta_sts.mode to enforce once mta_sts.mx lists all MX hosts and they have trusted certificates.\n",
        json_is_true(json_object_get(mta_sts, "served"))
            ? "Posthouse serves it"
            : "Posthouse has no HTTPS listener. Serve it as text/plain",
        ph_zone_text(mta_sts, "url"));
    for (struct ph_bytes rest = ph_bytes_str(ph_zone_text(mta_sts, "policy")); rest.len > 0;) {
        const size_t end = ph_bytes_find_crlf(rest);
        fprintf(out, ";     %.*s\n", (int)end, (const char *)rest.ptr);
        rest = ph_bytes_from(rest, end + 2);
    }
}

void ph_zone_print(const json_t *zone, const char *hostname, FILE *out)
{
    const json_t *records = json_object_get(zone, "records");
    const char *comment = "";
    if (ph_zone_find(zone, "address") == NULL) {
        fprintf(out, PH_ZONE_ADDRESS_NOTE "\n", hostname);
        comment = "-";
    }
    for (size_t i = 0; i < json_array_size(records); i++) {
        const json_t *record = json_array_get(records, i);
        if (strcmp(comment, ph_zone_text(record, "comment")) != 0) {
            fprintf(out, "%s; %s\n", comment[0] == '\0' ? "" : "\n", ph_zone_text(record, "comment"));
            comment = ph_zone_text(record, "comment");
        }
        fprintf(out, "%s%s\n", json_is_true(json_object_get(record, "in_zone")) ? "" : "; In another zone: ",
                ph_zone_text(record, "record"));
    }
    if (json_object_get(zone, "domain") == NULL) {
        return;
    }
    if (ph_zone_find(zone, "dkim") == NULL) {
        fprintf(out, "\n; The domain has no DKIM key. Create one with: posthouse dkim generate %s\n",
                ph_zone_text(zone, "domain"));
    }
    print_policy(json_object_get(zone, "mta_sts"), out);
}

int ph_cli_dns(const struct ph_cli_call *call)
{
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    /* Read the certificate first: root gives up its privileges to open the store. */
    char digest[PH_X509_DIGEST_TEXT];
    (void)ph_zone_key_digest(config, digest);
    struct ph_error err = {0};
    json_t *domains = NULL;
    if (ph_zone_read_domains(config, call->words[0], &domains, &err) == PH_OK) {
        json_t *zone = ph_zone_new(config, json_array_get(domains, 0), digest);
        if (ph_cli_has(call, PH_CLI_JSON)) {
            json_dumpf(zone, stdout, JSON_INDENT(2));
            fputc('\n', stdout);
        } else {
            ph_zone_print(zone, config->root->hostname, stdout);
        }
        json_decref(zone);
    } else {
        code = ph_cli_report(call, &err);
    }
    json_decref(domains);
    ph_config_free(&config);
    return code;
}
