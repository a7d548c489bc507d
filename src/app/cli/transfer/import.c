/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `posthouse import`: reads the source here, with the rights of whoever runs it, and hands its messages to the store.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include "admin/account/account_import.h"
#include "admin/account/script_import.h"
#include "app/cli/output/output.h"
#include "app/cli/output/preview.h"
#include "app/cli/output/progress.h"
#include "app/cli/transfer/import_compare.h"
#include "app/cli/transfer/remote.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/storage/channel.h"
#include "base/mem.h"
#include "base/thread.h"
#include "mailbox/name.h"
#include "migrate/script_mailboxes.h"

enum { PASSWORD_MAX = 4096, LABEL_MAX = 320 };

/* One run of the command. */
struct run {
    const struct ph_cli_call *call;
    const struct ph_config *config;
    struct ph_channel *channel;
    enum ph_source_format format;
    const char *spool_directory;
    struct ph_buf password; /* at the other server, of all who have none of their own */
    json_t *accounts;       /* of the result, for --json */
    json_t *summary;        /* one row for each account of --map */
    unsigned sieve_port;    /* 0: none given */
    bool has_left_scripts;  /* mail came from a server, and its scripts did not */
    int worst;              /* of all accounts */
    struct ph_source_exclusion exclusions[PH_CLI_NAMES_MAX]; /* one for each of the call's names */
    int store_trouble;                                       /* the store's, which is everybody's */
};

/* One account of it. */
struct account {
    struct run *run;
    const char *user;
    struct ph_account_import store;
    struct ph_cli_comparison comparison;
    json_t *result;
    json_t *mailboxes;
    json_t *problems;
    struct ph_progress progress;
    char label[LABEL_MAX]; /* of the progress bar */
    bool has_progress;
};

static bool is_comparing(const struct run *run)
{
    return ph_cli_has(run->call, PH_CLI_COMPARE);
}

static bool is_dry(const struct run *run)
{
    return ph_cli_has(run->call, PH_CLI_DRY_RUN) || is_comparing(run);
}

/* ---- What is said ---- */

static void on_problem(void *ctx, const char *where, const char *text)
{
    struct account *account = ctx;
    json_array_append_new(account->problems,
                          json_pack("{s:o, s:o}", "where", ph_cli_text(where), "text", ph_cli_text(text)));
    if (account->has_progress) {
        ph_progress_clear(&account->progress);
    }
    ph_terminal_printf(stderr, "posthouse: %s: %s: %s\n", account->user, where, text);
}

static void on_progress(void *ctx, const struct ph_import_counts *so_far)
{
    struct account *account = ctx;
    ph_progress_update(&account->progress, so_far->found, so_far->octets);
}

static void print_count(const char *name, uint64_t count)
{
    if (count > 0) {
        printf(", %" PRIu64 " %s", count, name);
    }
}

/* Returns the folder's mailbox name with the store's separator. The caller frees it. */
static char *shown_name(const struct account *account, const struct ph_import_folder *folder)
{
    struct ph_buf shown = PH_BUF(SIZE_MAX);
    ph_mailbox_name_format(folder->mailbox, account->store.separator, &shown);
    char *name = ph_bytes_dup(ph_buf_view(&shown));
    ph_buf_fini(&shown);
    return name;
}

static void on_folder(void *ctx, const struct ph_import_folder *folder, bool keeps_uids,
                      const struct ph_import_counts *counts)
{
    struct account *account = ctx;
    struct run *run = account->run;
    json_t *entry = ph_account_import_counts(counts);
    char *name = shown_name(account, folder);
    json_object_set_new(entry, "mailbox", ph_cli_text(name));
    json_object_set_new(entry, "keeps_uids", json_boolean(keeps_uids));
    json_array_append_new(account->mailboxes, entry);
    if (!ph_cli_has(run->call, PH_CLI_JSON)) {
        ph_progress_clear(&account->progress);
        ph_terminal_printf(stdout, "%s %s: %" PRIu64 " found, %" PRIu64 " %s", account->user, name,
                           counts->found, counts->imported, is_dry(run) ? "to import" : "imported");
        print_count("already imported", counts->present);
        print_count("of them since deleted", counts->gone);
        print_count("with updated flags", counts->flagged);
        print_count("failed", counts->failed);
        print_count("with new UIDs", counts->renumbered);
        print_count("without their UIDL", counts->uidls_lost);
        print_count("verified", counts->verified);
        print_count("DIFFERENT", counts->differing);
        putchar('\n');
        if (counts->renewed > 0) {
            ph_terminal_printf(
                stdout,
                "%s %s: new UIDVALIDITY, because the source and Posthouse have both assigned the same "
                "UIDs. IMAP clients will download this mailbox again; POP3 clients will not.\n",
                account->user, name);
        }
    }
    free(name);
}

static void on_sweep(void *ctx, const struct ph_import_deletion *deletion)
{
    struct account *account = ctx;
    if ((deletion->removed > 0 || deletion->has_deleted_mailbox) &&
        !ph_cli_has(account->run->call, PH_CLI_JSON)) {
        ph_progress_clear(&account->progress);
        char *name = shown_name(account, &deletion->folder);
        ph_terminal_printf(stdout, "%s %s: %" PRIu64 " %s%s\n", account->user, name, deletion->removed,
                           is_dry(account->run) ? "to delete (deleted at the source)"
                                                : "deleted (deleted at the source)",
                           deletion->has_deleted_mailbox ? ", mailbox deleted" : "");
        free(name);
    }
}

/* ---- The store ---- */

/* Trouble with the store is everybody's. */
static bool ends_all(int result)
{
    return result == PH_EUNAVAILABLE || result == PH_EUNKNOWN_OUTCOME || result == PH_ELIMIT ||
           result == PH_EFULL || result == PH_EBUG;
}

static int ask(void *ctx, const char *operation, json_t *arguments, struct ph_spool *batch,
               const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    struct run *run = ctx;
    int code = ph_channel_ask(run->channel, operation, arguments, batch, sink, out_result, err);
    run->store_trouble = ends_all(code) ? code : run->store_trouble;
    return code;
}

/* ---- One account ---- */

static int import_source(struct account *account, struct ph_source *source, struct ph_import_counts *counts,
                         struct ph_error *err)
{
    struct run *run = account->run;
    const char *given = run->call->values[PH_CLI_MAILBOX];
    struct ph_buf parent = PH_BUF(SIZE_MAX);
    if (given != NULL) {
        ph_mailbox_name_parse(ph_bytes_str(given), account->store.separator, &parent);
    }
    const struct ph_import_options options = {
        .mailbox = given == NULL ? NULL : ph_buf_cstr(&parent),
        .is_dry = is_dry(run),
        .verifies = account->store.wants_verify,
        .is_after_export = account->store.is_after_export,
        .takes_deletions = ph_cli_has(run->call, PH_CLI_DELETE),
        .reads_all = ph_cli_has(run->call, PH_CLI_VERIFY) || ph_cli_has(run->call, PH_CLI_FORCE),
        .accepts_older = ph_cli_has(run->call, PH_CLI_FORCE),
        .spool_directory = run->spool_directory,
        .message_max_bytes = run->config->root->limits.message_bytes,
    };
    const struct ph_import_target target = ph_account_import_target(&account->store);
    const struct ph_import_listener listener = {account, on_progress, on_folder, on_sweep, on_problem};
    json_object_set_new(account->result, "format", json_string(ph_source_format_name(source)));
    ph_progress_begin(&account->progress, stderr, isatty(STDERR_FILENO) != 0, account->label,
                      ph_source_count(source));
    account->has_progress = true;
    account->comparison.progress = &account->progress;
    int result = is_comparing(run)
                     ? ph_cli_compare(&account->comparison, source, options.mailbox, counts, err)
                     : ph_import_run(source, &options, &target, &listener, counts, err);
    account->comparison.progress = NULL;
    ph_progress_end(&account->progress, counts->found, counts->octets);
    account->has_progress = false;
    if (result == PH_OK && !is_comparing(run)) {
        /* The mail is imported, so rights that cannot be read are only a note. */
        (void)ph_source_report_uncopied(
            source, true, &(struct ph_source_notes){ph_cli_compare_note, &account->comparison}, NULL);
    }
    ph_buf_fini(&parent);
    return result;
}

static void print_script(const struct account *account, const json_t *script)
{
    const char *state = json_string_value(json_object_get(script, "state"));
    ph_terminal_printf(stdout, "%s Sieve script %s", account->user,
                       json_string_value(json_object_get(script, "name")));
    printf(": %s%s\n",
           strcmp(state, "present") == 0 ? "already imported"
           : strcmp(state, "kept") == 0  ? "not imported; the different script of that name is kept"
           : strcmp(state, "deactivated") == 0
               ? (is_dry(account->run) ? "to deactivate" : "deactivated, as at the source")
           : is_dry(account->run) ? "to import"
                                  : "imported",
           json_is_true(json_object_get(script, "active")) ? ", active" : "");
}

/* REMOTE is NULL for files. Mail that goes below --mailbox is an archive, whose scripts are not wanted. */
static int import_scripts(struct account *account, struct ph_source *source, const char *path,
                          const struct ph_remote_options *remote, struct ph_error *err)
{
    struct run *run = account->run;
    if (run->sieve_port == 0 && ph_cli_has(run->call, PH_CLI_MAILBOX)) {
        return PH_OK;
    }
    if (run->sieve_port == 0 && remote != NULL) {
        /* ManageSieve needs a password. A comparison has its own note. */
        run->has_left_scripts |= remote->token_file == NULL && !is_comparing(run);
        json_object_set_new(account->result, "scripts", json_null());
        return PH_OK;
    }
    struct ph_script_import import = {&account->store, ph_cli_has(run->call, PH_CLI_DELETE), json_array(),
                                      on_problem, account};
    struct ph_script_mailboxes mailboxes = {ph_source_folder_names(source),
                                            ph_account_import_target(&account->store),
                                            account->store.separator, ph_script_import_receiver(&import)};
    const struct ph_script_receiver receiver = ph_script_mailboxes_receiver(&mailboxes);
    json_object_set_new(account->result, "scripts", import.scripts);
    bool is_off = false;
    int result = remote == NULL ? ph_source_scripts_read(path, &receiver, &is_off, err)
                                : ph_source_scripts_fetch(remote, run->sieve_port, &receiver, &is_off, err);
    if (result == PH_OK && is_off && (import.replaces || is_comparing(run))) {
        result = ph_script_import_deactivate(&import, err);
    }
    for (size_t i = 0;
         !ph_cli_has(run->call, PH_CLI_JSON) && !is_comparing(run) && i < json_array_size(import.scripts);
         i++) {
        print_script(account, json_array_get(import.scripts, i));
    }
    return result;
}

/* With --map, a pattern need not apply to every account. */
static void warn_of_unused_exclusions(const struct run *run)
{
    for (size_t i = 0; !ph_cli_has(run->call, PH_CLI_MAP) && i < run->call->name_count; i++) {
        if (!run->exclusions[i].has_matched) {
            ph_terminal_printf(stderr, "posthouse: warning: --exclude \"%s\" matches no folder\n",
                               run->exclusions[i].pattern);
        }
    }
}

static void add_summary_row(const struct account *account, const struct ph_import_counts *counts, int result)
{
    json_t *error = json_object_get(json_object_get(account->result, "error"), "text");
    if (is_comparing(account->run)) {
        const uint64_t differences = account->comparison.differences;
        const char *verdict = result == PH_OK ? "equal" : differences > 0 ? "different" : "incomplete";
        json_array_append_new(account->run->summary,
                              json_pack("{s:o, s:I, s:I, s:I, s:s, s:O?}", "user", ph_cli_text(account->user),
                                        "found", (json_int_t)counts->found, "differences",
                                        (json_int_t)differences, "problems",
                                        (json_int_t)json_array_size(account->problems), "result",
                                        error != NULL ? "failed" : verdict, "error", error));
        return;
    }
    const char *outcome = error != NULL ? "failed" : result == PH_OK ? "ok" : "incomplete";
    json_array_append_new(
        account->run->summary,
        json_pack("{s:o, s:I, s:I, s:I, s:I, s:s, s:O?}", "user", ph_cli_text(account->user), "found",
                  (json_int_t)counts->found, "imported", (json_int_t)counts->imported, "present",
                  (json_int_t)counts->present, "problems", (json_int_t)json_array_size(account->problems),
                  "result", outcome, "error", error));
}

/* Waits for any other import into the account. Returns the lock, or -1. */
static int lock_account(const struct account *account)
{
    struct ph_error err = {0};
    int fd = -1;
    for (unsigned tries = 1;
         ph_account_import_lock(&account->store, account->run->config->root->data_dir, &fd, &err) != PH_OK;
         tries++) {
        if (tries == 1) {
            ph_terminal_printf(stderr, "posthouse: waiting: %s\n", err.text);
        }
        ph_sleep_us(100000 + (997 * ((unsigned)getpid() % 100))); /* two that collide do not retry together */
    }
    return fd;
}

static int import_account(struct run *run, const struct ph_cli_account *whose)
{
    const char *user = whose->user;
    const char *path = whose->path;
    struct ph_error err = {0};
    struct ph_import_counts counts = {0};
    struct account account = {
        .run = run,
        .user = user,
        .store = {.user = user,
                  .is_dry = is_dry(run),
                  .wants_verify = ph_cli_has(run->call, PH_CLI_VERIFY),
                  .is_after_export = ph_cli_has(run->call, PH_CLI_AFTER_EXPORT),
                  .ask = ask,
                  .ask_ctx = run},
    };
    if (whose->count > 0 && isatty(STDERR_FILENO) != 0) {
        snprintf(account.label, sizeof account.label, "%zu/%zu %s", whose->number, whose->count, user);
    } else {
        snprintf(account.label, sizeof account.label, "%s", user);
    }
    account.mailboxes = json_array();
    account.problems = json_array();
    account.result =
        json_pack("{s:o, s:o, s:o, s:o, s:b}", "user", ph_cli_text(user), "path", ph_cli_text(path),
                  "mailboxes", account.mailboxes, "problems", account.problems, "dry_run", is_dry(run));
    account.comparison = ph_cli_compare_begin(
        &account.store, ph_cli_has(run->call, PH_CLI_JSON) ? account.result : NULL, is_comparing(run));
    account.comparison.defaults = run->config->root->mailboxes.defaults;
    account.comparison.default_count = run->config->root->mailboxes.defaults_count;
    struct ph_cli_remote remote;
    struct ph_source_options options = {
        .path = path,
        .format = run->format,
        .uidl_format = run->call->values[PH_CLI_UIDL_FORMAT],
        .spool_directory = run->spool_directory,
        .message_max_bytes = run->config->root->limits.message_bytes,
        .exclusions = run->exclusions,
        .exclusion_count = run->call->name_count,
        .problem = on_problem,
        .ctx = &account,
    };
    struct ph_source *source = NULL;
    int result = ph_account_import_check(&account.store, &err);
    const int lock = result == PH_OK ? lock_account(&account) : -1;
    if (result == PH_OK && ph_remote_url_is(path)) {
        result = ph_cli_remote_fill(run->call, whose, &run->password, &remote, &err);
        options.remote = &remote.options;
    }
    if (result == PH_OK) {
        result = ph_source_open(&options, &source, &err);
        /* What is not found here is the path, not the user. */
        result = result == PH_ENOTFOUND ? PH_EINVALID : result;
        err.code = result;
    }
    if (result == PH_OK) {
        warn_of_unused_exclusions(run);
    }
    if (result == PH_OK) {
        result = import_source(&account, source, &counts, &err);
    }
    if (result == PH_OK) {
        result = import_scripts(&account, source, path, options.remote, &err);
    }
    ph_source_close(&source);
    if (lock >= 0) {
        close(lock);
    }
    if (result == PH_OK && is_comparing(run)) {
        ph_cli_compare_end(&account.comparison, json_object_get(account.result, "scripts"),
                           json_array_size(account.problems), counts.found);
    }
    if (result == PH_OK && !is_dry(run)) {
        ph_preview_warn_of_retention(run->channel, user);
    }
    json_object_set_new(account.result, "total", ph_account_import_counts(&counts));
    if (result != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: %s: %s\n", user, err.text);
        json_object_set_new(
            account.result, "error",
            json_pack("{s:s, s:o}", "class", ph_error_name(result), "text", ph_cli_text(err.text)));
    } else if (json_array_size(account.problems) > 0 || account.comparison.differences > 0) {
        result = PH_EINVALID;
    }
    add_summary_row(&account, &counts, result);
    json_array_append_new(run->accounts, account.result);
    run->worst = run->worst == PH_OK || result == PH_EUNAVAILABLE ? result : run->worst;
    return result;
}

/* ---- Many ---- */

static int import_one(void *ctx, const struct ph_cli_account *account)
{
    struct run *run = ctx;
    (void)import_account(run, account); /* it said what went wrong */
    return run->store_trouble;
}

/* ---- The command ---- */

static int check_call(const struct ph_cli_call *call, enum ph_source_format *out_format, struct ph_error *err)
{
    static const char *const names[] = {[PH_SOURCE_AUTO] = "auto",
                                        [PH_SOURCE_MBOX] = "mbox",
                                        [PH_SOURCE_MAILDIR] = "maildir",
                                        [PH_SOURCE_EML] = "eml"};
    const char *format = call->values[PH_CLI_FORMAT];
    *out_format = PH_SOURCE_AUTO;
    bool is_known = format == NULL;
    for (unsigned i = PH_SOURCE_MBOX; format != NULL && i <= PH_SOURCE_EML; i++) {
        if (strcmp(format, names[i]) == 0) {
            *out_format = i;
            is_known = true;
        }
    }
    if (!is_known) {
        return ph_fail(err, PH_EINVALID, "--format: expected mbox, maildir or eml, found \"%.60s\"", format);
    }
    if (ph_cli_has(call, PH_CLI_FORCE) && !ph_cli_has(call, PH_CLI_DELETE)) {
        return ph_fail(err, PH_EINVALID, "--force requires --delete");
    }
    if (ph_cli_has(call, PH_CLI_COMPARE) &&
        (ph_cli_has(call, PH_CLI_DELETE) || ph_cli_has(call, PH_CLI_AFTER_EXPORT))) {
        return ph_fail(err, PH_EINVALID,
                       "--compare changes nothing, so it cannot be combined with --delete or --after-export");
    }
    if (ph_cli_has(call, PH_CLI_AFTER_EXPORT) && ph_cli_has(call, PH_CLI_DELETE)) {
        return ph_fail(err, PH_EINVALID,
                       "--after-export cannot be combined with --delete: use --delete in the later imports");
    }
    if (!ph_cli_names_accounts(call)) {
        return ph_fail(err, PH_EINVALID, "import: expected either USER and PATH, or --map FILE [URL]");
    }
    return PH_OK;
}

static int take_sieve_port(const struct ph_cli_call *call, unsigned *out_port, struct ph_error *err)
{
    const char *text = call->values[PH_CLI_SIEVE_PORT];
    uint64_t port = 0;
    if (text != NULL && (!ph_bytes_to_u64(ph_bytes_str(text), &port) || port == 0 || port > UINT16_MAX)) {
        return ph_fail(err, PH_EINVALID, "--sieve-port: expected a port such as 4190, found \"%.60s\"", text);
    }
    *out_port = (unsigned)port;
    return PH_OK;
}

static void print_result(struct run *run)
{
    json_t *summary = ph_cli_has(run->call, PH_CLI_MAP) ? run->summary : NULL;
    if (ph_cli_has(run->call, PH_CLI_JSON)) {
        json_t *result = json_pack("{s:O, s:O*}", "accounts", run->accounts, "summary", summary);
        ph_output_json(result);
        json_decref(result);
    } else if (run->has_left_scripts) {
        puts(
            "Sieve scripts were not copied. If the server has ManageSieve, run again with --sieve-port 4190.");
    }
    /* The table goes to standard error, because programs parse the lines on standard output. */
    if (json_array_size(summary) > 0) {
        (void)fflush(stdout);
        fputc('\n', stderr);
        ph_output_table(stderr,
                        is_comparing(run) ? "user found differences problems result error"
                                          : "user found imported present problems result error",
                        summary);
    }
}

int ph_cli_import(const struct ph_cli_call *call)
{
    struct run run = {.call = call};
    struct ph_error err = {0};
    if (check_call(call, &run.format, &err) != PH_OK ||
        take_sieve_port(call, &run.sieve_port, &err) != PH_OK) {
        (void)ph_cli_report(call, &err);
        return EX_USAGE;
    }
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    const char *temporary = getenv("TMPDIR");
    for (size_t i = 0; i < call->name_count; i++) {
        run.exclusions[i].pattern = call->names[i].value;
    }
    run.config = config;
    run.spool_directory = temporary == NULL ? "/tmp" : temporary;
    run.accounts = json_array();
    run.summary = json_array();
    run.password = PH_BUF(PASSWORD_MAX);
    (void)ph_buf_reserve(&run.password, PASSWORD_MAX);
    if (ph_channel_open_for(call, config, &run.channel, &err) == PH_OK) {
        if (ph_cli_has(call, PH_CLI_MAP)) {
            int worst = ph_cli_map_each(call, import_one, &run, &err);
            run.worst = run.worst == PH_OK ? worst : run.worst;
        } else {
            const struct ph_cli_account one = {.user = call->words[0], .path = call->words[1]};
            (void)import_account(&run, &one);
        }
    }
    if (err.code != PH_OK) {
        code = ph_cli_report(call, &err);
    } else {
        print_result(&run);
        code = ph_cli_exit_code(run.worst);
    }
    ph_buf_wipe(&run.password);
    ph_channel_close(&run.channel);
    json_decref(run.accounts);
    json_decref(run.summary);
    ph_config_free(&config);
    return code;
}
