/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `restore` of a whole site. It checks the generation, the configuration, every destination and the free space before it changes
 * anything. If it cannot copy the generation, it puts the previous store back.
 *
 * The site's files return to their paths if the configuration in use afterwards is the backup's, or a later one of the same site.
 * Otherwise they are unpacked below the data directory, for the operator to choose from.
 */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "app/cli/backup/backup.h"
#include "app/cli/restore/copy.h"
#include "app/cli/restore/key.h"
#include "app/cli/restore/replaced.h"
#include "app/cli/transfer/remote.h"
#include "app/command/check_config.h"
#include "app/command/input.h"
#include "app/command/terminal.h"
#include "app/server/sandbox.h"
#include "app/setup/init.h"
#include "app/storage/site_files.h"
#include "app/storage/store_record.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/plural.h"
#include "db/restored.h"

enum { CONFIG_BYTES_MAX = 4 << 20 };

struct restore {
    const struct ph_cli_call *call;
    const char *directory;
    char generation[PH_BACKUP_NAME_BYTES];
    bool is_store_only;
    struct ph_backup_bad_files damage; /* that --accept-incomplete has accepted */
    bool is_dry_run;
    struct ph_restore_key key;
    struct ph_restore_conversion conversion;
    json_t *site;             /* NULL: the generation has none, or it is not wanted */
    struct ph_config *config; /* NULL with --to */
    const char *target;
    bool lacks_config;       /* the machine has no configuration file */
    bool has_old_text;       /* its file is the backup's, as it was before the conversion */
    bool is_own_site;        /* the machine has run the backup's site */
    bool keeps_config;       /* the machine's file stays in use */
    bool is_listed;          /* what the restore drops has been printed */
    FILE *out;               /* for the lines of a run; may be NULL */
    bool is_in_place;        /* the site's files return to their paths */
    char root[PATH_MAX];     /* where they go otherwise */
    bool has_old_store;      /* which --force moves aside */
    char previous[PATH_MAX]; /* where that store is; empty: there is none */
    bool has_problems;
    bool has_present_key;
    struct ph_privileges owner; /* of a target that must be created */
    struct ph_backup_counts counts;
    json_t *report; /* more members for --json */
    struct ph_error err;
};

static bool is_json(const struct restore *r)
{
    return ph_cli_has(r->call, PH_CLI_JSON);
}

static bool is_cassandra(const struct restore *r)
{
    return r->config != NULL && r->config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
}

/* ---- The configuration ---- */

/* Loads TEXT, with the call's overrides. Returns an exit code. */
static int load_text(struct restore *r, struct ph_bytes text)
{
    const int code = ph_cli_load_config_text(r->call, text.len > 0 ? text : PH_BYTES(""), &r->config);
    if (code == EX_CONFIG && !is_json(r)) {
        fputs("posthouse: the backup's configuration is not valid for this version; restore with --to\n",
              stderr);
    }
    return code;
}

/* Loads the machine's file, which the restore may have to convert. Returns an exit code. */
static int load_present(struct restore *r)
{
    PH_LOCAL(ph_upgrade_config_fini) struct ph_upgrade_config file = {0};
    const bool is_old =
        ph_upgrade_config_read(ph_cli_config_path(r->call), false, &file, &r->err) == PH_OK && file.differs;
    return ph_cli_load_config_text(r->call, is_old ? ph_buf_view(&file.text) : (struct ph_bytes){0},
                                   &r->config);
}

static bool has_content(const char *path, struct ph_bytes text)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    size_t at = 0;
    while (at < text.len && fgetc(file) == text.ptr[at]) {
        at++;
    }
    const bool is_same = at == text.len && fgetc(file) == EOF;
    (void)fclose(file);
    return is_same;
}

static struct ph_restore_end end_of(const struct restore *r, const struct ph_config *present,
                                    const char *target, const char *previous)
{
    return (struct ph_restore_end){.call = r->call,
                                   .config = r->config,
                                   .present = present,
                                   .key = r->key.master,
                                   .generation = r->generation,
                                   .target = target,
                                   .previous = previous,
                                   .is_store_only = r->is_store_only,
                                   .is_dry = r->is_dry_run,
                                   .is_listed = r->is_listed,
                                   .level = r->conversion.level,
                                   .out = r->out,
                                   .report = r->report};
}

/* Reports whether the machine's configuration is valid, and has been used with a store of the backup's site. */
static bool is_own_site(const struct restore *r)
{
    PH_LOCAL(ph_config_free) struct ph_config *present = ph_restore_present_config(r->call);
    if (present == NULL || present->root->store.engine != PH_CONFIG_ENGINE_SQLITE) {
        return false;
    }
    json_auto_t *manifest = NULL;
    PH_LOCAL(ph_store_record_close) struct ph_store_record *record = ph_store_record_find(present);
    struct ph_restore_end end = end_of(r, present, present->root->data_dir, present->root->data_dir);
    return (ph_backup_read_manifest(r->directory, r->generation, &manifest, NULL) == PH_OK &&
            ph_store_record_names(record, ph_json_text_or_empty(manifest, "store"))) ||
           ph_restore_finds_site(&end);
}

static bool replaces_files(const struct restore *r)
{
    return ph_cli_has(r->call, PH_CLI_FORCE) && (!r->is_own_site || ph_cli_has(r->call, PH_CLI_ROLLBACK));
}

/* Chooses between the backup's configuration and the existing one. Returns an exit code. */
static int choose_config(struct restore *r)
{
    const char *path = ph_cli_config_path(r->call);
    struct ph_buf text = PH_BUF(CONFIG_BYTES_MAX);
    struct stat info;
    r->lacks_config = lstat(path, &info) != 0 && errno == ENOENT;
    const bool has_config = ph_site_files_config(r->site, &text);
    const struct ph_upgrade_config *saved = &r->conversion.saved;
    r->has_old_text = saved->differs && has_content(path, ph_buf_view(&saved->old_text));
    const bool replaces = !r->lacks_config && !r->has_old_text && !has_content(path, ph_buf_view(&text));
    r->is_in_place = has_config && (!replaces || ph_cli_has(r->call, PH_CLI_FORCE));
    r->keeps_config = !r->is_in_place || (replaces && !replaces_files(r));
    int code = r->keeps_config ? EX_OK : load_text(r, ph_buf_view(&text));
    /* A cluster's configuration replaces none: it would connect this server to that cluster. */
    if (code == EX_OK && replaces && is_cassandra(r)) {
        r->is_in_place = false;
        r->keeps_config = true;
        ph_config_free(&r->config);
    }
    code = r->keeps_config ? load_present(r) : code;
    ph_buf_wipe(&text);
    if (code == EX_OK) {
        r->target = r->config->root->data_dir;
    }
    return code;
}

/* ---- The site's files ---- */

static void report_file(void *ctx, const char *path, enum ph_site_file_outcome outcome)
{
    static const char *const words[][3] = {
        [PH_SITE_FILE_WRITTEN] = {"written", "to write", ""},
        [PH_SITE_FILE_SAME] = {"unchanged", "unchanged", ""},
        [PH_SITE_FILE_REPLACED] = {"replaced", "to replace",
                                   ": the previous file gets the suffix .before-restore"},
        [PH_SITE_FILE_KEPT] = {"kept", "to keep", ": it differs from the backup"},
    };
    const struct restore *r = ctx;
    json_array_append_new(json_object_get(r->report, "site_files"),
                          json_pack("{s:s, s:s}", "path", path, "outcome", words[outcome][0]));
    if (r->out != NULL) {
        ph_terminal_printf(r->out, "%-13s %s%s\n", words[outcome][r->is_dry_run ? 1 : 0], path,
                           words[outcome][2]);
    }
}

static bool has_site_files(const struct restore *r)
{
    return json_array_size(json_object_get(r->site, "files")) > 0;
}

/* Only into the configuration's own path, and never over a file. */
static int restore_key(struct restore *r)
{
    if (!r->is_in_place || !ph_restore_key_is_wanted(&r->key, r->config)) {
        return PH_OK;
    }
    PH_TRY(r->is_dry_run ? PH_OK : ph_restore_key_install(&r->key, r->config, &r->err));
    report_file(r, r->config->root->store.encryption_key_file, PH_SITE_FILE_WRITTEN);
    return PH_OK;
}

static int restore_site(struct restore *r, bool is_check)
{
    if (r->site == NULL) {
        return PH_OK;
    }
    const struct ph_site_restore_options options = {
        .root = r->is_in_place ? NULL : r->root,
        .config_path = r->is_in_place ? ph_cli_config_path(r->call) : NULL,
        .replaces = r->is_in_place ? replaces_files(r) : ph_cli_has(r->call, PH_CLI_FORCE),
        .is_dry_run = is_check || r->is_dry_run,
        .report = is_check ? NULL : report_file,
        .ctx = r,
    };
    if (!options.is_dry_run && !r->is_in_place && has_site_files(r) && mkdir(r->root, 0700) != 0 &&
        errno != EEXIST) {
        return ph_fail_errno(&r->err, ph_error_class_of_errno(errno), errno, "%.180s", r->root);
    }
    PH_TRY(ph_site_files_restore(r->site, &options, &r->err));
    return !is_check ? restore_key(r) : PH_OK;
}

/* ---- The data directory ---- */

static int check_backup_outside(struct restore *r)
{
    PH_LOCAL_HEAP char *outer = realpath(r->target, NULL);
    PH_LOCAL_HEAP char *inner = realpath(r->directory, NULL);
    const size_t len = outer == NULL ? 0 : strlen(outer);
    return outer != NULL && inner != NULL && strncmp(inner, outer, len) == 0 &&
                   (inner[len] == '/' || inner[len] == '\0')
               ? ph_fail(&r->err, PH_ECONFLICT,
                         "%.160s is not empty, and contains the backup: move that elsewhere", r->target)
               : PH_OK;
}

static int check_target(struct restore *r)
{
    if (r->config != NULL && access(r->target, F_OK) != 0) {
        return ph_privileges_find(r->config, &r->owner, &r->err);
    }
    struct ph_error reason = {0};
    const int result = ph_backup_check_target(r->target, &reason);
    if (result != PH_ECONFLICT) {
        return result == PH_OK ? PH_OK : ph_fail(&r->err, result, "%s", reason.text);
    }
    PH_TRY(check_backup_outside(r));
    if (!ph_cli_has(r->call, PH_CLI_FORCE)) {
        return ph_fail(&r->err, result,
                       "%.140s is not empty: stop the server and use --force to move its store aside",
                       r->target);
    }
    char name[PH_BACKUP_ASIDE_NAME_BYTES];
    r->has_old_store = true;
    return ph_backup_set_aside(r->target, true, name, &r->err);
}

static int make_target(struct restore *r)
{
    if (r->config == NULL || r->is_dry_run || access(r->target, F_OK) == 0) {
        return PH_OK;
    }
    const mode_t mask = umask(022);
    int result = ph_init_directories(r->target, &r->err);
    umask(mask);
    if (result == PH_OK && (chmod(r->target, 0700) != 0 ||
                            (r->owner.has_user && chown(r->target, r->owner.uid, r->owner.gid) != 0))) {
        result = ph_fail_errno(&r->err, ph_error_class_of_errno(errno), errno, "%.180s", r->target);
    }
    return result;
}

static int set_aside(struct restore *r)
{
    char name[PH_BACKUP_ASIDE_NAME_BYTES];
    PH_TRY(ph_backup_set_aside(r->target, r->is_dry_run, name, &r->err));
    (void)snprintf(r->previous, sizeof r->previous, "%s%s%s", r->target, r->is_dry_run ? "" : "/",
                   r->is_dry_run ? "" : name);
    json_object_set_new(r->report, "previous_store", json_sprintf("%s/%s", r->target, name));
    if (!is_json(r)) {
        printf("%-13s the previous store to %s/%s\n", r->is_dry_run ? "to move" : "moved", r->target, name);
    }
    return PH_OK;
}

/* If data_dir has changed since the backup, the backup's configuration would abandon the site's store, with its newer mail and its
 * revocations. */
static int check_moved(struct restore *r)
{
    PH_LOCAL(ph_config_free)
    struct ph_config *present =
        r->is_in_place && !r->keeps_config ? ph_restore_present_config(r->call) : NULL;
    if (present == NULL || present->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA) {
        return PH_OK;
    }
    const char *data_dir = present->root->data_dir;
    struct stat used;
    struct stat target;
    const bool has_target = stat(r->target, &target) == 0;
    if (has_target && stat(data_dir, &used) == 0 && used.st_dev == target.st_dev &&
        used.st_ino == target.st_ino) {
        return PH_OK;
    }
    char database[PATH_MAX];
    (void)snprintf(database, sizeof database, "%s/posthouse.db", data_dir);
    if (access(database, F_OK) != 0 && errno == ENOENT) {
        if (r->has_old_store) {
            ph_terminal_printf(
                stderr,
                "posthouse: warning: data_dir is %s, which has no store; the restore returns to %s, "
                "and knows only the mail and revocations there\n",
                data_dir, r->target);
        }
        return PH_OK;
    }
    return !r->is_own_site
               ? PH_OK
               : ph_fail(
                     &r->err, PH_ECONFLICT,
                     "the backup's configuration has another data_dir, and would abandon the present store: add --to %.150s",
                     data_dir);
}

/* ---- The whole ---- */

static int check_needs(struct restore *r)
{
    PH_LOCAL(ph_config_free) struct ph_config *present = ph_restore_present_config(r->call);
    struct ph_restore_end end = end_of(r, present, r->target, r->has_old_store ? r->target : NULL);
    const int result = ph_restore_check_needs(&end, r->is_own_site || r->config == NULL, &r->err);
    return result == PH_OK ? ph_restore_check_people(&end, &r->err) : result;
}

/* With --accept-incomplete, run() has read the generation. */
static int check_generation(struct restore *r)
{
    return ph_cli_has(r->call, PH_CLI_ACCEPT_INCOMPLETE)
               ? PH_OK
               : ph_backup_check(r->directory, r->generation, NULL, &r->err);
}

static int copy_generation(struct restore *r)
{
    PH_TRY(ph_backup_mark_unfinished(r->target, r->generation, &r->err));
    const unsigned flags = (r->is_store_only ? PH_BACKUP_STORE_ONLY : 0) |
                           (r->damage.segments > 0 ? PH_BACKUP_ACCEPTS_DAMAGE : 0);
    return ph_backup_restore(r->directory, r->generation, r->target, flags, &r->counts, &r->err);
}

/* Undoes a restore whose copying has failed with RESULT, and adds the outcome to its error. */
static int put_back(struct restore *r, int result)
{
    struct ph_error cause = {0};
    if (ph_backup_put_back(r->target, strrchr(r->previous, '/') + 1, &cause) == PH_OK) {
        return ph_fail(&r->err, result, "%.200s; the previous store is back in place", r->err.text);
    }
    return ph_fail(
        &r->err, result,
        "%.140s; the restore is unfinished: run it again, or go back (docs/tasks/disaster-recovery.md)",
        r->err.text);
}

/* Reports whether the target is the data_dir of the site, whose configuration is PRESENT. It need not exist yet. */
static bool is_site_store(const struct restore *r, const struct ph_config *present)
{
    PH_LOCAL_HEAP char *data_dir = present == NULL ? NULL : realpath(present->root->data_dir, NULL);
    PH_LOCAL_HEAP char *target = realpath(r->target, NULL);
    return r->config != NULL || (data_dir != NULL && target != NULL && strcmp(data_dir, target) == 0) ||
           (present != NULL && strcmp(present->root->data_dir, r->target) == 0);
}

/* Once the store is current, nothing shows that a file without removed keys is old. So the file that stays is converted first. */
static int convert_config(struct restore *r)
{
    if (r->is_in_place && !r->keeps_config && !r->has_old_text) {
        ph_restore_report_saved(&r->conversion);
        return PH_OK;
    }
    PH_LOCAL(ph_config_free) struct ph_config *present = ph_restore_present_config(r->call);
    if (present == NULL || !is_site_store(r, present)) {
        return PH_OK;
    }
    const bool has_sqlite = present->root->store.engine == PH_CONFIG_ENGINE_SQLITE;
    return ph_restore_convert_present(&r->conversion, has_sqlite ? r->target : NULL, &r->err);
}

static int keep_newer(struct restore *r, const char *previous)
{
    PH_LOCAL(ph_config_free) struct ph_config *present = ph_restore_present_config(r->call);
    struct ph_restore_end end = end_of(r, present, r->target, previous);
    const int result = ph_restore_end(&end, &r->err);
    r->has_problems = end.has_problems;
    r->has_present_key = end.has_present_key;
    return result;
}

/* Lists what going back drops, and asks for the confirmation of a rollback. With --json, only a question needs the lines. */
static int confirm(struct restore *r)
{
    const bool is_rollback = ph_cli_has(r->call, PH_CLI_ROLLBACK);
    if (r->is_dry_run || !(is_rollback || (ph_cli_has(r->call, PH_CLI_NO_KEEP_REVOCATIONS) && !is_json(r)))) {
        return PH_OK;
    }
    const bool asks = is_rollback && ph_input_consent(r->call) == PH_CONSENT_ASK;
    FILE *out = r->out;
    r->out = out == NULL && asks ? stderr : out;
    r->is_dry_run = true;
    int result = keep_newer(r, r->has_old_store ? r->target : NULL);
    result = result == PH_OK && is_rollback ? restore_site(r, false) : result;
    r->is_dry_run = false;
    r->is_listed = true;
    r->out = out;
    json_array_clear(json_object_get(r->report, "site_files"));
    (void)fflush(stdout);
    PH_TRY(result);
    if (asks) {
        fputs(
            "A rollback drops everything that is newer than the backup. The previous store is only set aside.",
            stderr);
        return ph_input_continue(&r->err);
    }
    return is_rollback ? ph_input_require_yes(r->call, "restore --rollback", &r->err) : PH_OK;
}

static int unpack(struct restore *r)
{
    PH_TRY(check_target(r));
    PH_TRY(check_moved(r));
    PH_TRY(check_needs(r));
    PH_TRY(check_generation(r));
    PH_TRY(confirm(r));
    PH_TRY(convert_config(r));
    PH_TRY(make_target(r));
    PH_TRY(r->has_old_store ? set_aside(r) : PH_OK);
    const int result = r->is_dry_run ? PH_OK : copy_generation(r);
    return result != PH_OK && r->has_old_store ? put_back(r, result) : result;
}

/* An interrupted run may have added a part of the replaced stores, with other options. So the generation is then unpacked again. */
static int resume(struct restore *r)
{
    bool is_discarded = false;
    PH_TRY(check_backup_outside(r));
    PH_TRY(confirm(r));
    if (r->is_dry_run) {
        return PH_OK;
    }
    PH_TRY(ph_backup_is_unpacked(r->target, r->generation)
               ? PH_OK
               : ph_backup_mark_unfinished(r->target, r->generation, &r->err));
    PH_TRY(ph_backup_discard_unpacked(r->target, &is_discarded, &r->err));
    return is_discarded ? copy_generation(r) : PH_OK;
}

/* Records the restored store, so that the first start refuses any other. It is the last step, because the operator may put the
 * previous store back after an interruption. The configuration is read without --set, which may name a test copy. */
static void record_store(const struct restore *r)
{
    PH_LOCAL_BUF(problems, PH_CONFIG_PROBLEMS_MAX);
    PH_LOCAL(ph_config_free) struct ph_config *config = NULL;
    if (ph_config_load(&(struct ph_config_source){.path = ph_cli_config_path(r->call)}, &config, &problems,
                       &(struct ph_error){0}) != PH_OK) {
        return;
    }
    PH_LOCAL(ph_store_record_close) struct ph_store_record *record = ph_store_record_find(config);
    struct ph_side_store store = {0};
    struct ph_error err = {0};
    ph_config_read_keys(config, NULL);
    struct ph_master_key *key = r->has_present_key ? config->master_key : r->key.master;
    if (record != NULL &&
        (ph_side_store_open(&store, &(struct ph_config){.root = config->root, .master_key = key}, r->target,
                            '\0', &err) != PH_OK ||
         ph_store_record_replace(record, ph_channel_admin(store.channel)->db, config->root->data_dir, &err) !=
             PH_OK)) {
        ph_terminal_printf(
            stderr, "posthouse: warning: the store is not recorded until the server starts: %s\n", err.text);
    }
    ph_side_store_close(&store);
}

static int restore_embedded(struct restore *r)
{
    PH_LOCAL(ph_restore_unlock) const int lock = ph_restore_lock(r->call, r->target);
    const bool is_resumed =
        ph_backup_is_unpacked(r->target, r->generation) || ph_backup_needs_release(r->target, r->generation);
    int result = is_resumed ? resume(r) : unpack(r);
    if (result == PH_OK && !r->is_dry_run) {
        result = ph_cli_restore_release(r->target, r->generation, r->key.master, &r->conversion, &r->err);
        /* For a later restore on another machine. The backup may be read-only. */
        (void)!ph_issued_copy(r->target, r->directory, NULL);
    }
    result = result == PH_OK ? keep_newer(r, r->previous[0] == '\0' ? NULL : r->previous) : result;
    /* The configuration may name files in the data directory. And once the store is finished, the site's files count as its own. */
    PH_LOCAL(ph_config_free) struct ph_config *present = ph_restore_present_config(r->call);
    const bool is_site = !r->is_dry_run && is_site_store(r, present);
    result = result == PH_OK ? restore_site(r, false) : result;
    if (result == PH_OK &&
        is_site) { /* after a restore --to another directory, the site's own store stays recorded */
        ph_store_record_forget(ph_cli_config_path(r->call),
                               (r->config != NULL ? r->config : present)->root->data_dir);
    }
    result = result == PH_OK && !r->is_dry_run ? ph_backup_mark_finished(r->target, &r->err) : result;
    if (result == PH_OK && is_site) {
        record_store(r);
    }
    return result;
}

static int restore_cassandra(struct restore *r)
{
    if (ph_cli_has(r->call, PH_CLI_KEEP_REVOCATIONS) || ph_cli_has(r->call, PH_CLI_KEEP_NEWER_MAIL) ||
        ph_cli_has(r->call, PH_CLI_ROLLBACK)) {
        return ph_fail(
            &r->err, PH_EINVALID,
            "--rollback, --keep-revocations and --keep-newer-mail need SQLite: a restore into a keyspace replaces no store");
    }
    PH_TRY(check_generation(r));
    PH_TRY(convert_config(r));
    if (access(r->target, F_OK) != 0) {
        PH_TRY(ph_privileges_find(r->config, &r->owner, &r->err));
    }
    PH_TRY(make_target(r));
    if (!r->is_dry_run) {
        struct ph_config config = *r->config;
        config.side_key = r->key.master;
        PH_TRY(ph_cli_restore_keyspace(r->call, &config, &r->conversion, &r->counts, &r->err));
    }
    ph_restore_warn_of_unknown_access(r->report);
    return restore_site(r, false);
}

/* Only the operator knows whether the cluster that the backup names is the one to restore into. Returns an exit code. */
static int restore_cluster_config(struct restore *r)
{
    ph_restore_report_saved(&r->conversion);
    if (restore_site(r, false) != PH_OK) {
        return ph_cli_report(r->call, &r->err);
    }
    (void)ph_fail(
        &r->err, PH_EINVALID,
        "no mail was restored, because the backup's configuration names a Cassandra cluster: edit %.60s "
        "for a new keyspace or for SQLite, and run this command again (see docs/cluster/backup.md)",
        ph_cli_config_path(r->call));
    (void)ph_cli_report(r->call, &r->err);
    return EX_CONFIG;
}

/* Without the replaced store, a SQLite store comes back with the keys that it had. */
static void warn_of_key(const struct restore *r)
{
    struct ph_error cause = {0};
    if (r->config == NULL || is_cassandra(r) || r->is_dry_run || r->has_present_key ||
        ph_app_encryption_check_row(r->config, &r->key.row, &cause) == PH_OK) {
        return;
    }
    json_object_set_new(r->report, "warning", ph_cli_text(cause.text));
    if (!is_json(r)) {
        ph_terminal_printf(stderr, "posthouse: warning: the server will not start yet: %s\n", cause.text);
    }
}

static void print_result(const struct restore *r)
{
    warn_of_key(r);
    if (r->damage.segments > 0) {
        json_object_set_new(r->report, "damaged_segments", json_integer((json_int_t)r->damage.segments));
        fprintf(
            stderr,
            "posthouse: the backup has %s: after the restore, `posthouse check --full` names the messages\n",
            PH_PLURAL(r->damage.segments, "damaged or missing segment"));
    }
    json_object_set_new(r->report, "data_dir", json_string(r->target));
    json_object_set_new(r->report, "omitted", json_deep_copy(json_object_get(r->site, "omitted")));
    if (!is_json(r)) {
        printf("%-13s %s\n", "data_dir", r->target);
        ph_cli_backup_print_omitted(json_object_get(r->site, "omitted"), "");
    }
    if (r->is_dry_run && !is_json(r)) {
        printf("%s is %s; nothing was changed\n", r->generation,
               r->damage.segments > 0 ? "damaged" : "intact");
    } else {
        ph_cli_backup_print_counts(r->call, &r->counts, r->report);
    }
    if (has_site_files(r) && r->config != NULL && !r->is_in_place && !is_json(r)) {
        ph_terminal_printf(
            stderr,
            "posthouse: warning: %s is not the backup's configuration and was kept; the backup's files go to %s\n",
            ph_cli_config_path(r->call), r->root);
    }
}

static int run(struct restore *r)
{
    int result = ph_cli_backup_generation(r->call, r->generation, &r->err);
    result = result == PH_OK ? ph_restore_key_init(&r->key, r->call, r->generation, &r->err) : result;
    if (result == PH_OK && ph_cli_has(r->call, PH_CLI_ACCEPT_INCOMPLETE)) {
        result = ph_backup_check(r->directory, r->generation, &r->damage, &r->err);
        r->is_store_only = r->damage.has_other || r->damage.segments == 0;
    }
    if (result == PH_OK && !r->is_store_only) {
        result = ph_backup_read_site(r->directory, r->generation, r->key.cipher, &r->site, &r->err);
    }
    result =
        result == PH_OK ? ph_restore_convert_saved(&r->conversion, r->generation, r->site, &r->err) : result;
    if (result != PH_OK) {
        return ph_cli_report(r->call, &r->err);
    }
    r->is_own_site = r->target == NULL && ph_cli_has(r->call, PH_CLI_FORCE) && is_own_site(r);
    const int code = r->target == NULL ? choose_config(r) : EX_OK;
    if (code != EX_OK) {
        return code;
    }
    (void)snprintf(r->counts.generation, sizeof r->counts.generation, "%s", r->generation);
    (void)snprintf(r->root, sizeof r->root, "%s/restored-site", r->target);
    result = restore_site(r, true);
    if (result == PH_OK && r->lacks_config && is_cassandra(r)) {
        return restore_cluster_config(r);
    }
    if (result == PH_OK) {
        result = is_cassandra(r) ? restore_cassandra(r) : restore_embedded(r);
    }
    if (result != PH_OK) {
        return ph_cli_report(r->call, &r->err);
    }
    ph_cli_restore_describe(r->call, r->generation, !is_cassandra(r), r->report);
    print_result(r);
    return r->has_problems || r->damage.segments > 0 ? EX_DATAERR : EX_OK;
}

int ph_cli_restore_whole(const struct ph_cli_call *call)
{
    struct restore r = {
        .call = call,
        .directory = call->words[0],
        .is_dry_run = ph_cli_has(call, PH_CLI_DRY_RUN),
        .target = call->values[PH_CLI_TO],
        .out = ph_cli_has(call, PH_CLI_JSON) ? NULL : stdout,
        .report = json_pack("{s:[]}", "site_files"),
    };
    r.conversion = (struct ph_restore_conversion){.call = call, .report = r.report};
    const int hold = ph_backup_hold(r.directory);
    const int code = run(&r);
    ph_backup_unhold(hold);
    ph_config_free(&r.config);
    ph_restore_key_fini(&r.key);
    ph_upgrade_config_fini(&r.conversion.saved);
    json_decref(r.site);
    json_decref(r.report);
    return code;
}
