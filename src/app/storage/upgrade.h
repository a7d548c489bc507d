/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the stages of an upgrade (upgrade/upgrade.h), on either engine. Everything that can refuse it is checked before the first change.
 * After any other failure, the same call continues it.
 *
 * Root works on the store as the owner of data_dir, and on the configuration file as itself. Threads: one. All calls block.
 */
#ifndef PH_APP_STORAGE_UPGRADE_H
#define PH_APP_STORAGE_UPGRADE_H

#include "app/config/config.h"
#include "upgrade/upgrade.h"

struct ph_app_upgrade_request {
    struct ph_config_source source;
    const struct ph_upgrade_report *report;
    /* For `schema restored`: converts only a SQLite store that needs it, and accepts an older state than the site has recorded. */
    bool is_restored;
};

/* Converts the store and the configuration file of a site. If the converted file would not load, PROBLEMS is filled as by
 * ph_config_load. PH_EBUSY: another process has a store open that needs converting, and this is no dry run. */
int ph_app_upgrade(const struct ph_app_upgrade_request *request, struct ph_buf *problems,
                   struct ph_error *err) PH_MUST_USE;

/* Converts the side store of CONFIG (app/cli/side_store.h), unless it is current. Its configuration is unknown, so it counts as the
 * oldest, whose conversion keeps the most mail. REPORT gets the lines of the steps, and may be NULL. */
int ph_app_upgrade_copy(const struct ph_config *config, const struct ph_upgrade_report *report,
                        struct ph_error *err) PH_MUST_USE;
/* Runs only the stage `begin` for the side store in DIRECTORY, which needs neither its key nor its segments. A caller that knows the
 * LEVEL of its configuration (struct ph_upgrade_origin) records it with this. */
int ph_app_upgrade_begin_copy(const char *directory, unsigned level, struct ph_error *err) PH_MUST_USE;

#endif
