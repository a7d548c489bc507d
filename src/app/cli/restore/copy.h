/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of a whole restore that work on an open store: releasing a copy, and filling a keyspace. Threads: one. Blocking. */
#ifndef PH_APP_CLI_RESTORE_COPY_H
#define PH_APP_CLI_RESTORE_COPY_H

#include "app/cli/cli.h"
#include "app/cli/restore/conversion.h"
#include "task/backup/backup.h"

/* Finishes ph_backup_restore of GENERATION into TARGET, if that was a copy or of another format. It can be repeated after an
 * interruption. KEY is the generation's, or NULL. */
int ph_cli_restore_release(const char *target, const char *generation, struct ph_master_key *key,
                           struct ph_restore_conversion *conversion, struct ph_error *err) PH_MUST_USE;

/* Copies COUNTS->generation into the empty keyspace of CONFIG, whose data_dir must exist, and fills COUNTS. It can be repeated
 * after an interruption. PH_ECONFLICT: the keyspace holds other data. PH_EINVALID: messages could not be copied. */
int ph_cli_restore_keyspace(const struct ph_cli_call *call, const struct ph_config *config,
                            struct ph_restore_conversion *conversion, struct ph_backup_counts *counts,
                            struct ph_error *err) PH_MUST_USE;

/* Adds the members copy, engine and selection of the generation to REPORT. Without --json it also warns of what they mean for the
 * restored store. */
void ph_cli_restore_describe(const struct ph_cli_call *call, const char *generation, bool is_into_sqlite,
                             json_t *report);

#endif
