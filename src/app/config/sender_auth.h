/* SPDX-License-Identifier: Apache-2.0 */
/* What follows from the section sender_auth, for the server, its sandbox and `doctor`. */
#ifndef PH_APP_CONFIG_SENDER_AUTH_H
#define PH_APP_CONFIG_SENDER_AUTH_H

#include "app/config/config.h"

static inline bool ph_config_checks_senders(const struct ph_config_root *root)
{
    const struct ph_config_sender_auth *auth = &root->sender_auth;
    return auth->spf || auth->dkim || auth->dmarc || auth->blocklists_count > 0;
}

/* Returns the server's name in Authentication-Results, or NULL if it checks no sender. */
static inline const char *ph_config_authserv_id(const struct ph_config_root *root)
{
    if (!ph_config_checks_senders(root)) {
        return NULL;
    }
    return root->sender_auth.authserv_id[0] != '\0' ? root->sender_auth.authserv_id : root->hostname;
}

#endif
