/* SPDX-License-Identifier: Apache-2.0 */
/* The location of the sendmail socket. The default depends only on the configuration's path, which the client may be unable to read. */
#ifndef PH_APP_SENDMAIL_SOCKET_H
#define PH_APP_SENDMAIL_SOCKET_H

#include "app/config/config.h"

#define PH_SENDMAIL_SYSTEM_DIRECTORY "/run/posthouse"
#define PH_SENDMAIL_SYSTEM_SOCKET PH_SENDMAIL_SYSTEM_DIRECTORY "/sendmail.sock"

/* Reports whether the server listens on the socket. */
bool ph_sendmail_socket_is_enabled(const struct ph_config *config);
/* Returns CONFIGURED, the value of sendmail.socket, or the default if that is empty. The caller frees it. */
char *ph_sendmail_socket_path(const char *configured, const char *config_path);

#endif
