/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/transfer/pass.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/file.h>
#include <unistd.h>

#include "admin/operations/store/store_read.h"
#include "admin/recovery/recovery.h"
#include "app/cli/transfer/remote.h"
#include "app/command/terminal.h"
#include "base/local.h"
#include "base/plural.h"

enum { PROGRESS_MS = 5000 };

void ph_cli_pass_init(struct ph_cli_pass *pass, const struct ph_cli_call *call)
{
    *pass = (struct ph_cli_pass){.call = call,
                                 .problems = json_array(),
                                 .reported = json_object(),
                                 .shown_ms = ph_mono_ms(&ph_clock_system),
                                 .lock = -1};
    ph_arena_init(&pass->arena, 0);
}

void ph_cli_pass_fini(struct ph_cli_pass *pass)
{
    if (pass->lock >= 0) {
        close(pass->lock);
    }
    json_decref(pass->problems);
    json_decref(pass->reported);
    ph_arena_fini(&pass->arena);
}

void ph_cli_pass_report(struct ph_cli_pass *pass, const char *where, const char *text)
{
    const char *line = ph_arena_printf(&pass->arena, "%s: %s", where, text);
    if (json_object_get(pass->reported, line) != NULL) {
        return;
    }
    json_object_set_new_nocheck(pass->reported, line, json_true());
    json_array_append_new(pass->problems,
                          json_pack("{s:o, s:o}", "where", ph_cli_text(where), "text", ph_cli_text(text)));
    ph_terminal_printf(stderr, "posthouse: %s\n", line);
}

/* ---- Callbacks of the pass ---- */

static int ask_source(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
                      struct ph_error *err)
{
    struct ph_cli_pass *pass = ctx;
    const struct ph_admin_sink sink = {write_ctx, NULL, write};
    json_auto_t *answer = NULL;
    PH_LOCAL(ph_spool_fini) struct ph_spool content;
    ph_spool_init(&content, "", request.len + 1, request.len + 1);
    int result = ph_spool_write(&content, request, err);
    if (result == PH_OK) {
        json_t *arguments =
            pass->reads_all_datacenters ? json_pack("{s:b}", "all-datacenters", true) : json_object();
        result = ph_channel_ask(pass->source, "store read", arguments, &content, &sink, &answer, err);
    }
    pass->has_source_failed |= result != PH_OK;
    return result;
}

static int ask_source_from_target(void *ctx, struct ph_bytes request, ph_migration_write *write,
                                  void *write_ctx, struct ph_error *err)
{
    const struct ph_cli_pass *pass = ctx;
    ph_channel_leave(pass->target);
    const int result = ask_source(ctx, request, write, write_ctx, err);
    ph_channel_enter(pass->target);
    return result;
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    ph_cli_pass_report(ctx, where, text);
}

void ph_cli_pass_warn(void *ctx, const char *text)
{
    (void)ctx;
    ph_terminal_printf(stderr, "posthouse: warning: %s\n", text);
}

static void on_progress(void *ctx, const struct ph_migration_counts *counts)
{
    struct ph_cli_pass *pass = ctx;
    if (pass->watch != NULL) {
        pass->watch(pass->watch_ctx);
    }
    const uint64_t now_ms = ph_mono_ms(&ph_clock_system);
    if (!ph_cli_has(pass->call, PH_CLI_JSON) && now_ms - pass->shown_ms >= PROGRESS_MS) {
        pass->shown_ms = now_ms;
        fprintf(stderr, "%" PRIu64 " of %s, %s copied, %" PRIu64 " verified\n", counts->mailboxes,
                PH_PLURAL(counts->mailboxes_total, "mailbox"), PH_PLURAL(counts->copied, "message"),
                counts->verified);
    }
}

/* ---- Passes ---- */

int ph_cli_pass_ask_source(struct ph_cli_pass *pass, struct ph_source_info *out_info, struct ph_error *err)
{
    return ph_source_info_ask(&(struct ph_migration_options){.ask = ask_source, .ctx = pass}, out_info, err);
}

struct ph_migration_store ph_cli_pass_target(struct ph_cli_pass *pass)
{
    return ph_admin_migration_store(ph_channel_admin(pass->target), &pass->arena);
}

/* Any number of processes can open a keyspace. */
int ph_cli_pass_lock_target(struct ph_cli_pass *pass, struct ph_error *err)
{
    pass->lock = open(ph_cli_pass_target(pass).spool_directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return pass->lock < 0 || flock(pass->lock, LOCK_EX | LOCK_NB) != 0
               ? ph_fail_errno(err, PH_EBUSY, errno,
                               "cannot lock the target; another migration may be running")
               : PH_OK;
}

int ph_cli_pass_run(struct ph_cli_pass *pass, const struct ph_migration_options *options,
                    struct ph_error *err)
{
    const struct ph_admin *admin = ph_channel_admin(pass->source);
    const struct ph_migration_store source =
        admin == NULL ? (struct ph_migration_store){0} : ph_admin_migration_store(admin, &pass->arena);
    struct ph_migration_options all = *options;
    all.target = ph_cli_pass_target(pass);
    all.source = admin == NULL ? NULL : &source;
    all.ask = ask_source_from_target;
    all.problem = on_problem;
    all.warning = ph_cli_pass_warn;
    all.progress = on_progress;
    all.ctx = pass;
    ph_channel_enter(pass->target);
    const int result = ph_migration_run(&all, &pass->counts, err);
    ph_channel_leave(pass->target);
    return result;
}
