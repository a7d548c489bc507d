/* SPDX-License-Identifier: Apache-2.0 */
/* What a configuration means for ACME, client set-up and MTA-STS. The server and `posthouse dns` must agree on it. */
#ifndef PH_APP_CONFIG_CLIENT_SETUP_H
#define PH_APP_CONFIG_CLIENT_SETUP_H

#include "app/config/config.h"
#include "base/arena.h"

static inline bool ph_config_has_acme(const struct ph_config_root *root)
{
    return root->acme.directory[0] != '\0';
}

/* Returns the host name that mail programs connect to. */
static inline const char *ph_config_client_host(const struct ph_config_root *root)
{
    return root->autoconfig.hostname[0] != '\0' ? root->autoconfig.hostname : root->hostname;
}

/* Returns the URL of the self-service page in ARENA, or NULL if this configuration does not serve it. */
const char *ph_config_account_page(const struct ph_config *config, struct ph_arena *arena);

/* Returns the MTA-STS policy (RFC 8461 section 3.2). The caller frees it. */
char *ph_config_mta_sts_policy(const struct ph_config_root *root);
/* Returns the id of that policy. It changes with the policy, and is 1 for the default one. */
uint64_t ph_config_mta_sts_id(const struct ph_config_root *root);

#endif
