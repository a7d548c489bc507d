/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse mirror recover`: opens the former primary's store in this process, and writes through the live server if one runs. */
#include "app/cli/transfer/mirror_recover.h"

#include <ctype.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/file.h>
#include <sysexits.h>

#include "admin/recovery/recovery.h"
#include "app/cli/output/output.h"
#include "app/cli/restore/replaced.h"
#include "app/cli/transfer/old_store.h"
#include "app/cli/transfer/remote.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "base/local.h"
#include "base/plural.h"
#include "task/backup/backup.h"

struct recovery {
    const struct ph_cli_call *call;
    bool is_dry;
    bool is_json;
    uint64_t messages;
    json_t *lists; /* the members of the result that are arrays */
};

/* ---- Output ---- */

#define PRINT(run, ...) ((run)->is_json ? (void)0 : (void)ph_terminal_printf(stdout, __VA_ARGS__))

static const char *outcome(const struct recovery *run)
{
    return run->is_dry ? "to recover" : "recovered";
}

static void on_user(void *ctx, const char *user, bool is_in_directory)
{
    const struct recovery *run = ctx;
    json_array_append_new(json_object_get(run->lists, "users"), ph_cli_text(user));
    PRINT(run, "%s: the user %s added with %s\n", user, run->is_dry ? "would be" : "was",
          is_in_directory ? "its directory entry" : "the old password");
}

static void on_mailbox(void *ctx, const char *user, const char *mailbox, uint64_t messages)
{
    struct recovery *run = ctx;
    run->messages += messages;
    json_array_append_new(json_object_get(run->lists, "mailboxes"),
                          json_pack("{s:o, s:o, s:I}", "user", ph_cli_text(user), "mailbox",
                                    ph_cli_text(mailbox), "messages", (json_int_t)messages));
    PRINT(run, "%s %s: %" PRIu64 " %s\n", user, mailbox, messages, outcome(run));
}

static void on_queued(void *ctx, const char *id)
{
    const struct recovery *run = ctx;
    json_array_append_new(json_object_get(run->lists, "queued"), json_string(id));
    PRINT(run, "queued message %s: %s, on hold\n", id, outcome(run));
}

static void on_change(void *ctx, const struct ph_recovery_change *change)
{
    const struct recovery *run = ctx;
    json_array_append_new(json_object_get(run->lists, change->is_kept ? "changes" : "not_recovered"),
                          json_pack("{s:s, s:o, s:o, s:s*}", "kind", change->kind, "name",
                                    ph_cli_text(change->name), "text", ph_cli_text(change->text), "why",
                                    change->why));
    PRINT(run, "%s: %s%s%s: %s%s%s\n", change->is_kept ? outcome(run) : "not recovered", change->kind,
          change->name[0] == '\0' ? "" : " ", change->name, change->text, change->why == NULL ? "" : "; ",
          change->why == NULL ? "" : change->why);
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    const struct recovery *run = ctx;
    json_array_append_new(json_object_get(run->lists, "problems"),
                          json_pack("{s:o, s:o}", "where", ph_cli_text(where), "text", ph_cli_text(text)));
    ph_terminal_printf(stderr, "posthouse: %s: %s\n", where, text);
}

static void print_result(const struct recovery *run)
{
    if (run->is_json) {
        json_auto_t *result =
            json_pack("{s:b, s:I}", "dry_run", run->is_dry, "messages", (json_int_t)run->messages);
        json_object_update(result, run->lists);
        ph_output_json(result);
        return;
    }
    printf("%s: %s, %s\n", outcome(run), PH_PLURAL(run->messages, "message"),
           PH_PLURAL(json_array_size(json_object_get(run->lists, "queued")), "queued message"));
    puts(
        "Changes to older mail (flags, moves, deletions) and to mailbox names are neither recovered nor listed.");
}

/* ---- The command ---- */

static int ask(void *ctx, const char *operation, json_t *arguments, struct ph_spool *content,
               const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    return ph_channel_ask(ctx, operation, arguments, content, sink, out_result, err);
}

struct ph_admin_peer ph_cli_peer(struct ph_channel *channel)
{
    return (struct ph_admin_peer){ask, channel};
}

static const char *shell_word(const char *word, struct ph_arena *arena)
{
    PH_LOCAL_BUF(quoted, SIZE_MAX);
    bool is_plain = true;
    for (const char *at = word; *at != '\0'; at++) {
        is_plain = is_plain && (isalnum((unsigned char)*at) || strchr("/._-+:@", *at) != NULL);
        ph_buf_str(&quoted, *at == '\'' ? "'\\''" : (char[]){*at, '\0'});
    }
    return is_plain ? word : ph_arena_printf(arena, "'%s'", ph_buf_cstr(&quoted));
}

const char *ph_cli_recover_command(const struct ph_cli_call *call, const char *command, const char *directory,
                                   struct ph_arena *arena)
{
    const char *config =
        ph_cli_has(call, PH_CLI_CONFIG)
            ? ph_arena_printf(arena, "--config %s ", shell_word(ph_cli_config_path(call), arena))
            : "";
    return ph_arena_printf(arena, "posthouse %s%s %s", config, command, shell_word(directory, arena));
}

/* The lock keeps the server from writing to a file that is being replaced (base/day_files.c). */
static void add_history(struct recovery *run, const char *directory, const char *data_dir,
                        struct ph_arena *arena)
{
    struct ph_error cause = {0};
    PH_LOCAL(ph_restore_unlock)
    const int lock = open(ph_arena_printf(arena, "%s/history", data_dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    (void)flock(lock, LOCK_EX);
    if (ph_backup_add_history(directory, data_dir, &cause) != PH_OK) {
        on_problem(run, "history", cause.text);
    }
}

static int recover_from(struct recovery *run, const struct ph_config *config, const struct ph_old_store *old,
                        struct ph_channel *live, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_recovery recovery = {
        .old = ph_channel_admin(old->side.channel),
        .lacks_settings = old->lacks_settings,
        .live = ph_cli_peer(live),
        .is_dry = run->is_dry,
        .user = run->call->values[PH_CLI_USER],
        .into = run->call->values[PH_CLI_INTO],
        .command = ph_cli_recover_command(run->call, "mirror recover", old->directory, &arena),
        .ctx = run,
        .user_added = on_user,
        .mailbox_done = on_mailbox,
        .queued = on_queued,
        .change = on_change,
        .problem = on_problem,
    };
    PH_TRY(ph_recovery_run(&recovery, err));
    if (!run->is_dry) {
        add_history(run, old->directory, config->root->data_dir, &arena);
    }
    if (old->has_lost_commits) {
        on_problem(run, "old store", ph_old_store_lost_commits(old, &arena));
    }
    return PH_OK;
}

static int recover(struct recovery *run, const struct ph_config *config, const char *directory,
                   struct ph_error *err)
{
    struct ph_old_store old;
    struct ph_channel *live = NULL;
    struct ph_error cause = {0};
    PH_LOCAL(ph_restore_unlock) const int lock = ph_restore_lock(run->call, config->root->data_dir);
    int result = ph_channel_open(config, &live, err);
    if (result != PH_OK) {
        return result;
    }
    result = ph_old_store_open(&old, config, directory, config->root->data_dir, err);
    result = result == PH_OK ? recover_from(run, config, &old, live, err) : result;
    if (ph_old_store_close(&old, &cause) != PH_OK) {
        on_problem(run, "temporary files", cause.text);
    }
    ph_channel_close(&live);
    return result;
}

int ph_cli_mirror_recover(const struct ph_cli_call *call)
{
    if (ph_cli_has(call, PH_CLI_USER) != ph_cli_has(call, PH_CLI_INTO) || call->name_count > 1) {
        fputs("posthouse: mirror recover: give one --user together with --into\n", stderr);
        return EX_USAGE;
    }
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    json_auto_t *lists = json_pack("{s:[], s:[], s:[], s:[], s:[], s:[]}", "mailboxes", "users", "queued",
                                   "changes", "not_recovered", "problems");
    struct recovery run = {call, ph_cli_has(call, PH_CLI_DRY_RUN), ph_cli_has(call, PH_CLI_JSON),
                           .lists = lists};
    struct ph_error err = {0};
    if (recover(&run, config, call->words[0], &err) == PH_OK) {
        print_result(&run);
        code = json_array_size(json_object_get(lists, "problems")) > 0 ? EX_DATAERR : EX_OK;
    } else {
        code = ph_cli_report(call, &err);
    }
    ph_config_free(&config);
    return code;
}
