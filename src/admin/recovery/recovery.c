/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of a recovery. */
#include "admin/recovery/recovery.h"

#include "admin/recovery/recovery-private.h"
#include "base/local.h"
#include "db/evidence.h"
#include "migrate/store/queued.h"
#include "migrate/store/standby.h"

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
    json_auto_t *answer = NULL;
    ph_spool_init(&spool, "", len + 1, len + 1);
    json_object_set_new(arguments, "dry-run", json_boolean(run->recovery->is_dry));
    int result = content == NULL ? PH_OK : ph_spool_write(&spool, ph_buf_view(content), run->err);
    if (result == PH_OK) {
        result =
            live->ask(live->ctx, "mirror recover", json_incref(arguments), content == NULL ? NULL : &spool,
                      out == NULL ? NULL : &sink, out_answer == NULL ? &answer : out_answer, run->err);
    }
    json_decref(arguments);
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
    if (recovery->lacks_settings && recovery->scope == PH_RECOVER_ALL) {
        recovery->problem(
            recovery->ctx, "changes of settings",
            "the old store has lost rows, so its removals are unknown, and an added user may lack a password or settings");
    }
    if (ph_evidence_check_kind(ph_db_evidence(recovery->old->db), PH_PROBLEM_DAMAGE, &found) != PH_OK) {
        recovery->problem(recovery->ctx, "old store", found.text);
    }
}

static int ask_old(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
                   struct ph_error *err)
{
    return ph_migration_answer(ctx, request, write, write_ctx, err);
}

static int identify(const struct ph_admin *admin, struct ph_source_info *out_info, struct ph_error *err)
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
    PH_TRY(identify(replaced, &source, err));
    return ph_baseline_record_restore(&store, source.identity, err);
}

void ph_recovery_list(const struct ph_admin *store, struct ph_buf *keys)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_migration_store layers = ph_admin_migration_store(store, &arena);
    struct ph_queued_ids ids = {0};
    (void)!ph_baseline_put_rows(&layers, keys, &(struct ph_error){0});
    (void)!ph_queued_ids(store->queue, false, &ids, &(struct ph_error){0});
    for (size_t i = 0; i < ids.list.count; i++) {
        ph_baseline_put(keys, PH_BASELINE_QUEUED, ph_baseline_name(&ids.list.items[i]));
    }
    ph_array_fini(&ids.list);
    ph_baseline_sort(keys);
}

/* A store that does not continue the backup lacks what its own backup lacked, and that is no change. The live store remembers such a
 * store for a later `mirror recover`. */
static int choose_base(struct ph_recovery_run *run)
{
    const struct ph_recovery *recovery = run->recovery;
    PH_LOCAL_BUF(mark, SIZE_MAX);
    ph_buf_str(&mark, "apart ");
    PH_TRY(ph_standby_marker(run->old.db, &mark, run->err));
    const bool is_apart = recovery->known != NULL
                              ? !recovery->is_origin
                              : ph_baseline_has(&run->common, PH_BASELINE_APPLIED, ph_buf_view(&mark));
    if (is_apart && recovery->known != NULL) {
        ph_baseline_put(&run->recovered, PH_BASELINE_APPLIED, ph_buf_view(&mark));
    }
    run->base = is_apart && run->own.len > 0 ? &run->own : &run->common;
    run->is_damaged = ph_evidence_check_kind(ph_db_evidence(run->old.db), PH_PROBLEM_DAMAGE, NULL) != PH_OK;
    run->has_absences = !recovery->lacks_settings && !(is_apart && run->own.len == 0);
    return PH_OK;
}

static int begin(struct ph_recovery_run *run)
{
    struct ph_buf *known = run->recovery->known;
    json_auto_t *answer = NULL;
    PH_TRY(identify(run->recovery->old, &run->identity, run->err));
    PH_TRY(ph_recovery_ask(run, json_pack("{s:s, s:s}", "step", "begin", "source", run->identity.identity),
                           NULL, &run->common, &answer));
    run->restore = ph_recovery_text(run, answer, "restore");
    if (run->restore != NULL) {
        PH_TRY(ph_recovery_skip_damage(run,
                                       ph_baseline_read_last(run->old.db, take_content, &run->own, run->err),
                                       "the record of an earlier restore"));
    }
    ph_buf_bytes(&run->baseline, ph_buf_view(&run->common));
    if (known != NULL) {
        ph_buf_bytes(&run->baseline, ph_buf_view(known));
        ph_buf_bytes(known, ph_buf_view(&run->own));
    }
    ph_baseline_sort(&run->common);
    ph_baseline_sort(&run->baseline);
    ph_baseline_sort(&run->own);
    return choose_base(run);
}

/* A dry run lists the mail also if the scope leaves it out. */
static int add_mail(struct ph_recovery_run *run)
{
    PH_TRY(ph_recovery_skip_damage(run, ph_recovery_queue(run), "queued mail"));
    return run->recovery->present == NULL &&
                   (run->recovery->scope != PH_RECOVER_NOTHING || run->recovery->is_dry)
               ? ph_recovery_skip_damage(run, ph_recovery_mail(run), "users")
               : PH_OK;
}

int ph_recovery_run(const struct ph_recovery *recovery, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_recovery_run run = {.recovery = recovery,
                                  .old = ph_admin_migration_store(recovery->old, &arena),
                                  .common = PH_BUF(SIZE_MAX),
                                  .baseline = PH_BUF(SIZE_MAX),
                                  .own = PH_BUF(SIZE_MAX),
                                  .recovered = PH_BUF(SIZE_MAX),
                                  .states = ph_accounts_states(recovery->old->accounts),
                                  .added = json_object(),
                                  .mapped = json_object(),
                                  .named = json_object(),
                                  .reported = json_object(),
                                  .arena = &arena,
                                  .err = err};
    int result = begin(&run);
    result = result == PH_OK && recovery->lacks_settings ? ph_recovery_name_users(&run) : result;
    result = result == PH_OK && recovery->user != NULL ? ph_recovery_choose(&run) : result;
    result = result == PH_OK ? ph_recovery_settings(&run, add_mail) : result;
    report_damage(recovery);
    json_decref(run.added);
    json_decref(run.mapped);
    json_decref(run.named);
    json_decref(run.reported);
    ph_buf_fini(&run.common);
    ph_buf_fini(&run.own);
    ph_buf_fini(&run.baseline);
    ph_buf_fini(&run.recovered);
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
