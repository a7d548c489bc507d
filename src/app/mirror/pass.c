/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The history is listed before the pass and copied after it. It must not name mail that the copy lacks, because the store takes
 * that for a sign of lost commits after a crash.
 */
#include "app/mirror/pass.h"

#include "admin/audit/audit.h"
#include "admin/health/mirrors.h"
#include "admin/operations/store/store_read.h"
#include "admin/recovery/recovery.h"
#include "app/mirror/history.h"
#include "base/local.h"

enum { HISTORY_LIST_BYTES_MAX = 1 << 20 };

static int ask(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
               struct ph_error *err)
{
    const struct ph_mirror_pass *pass = ctx;
    return ph_mirror_link_send(pass->link, request, write, write_ctx, err);
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    const struct ph_mirror_pass *pass = ctx;
    pass->report(pass->ctx, where, text);
}

static void on_warning(void *ctx, const char *text)
{
    on_problem(ctx, NULL, text);
}

static void on_progress(void *ctx, const struct ph_migration_counts *counts)
{
    (void)ctx;
    (void)counts;
}

static void advance(const struct ph_mirror_pass *pass, struct ph_standby *standby)
{
    const uint64_t age_us = ph_mono_us(pass->admin->clock) - pass->counts.current_us;
    standby->role = PH_STANDBY_MIRROR;
    standby->has_copy = true;
    standby->current_ms = ph_mirrors_now_ms(pass->admin) - (int64_t)(age_us / 1000);
}

int ph_mirror_pass_run(struct ph_mirror_pass *pass, struct ph_standby *standby, struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 256};
    PH_LOCAL_BUF(history, HISTORY_LIST_BYTES_MAX);
    const struct ph_migration_options options = {
        .target = ph_admin_migration_store(pass->admin, &arena),
        .ask = ask,
        .problem = on_problem,
        .warning = on_warning,
        .progress = on_progress,
        .ctx = pass,
        .audit_days = ph_audit_days(pass->admin->audit),
        .is_copy = true,
        .compares_all = pass->is_last,
        /* Segments are verified without the primary (app/mirror/verify.h). */
        .verifies_all = pass->is_last && !pass->has_verified && !ph_db_traits(pass->admin->db)->is_local,
        .is_canceled = ph_mirror_link_cancel_flag(pass->link),
    };
    pass->counts = (struct ph_migration_counts){0};
    int result = ph_mirror_link_ask(pass->link, PH_MIRROR_HISTORY_LIST, 0, PH_BYTES(""), &history, err);
    result = result == PH_OK ? ph_migration_run(&options, &pass->counts, err) : result;
    pass->has_verified = pass->has_verified || (result == PH_OK && options.verifies_all);
    PH_TRY(result);
    if (pass->counts.current_us != 0) {
        advance(pass, standby);
    }
    return ph_mirror_history_copy(pass->admin, pass->link, ph_buf_view(&history), err);
}
