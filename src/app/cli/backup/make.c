/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The backup of a whole SQLite store. The command writes it, so the server needs no access to the backup directory.
 *
 * The server only holds its segments while the connection lasts, and describes the store. The command reads the store's files
 * itself, with the rights of their owner: a response on the admin socket would be spooled on the store's disk.
 */
#include <errno.h>
#include <grp.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "admin/health/backup_state.h"
#include "app/cli/backup/backup.h"
#include "app/cli/transfer/old_store.h"
#include "app/command/terminal.h"
#include "app/storage/ask.h"
#include "app/storage/channel.h"
#include "app/storage/layers.h"
#include "app/storage/site_files.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "task/backup/encrypted_site.h"

/* ---- Whose directory it is ---- */

/* Reports whether INNER is OUTER or a path within it. */
static bool is_within(const char *inner, const char *outer)
{
    PH_LOCAL_HEAP char *one = realpath(inner, NULL);
    PH_LOCAL_HEAP char *other = realpath(outer, NULL);
    const size_t len = other == NULL ? 0 : strlen(other);
    return one != NULL && other != NULL && strncmp(one, other, len) == 0 &&
           (one[len] == '\0' || one[len] == '/');
}

int ph_cli_backup_prepare(const struct ph_config *config, struct ph_backup_options *options,
                          struct ph_error *err)
{
    const struct ph_config_root *root = config->root;
    const char *directory = options->directory;
    struct stat info;
    options->data_directory = root->data_dir;
    if (geteuid() != 0 || stat(root->data_dir, &info) != 0 || info.st_uid == 0) {
        return PH_OK;
    }
    const struct ph_backup_owner owner = {info.st_uid, info.st_gid};
    const bool is_needed =
        ph_backup_owner_can_write(owner, directory) &&
        (is_within(root->data_dir, directory) || is_within(root->mirror.backup_directory, directory));
    if (is_needed || ph_backup_owner_can_replace(owner, directory)) {
        ph_terminal_printf(
            stderr,
            "posthouse: warning: the server's user can change the backups in %s, because %s: use "
            "a directory that only root can write to\n",
            directory,
            is_needed ? "it contains data_dir or mirror.backup_directory"
                      : "it can write to a directory above them");
        return ph_become_owner(root->data_dir, err);
    }
    /* Root's groups must not apply while it reads as the owner. */
    (void)setgroups(0, NULL);
    options->owner = owner;
    if (mkdir(directory, 0700) != 0 && errno != EEXIST) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "cannot create %.180s", directory);
    }
    bool has_changed = false;
    const int result = ph_backup_take_over(owner, directory, &has_changed, err);
    if (has_changed) {
        ph_terminal_printf(
            stderr, "posthouse: the server's user can no longer write to %s: back up as root\n", directory);
    }
    return result;
}

void ph_cli_backup_record(struct ph_channel *channel, const char *directory,
                          const struct ph_backup_counts *counts, const char *failure)
{
    struct ph_error reason = {0};
    json_auto_t *answer = NULL;
    json_t *arguments = ph_backup_state_arguments(directory, counts, failure);
    if (ph_channel_ask(channel, "backup record", arguments, NULL, NULL, &answer, &reason) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: the outcome was not recorded in the store: %s\n",
                           reason.text);
    }
}

/* ---- The backup ---- */

struct run {
    const struct ph_cli_call *call;
    const struct ph_config *config;
    struct ph_site_reader store;
    bool is_prepared; /* ph_cli_backup_prepare has run */
    json_t *site;
    json_t *arguments;
    json_t *answer;
    struct ph_backup_options options;
    struct ph_backup_counts counts;
    struct ph_error err;
};

static int put_site(const char *text, size_t len, void *ctx)
{
    return ph_spool_write(ctx, ph_bytes_of(text, len), NULL) == PH_OK ? 0 : -1;
}

static int ask_for_snapshot(struct run *run)
{
    enum { SITE_BYTES_MAX = 32 << 20 };
    struct ph_spool content;
    ph_spool_init(&content, "/nonexistent", SITE_BYTES_MAX, SITE_BYTES_MAX);
    json_object_set_new(run->arguments, "snapshot", json_true());
    const int result =
        json_dump_callback(run->site, put_site, &content, JSON_COMPACT) == 0
            ? ph_channel_ask(run->store.channel, "backup", json_incref(run->arguments), &content, NULL,
                             &run->answer, &run->err)
            : ph_fail(&run->err, PH_ELIMIT, "the site's files are larger than %d bytes", SITE_BYTES_MAX);
    ph_wipe(content.memory.ptr, content.memory.cap);
    ph_spool_fini(&content);
    return result;
}

/* A restore writes the site's files as root, so the server's version is used only if this command lacks the master key. */
static json_t *store_site(const struct run *run, const json_t *snapshot)
{
    struct ph_cipher *cipher = NULL;
    if (run->options.key_row.count > 0 && ph_key_row_open(&run->options.key_row, run->config->master_key, "",
                                                          "", &cipher, &(struct ph_error){0}) != PH_OK) {
        return json_pack("{s:s}", "encrypted",
                         ph_json_text_or_empty(json_object_get(snapshot, "site"), "encrypted"));
    }
    json_t *stored = ph_site_encrypt(cipher, run->site);
    ph_cipher_free(&cipher);
    return stored;
}

static int write_generation(struct run *run, const json_t *snapshot)
{
    struct ph_backup_options *options = &run->options;
    struct ph_db_key_row key_row = {.is_encrypted = json_object_get(snapshot, "key_row") != NULL};
    json_t *omitted = json_object_get(snapshot, "omitted");
    (void)snprintf(key_row.text, sizeof key_row.text, "%s", ph_json_text_or_empty(snapshot, "key_row"));
    options->source = ph_json_text_or_empty(snapshot, "store");
    if (strlen(options->source) != PH_BACKUP_IDENTITY_BYTES - 1 || !json_is_array(omitted)) {
        return ph_fail(&run->err, PH_EBUG, "the server's description of the store is invalid");
    }
    PH_TRY(ph_key_row_parse(&key_row, &options->key_row, &run->err));
    PH_TRY(run->is_prepared ? PH_OK : ph_cli_backup_prepare(run->config, options, &run->err));
    json_object_set(run->site, "omitted", omitted); /* with the server's own --set options */
    json_auto_t *stored = store_site(run, snapshot);
    json_auto_t *about = json_pack("{s:s}", "engine", ph_layers_engine(run->config));
    options->is_incremental = ph_cli_has(run->call, PH_CLI_INCREMENTAL);
    options->keep = ph_cli_backup_keep(run->call);
    options->bytes_per_second =
        ph_channel_admin(run->store.channel) == NULL ? PH_BACKUP_SERVING_BYTES_PER_SECOND : 0;
    options->clock = &ph_clock_system;
    options->version = PH_VERSION;
    options->is_copy = ph_json_flag(snapshot, "copy");
    options->has_history = true;
    options->site = run->site;
    options->stored_site = stored;
    options->about = about;
    options->past = ph_backup_state_past(json_object_get(snapshot, "state"), options->directory);
    if (run->store.is_copy) {
        options->recovered = run->store.old.temporary;
        options->past.serial = options->past.last_serial; /* the store itself has no newer one */
    }
    return ph_backup_make(options, &run->counts, &run->err);
}

static int back_up(struct run *run, const json_t *snapshot)
{
    int result = write_generation(run, snapshot);
    const bool is_made = result == PH_OK;
    result = is_made ? ph_backup_evaluate(&run->counts, &run->err) : result;
    if (!run->store.is_copy) {
        ph_cli_backup_record(run->store.channel, run->options.directory, &run->counts,
                             result == PH_OK ? NULL : run->err.text);
    }
    if (is_made && run->counts.missing == 0) {
        json_auto_t *figures = ph_backup_state_result(&run->counts, run->site);
        ph_cli_backup_print_made(run->call, run->options.directory, figures);
    }
    return result;
}

static int open_store(struct run *run)
{
    /* Root may become the store's owner here, who must then own the temporary copy. */
    if (ph_site_is_read_only(run->config)) {
        PH_TRY(ph_layers_require_store(run->config, &run->err));
        PH_TRY(ph_cli_backup_prepare(run->config, &run->options, &run->err));
        run->is_prepared = true;
    }
    return ph_site_reader_open(&run->store, run->config, &run->err);
}

int ph_cli_backup_make(const struct ph_cli_call *call, const struct ph_config *config)
{
    struct run run = {
        .call = call, .config = config, .site = ph_site_files_collect(config), .arguments = json_object()};
    int result = ph_cli_put_arguments(call, config, run.arguments, &run.err);
    run.options.directory = ph_json_text(run.arguments, "directory");
    result = result == PH_OK ? open_store(&run) : result;
    result = result == PH_OK ? ask_for_snapshot(&run) : result;
    result = result == PH_OK ? back_up(&run, json_object_get(run.answer, "snapshot")) : result;
    ph_site_reader_close(&run.store);
    json_decref(run.answer);
    json_decref(run.arguments);
    json_decref(run.site);
    return result == PH_OK ? EX_OK : ph_cli_report(call, &run.err);
}
