/* SPDX-License-Identifier: Apache-2.0 */
#include "app/config/sendmail_socket.h"

#include <stdlib.h>

#include "app/cli/cli.h"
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

char *ph_sendmail_socket_path(const char *configured, const char *config_path)
{
    if (configured[0] != '\0') {
        return ph_strdup(configured);
    }
    char *config = resolved(config_path);
    char *system_config = resolved(PH_CLI_DEFAULT_CONFIG);
    struct ph_buf text = PH_BUF(SIZE_MAX);
    if (strcmp(config, system_config) == 0) {
        ph_buf_str(&text, PH_SENDMAIL_SYSTEM_SOCKET);
    } else {
        ph_buf_printf(&text, "%s.sock", config);
    }
    char *path = ph_strdup(ph_buf_cstr(&text));
    ph_buf_fini(&text);
    free(system_config);
    free(config);
    return path;
}
