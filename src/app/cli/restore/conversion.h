/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a whole restore converts besides the store (upgrade/upgrade.h): the configuration in a backup of another format, and the
 * machine's own file if that stays in use. The backup is never changed. Threads: one. Blocking.
 */
#ifndef PH_APP_CLI_RESTORE_CONVERSION_H
#define PH_APP_CLI_RESTORE_CONVERSION_H

#include <jansson.h>

#include "app/cli/cli.h"
#include "upgrade/config.h"

/* Zero-initialize the other members, and call ph_upgrade_config_fini on `saved`. */
struct ph_restore_conversion {
    const struct ph_cli_call *call;
    json_t *report; /* gets the member "upgrade" if a file or the store is converted */
    bool is_old;    /* the generation's format is below ours */
    unsigned level; /* for struct ph_upgrade_origin */
    struct ph_upgrade_config saved;
};

/* Returns a report that prints the lines `upgrade`, and adds them to that member. It borrows CONVERSION. */
struct ph_upgrade_report ph_restore_upgrade_report(struct ph_restore_conversion *conversion);

/* Reads the format of GENERATION, and converts the configuration in its SITE, which may be NULL. */
int ph_restore_convert_saved(struct ph_restore_conversion *conversion, const char *generation, json_t *site,
                             struct ph_error *err) PH_MUST_USE;
/* Lists the changes of that. */
void ph_restore_report_saved(struct ph_restore_conversion *conversion);

/* Converts the machine's configuration file as `schema upgrade` would. DATA_DIR is where it expects a SQLite store, or NULL. Call it
 * before that store is replaced, because the store shows whether the file is old. */
int ph_restore_convert_present(struct ph_restore_conversion *conversion, const char *data_dir,
                               struct ph_error *err) PH_MUST_USE;

#endif
