/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the live account of each old one that has new mail, and merges that mail into it (merge.h). */
#include "admin/recovery/merge.h"
#include "admin/recovery/recovery-private.h"
#include "base/local.h"

struct account {
    struct ph_recovery_run *run;
    const char *old_name;
    struct ph_arena *arena;
};

static void on_mailbox(void *ctx, const char *user, const char *name, const struct ph_merge_counts *counts)
{
    const struct account *a = ctx;
    const struct ph_recovery *recovery = a->run->recovery;
    if (counts->restored > 0) {
        recovery->mailbox_done(recovery->ctx, recovery->scope == PH_RECOVER_NOTHING ? a->old_name : user,
                               name, counts->restored);
    }
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    const struct account *a = ctx;
    const struct ph_recovery *recovery = a->run->recovery;
    recovery->problem(recovery->ctx, ph_arena_printf(a->arena, "%s %s", a->old_name, where), text);
}

/* Mail of an account that was removed here is unwanted, and therefore no problem. */
static void report_stranded(const struct account *a, const struct ph_recovery_account *found, size_t count)
{
    const struct ph_recovery *recovery = a->run->recovery;
    const char *advice = ph_recovery_advice(a->run, found);
    const char *amount = ph_arena_printf(a->arena, "%zu message%s", count, count == 1 ? "" : "s");
    if (found->is_removed) {
        ph_recovery_report(a->run,
                           &(struct ph_recovery_change){"mail of", found->old_name,
                                                        ph_arena_printf(a->arena, "%s: %s", amount, advice)});
    } else {
        recovery->problem(recovery->ctx, found->old_name,
                          ph_arena_printf(a->arena, "%s not recovered: %s", amount, advice));
    }
}

static int merge_account(struct account *a, struct ph_id user)
{
    struct ph_recovery_run *run = a->run;
    const struct ph_recovery *recovery = run->recovery;
    struct ph_merge merge = {.source = recovery->old,
                             .live = recovery->live,
                             .account = user,
                             .is_dry = recovery->is_dry,
                             .spool_directory = run->old.spool_directory,
                             .baseline = &run->baseline,
                             .keys = &run->recovered,
                             .ctx = a,
                             .mailbox_done = on_mailbox,
                             .problem = on_problem};
    struct ph_recovery_account found;
    size_t count = 0;
    PH_TRY(ph_merge_count_new(&merge, &count, run->err));
    PH_TRY(count > 0 ? ph_recovery_locate(run, user, &found) : PH_OK);
    if (count == 0) {
        return PH_OK;
    }
    merge.user = found.user;
    merge.is_user_missing = found.is_new && recovery->is_dry;
    /* A lost row may have recorded that the address passed to another person. */
    merge.needs_common_mailbox =
        recovery->lacks_settings && run->is_damaged && !found.is_new && !ph_id_eq(user, run->chosen);
    const int result = found.user != NULL ? ph_merge_account(&merge, run->err) : PH_EDENIED;
    if (result == PH_EDENIED && (found.user == NULL || merge.needs_common_mailbox)) {
        report_stranded(a, &found, count);
        return PH_OK;
    }
    return result;
}

static int recover_account(struct ph_id user, void *ctx)
{
    struct ph_recovery_run *run = ctx;
    PH_LOCAL_ARENA(arena);
    struct account a = {run, ph_arena_strdup(&arena, ph_id_address(run->states, user)), &arena};
    const int result = merge_account(&a, user);
    if (ph_recovery_is_local_error(result)) {
        run->recovery->problem(run->recovery->ctx, a.old_name, run->err->text);
    } else if (result != PH_OK) {
        return result;
    }
    return ph_recovery_note(run);
}

int ph_recovery_mail(struct ph_recovery_run *run)
{
    return ph_user_list(run->recovery->old->accounts, PH_BYTES(""), recover_account, run, run->err);
}
