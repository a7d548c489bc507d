/* SPDX-License-Identifier: Apache-2.0 */
/* A pass does not say what it changes. A dry recovery into the copy of the backup supplies that list. */
#include "app/cli/restore/catch_up.h"

#include "account/accounts.h"
#include "admin/recovery/merge.h"
#include "app/cli/transfer/mirror_recover.h"
#include "app/cli/transfer/pass.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/plural.h"
#include "db/restored.h"
#include "db/sqlite/sqlite.h"
#include "migrate/store/baseline.h"
#include "store/account/user.h"
#include "task/backup/backup.h"

struct passing {
    const struct ph_catch_up *c;
    struct ph_migration_store source;
};

/* ---- The pass ---- */

/* Only the target belongs to the server's user. */
static int ask_source(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
                      struct ph_error *err)
{
    const struct passing *p = ctx;
    ph_channel_leave(p->c->target->channel);
    const int result = ph_migration_answer(&p->source, request, write, write_ctx, err);
    ph_channel_enter(p->c->target->channel);
    return result;
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    ph_restore_outcome_problem(((const struct passing *)ctx)->c->outcome, where, text);
}

static void on_progress(void *ctx, const struct ph_migration_counts *counts)
{
    (void)ctx;
    (void)counts;
}

/* The replaced store may have the content that the backup lacks. */
static bool is_backup_damaged(const struct ph_restore_end *end)
{
    json_auto_t *manifest = NULL;
    return ph_cli_has(end->call, PH_CLI_ACCEPT_INCOMPLETE) ||
           ph_backup_read_manifest(end->call->words[0], end->generation, &manifest, NULL) != PH_OK ||
           json_array_size(json_object_get(manifest, "damaged")) +
                   json_array_size(json_object_get(manifest, "missing")) >
               0;
}

static int run_pass(const struct ph_catch_up *c, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_migration_counts counts;
    const struct ph_migration_store backup =
        ph_admin_migration_store(ph_channel_admin(c->backup->channel), &arena);
    struct passing p = {c, ph_admin_migration_store(ph_channel_admin(c->origin->store.side.channel), &arena)};
    p.source.backup = &backup;
    const struct ph_migration_options options = {
        .target = ph_admin_migration_store(ph_channel_admin(c->target->channel), &arena),
        .source = &p.source,
        .ask = ask_source,
        .problem = on_problem,
        .warning = ph_cli_pass_warn,
        .progress = on_progress,
        .ctx = &p,
        .audit_days = PH_RESTORE_AUDIT_DAYS,
        .is_restore = true,
        .verifies_all = is_backup_damaged(c->outcome->end),
    };
    ph_channel_enter(c->target->channel);
    const int result = ph_migration_run(&options, &counts, err);
    ph_channel_leave(c->target->channel);
    return result == PH_OK ? ph_sqlite_take_bookkeeping(options.target.db, c->origin->store.temporary,
                                                        c->origin->is_same, err)
                           : result;
}

/* The pass has added mailboxes, and has written past what the process has in memory. */
static int renew_target(const struct ph_catch_up *c, struct ph_error *err)
{
    PH_LOCAL_HEAP char *directory = ph_strdup(c->target->root.data_dir);
    ph_channel_enter(c->target->channel);
    const int result = ph_db_skip_numbers(ph_channel_admin(c->target->channel)->db, 0, err);
    ph_channel_leave(c->target->channel);
    ph_side_store_close(c->target);
    return result == PH_OK ? ph_side_store_open(c->target, c->config, directory, '\0', err) : result;
}

/* ---- The backup's mail ---- */

static void on_mailbox(void *ctx, const char *user, const char *name, const struct ph_merge_counts *counts)
{
    if (counts->restored > 0) {
        ph_restore_outcome_returned(ctx, user, name, counts->restored);
    }
    if (counts->removed > 0) {
        ph_restore_outcome_left_out(ctx, user, name, counts->removed);
    }
}

static int note_if_removed(struct ph_id user, void *ctx)
{
    const struct ph_catch_up *c = ctx;
    PH_LOCAL_ARENA(arena);
    if (ph_store_user_check(ph_channel_admin(c->target->channel)->db, user, &(struct ph_error){0}) ==
        PH_ENOTFOUND) {
        struct ph_account_states *states = ph_accounts_states(ph_channel_admin(c->backup->channel)->accounts);
        ph_restore_outcome_removed(c->outcome, ph_arena_strdup(&arena, ph_id_address(states, user)));
    }
    return PH_OK;
}

static int merge_backup(const struct ph_catch_up *c, struct ph_error *err)
{
    struct ph_catch_up ctx = *c;
    const struct ph_merge merge = {.source = ph_channel_admin(c->backup->channel),
                                   .live = ph_cli_peer(c->target->channel),
                                   .is_dry = c->outcome->end->is_dry,
                                   .spool_directory = c->backup->root.data_dir,
                                   .ctx = c->outcome,
                                   .mailbox_done = on_mailbox,
                                   .problem = ph_restore_outcome_problem};
    PH_TRY(ph_merge_site(&merge, ph_channel_admin(c->target->channel), err));
    return ph_store_user_each(merge.source->db, PH_BYTES(""), PH_BYTES(""), note_if_removed, &ctx, err);
}

/* ---- What never reached a mirror ---- */

static void on_late_user(void *ctx, const char *user, bool is_in_directory)
{
    (void)is_in_directory;
    ph_restore_outcome_from_backup(ctx, "user", user, "added");
}

static void on_late_mail(void *ctx, const char *user, const char *mailbox, uint64_t messages)
{
    PH_LOCAL_ARENA(arena);
    ph_restore_outcome_from_backup(ctx, "mail", ph_arena_printf(&arena, "%s %s", user, mailbox),
                                   PH_PLURAL(messages, "message"));
}

static void on_late_queued(void *ctx, const char *id)
{
    ph_restore_outcome_from_backup(ctx, "queued message", id, "added, on hold");
}

static void on_late_change(void *ctx, const struct ph_recovery_change *change)
{
    if (change->is_kept) {
        ph_restore_outcome_from_backup(ctx, change->kind, change->name, change->text);
    }
}

static int copy_baseline(const struct ph_catch_up *c, struct ph_error *err)
{
    ph_channel_enter(c->target->channel);
    const int result = ph_baseline_copy(ph_channel_admin(c->origin->store.side.channel)->db,
                                        ph_channel_admin(c->target->channel)->db, err);
    ph_channel_leave(c->target->channel);
    return result;
}

/* The backup stands for the former primary. The target is temporary in a dry run. */
static int recover_backup(const struct ph_catch_up *c, struct ph_error *err)
{
    const struct ph_restore_end *end = c->outcome->end;
    PH_LOCAL_ARENA(arena);
    PH_TRY(copy_baseline(c, err));
    const char *command = ph_cli_recover_command(end->call, "restore", end->call->words[0], &arena);
    return ph_recovery_run(&(struct ph_recovery){.old = ph_channel_admin(c->backup->channel),
                                                 .live = ph_cli_peer(c->target->channel),
                                                 .command = ph_arena_printf(&arena, "%s --generation %s",
                                                                            command, end->generation),
                                                 .ctx = c->outcome,
                                                 .user_added = on_late_user,
                                                 .mailbox_done = on_late_mail,
                                                 .queued = on_late_queued,
                                                 .change = on_late_change,
                                                 .problem = ph_restore_outcome_problem},
                           err);
}

/* ---- The whole ---- */

static int describe(const struct ph_catch_up *c, struct ph_error *err)
{
    PH_LOCAL_BUF(known, SIZE_MAX);
    PH_TRY(ph_recovery_prepare(ph_channel_admin(c->backup->channel),
                               ph_channel_admin(c->origin->store.side.channel), err));
    c->outcome->is_by_pass = true;
    const int result = ph_restore_outcome_recover(c->outcome, c->origin, c->backup->channel, &known, err);
    c->outcome->is_by_pass = false;
    return result;
}

int ph_catch_up_run(const struct ph_catch_up *catch_up, bool *out_is_equal, struct ph_error *err)
{
    const int result = run_pass(catch_up, err);
    *out_is_equal = result == PH_OK;
    if (result == PH_ECORRUPT || result == PH_EINVALID) {
        ph_restore_outcome_problem(catch_up->outcome, catch_up->origin->directory, err->text);
    } else {
        PH_TRY(result);
        PH_TRY(describe(catch_up, err));
    }
    PH_TRY(renew_target(catch_up, err));
    PH_TRY(ph_lineage_note_unissued(catch_up->lineage, catch_up->target, err));
    PH_TRY(catch_up->origin->has_lagged ? recover_backup(catch_up, err) : PH_OK);
    return merge_backup(catch_up, err);
}
