/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A keyspace is filled from a temporary SQLite store that was restored as usual. That store has skipped UIDs and MODSEQs by the
 * backup's age, and the final pass of a migration carries them over with the queue.
 */
#include "app/cli/restore/copy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/operations/store/store_read.h"
#include "admin/recovery/copy_release.h"
#include "admin/recovery/recovery.h"
#include "app/cli/restore/replaced.h"
#include "app/cli/side_store.h"
#include "app/cli/transfer/pass.h"
#include "app/cli/transfer/remote.h"
#include "app/command/terminal.h"
#include "app/storage/layers.h"
#include "app/storage/upgrade.h"
#include "base/local.h"

/* ---- Releasing a copy ---- */

/* Opening the store converts it. */
static int release_store(const struct ph_config *config, const char *target, bool is_copy,
                         const struct ph_upgrade_report *report, struct ph_error *err)
{
    struct ph_side_store side;
    struct ph_error cause = {0};
    int result = ph_side_store_open_reporting(&side, config, target, report, err);
    if (result != PH_OK) {
        return result;
    }
    ph_channel_enter(side.channel);
    result = is_copy ? ph_copy_release(ph_channel_admin(side.channel),
                                       &(struct ph_copy_release){.warn = ph_cli_pass_warn}, &cause)
                     : PH_OK;
    ph_channel_leave(side.channel);
    ph_side_store_close(&side);
    return result == PH_OK || result == PH_ENOTFOUND
               ? PH_OK
               : ph_fail(err, result, "cannot finish the restore; run it again: %.200s", cause.text);
}

/* With --to there is no configuration, and the release depends on none. */
int ph_cli_restore_release(const char *target, const char *generation, struct ph_master_key *key,
                           struct ph_restore_conversion *conversion, struct ph_error *err)
{
    const bool is_copy = ph_backup_needs_release(target, generation);
    if (!is_copy && !conversion->is_old) {
        return PH_OK;
    }
    PH_LOCAL(ph_config_free) struct ph_config *defaults = NULL;
    PH_LOCAL_BUF(problems, PH_CONFIG_PROBLEMS_MAX);
    int result = ph_app_upgrade_begin_copy(target, conversion->level, err);
    result = result == PH_OK
                 ? ph_config_load(&(struct ph_config_source){.path = "/dev/null"}, &defaults, &problems, err)
                 : result;
    if (result == PH_OK) {
        const struct ph_upgrade_report report = ph_restore_upgrade_report(conversion);
        result = release_store(&(struct ph_config){.root = defaults->root, .master_key = key}, target,
                               is_copy, &report, err);
    }
    return result == PH_OK && is_copy ? ph_backup_note_release(target, generation, err) : result;
}

/* ---- Filling a keyspace ---- */

struct filling {
    const struct ph_cli_call *call;
    const struct ph_config *config;
    struct ph_backup_counts *counts;
    struct ph_restore_conversion *conversion;
    char *unpacked; /* the temporary store's directory */
    struct ph_side_store side;
    struct ph_cli_pass pass;
    struct ph_error *err;
};

/* DATA_DIR is open. */
static int unpack(struct filling *f, int data_dir)
{
    struct stat owner;
    PH_TRY(ph_side_store_remove(f->unpacked, f->err));
    if (fstat(data_dir, &owner) != 0 || mkdir(f->unpacked, 0700) != 0 ||
        (geteuid() == 0 && lchown(f->unpacked, owner.st_uid, owner.st_gid) != 0)) {
        return ph_fail_errno(f->err, ph_error_class_of_errno(errno), errno, "%.180s", f->unpacked);
    }
    const unsigned flags =
        ph_cli_has(f->call, PH_CLI_ACCEPT_INCOMPLETE) ? PH_BACKUP_STORE_ONLY | PH_BACKUP_ACCEPTS_DAMAGE : 0;
    PH_TRY(
        ph_backup_restore(f->call->words[0], f->counts->generation, f->unpacked, flags, f->counts, f->err));
    return ph_app_upgrade_begin_copy(f->unpacked, f->conversion->level, f->err);
}

static int open_source(struct filling *f)
{
    const struct ph_upgrade_report report = ph_restore_upgrade_report(f->conversion);
    int result = ph_side_store_open_reporting(&f->side, f->config, f->unpacked, &report, f->err);
    if (result != PH_OK) {
        return result;
    }
    const struct ph_migration_store store =
        ph_admin_migration_store(ph_channel_admin(f->side.channel), &f->pass.arena);
    f->pass.source = f->side.channel;
    ph_channel_enter(f->side.channel);
    if (ph_backup_needs_release(f->unpacked, f->counts->generation)) {
        const struct ph_copy_release options = {.is_for_cluster = true, .warn = ph_cli_pass_warn};
        result = ph_copy_release(ph_channel_admin(f->side.channel), &options, f->err);
    }
    /* Only an interrupted restore of this generation may be continued. */
    result = result == PH_OK ? ph_source_set_identity(store.db, f->counts->generation, f->err) : result;
    ph_channel_leave(f->side.channel);
    if (result == PH_OK) {
        ph_restore_audit(f->call, f->config, f->counts->generation, false, false, f->side.channel);
    }
    return result;
}

static int copy_store(struct filling *f)
{
    const struct ph_migration_options options = {
        .audit_days = f->config->root->audit.days,
        .accepts_incomplete = ph_cli_has(f->call, PH_CLI_ACCEPT_INCOMPLETE),
    };
    struct ph_error cause = {0};
    int result = ph_channel_open_store(f->config, &f->pass.target, &cause);
    result = result == PH_OK ? ph_cli_pass_lock_target(&f->pass, &cause) : result;
    result = result == PH_OK ? ph_cli_pass_run(&f->pass, &options, &cause) : result;
    ph_channel_close(&f->pass.target);
    if (result == PH_OK && !f->pass.counts.is_complete) {
        result = ph_fail(&cause, PH_EINVALID,
                         "some data was not copied; add --accept-incomplete to finish without it");
    }
    return result == PH_OK ? PH_OK
                           : ph_fail(f->err, result, "cannot restore into keyspace %.48s: %.170s",
                                     f->config->root->cassandra.keyspace, cause.text);
}

static void move_history(struct filling *f)
{
    const char *from = ph_arena_printf(&f->pass.arena, "%s/history", f->unpacked);
    PH_LOCAL_HEAP char *to = ph_layers_path(f->config, "history");
    struct ph_error cause = {0};
    if (rename(from, to) != 0 && errno != ENOENT) {
        (void)ph_fail_errno(&cause, PH_EUNAVAILABLE, errno, "%.180s", to);
        ph_terminal_printf(stderr, "posthouse: warning: the message history was not restored: %s\n",
                           cause.text);
    }
}

static int fill(struct filling *f, int data_dir)
{
    struct ph_error cause = {0};
    int result = unpack(f, data_dir);
    result = result == PH_OK ? open_source(f) : result;
    result = result == PH_OK ? copy_store(f) : result;
    ph_side_store_close(&f->side);
    if (result == PH_OK) {
        move_history(f);
    }
    if (ph_side_store_remove(f->unpacked, &cause) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: %s\n", cause.text);
    }
    return result;
}

int ph_cli_restore_keyspace(const struct ph_cli_call *call, const struct ph_config *config,
                            struct ph_restore_conversion *conversion, struct ph_backup_counts *counts,
                            struct ph_error *err)
{
    struct filling f = {.call = call,
                        .config = config,
                        .counts = counts,
                        .conversion = conversion,
                        .unpacked = ph_layers_path(config, "unpacked-backup"),
                        .err = err};
    ph_cli_pass_init(&f.pass, call);
    const int data_dir = open(config->root->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int result =
        data_dir >= 0 && flock(data_dir, LOCK_EX | LOCK_NB) == 0
            ? fill(&f, data_dir)
            : ph_fail_errno(err, PH_EBUSY, errno, "cannot lock %.140s; another restore may be running",
                            config->root->data_dir);
    if (data_dir >= 0) {
        close(data_dir);
    }
    ph_cli_pass_fini(&f.pass);
    free(f.unpacked);
    return result;
}

/* ---- What the operator must know ---- */

static void print_names(const char *kind, const json_t *names, const char **separator)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        ph_terminal_printf(stderr, "%s%s %s", *separator, kind, name == NULL ? "?" : name);
        *separator = ", ";
    }
}

static void print_warnings(const json_t *report, bool is_into_sqlite)
{
    const json_t *selection = json_object_get(report, "selection");
    const char *engine = json_string_value(json_object_get(report, "engine"));
    if (selection != NULL) {
        const char *separator = " ";
        fputs("posthouse: warning: this backup is partial, and holds only", stderr);
        print_names("domain", json_object_get(selection, "domains"), &separator);
        print_names("user", json_object_get(selection, "users"), &separator);
        fputc('\n', stderr);
        return;
    }
    if (json_is_true(json_object_get(report, "copy")) && !json_is_array(json_object_get(report, "access"))) {
        fputs("posthouse: note: queued mail is restored on hold, because it may have been sent since; see "
              "`posthouse queue list`\n",
              stderr);
    }
    if (is_into_sqlite && engine != NULL && strcmp(engine, "cassandra") == 0) {
        fputs(
            "posthouse: warning: the backup's configuration connects to its Cassandra cluster. To serve the "
            "SQLite store with it, first remove store.engine, store.content, pop3.james_uidls and the sections "
            "cassandra, cluster and s3\n",
            stderr);
    }
}

void ph_cli_restore_describe(const struct ph_cli_call *call, const char *generation, bool is_into_sqlite,
                             json_t *report)
{
    static const char *const members[] = {"copy", "engine", "selection"};
    json_t *manifest = NULL;
    if (ph_backup_read_manifest(call->words[0], generation, &manifest, NULL) != PH_OK) {
        return;
    }
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        json_t *value = json_object_get(manifest, members[i]);
        if (value != NULL) {
            json_object_set(report, members[i], value);
        }
    }
    if (!ph_cli_has(call, PH_CLI_JSON)) {
        print_warnings(report, is_into_sqlite);
    }
    json_decref(manifest);
}
