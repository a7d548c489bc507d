/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/oidc.h"

#include "auth/delegated.h"
#include "base/mem.h"
#include "base/text/small_file.h"

int ph_app_oidc_enable(const struct ph_config_root *root, const struct ph_log *log, struct ph_auth *auth,
                       struct ph_error *err)
{
    const struct ph_config_oidc *config = &root->oidc;
    if (config->issuer[0] == '\0') {
        return PH_OK;
    }
    char secret[PH_OIDC_SECRET_MAX] = "";
    char sign_in_secret[PH_OIDC_SECRET_MAX] = "";
    struct ph_oidc *oidc = NULL;
    const struct ph_oidc_options options = {
        .clock = &ph_clock_system,
        .log = log,
        .issuer = config->issuer,
        .audiences = (const char *const *)config->audiences,
        .audience_count = config->audiences_count,
        .user_claim = config->user_claim,
        .scope = config->scope,
        .client_id = config->client_id,
        .client_secret = secret,
        .client_secret_file = config->client_secret_file,
        .jwks_url = config->jwks_url,
        .introspection_url = config->introspection_url,
        .ca_file = config->tls_ca_file,
        .sign_in_client_id = config->sign_in_client_id,
        .sign_in_secret = sign_in_secret,
        .sign_in_secret_file = config->sign_in_secret_file,
        .sign_in_scope = config->sign_in_scope,
        .console_url = config->console_url,
        .self_service_url = config->self_service_url,
        .requires_email_verified = config->require_email_verified,
        .trusts_email = config->trust_email,
        .introspects_jwt = config->introspect_jwt,
        .timeout_seconds = config->timeout_seconds,
        .cache_seconds = config->cache_seconds,
        .keys_cache_seconds = config->keys_cache_seconds,
        .retry_seconds = config->retry_seconds,
        .queue_max = root->auth.hash_queue,
    };
    int result = config->client_id[0] == '\0'
                     ? PH_OK
                     : ph_secret_file_read("oidc.client_secret_file", config->client_secret_file, secret,
                                           sizeof secret, err);
    if (result == PH_OK && config->sign_in_secret_file[0] != '\0') {
        result = ph_secret_file_read("oidc.sign_in_secret_file", config->sign_in_secret_file, sign_in_secret,
                                     sizeof sign_in_secret, err);
    }
    if (result == PH_OK) {
        result = ph_oidc_new(&options, &oidc, err);
    }
    if (result == PH_OK) {
        ph_auth_set_oidc(auth, oidc);
    }
    ph_wipe(secret, sizeof secret);
    ph_wipe(sign_in_secret, sizeof sign_in_secret);
    return result;
}
