/* SPDX-License-Identifier: Apache-2.0 */
/* What `mirror recover` shares with the restores. Threads: one. */
#ifndef PH_APP_CLI_MIRROR_RECOVER_H
#define PH_APP_CLI_MIRROR_RECOVER_H

#include "admin/account/account_inventory.h"
#include "app/cli/cli.h"
#include "app/cli/transfer/old_store.h"

/* Returns a peer that runs its operations through CHANNEL. */
struct ph_admin_peer ph_cli_peer(struct ph_channel *channel);
/* Returns the shell words that run COMMAND on DIRECTORY with the configuration of CALL. */
const char *ph_cli_recover_command(const struct ph_cli_call *call, const char *command, const char *directory,
                                   struct ph_arena *arena);

#endif
