/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the moves and the changes of folders that a recovery does not take from a replaced store. Threads: one. Blocking. */
#ifndef PH_APP_CLI_RESTORE_MOVES_H
#define PH_APP_CLI_RESTORE_MOVES_H

#include "app/cli/restore/outcome.h"

/* Call it before the recovery of STORE into RESTORED. It skips what cannot be read, which that recovery reports. */
void ph_restore_list_moves(struct ph_restore_outcome *outcome, const struct ph_replaced_store *store,
                           struct ph_channel *restored);

#endif
