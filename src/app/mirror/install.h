/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the primary's files (app/mirror/site.h) usable after a promotion. */
#ifndef PH_APP_MIRROR_INSTALL_H
#define PH_APP_MIRROR_INSTALL_H

#include "app/storage/channel.h"

/* Unpacks all files below DATA_DIR/primary-files, and installs those that CONFIG names and this machine lacks. Sets the members
 * files_directory, installed and different of RESULT, and appends to its list "warnings". CHANNEL has the store open. */
void ph_mirror_install(const struct ph_config *config, const struct ph_channel *channel, json_t *result);

#endif
