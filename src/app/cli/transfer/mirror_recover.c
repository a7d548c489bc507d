/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse mirror recover`: opens the former primary's store in this process, and writes through the live server if one runs. */
#include "app/cli/transfer/mirror_recover.h"

#include <inttypes.h>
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

/* ---- Output ---- */

static void print_line(const struct ph_cli_recovery *run, struct ph_buf *line)
{
    if (!run->is_json) {
        ph_terminal_printf(stdout, "%s\n", ph_buf_cstr(line));
    }
    ph_buf_fini(line);
}

static const char *outcome(const struct ph_cli_recovery *run)
{
    return run->is_dry ? "to recover" : "recovered";
}

static void on_user(void *ctx, const char *user, bool is_in_directory)
{
    const struct ph_cli_recovery *run = ctx;
    struct ph_buf line = PH_BUF(SIZE_MAX);
    json_array_append_new(run->users, ph_cli_text(user));
    ph_buf_printf(&line, "%s: the user %s added with %s", user, run->is_dry ? "would be" : "was",
                  is_in_directory ? "its directory entry" : "the old password");
    print_line(run, &line);
}

static void on_mailbox(void *ctx, const char *user, const char *mailbox, uint64_t messages)
{
    struct ph_cli_recovery *run = ctx;
    struct ph_buf line = PH_BUF(SIZE_MAX);
    run->messages += messages;
    json_array_append_new(run->mailboxes, json_pack("{s:o, s:o, s:I}", "user", ph_cli_text(user), "mailbox",
                                                    ph_cli_text(mailbox), "messages", (json_int_t)messages));
    ph_buf_printf(&line, "%s %s: %" PRIu64 " %s", user, mailbox, messages, outcome(run));
    print_line(run, &line);
}

static void on_queued(void *ctx, const char *id)
{
    const struct ph_cli_recovery *run = ctx;
    struct ph_buf line = PH_BUF(SIZE_MAX);
    json_array_append_new(run->queued, json_string(id));
    ph_buf_printf(&line, "queued message %s: %s, on hold", id, outcome(run));
    print_line(run, &line);
}

static void on_change(void *ctx, const struct ph_recovery_change *change)
{
    const char *kind = change->kind, *name = change->name, *text = change->text;
    const struct ph_cli_recovery *run = ctx;
    struct ph_buf line = PH_BUF(SIZE_MAX);
    ph_buf_printf(&line, "not recovered: %s%s%s: %s", kind, name[0] == '\0' ? "" : " ", name, text);
    if (json_object_get(run->reported, ph_buf_cstr(&line)) != NULL) {
        ph_buf_fini(&line);
        return;
    }
    json_object_set_new_nocheck(run->reported, ph_buf_cstr(&line), json_true());
    json_array_append_new(run->changes, json_pack("{s:s, s:o, s:o}", "kind", kind, "name", ph_cli_text(name),
                                                  "text", ph_cli_text(text)));
    print_line(run, &line);
}

void ph_cli_recovery_problem(void *ctx, const char *where, const char *text)
{
    const struct ph_cli_recovery *run = ctx;
    json_array_append_new(run->problems,
                          json_pack("{s:o, s:o}", "where", ph_cli_text(where), "text", ph_cli_text(text)));
    ph_terminal_printf(stderr, "posthouse: %s: %s\n", where, text);
}

json_t *ph_cli_recovery_result(const struct ph_cli_recovery *run)
{
    if (!run->is_json) {
        printf("%s: %s, %s\n", outcome(run), PH_PLURAL(run->messages, "message"),
               PH_PLURAL(json_array_size(run->queued), "queued message"));
        puts("Changes to older mail (flags, moves, deletions), to mailbox names and to sharing are neither "
             "recovered nor listed.");
    }
    return json_pack("{s:b, s:I, s:O, s:O, s:O, s:O, s:O}", "dry_run", run->is_dry, "messages",
                     (json_int_t)run->messages, "mailboxes", run->mailboxes, "users", run->users, "queued",
                     run->queued, "not_recovered", run->changes, "problems", run->problems);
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

void ph_cli_recovery_init(struct ph_cli_recovery *run, const struct ph_cli_call *call)
{
    *run = (struct ph_cli_recovery){.call = call,
                                    .is_dry = ph_cli_has(call, PH_CLI_DRY_RUN),
                                    .is_json = ph_cli_has(call, PH_CLI_JSON),
                                    .users = json_array(),
                                    .mailboxes = json_array(),
                                    .queued = json_array(),
                                    .changes = json_array(),
                                    .reported = json_object(),
                                    .problems = json_array()};
}

void ph_cli_recovery_fini(struct ph_cli_recovery *run)
{
    json_decref(run->users);
    json_decref(run->mailboxes);
    json_decref(run->queued);
    json_decref(run->changes);
    json_decref(run->reported);
    json_decref(run->problems);
}

int ph_cli_recovery_run(struct ph_cli_recovery *run, const struct ph_old_store *old, struct ph_channel *live,
                        struct ph_buf *known, struct ph_error *err)
{
    const struct ph_recovery recovery = {
        .old = ph_channel_admin(old->side.channel),
        .old_peer = ph_cli_peer(old->side.channel),
        .lacks_settings = old->lacks_settings,
        .live = ph_cli_peer(live),
        .is_dry = run->is_dry,
        .user = run->call->values[PH_CLI_USER],
        .into = run->call->values[PH_CLI_INTO],
        .known = known,
        .ctx = run,
        .user_added = on_user,
        .mailbox_done = on_mailbox,
        .queued = on_queued,
        .change = on_change,
        .problem = ph_cli_recovery_problem,
    };
    PH_TRY(ph_recovery_run(&recovery, err));
    if (old->has_lost_commits) {
        PH_LOCAL_ARENA(arena);
        ph_cli_recovery_problem(
            run, "old store",
            ph_arena_printf(&arena,
                            "it has lost commits, whose mail is not recovered: run `posthouse check --repair "
                            "--set data_dir=%s`, and deliver what is then in its directory lost/",
                            old->directory));
    }
    return PH_OK;
}

static int recover(struct ph_cli_recovery *run, const struct ph_config *config, const char *directory,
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
    result = result == PH_OK ? ph_cli_recovery_run(run, &old, live, NULL, err) : result;
    if (ph_old_store_close(&old, &cause) != PH_OK) {
        ph_cli_recovery_problem(run, "temporary files", cause.text);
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
    struct ph_cli_recovery run;
    struct ph_error err = {0};
    ph_cli_recovery_init(&run, call);
    if (recover(&run, config, call->words[0], &err) == PH_OK) {
        json_t *result = ph_cli_recovery_result(&run);
        if (run.is_json) {
            ph_output_json(result);
        }
        json_decref(result);
        code = json_array_size(run.problems) > 0 ? EX_DATAERR : EX_OK;
    } else {
        code = ph_cli_report(call, &err);
    }
    ph_cli_recovery_fini(&run);
    ph_config_free(&config);
    return code;
}
