/* SPDX-License-Identifier: Apache-2.0 */
#include "app/mirror/follower.h"

#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include "account/account_state.h"
#include "admin/health/erasure_state.h"
#include "admin/health/mirrors.h"
#include "admin/operations/run.h"
#include "app/mirror/healer.h"
#include "app/mirror/pass.h"
#include "app/mirror/site.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "blob/segment/store.h"
#include "mailauth/signer.h"
#include "mailbox/owner.h"

enum {
    RETRY_MS_MIN = 100,
    RETRY_MS_MAX = 5000,
    REFUSED_RETRY_MS_MAX = 60000, /* the primary logs each refusal */
    SITE_MS = 60000,
    STORE_MS = 10000, /* after a crash, the copy may be this much newer than the store says */
    BACKUP_PATIENCE_MS = 2000,
    BACKUP_POLL_MS = 10,
    ERASURE_POLL_MS = 3600000,
    LOGGED_MAX = 1000,
    RECLAIM_PERCENT = 90,
};

struct ph_follower {
    struct ph_admin *admin;
    const struct ph_config_mirror *config;
    struct ph_mirror_link *link;
    struct ph_periodic *passes;
    struct ph_periodic *backups;
    struct ph_periodic *erasures;
    struct ph_healer *healer;
    _Atomic uint64_t backup_due_us; /* the first pass after it wakes `backups` */
    atomic_bool is_backing_up;
    /* Used only by the thread that runs passes. */
    struct ph_standby standby;
    struct ph_standby stored;
    uint64_t site_due_ms;
    uint64_t retry_ms; /* after the last pass; 0: it succeeded */
    bool is_following;
    struct ph_error failure; /* the last one that was logged */
    json_t *logged;          /* a set of problems and warnings */
    char problem[400];       /* the first of this pass */
};

static uint64_t now_ms(const struct ph_follower *f)
{
    return ph_mono_ms(f->admin->clock);
}

/* ---- Passes ---- */

/* Passes meet the same problem again and again, so each is logged once. */
static void on_report(void *ctx, const char *where, const char *text)
{
    struct ph_follower *f = ctx;
    char line[sizeof f->problem];
    (void)snprintf(line, sizeof line, "%s%s%s", where == NULL ? "" : where, where == NULL ? "" : ": ", text);
    if (where != NULL && f->problem[0] == '\0') {
        (void)snprintf(f->problem, sizeof f->problem, "not copied: %.380s", line);
    }
    if (json_object_get(f->logged, line) == NULL && json_object_size(f->logged) < LOGGED_MAX) {
        json_object_set_new_nocheck(f->logged, line, json_true());
        ph_log_event(f->admin->log, PH_LOG_WARNING, "mirror-problem", "%s", line);
    }
}

static int store_standby(struct ph_follower *f, int64_t after_ms, struct ph_error *err)
{
    if (f->standby.has_copy == f->stored.has_copy &&
        llabs(f->standby.current_ms - f->stored.current_ms) <= after_ms) {
        return PH_OK;
    }
    const int result = ph_standby_set(f->admin->db, &f->standby, err);
    f->stored = result == PH_OK ? f->standby : f->stored;
    return result;
}

static int report_lag(struct ph_follower *f, struct ph_error *err)
{
    const int64_t lag_ms = ph_mirrors_now_ms(f->admin) - f->standby.current_ms;
    return ph_mirror_link_ask(f->link, PH_MIRROR_REPORT, lag_ms > 0 ? lag_ms : 0, PH_BYTES(""), NULL, err);
}

static void warn_if_unencrypted(struct ph_follower *f, const json_t *site)
{
    static const char warning[] =
        "the primary is encrypted, but this mirror and its backups are not: set store.encryption_key_file and "
        "start again with an empty data_dir";
    const bool is_exposed = f->admin->master_key == NULL && ph_mirror_site_is_encrypted(site);
    ph_mirrors_set(f->admin, "warning", is_exposed ? warning : NULL);
    if (is_exposed) {
        on_report(f, NULL, warning);
    }
}

static int copy_site(struct ph_follower *f, struct ph_error *err)
{
    json_auto_t *site = NULL;
    if (f->is_following && now_ms(f) < f->site_due_ms) {
        return PH_OK;
    }
    PH_TRY(ph_mirror_site_copy(f->admin, f->link, &site, err));
    f->site_due_ms = now_ms(f) + SITE_MS;
    ph_mirror_site_report(f->admin, site);
    warn_if_unencrypted(f, site);
    return PH_OK;
}

/* A pass writes rows directly, so the layers that answer read commands do not see its changes. */
static int reload_caches(const struct ph_admin *admin, struct ph_error *err)
{
    const int result = ph_account_states_load(ph_accounts_states(admin->accounts), err);
    ph_accounts_clear_cache(admin->accounts);
    ph_mailboxes_forget_all(admin->mailboxes);
    if (admin->signer != NULL) {
        ph_signer_begin_change(admin->signer);
        ph_signer_end_change(admin->signer);
    }
    return result;
}

/* Frees the space of the mail that a full mirror has just removed. The store itself hurries only when no byte is left, and reports a
 * failure when it tries again. */
static void reclaim_space(const struct ph_admin *admin)
{
    struct ph_error ignored = {0};
    if (ph_db_traits(admin->db)->is_local) {
        (void)!ph_segment_store_seal(admin->blobs, &ignored);
        (void)!ph_segment_store_compact_now(admin->blobs, RECLAIM_PERCENT, &ignored);
    }
}

static int follow_once(struct ph_follower *f, struct ph_mirror_pass *pass, struct ph_error *err)
{
    *pass = (struct ph_mirror_pass){.admin = f->admin, .link = f->link, .report = on_report, .ctx = f};
    f->problem[0] = '\0';
    /* The primary learns of this mirror even if no pass succeeds. */
    int result = f->is_following ? PH_OK : report_lag(f, err);
    result = result == PH_OK ? ph_mirror_pass_run(pass, &f->standby, err) : result;
    if (result == PH_EFULL && pass->counts.removed > 0) {
        reclaim_space(f->admin);
    }
    /* After a failure, the last reload may be the one that failed. */
    if (pass->counts.rows > 0 || (result == PH_OK && !f->is_following)) {
        const int reloaded = reload_caches(f->admin, result == PH_OK ? err : &(struct ph_error){0});
        result = result == PH_OK ? reloaded : result;
    }
    if (result == PH_OK) {
        ph_mirrors_set(f->admin, "problem", f->problem);
        result = copy_site(f, err);
    }
    if (f->standby.has_copy) {
        ph_mirrors_set_current(f->admin, f->standby.current_ms);
    }
    result = result == PH_OK ? store_standby(f, STORE_MS, err) : result;
    return result == PH_OK ? report_lag(f, err) : result;
}

static void note_success(struct ph_follower *f, const struct ph_migration_counts *counts)
{
    struct ph_log_line line;
    ph_log_begin(&line, f->admin->log, f->is_following ? PH_LOG_DEBUG : PH_LOG_INFO, "mirror-pass");
    ph_log_u64(&line, "copied", counts->copied);
    ph_log_u64(&line, "bytes", counts->bytes);
    ph_log_u64(&line, "updated", counts->updated);
    ph_log_u64(&line, "removed", counts->removed);
    ph_log_u64(&line, "rows", counts->rows);
    ph_log_u64(&line, "problems", counts->problems);
    ph_log_end(&line);
    f->is_following = true;
    f->failure = (struct ph_error){0};
    ph_mirrors_set(f->admin, "error", NULL);
    /* A copy that no longer advances gets no generations, which would only push older ones out. */
    if (f->standby.has_copy && ph_now_us() >= atomic_load(&f->backup_due_us)) {
        atomic_store(&f->backup_due_us, PH_NEVER);
        ph_periodic_wake(f->backups);
    }
}

static void note_failure(struct ph_follower *f, const struct ph_error *err)
{
    if (strcmp(err->text, f->failure.text) != 0) {
        ph_log_event(f->admin->log, PH_LOG_WARNING, "mirror-failed", "%s", err->text);
    }
    f->is_following = false;
    f->failure = *err;
    ph_mirrors_set(f->admin, "error", err->text);
}

static void give_up(struct ph_follower *f, const struct ph_error *err)
{
    ph_log_event(f->admin->log, PH_LOG_ERROR, "mirror-stopped", "%s", PH_MIRRORS_STOPPED);
    ph_mirrors_set(f->admin, "error", err->text);
    ph_mirrors_set(f->admin, "stopped", PH_MIRRORS_STOPPED);
}

/* The promotion may be next. A failure only overstates the lag. */
static void store_progress(void *ctx)
{
    (void)!store_standby(ctx, 0, NULL);
}

static int follow(void *ctx, struct ph_error *err)
{
    struct ph_follower *f = ctx;
    struct ph_mirror_pass pass;
    ph_periodic_set_next(f->passes, ph_after_ms(f->config->interval_ms));
    const int result = follow_once(f, &pass, err);
    if (!pass.counts.is_other_source) {
        ph_healer_run(f->healer); /* also after a failure, which damage on the primary can cause */
    }
    if (result == PH_OK) {
        note_success(f, &pass.counts);
        f->retry_ms = 0;
        return PH_OK;
    }
    store_progress(f);
    if (pass.counts.is_other_source) {
        give_up(f, err);
        ph_periodic_stop(f->passes);
        return result;
    }
    if (!atomic_load(ph_mirror_link_cancel_flag(f->link))) {
        note_failure(f, err);
    }
    const uint64_t max_ms = result == PH_EDENIED ? REFUSED_RETRY_MS_MAX : RETRY_MS_MAX;
    const uint64_t doubled_ms = f->retry_ms == 0 ? RETRY_MS_MIN : 2 * f->retry_ms;
    f->retry_ms = doubled_ms < max_ms ? doubled_ms : max_ms;
    ph_periodic_set_next(f->passes, ph_after_ms(f->retry_ms));
    return result;
}

/* ---- Generations ---- */

static int back_up(void *ctx, struct ph_error *err)
{
    struct ph_follower *f = ctx;
    uint64_t wait_ms = 0;
    atomic_store(&f->is_backing_up, true); /* before the check, so that abandon_backup cannot miss it */
    const int result = ph_periodic_is_stopping(f->backups)
                           ? PH_PERIODIC_IDLE
                           : ph_mirror_back_up(f->admin, f->config, &wait_ms, err);
    atomic_store(&f->is_backing_up, false);
    atomic_store(&f->backup_due_us, ph_after_ms(wait_ms));
    return result;
}

/* ---- Erasure ---- */

static int on_erasure_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)item;
    return ph_periodic_is_stopping(ctx) ? ph_fail(err, PH_ECONFLICT, "the mirror is stopping") : PH_OK;
}

/* A mirror runs no tasks, so this job applies its deadline. */
static int erase(void *ctx, struct ph_error *err)
{
    struct ph_follower *f = ctx;
    json_auto_t *arguments = json_object();
    json_auto_t *answer = NULL;
    const struct ph_admin_request request = {
        .operation = "erase", .arguments = arguments, .actor = "task:mirror"};
    const struct ph_admin_sink sink = {
        .ctx = f->erasures, .item = on_erasure_item, .progress = on_erasure_item};
    const int result =
        ph_erasure_is_due(f->admin) ? ph_admin_run(f->admin, &request, &sink, &answer, err) : PH_OK;
    if (result != PH_OK) {
        ph_log_event(f->admin->log, PH_LOG_WARNING, "erasure-failed", "%s", err->text);
    }
    return result;
}

/* ---- Life ---- */

static int adopt_store(struct ph_follower *f, struct ph_error *err)
{
    int result = ph_standby_get(f->admin->db, &f->standby, err);
    if (result == PH_OK && f->standby.role == PH_STANDBY_PROMOTED) {
        return ph_fail(err, PH_EINVALID,
                       "this store was promoted: start `posthouse serve` on it, or give the mirror an empty "
                       "data_dir");
    }
    if (result == PH_OK && f->standby.current_ms == 0) {
        f->standby.current_ms = ph_mirrors_now_ms(f->admin);
        result = ph_standby_set(f->admin->db, &f->standby, err);
    }
    f->stored = f->standby;
    return result;
}

int ph_follower_new(struct ph_admin *admin, const struct ph_config_mirror *config,
                    struct ph_mirror_link *link, struct ph_follower **out_follower, struct ph_error *err)
{
    struct ph_follower *f = ph_zalloc(sizeof *f);
    *f = (struct ph_follower){.admin = admin, .config = config, .link = link, .logged = json_object()};
    f->passes = ph_periodic_new(&(struct ph_periodic_options){.name = "mirror",
                                                              .interval_ms = config->interval_ms,
                                                              .runs_at_start = true,
                                                              .run = follow,
                                                              .finish = store_progress,
                                                              .ctx = f,
                                                              .log = admin->log});
    f->backups = ph_periodic_new(
        &(struct ph_periodic_options){.name = "mirror-backup", .run = back_up, .ctx = f, .log = admin->log});
    f->erasures = ph_periodic_new(&(struct ph_periodic_options){.name = "mirror-erase",
                                                                .interval_ms = ERASURE_POLL_MS,
                                                                .runs_at_start = true,
                                                                .run = erase,
                                                                .ctx = f,
                                                                .log = admin->log});
    int result = adopt_store(f, err);
    result = result == PH_OK ? ph_healer_new(admin, link, &f->healer, err) : result;
    result = result == PH_OK ? ph_periodic_start(f->passes, err) : result;
    if (result == PH_OK && config->backup_directory[0] != '\0') {
        result = ph_periodic_start(f->backups, err);
    }
    if (result == PH_OK && admin->erasure.deadline_days > 0) {
        result = ph_periodic_start(f->erasures, err);
    }
    if (result != PH_OK) {
        ph_follower_free(&f);
    }
    *out_follower = f;
    return result;
}

/* A backup cannot be canceled, and uses the store. The store and the backup directory both survive the end of the process at
 * any moment, and a promotion must not wait. */
static void abandon_backup(struct ph_follower *f)
{
    for (const uint64_t until_us = ph_after_ms(BACKUP_PATIENCE_MS); atomic_load(&f->is_backing_up);) {
        if (ph_now_us() >= until_us) {
            ph_log_event(f->admin->log, PH_LOG_INFO, "stopped",
                         "an unfinished backup generation was abandoned");
            _exit(EX_OK);
        }
        ph_sleep_ms(BACKUP_POLL_MS);
    }
}

void ph_follower_free(struct ph_follower **follower)
{
    struct ph_follower *f = *follower;
    if (f == NULL) {
        return;
    }
    atomic_store(ph_mirror_link_cancel_flag(f->link), true);
    ph_periodic_stop(f->backups);
    ph_periodic_stop(f->erasures);
    ph_periodic_free(&f->passes);
    ph_healer_free(&f->healer);
    abandon_backup(f);
    ph_periodic_free(&f->backups);
    ph_periodic_free(&f->erasures);
    json_decref(f->logged);
    free(f);
    *follower = NULL;
}
