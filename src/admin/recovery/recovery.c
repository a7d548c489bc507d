/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of a recovery. */
#include "admin/recovery/recovery.h"

#include "admin/recovery/recovery-private.h"
#include "base/local.h"
#include "db/evidence.h"

static int take_content(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    (void)err;
    ph_buf_bytes(ctx, bytes);
    return PH_OK;
}

int ph_recovery_ask(struct ph_recovery_run *run, json_t *arguments, const struct ph_buf *content,
                    struct ph_buf *out, json_t **out_answer)
{
    const struct ph_admin_peer *live = &run->recovery->live;
    const struct ph_admin_sink sink = {out, NULL, take_content};
    const size_t len = content == NULL ? 0 : content->len;
    struct ph_spool spool;
    json_t *answer = NULL;
    ph_spool_init(&spool, "", len + 1, len + 1);
    json_object_set_new(arguments, "dry-run", json_boolean(run->recovery->is_dry));
    int result = content == NULL ? PH_OK : ph_spool_write(&spool, ph_buf_view(content), run->err);
    if (result == PH_OK) {
        result =
            live->ask(live->ctx, "mirror recover", json_incref(arguments), content == NULL ? NULL : &spool,
                      out == NULL ? NULL : &sink, out_answer == NULL ? &answer : out_answer, run->err);
    }
    json_decref(arguments);
    json_decref(answer);
    ph_spool_fini(&spool);
    return result;
}

int ph_recovery_note(struct ph_recovery_run *run)
{
    const int result =
        run->recovered.len == 0 || run->recovery->is_dry
            ? PH_OK
            : ph_recovery_ask(run, json_pack("{s:s}", "step", "note"), &run->recovered, NULL, NULL);
    ph_buf_clear(&run->recovered);
    return result;
}

void ph_recovery_report(struct ph_recovery_run *run, const struct ph_recovery_change *change)
{
    const char *line =
        ph_arena_printf(run->arena, "%s\n%s\n%s\n%d%s", change->kind, change->name, change->text,
                        change->is_kept, change->hold_id == NULL ? "" : change->hold_id);
    if (json_object_get(run->reported, line) == NULL) {
        json_object_set_new_nocheck(run->reported, line, json_true());
        run->recovery->change(run->recovery->ctx, change);
    }
}

int ph_recovery_skip_damage(struct ph_recovery_run *run, int result, const char *where)
{
    if (result != PH_ECORRUPT) {
        return result;
    }
    run->recovery->problem(run->recovery->ctx, where,
                           ph_arena_printf(run->arena, "cannot be read completely: %s", run->err->text));
    return PH_OK;
}

/* ---- The run ---- */

/* Damage can also cost flags or the last commits, which no part of the run notices. */
static void report_damage(const struct ph_recovery *recovery)
{
    struct ph_error found = {0};
    if (ph_evidence_check_kind(ph_db_evidence(recovery->old->db), PH_PROBLEM_DAMAGE, &found) != PH_OK) {
        recovery->problem(recovery->ctx, "old store", found.text);
    }
}

static int ask_old(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
                   struct ph_error *err)
{
    return ph_migration_answer(ctx, request, write, write_ctx, err);
}

int ph_recovery_identity(const struct ph_admin *admin, struct ph_source_info *out_info, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_migration_store store = ph_admin_migration_store(admin, &arena);
    return ph_source_info_ask(&(struct ph_migration_options){.ask = ask_old, .ctx = &store}, out_info, err);
}

int ph_recovery_prepare(const struct ph_admin *restored, const struct ph_admin *replaced,
                        struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_source_info source;
    const struct ph_migration_store store = ph_admin_migration_store(restored, &arena);
    PH_TRY(ph_recovery_identity(replaced, &source, err));
    return ph_baseline_record_restore(&store, source.identity, err);
}

static int begin(struct ph_recovery_run *run)
{
    struct ph_buf *known = run->recovery->known;
    json_t *answer = NULL;
    int result = ph_recovery_identity(run->recovery->old, &run->identity, run->err);
    if (result == PH_OK) {
        result =
            ph_recovery_ask(run, json_pack("{s:s, s:s}", "step", "begin", "source", run->identity.identity),
                            NULL, &run->baseline, &answer);
    }
    run->restore = ph_recovery_text(run, answer, "restore");
    json_decref(answer);
    if (result == PH_OK && known != NULL) {
        ph_buf_bytes(&run->baseline, ph_buf_view(known));
        result = ph_baseline_read_restore(run->old.db, take_content, known, run->err);
        result = ph_recovery_skip_damage(run, result, "the record of an earlier restore");
    }
    ph_baseline_sort(&run->baseline);
    return result;
}

static int list_changes(struct ph_recovery_run *run)
{
    const struct ph_recovery *recovery = run->recovery;
    if (recovery->lacks_settings) {
        recovery->problem(
            recovery->ctx, "changes of settings",
            "not listed, because the old store has lost rows; an added user may lack a password or settings");
        return PH_OK;
    }
    PH_TRY(ph_recovery_skip_damage(run, ph_recovery_changes(run), "changes of settings"));
    return run->restore == NULL
               ? ph_recovery_skip_damage(run, ph_recovery_lost_access(run), "changes of access")
               : PH_OK;
}

int ph_recovery_run(const struct ph_recovery *recovery, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_recovery_run run = {.recovery = recovery,
                                  .old = ph_admin_migration_store(recovery->old, &arena),
                                  .baseline = PH_BUF(SIZE_MAX),
                                  .recovered = PH_BUF(SIZE_MAX),
                                  .states = ph_accounts_states(recovery->old->accounts),
                                  .added = json_object(),
                                  .reported = json_object(),
                                  .arena = &arena,
                                  .err = err};
    int result = begin(&run);
    result = result == PH_OK && recovery->lacks_settings ? ph_recovery_name_users(&run) : result;
    result = result == PH_OK && recovery->user != NULL ? ph_recovery_choose(&run) : result;
    result = result == PH_OK && run.restore != NULL
                 ? ph_recovery_skip_damage(&run, ph_recovery_domains(&run), "domains")
                 : result;
    result = result == PH_OK ? ph_recovery_skip_damage(&run, ph_recovery_mail(&run), "users") : result;
    result = result == PH_OK ? ph_recovery_skip_damage(&run, ph_recovery_queue(&run), "queued mail") : result;
    result = result == PH_OK ? list_changes(&run) : result;
    report_damage(recovery);
    json_decref(run.added);
    json_decref(run.reported);
    ph_buf_fini(&run.baseline);
    ph_buf_fini(&run.recovered);
    ph_arena_fini(&arena);
    return result;
}

struct ph_migration_store ph_admin_migration_store(const struct ph_admin *admin, struct ph_arena *arena)
{
    return (struct ph_migration_store){.db = admin->db,
                                       .blobs = admin->blobs,
                                       .mailboxes = admin->mailboxes,
                                       .queue = admin->queue,
                                       .clock = admin->clock,
                                       .spool_directory =
                                           ph_arena_printf(arena, "%s/spool", admin->data_dir)};
}
