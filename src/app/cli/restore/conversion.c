/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/restore/conversion.h"

#include "app/cli/transfer/remote.h"
#include "app/command/terminal.h"
#include "app/storage/site_files.h"
#include "base/json.h"
#include "base/local.h"
#include "db/format.h"
#include "task/backup/backup.h"
#include "upgrade/sqlite.h"

static void print_change(const char *text, const char *statement, void *ctx)
{
    const struct ph_restore_conversion *conversion = ctx;
    (void)statement;
    if (json_object_get(conversion->report, "upgrade") == NULL) {
        json_object_set_new(conversion->report, "upgrade", json_array());
    }
    json_array_append_new(json_object_get(conversion->report, "upgrade"), ph_cli_text(text));
    if (!ph_cli_has(conversion->call, PH_CLI_JSON)) {
        ph_terminal_printf(stdout, "%-13s %s\n", "upgrade", text);
    }
}

struct ph_upgrade_report ph_restore_upgrade_report(struct ph_restore_conversion *conversion)
{
    return (struct ph_upgrade_report){false, print_change, conversion};
}

int ph_restore_convert_saved(struct ph_restore_conversion *conversion, const char *generation, json_t *site,
                             struct ph_error *err)
{
    json_auto_t *manifest = NULL;
    PH_LOCAL(ph_buf_wipe) struct ph_buf text = PH_BUF(PH_UPGRADE_CONFIG_MAX_BYTES);
    PH_TRY(ph_backup_read_manifest(conversion->call->words[0], generation, &manifest, err));
    conversion->is_old = ph_json_number(manifest, "format") < PH_DB_FORMAT;
    if (!conversion->is_old || !ph_site_files_config(site, &text)) {
        return PH_OK;
    }
    const int result = ph_upgrade_config_convert("the backup's configuration", ph_buf_view(&text), true,
                                                 &conversion->saved, err);
    if (result != PH_OK) {
        /* With --to, the file is only unpacked for the operator to read. */
        return ph_cli_has(conversion->call, PH_CLI_TO)
                   ? PH_OK
                   : ph_fail(err, result, "%.220s; restore with --to", err->text);
    }
    conversion->level = conversion->saved.level;
    ph_site_files_set_config(site, ph_buf_view(&conversion->saved.text));
    return PH_OK;
}

void ph_restore_report_saved(struct ph_restore_conversion *conversion)
{
    if (conversion->saved.differs) {
        const struct ph_upgrade_report report = ph_restore_upgrade_report(conversion);
        ph_upgrade_config_report(&conversion->saved, &report);
    }
}

/* Without a readable store, the file counts as old if the backup is. That keeps the most mail. */
static bool is_old_site(const struct ph_restore_conversion *conversion, const char *data_dir)
{
    struct ph_upgrade_sqlite found;
    const bool is_known = ph_upgrade_sqlite_look(data_dir, true, &found, &(struct ph_error){0}) == PH_OK &&
                          found.state != PH_UPGRADE_NO_STORE;
    return is_known ? ph_upgrade_is_due(found.state) : conversion->is_old;
}

int ph_restore_convert_present(struct ph_restore_conversion *conversion, const char *data_dir,
                               struct ph_error *err)
{
    const struct ph_upgrade_report report = ph_restore_upgrade_report(conversion);
    PH_LOCAL(ph_upgrade_config_fini) struct ph_upgrade_config file = {0};
    PH_TRY(ph_upgrade_config_read(ph_cli_config_path(conversion->call),
                                  data_dir != NULL && is_old_site(conversion, data_dir), &file, err));
    if (!file.differs) {
        return PH_OK;
    }
    PH_TRY(ph_upgrade_config_check_writable(&file, err));
    ph_upgrade_config_report_level(&file, &report);
    ph_upgrade_config_report(&file, &report);
    return ph_cli_has(conversion->call, PH_CLI_DRY_RUN) ? PH_OK
                                                        : ph_upgrade_config_write(&file, &report, err);
}
