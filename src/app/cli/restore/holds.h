/* SPDX-License-Identifier: Apache-2.0 */
/* The legal holds that `restore --force` drops with the store that it moves aside. Threads: one. Blocking. */
#ifndef PH_APP_CLI_RESTORE_HOLDS_H
#define PH_APP_CLI_RESTORE_HOLDS_H

#include <jansson.h>

#include "app/cli/cli.h"
#include "app/config/config.h"

/* Prints the holds of the store in DATA_DIR that GENERATION lacks, and adds them to REPORT as "dropped_holds". If it cannot tell,
 * that member is null: a damaged store must not prevent its restore. CONFIG may be NULL. Changes no file of either store. */
void ph_restore_report_holds(const struct ph_cli_call *call, const struct ph_config *config,
                             const char *data_dir, const char *generation, json_t *report);

#endif
