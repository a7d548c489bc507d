/* SPDX-License-Identifier: Apache-2.0 */
/* Runs passes into the SQLite store DIRECTORY/copy, and then makes an ordinary generation of that store. */
#include "app/cli/backup/copy.h"

#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include "admin/health/backup_state.h"
#include "admin/health/erasure_state.h"
#include "app/cli/backup/backup.h"
#include "app/cli/backup/copy_directory.h"
#include "app/cli/transfer/pass.h"
#include "app/command/terminal.h"
#include "app/storage/encryption.h"
#include "app/storage/layers.h"
#include "app/storage/site_files.h"
#include "base/local.h"
#include "base/thread.h"
#include "db/encryption.h"
#include "task/backup/encrypted_site.h"

enum { BUSY_CLUSTER_PASSES = 3, PASSES_MAX = 10, ATTEMPTS_MAX = 4, PAUSE_SECONDS = 2 };

struct run {
    const struct ph_cli_call *call;
    const struct ph_config *config;
    struct ph_cli_pass pass;
    struct ph_copy_directory copy;
    struct ph_source_info source;
    struct ph_migration_options options;
    struct ph_backup_options backup;
    struct ph_backup_counts counts;
    json_t *about;
    json_t *site;
    uint64_t copied; /* messages, in all passes */
    atomic_bool lacks_space;
    struct ph_error space_error;
    struct ph_arena arena;
};

static bool is_partial(const struct ph_cli_call *call)
{
    return ph_cli_has(call, PH_CLI_DOMAIN) || ph_cli_has(call, PH_CLI_USER);
}

static bool is_cassandra(const struct ph_config *config)
{
    return config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
}

bool ph_cli_backup_needs_copy(const struct ph_cli_call *call, const struct ph_config *config)
{
    return is_cassandra(config) || is_partial(call);
}

/* ---- What the backup holds ---- */

static int compare_names(const void *one, const void *other)
{
    return strcmp(*(const char *const *)one, *(const char *const *)other);
}

/* Lists NAMES in lower case, sorted and without repetitions, so that equal selections have equal lists. */
static json_t *list_names(const char *const *names, size_t count, struct ph_arena *arena)
{
    char **sorted = ph_arena_alloc(arena, (count + 1) * sizeof *sorted);
    for (size_t i = 0; i < count; i++) {
        sorted[i] = ph_arena_strdup(arena, ph_bytes_str(names[i]));
        for (char *at = sorted[i]; *at != '\0'; at++) {
            *at = ph_ascii_lower(*at);
        }
    }
    qsort((void *)sorted, count, sizeof *sorted, compare_names);
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || strcmp(sorted[i], sorted[i - 1]) != 0) {
            json_array_append_new(list, json_string(sorted[i]));
        }
    }
    return list;
}

static int read_selection(struct run *run, struct ph_error *err)
{
    struct ph_migration_selection *s = &run->options.selection;
    PH_TRY(ph_cli_names(run->call, PH_CLI_DOMAIN, &run->arena, &s->domains, &s->domain_count, err));
    PH_TRY(ph_cli_names(run->call, PH_CLI_USER, &run->arena, &s->users, &s->user_count, err));
    if (is_partial(run->call)) {
        json_object_set_new(run->about, "selection",
                            json_pack("{s:o, s:o}", "domains",
                                      list_names(s->domains, s->domain_count, &run->arena), "users",
                                      list_names(s->users, s->user_count, &run->arena)));
    }
    return PH_OK;
}

static void add_omission(json_t *site, const char *key, const char *path, const char *reason)
{
    json_array_append_new(json_object_get(site, "omitted"),
                          json_pack("{s:s, s:s, s:s}", "key", key, "path", path, "reason", reason));
}

/* A backup of chosen accounts may be handed to their owner, so it must not hold the site's keys or other users' history. */
static json_t *collect_site(const struct run *run)
{
    if (is_partial(run->call)) {
        json_t *site = json_pack("{s:[], s:[]}", "files", "omitted");
        add_omission(site, "selection", "other accounts",
                     "a partial backup also lacks the site's files, keys, queue, audit log and history");
        return site;
    }
    json_t *site = ph_site_files_collect(run->config);
    if (run->config->root->history.days > 0) {
        add_omission(site, "history", "history/ of the other servers",
                     "each server of a cluster keeps its own message history");
    }
    return site;
}

static int find_directory(struct run *run, struct ph_error *err)
{
    json_auto_t *arguments = json_object();
    const int result = ph_cli_put_arguments(run->call, run->config, arguments, err);
    const char *directory = json_string_value(json_object_get(arguments, "directory"));
    run->backup.directory = result == PH_OK ? ph_arena_strdup(&run->arena, ph_bytes_str(directory)) : NULL;
    return result;
}

/* ---- The copy ---- */

static int open_copy(struct run *run, struct ph_error *err)
{
    const struct ph_master_key *key = ph_side_store_key(run->config);
    json_auto_t *description =
        json_pack("{s:s, s:O*, s:s*}", "source", run->source.identity, "selection",
                  json_object_get(run->about, "selection"), "key", key == NULL ? NULL : key->fingerprint);
    PH_LOCAL_HEAP char *text = json_dumps(description, JSON_SORT_KEYS);
    return ph_copy_directory_open(&run->copy, run->config, run->backup.directory,
                                  ph_arena_printf(&run->arena, "%s\n", text), run->source.separator,
                                  &run->arena, err);
}

/* On Cassandra a pass cannot see that a message has left a mailbox that it had yet to read for one that it had read. A later pass
 * finds the message, or proves that there is none by finding no change. A busy cluster never gives that proof. */
static bool has_seen_moves(const struct run *run, unsigned passes)
{
    const struct ph_migration_counts *counts = &run->pass.counts;
    return !is_cassandra(run->config) || passes >= BUSY_CLUSTER_PASSES ||
           (passes > 1 && counts->mailboxes_unchanged == counts->mailboxes);
}

/* A move shows as a removal. This is no problem of the pass, or a busy cluster would never have old generations removed. */
static void note_late_moves(struct run *run)
{
    if (is_cassandra(run->config) && run->pass.counts.removed > 0) {
        add_omission(run->site, "moves", "possibly new messages that kept moving",
                     "mail was still being moved or removed in the last pass; the next backup can copy them");
    }
}

/* Ends the pass before the copy fills the store's file system. */
static void watch_space(void *ctx)
{
    struct run *run = ctx;
    if (ph_backup_check_space(&run->backup, 0, &run->space_error) != PH_OK) {
        atomic_store(&run->lacks_space, true);
    }
}

/* A source can be unavailable for a moment, for example while content arrives from another datacenter. */
static int run_pass(struct run *run, const struct ph_migration_options *options, struct ph_error *err)
{
    for (unsigned attempts = 1;; attempts++) {
        *err = (struct ph_error){0};
        run->pass.has_source_failed = false;
        const int result = ph_cli_pass_run(&run->pass, options, err);
        run->copied += run->pass.counts.copied;
        if (atomic_load(&run->lacks_space)) {
            return ph_fail(err, PH_EFULL, "%s", run->space_error.text);
        }
        if ((result != PH_EUNAVAILABLE && result != PH_EBUSY) || !run->pass.has_source_failed ||
            attempts == ATTEMPTS_MAX) {
            return result;
        }
        ph_sleep_us(PAUSE_SECONDS * 1000000U);
    }
}

/* Repeats the pass until the copy has all that was acknowledged before. */
static int update_copy(struct run *run, struct ph_error *err)
{
    const uint64_t begun_us = ph_mono_us(&ph_clock_system);
    struct ph_migration_options options = run->options;
    options.is_canceled = &run->lacks_space;
    run->pass.target = run->copy.store.channel;
    run->pass.watch = watch_space;
    run->pass.watch_ctx = run;
    bool is_current = false;
    for (unsigned passes = 1; passes <= PASSES_MAX; passes++) {
        PH_TRY(run_pass(run, &options, err));
        is_current = is_current || run->pass.counts.current_us >= begun_us;
        if (is_current && has_seen_moves(run, passes)) {
            note_late_moves(run);
            return PH_OK;
        }
        options.compares_all = false;
    }
    ph_cli_pass_report(&run->pass, "the source",
                       "it changed during every pass, so messages that were being moved may be missing");
    return PH_OK;
}

/* A server of the first release has no such operation. */
static struct ph_backup_past ask_past(struct run *run)
{
    json_auto_t *state = NULL;
    struct ph_error cause = {0};
    const int result =
        ph_channel_ask(run->pass.source, "backup state", json_object(), NULL, NULL, &state, &cause);
    struct ph_backup_past past = ph_backup_state_past(state, run->backup.directory);
    if (result != PH_OK && result != PH_EINVALID) {
        (void)snprintf(past.doubt, sizeof past.doubt, "%.150s", cause.text);
    }
    return past;
}

static int make_generation(struct run *run, struct ph_error *err)
{
    const struct ph_admin *copy = ph_channel_admin(run->copy.store.channel);
    struct ph_backup_options options = run->backup;
    json_t *stored_site = ph_site_encrypt(ph_db_cipher(copy->db), run->site);
    options.working_copy = run->copy.path;
    options.stored_site = stored_site;
    options.missing = run->pass.problems;
    options.past = ask_past(run);
    /* The copy's own compactor runs only while the copy is open. */
    int result = ph_segment_store_compact_now(copy->blobs, run->config->root->store.compact_percent, err);
    result = result == PH_OK ? ph_segment_store_seal(copy->blobs, err) : result;
    result = result == PH_OK ? ph_key_row_read(copy->db, &options.key_row, err) : result;
    ph_segment_store_hold(copy->blobs);
    result = result == PH_OK ? ph_backup_make(&options, &run->counts, err) : result;
    ph_segment_store_unhold(copy->blobs);
    json_decref(stored_site);
    return result;
}

static int ignore_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)ctx;
    (void)item;
    (void)err;
    return PH_OK;
}

static const struct ph_admin_sink no_report = {.item = ignore_item};

/* Reads when the source's last erasure began; 0 if never. */
static int ask_erasure(struct run *run, uint64_t *out_erased_ms, struct ph_error *err)
{
    json_auto_t *answer = NULL;
    const int result = ph_channel_ask(run->pass.source, "erase",
                                      json_pack("{s:b, s:b}", "dry-run", true, "state_only", true), NULL,
                                      &no_report, &answer, err);
    *out_erased_ms = (uint64_t)json_integer_value(json_object_get(answer, "erased_ms"));
    return result;
}

/* Repeats each erasure of the source in the copy, once a pass has removed the same mail there. */
static int erase_copy(struct run *run, uint64_t source_ms, struct ph_error *err)
{
    struct ph_channel *copy = run->copy.store.channel;
    struct ph_erasure_state state;
    json_auto_t *answer = NULL;
    int result = ph_erasure_state_get(ph_channel_admin(copy)->db, &state, err);
    if (result == PH_OK && source_ms != 0 && state.source_ms != source_ms) {
        result = ph_channel_ask(copy, "erase", json_pack("{s:I}", "source_ms", (json_int_t)source_ms), NULL,
                                &no_report, &answer, err);
    }
    if (json_integer_value(json_object_get(answer, "found")) > 0) {
        ph_terminal_printf(
            stderr,
            "posthouse: warning: erased mail remains in %s, and enters this backup: free disk space, or "
            "remove that directory\n",
            run->copy.path);
    }
    return result;
}

static int copy_and_save(struct run *run, struct ph_error *err)
{
    uint64_t erased_ms = 0;
    PH_TRY(ask_erasure(run, &erased_ms, err));
    PH_TRY(update_copy(run, err));
    PH_TRY(erase_copy(run, erased_ms, err));
    return make_generation(run, err);
}

/* ---- The command ---- */

/* The source may be read through its server, which does not show that this command has the right key for the copy. */
static int check_keys(const struct ph_config *config, struct ph_error *err)
{
    PH_TRY(ph_app_encryption_check(config, &(struct ph_key_row){0}, err));
    return config->side_key != NULL ? ph_master_key_check(config->side_key, err) : PH_OK;
}

static int back_up(struct run *run, struct ph_error *err)
{
    struct ph_error cause = {0};
    PH_TRY(ph_cli_pass_ask_source(&run->pass, &run->source, err));
    PH_TRY(check_keys(run->config, err));
    PH_TRY(ph_backup_admit(&run->backup, err));
    PH_TRY(ph_backup_check_space(&run->backup, 0, err));
    PH_TRY(open_copy(run, err));
    const int result = copy_and_save(run, &cause);
    /* The source has the recorded identity, so it differs only if it was restored. */
    const bool was_restored = run->pass.counts.is_other_source;
    const bool is_damaged = result == PH_ECORRUPT && !run->pass.has_source_failed;
    if (result == PH_OK || run->copy.is_new || !(was_restored || is_damaged)) {
        *err = cause;
        return result;
    }
    PH_TRY(ph_copy_directory_renew(&run->copy, was_restored ? "the store was restored" : cause.text, err));
    return copy_and_save(run, err);
}

static void print_result(const struct run *run)
{
    json_auto_t *result = ph_backup_state_result(&run->counts, run->site);
    json_object_set_new(result, "copied", json_integer((json_int_t)run->copied));
    if (ph_cli_has(run->call, PH_CLI_JSON)) {
        json_object_set(result, "problems", run->pass.problems);
    }
    ph_cli_backup_print_made(run->call, run->backup.directory, result);
}

static int run_backup(struct run *run)
{
    struct ph_error err = {0};
    if (read_selection(run, &err) != PH_OK) {
        (void)ph_cli_report(run->call, &err);
        return EX_USAGE;
    }
    int result = find_directory(run, &err);
    result = result == PH_OK ? ph_cli_backup_prepare(run->config, &run->backup, &err) : result;
    result = result == PH_OK ? ph_channel_open(run->config, &run->pass.source, &err) : result;
    if (result != PH_OK) {
        return ph_cli_report(run->call, &err);
    }
    result = back_up(run, &err);
    if (result == PH_OK) {
        print_result(run);
    }
    if (result == PH_OK && run->counts.missing > 0) {
        result = ph_fail(&err, PH_EINVALID,
                         "backup %s is incomplete, and no generation was removed: its manifest lists what is "
                         "missing",
                         run->counts.generation);
    }
    if (result == PH_OK && run->counts.damaged > 0) {
        result =
            ph_fail(&err, PH_EINVALID,
                    "backup %s has damaged messages, and no generation was removed: remove %.120s, and back "
                    "up again",
                    run->counts.generation, run->copy.path);
    }
    result = result == PH_OK ? ph_backup_evaluate(&run->counts, &err) : result;
    /* The success of a partial backup must not hide that the whole store has none. */
    if (result != PH_OK || !is_partial(run->call)) {
        ph_cli_backup_record(run->pass.source, run->backup.directory, &run->counts,
                             result == PH_OK ? NULL : err.text);
    }
    return result == PH_OK ? EX_OK : ph_cli_report(run->call, &err);
}

int ph_cli_backup_copy(const struct ph_cli_call *call, const struct ph_config *config)
{
    struct run run = {.call = call,
                      .config = config,
                      .copy.fd = -1,
                      .about = json_pack("{s:s}", "engine", ph_layers_engine(config))};
    ph_arena_init(&run.arena, 0);
    ph_cli_pass_init(&run.pass, call);
    run.site = collect_site(&run); /* before root may become the store's owner */
    /* A cluster's record of changes can miss some, also those of another datacenter. */
    run.pass.reads_all_datacenters = true;
    run.options =
        (struct ph_migration_options){.audit_days = config->root->audit.days,
                                      .is_copy = true,
                                      .compares_all = is_cassandra(config) || ph_cli_has(call, PH_CLI_FULL)};
    run.backup = (struct ph_backup_options){.is_incremental = ph_cli_has(call, PH_CLI_INCREMENTAL),
                                            .clock = &ph_clock_system,
                                            .version = PH_VERSION,
                                            .keep = ph_cli_backup_keep(call),
                                            .is_copy = true,
                                            .source = run.source.identity,
                                            .has_history = !is_partial(call),
                                            .site = run.site,
                                            .about = run.about};
    const int code = run_backup(&run);
    ph_copy_directory_close(&run.copy);
    ph_channel_close(&run.pass.source);
    ph_cli_pass_fini(&run.pass);
    json_decref(run.about);
    json_decref(run.site);
    ph_arena_fini(&run.arena);
    return code;
}
