/* SPDX-License-Identifier: Apache-2.0 */
#include "app/config/sendmail_paths.h"

#include <stdlib.h>

#include "app/config/config.h"
#include "base/local.h"
#include "base/mem.h"

bool ph_sendmail_socket_is_enabled(const struct ph_config *config)
{
    const struct ph_config_root *root = config->root;
    return root->sendmail.users_count > 0 &&
           (root->outbound.mode != PH_CONFIG_OUTBOUND_OFF || root->sendmail.socket[0] != '\0');
}

static char *resolved(const char *path)
{
    char *real = realpath(path, NULL);
    return real == NULL ? ph_strdup(path) : real;
}

static char *choose_path(const char *configured, const char *config_path, const char *system_path,
                         const char *suffix)
{
    if (configured[0] != '\0') {
        return ph_strdup(configured);
    }
    PH_LOCAL_HEAP char *config = resolved(config_path);
    PH_LOCAL_HEAP char *system_config = resolved(PH_CLI_DEFAULT_CONFIG);
    PH_LOCAL_BUF(text, SIZE_MAX);
    if (strcmp(config, system_config) == 0) {
        ph_buf_str(&text, system_path);
    } else {
        ph_buf_printf(&text, "%s%s", config, suffix);
    }
    return ph_strdup(ph_buf_cstr(&text));
}

char *ph_sendmail_socket_path(const char *configured, const char *config_path)
{
    return choose_path(configured, config_path, PH_SENDMAIL_SYSTEM_SOCKET, ".sock");
}

char *ph_sendmail_spool_path(const char *configured, const char *config_path)
{
    return choose_path(configured, config_path, PH_SENDMAIL_SYSTEM_SPOOL, ".spool");
}
