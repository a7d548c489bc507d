/* SPDX-License-Identifier: Apache-2.0 */
#include "app/dns/zone_query.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "admin/operations/run.h"
#include "app/config/client_setup.h"

static int keep_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    json_array_append(ctx, item);
    return PH_OK;
}

int ph_zone_query_init(struct ph_zone_query *query, const char *operation, const char *key, const char *value,
                       json_t **out_items, struct ph_error *err)
{
    json_t *arguments = json_pack("{s:s*}", key, value);
    *out_items = json_array();
    *query = (struct ph_zone_query){.arguments = arguments,
                                    .request = {.operation = operation, .arguments = arguments},
                                    .sink = {.ctx = *out_items, .item = keep_item}};
    return value != NULL && json_object_get(arguments, key) == NULL
               ? ph_fail(err, PH_EINVALID, "%s: expected UTF-8, found invalid bytes", key)
               : PH_OK;
}

void ph_zone_query_fini(struct ph_zone_query *query)
{
    json_decref(query->answer);
    json_decref(query->arguments);
}

static int read_items(struct ph_admin *admin, const char *operation, const char *key, const char *value,
                      json_t **out_items, struct ph_error *err)
{
    struct ph_zone_query query;
    int result = ph_zone_query_init(&query, operation, key, value, out_items, err);
    if (result == PH_OK) {
        result = ph_admin_run(admin, &query.request, &query.sink, &query.answer, err);
    }
    ph_zone_query_fini(&query);
    return result;
}

int ph_zone_read_domains_of(struct ph_admin *admin, const char *name, json_t **out_domains,
                            struct ph_error *err)
{
    return read_items(admin, "domain describe", "domain", name, out_domains, err);
}

static X509 *read_certificate(const char *path)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return NULL;
    }
    X509 *certificate = PEM_read_X509(file, NULL, NULL, NULL);
    (void)fclose(file);
    ERR_clear_error();
    return certificate;
}

static bool file_digest(const char *path, char out_hex[PH_X509_DIGEST_TEXT])
{
    X509 *certificate = read_certificate(path);
    const bool is_done = certificate != NULL && ph_x509_public_digest(X509_get0_pubkey(certificate), out_hex);
    X509_free(certificate);
    if (!is_done) {
        ERR_clear_error();
        out_hex[0] = '\0';
    }
    return is_done;
}

/* Returns the index of the certificate that a DANE sender gets: it names the MX host by SNI (RFC 7672 section 8.1). An unreadable
 * file may be that one, so it ends the search. */
static unsigned find_served(const struct ph_config_tls *tls, const char *hostname)
{
    for (unsigned i = 0; i < tls->certificates_count; i++) {
        X509 *certificate = read_certificate(tls->certificates[i].certificate);
        const bool is_served = certificate == NULL || X509_check_host(certificate, hostname, 0, 0, NULL) == 1;
        X509_free(certificate);
        if (is_served) {
            return i;
        }
    }
    return 0;
}

bool ph_zone_configured_digest(const struct ph_config *config, char out_hex[PH_ZONE_DIGESTS_TEXT])
{
    const struct ph_config_tls *tls = &config->root->tls;
    const unsigned served = find_served(tls, config->root->hostname);
    out_hex[0] = '\0';
    if (tls->certificates_count > 0 && file_digest(tls->certificates[served].certificate, out_hex)) {
        (void)file_digest(tls->certificates[served].alt_certificate, out_hex + PH_ZONE_DIGEST_LEN);
    }
    return out_hex[0] != '\0';
}

bool ph_zone_listed_digest(const struct ph_config *config, const json_t *items,
                           char out_hex[PH_ZONE_DIGESTS_TEXT])
{
    const enum ph_config_key_type type = config->root->acme.key_type;
    out_hex[0] = '\0';
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        const bool is_rsa = strcmp(ph_zone_text(item, "key_type"), "rsa") == 0;
        const size_t len = strlen(out_hex);
        if (type != (is_rsa ? PH_CONFIG_KEY_ECDSA : PH_CONFIG_KEY_RSA)) {
            (void)snprintf(out_hex + len, PH_ZONE_DIGESTS_TEXT - len, "%s", ph_zone_text(item, "key_digest"));
        }
    }
    return out_hex[0] != '\0';
}

bool ph_zone_key_digest_of(struct ph_admin *admin, char out_hex[PH_ZONE_DIGESTS_TEXT])
{
    const struct ph_config *config = admin->config;
    if (!ph_config_has_acme(config->root)) {
        return ph_zone_configured_digest(config, out_hex);
    }
    json_auto_t *items = NULL;
    const int result =
        read_items(admin, "certificate list", "name", config->root->hostname, &items, &(struct ph_error){0});
    return ph_zone_listed_digest(config, result == PH_OK ? items : NULL, out_hex);
}
