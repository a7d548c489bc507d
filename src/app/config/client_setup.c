/* SPDX-License-Identifier: Apache-2.0 */
#include "app/config/client_setup.h"

#include <openssl/sha.h>

#include "autoconfig/settings.h"

enum { POLICY_MAX_BYTES = 65536, DEFAULT_MAX_AGE_SECONDS = 604800, ID_BYTES = 6, HTTPS_PORT = 443 };

const char *ph_config_account_page(const struct ph_config *config, struct ph_arena *arena)
{
    const struct ph_config_root *root = config->root;
    struct ph_mail_settings settings = {0};
    bool is_served = false;
    for (size_t i = 0; i < root->listeners_count; i++) {
        const struct ph_config_listener *listener = &root->listeners[i];
        is_served |= listener->protocol == PH_CONFIG_PROTOCOL_JMAP;
        if (listener->protocol == PH_CONFIG_PROTOCOL_JMAP && listener->tls == PH_CONFIG_TLS_IMPLICIT) {
            ph_mail_settings_add(&settings, PH_MAIL_HTTPS, true, listener->address);
        }
    }
    if (!is_served || !root->self_service.serve_page) {
        return NULL;
    }
    const size_t len = strlen(root->jmap.url);
    if (len > 0) {
        return ph_arena_printf(arena, "%s%saccount/", root->jmap.url,
                               root->jmap.url[len - 1] == '/' ? "" : "/");
    }
    const unsigned port = settings.implicit[PH_MAIL_HTTPS].number;
    return port == 0 || port == HTTPS_PORT
               ? ph_arena_printf(arena, "https://%s/account/", ph_config_client_host(root))
               : ph_arena_printf(arena, "https://%s:%u/account/", ph_config_client_host(root), port);
}

char *ph_config_mta_sts_policy(const struct ph_config_root *root)
{
#define MODE_NAME(name, text) [name] = (text),
    static const char *const modes[] = {PH_CONFIG_CHOICES_sts_mode(MODE_NAME)};
#undef MODE_NAME
    const struct ph_config_mta_sts *config = &root->mta_sts;
    struct ph_buf text = PH_BUF(POLICY_MAX_BYTES);
    ph_buf_printf(&text, "version: STSv1\r\nmode: %s\r\n", modes[config->mode]);
    for (unsigned i = 0; i == 0 || i < config->mx_count; i++) {
        ph_buf_printf(&text, "mx: %s\r\n", config->mx_count == 0 ? root->hostname : config->mx[i]);
    }
    ph_buf_printf(&text, "max_age: %u\r\n", config->max_age_seconds);
    char *policy = ph_bytes_dup(ph_buf_view(&text));
    ph_buf_fini(&text);
    return policy;
}

uint64_t ph_config_mta_sts_id(const struct ph_config_root *root)
{
    const struct ph_config_mta_sts *config = &root->mta_sts;
    if (config->mode == PH_CONFIG_STS_TESTING && config->mx_count == 0 &&
        config->max_age_seconds == DEFAULT_MAX_AGE_SECONDS) {
        return 1;
    }
    char *policy = ph_config_mta_sts_policy(root);
    uint8_t digest[SHA256_DIGEST_LENGTH] = {0};
    SHA256((const uint8_t *)policy, strlen(policy), digest);
    free(policy);
    uint64_t id = 0;
    for (unsigned i = 0; i < ID_BYTES; i++) {
        id = id << 8 | digest[i];
    }
    return id;
}
