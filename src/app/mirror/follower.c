/* SPDX-License-Identifier: Apache-2.0 */
#include "app/mirror/follower.h"

#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "account/account_state.h"
#include "account/user_move.h"
#include "admin/health/erasure_state.h"
#include "admin/health/mirrors.h"
#include "app/mirror/pass.h"
#include "app/mirror/site.h"
#include "base/mem.h"
#include "mailauth/signer.h"
#include "mailbox/user/move.h"

enum {
    RETRY_MS_MIN = 100,
    RETRY_MS_MAX = 5000,
    REFUSED_RETRY_MS_MAX = 60000, /* the primary logs each refusal */
    SITE_MS = 60000,
    STORE_MS = 10000, /* after a crash, the copy may be this much newer than the store says */
    BACKUP_PATIENCE_MS = 2000,
    ERASURE_POLL_MS = 3600000,
    LOGGED_MAX = 1000,
};

struct ph_follower {
    struct ph_admin *admin;
    const struct ph_config_mirror *config;
    struct ph_mirror_link *link;
    pthread_t threads[3];
    unsigned thread_count;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool is_stopping;
    bool has_new_pass; /* since the last call of ph_mirror_back_up */
    bool is_backing_up;
    /* Used only by the thread that runs passes. */
    struct ph_standby standby;
    struct ph_standby stored;
    uint64_t site_due_ms;
    bool is_following;
    struct ph_error failure; /* the last one that was logged */
    json_t *logged;          /* a set of problems and warnings */
    char problem[400];       /* the first of this pass */
};

static uint64_t now_ms(const struct ph_follower *f)
{
    return ph_mono_ms(f->admin->clock);
}

/* Waits for a change, with the lock held. Returns false once UNTIL_MS has passed. */
static bool wait_locked(struct ph_follower *f, uint64_t until_ms)
{
    const struct timespec until = {(time_t)(until_ms / 1000), (long)(until_ms % 1000) * 1000000L};
    return pthread_cond_timedwait(&f->changed, &f->lock, &until) == 0;
}

/* Returns false if the process is stopping. */
static bool pause_until(struct ph_follower *f, uint64_t until_ms)
{
    pthread_mutex_lock(&f->lock);
    while (!f->is_stopping && wait_locked(f, until_ms)) {
    }
    const bool continues = !f->is_stopping;
    pthread_mutex_unlock(&f->lock);
    return continues;
}

static void set_flag(struct ph_follower *f, bool *flag, bool value)
{
    pthread_mutex_lock(&f->lock);
    if (*flag != value) {
        *flag = value;
        pthread_cond_broadcast(&f->changed);
    }
    pthread_mutex_unlock(&f->lock);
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
    json_t *site = NULL;
    if (f->is_following && now_ms(f) < f->site_due_ms) {
        return PH_OK;
    }
    const int result = ph_mirror_site_copy(f->admin, f->link, &site, err);
    if (result == PH_OK) {
        f->site_due_ms = now_ms(f) + SITE_MS;
        ph_mirror_site_report(f->admin, site);
        warn_if_unencrypted(f, site);
    }
    json_decref(site);
    return result;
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

static int follow_once(struct ph_follower *f, struct ph_mirror_pass *pass, struct ph_error *err)
{
    *pass = (struct ph_mirror_pass){.admin = f->admin, .link = f->link, .report = on_report, .ctx = f};
    f->problem[0] = '\0';
    /* The primary learns of this mirror even if no pass succeeds. */
    int result = f->is_following ? PH_OK : report_lag(f, err);
    result = result == PH_OK ? ph_mirror_pass_run(pass, &f->standby, err) : result;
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
    set_flag(f, &f->has_new_pass, f->standby.has_copy);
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
    static const char remedy[] =
        "the primary is another store, or was restored to an earlier time; this copy is kept and no longer "
        "follows. Correct mirror.primary and restart, promote this copy, or start again with an empty data_dir";
    ph_log_event(f->admin->log, PH_LOG_ERROR, "mirror-stopped", "%s", remedy);
    ph_mirrors_set(f->admin, "error", err->text);
    ph_mirrors_set(f->admin, "stopped", remedy);
}

static void *follow(void *ctx)
{
    struct ph_follower *f = ctx;
    pthread_setname_np(pthread_self(), "mirror");
    uint64_t retry_ms = RETRY_MS_MIN;
    for (uint64_t due_ms = 0; pause_until(f, due_ms);) {
        struct ph_mirror_pass pass;
        struct ph_error err = {0};
        due_ms = now_ms(f) + f->config->interval_ms;
        const int result = follow_once(f, &pass, &err);
        if (result == PH_OK) {
            note_success(f, &pass.counts);
            retry_ms = RETRY_MS_MIN;
            continue;
        }
        (void)!store_standby(f, 0, NULL); /* the promotion may be next; a failure only overstates the lag */
        if (pass.counts.is_other_source) {
            give_up(f, &err);
            break;
        }
        if (!atomic_load(ph_mirror_link_cancel_flag(f->link))) {
            note_failure(f, &err);
        }
        const uint64_t max_ms = result == PH_EDENIED ? REFUSED_RETRY_MS_MAX : RETRY_MS_MAX;
        retry_ms = retry_ms < max_ms ? retry_ms : max_ms;
        due_ms = now_ms(f) + retry_ms;
        retry_ms *= 2;
    }
    (void)!store_standby(f, 0, NULL);
    return NULL;
}

/* ---- Generations ---- */

/* A copy that no longer advances gets no generations, which would only push older ones out. */
static bool await_pass(struct ph_follower *f)
{
    pthread_mutex_lock(&f->lock);
    while (!f->is_stopping && !f->has_new_pass) {
        pthread_cond_wait(&f->changed, &f->lock);
    }
    const bool continues = !f->is_stopping;
    f->is_backing_up = continues;
    pthread_mutex_unlock(&f->lock);
    return continues;
}

static void *back_up(void *ctx)
{
    struct ph_follower *f = ctx;
    pthread_setname_np(pthread_self(), "mirror-backup");
    while (await_pass(f)) {
        const uint64_t wait_ms = ph_mirror_back_up(f->admin, f->config);
        set_flag(f, &f->is_backing_up, false);
        (void)pause_until(f, now_ms(f) + wait_ms);
        set_flag(f, &f->has_new_pass, false);
    }
    return NULL;
}

/* ---- Erasure ---- */

static int on_erasure_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)item;
    return pause_until(ctx, 0) ? PH_OK : ph_fail(err, PH_ECONFLICT, "the mirror is stopping");
}

/* A mirror runs no tasks, so this thread applies its deadline. */
static void *erase(void *ctx)
{
    struct ph_follower *f = ctx;
    pthread_setname_np(pthread_self(), "mirror-erase");
    json_t *arguments = json_object();
    const struct ph_admin_request request = {
        .operation = "erase", .arguments = arguments, .actor = "task:mirror"};
    const struct ph_admin_sink sink = {.ctx = f, .item = on_erasure_item};
    for (uint64_t due_ms = 0; pause_until(f, due_ms); due_ms = now_ms(f) + ERASURE_POLL_MS) {
        struct ph_error err = {0};
        json_t *answer = NULL;
        if (ph_erasure_is_due(f->admin) && ph_admin_run(f->admin, &request, &sink, &answer, &err) != PH_OK) {
            ph_log_event(f->admin->log, PH_LOG_WARNING, "erasure-failed", "%s", err.text);
        }
        json_decref(answer);
    }
    json_decref(arguments);
    return NULL;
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

static int start_thread(struct ph_follower *f, void *(*run)(void *ctx), struct ph_error *err)
{
    const int errnum = pthread_create(&f->threads[f->thread_count], NULL, run, f);
    f->thread_count += errnum == 0 ? 1 : 0;
    return errnum == 0 ? PH_OK
                       : ph_fail_errno(err, PH_EUNAVAILABLE, errnum, "cannot start the mirror's thread");
}

int ph_follower_new(struct ph_admin *admin, const struct ph_config_mirror *config,
                    struct ph_mirror_link *link, struct ph_follower **out_follower, struct ph_error *err)
{
    struct ph_follower *f = ph_zalloc(sizeof *f);
    *f = (struct ph_follower){.admin = admin, .config = config, .link = link, .logged = json_object()};
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&f->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
    pthread_mutex_init(&f->lock, NULL);
    int result = adopt_store(f, err);
    result = result == PH_OK ? start_thread(f, follow, err) : result;
    if (result == PH_OK && config->backup_directory[0] != '\0') {
        result = start_thread(f, back_up, err);
    }
    if (result == PH_OK && admin->erasure.deadline_days > 0) {
        result = start_thread(f, erase, err);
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
    const uint64_t until_ms = now_ms(f) + BACKUP_PATIENCE_MS;
    pthread_mutex_lock(&f->lock);
    while (f->is_backing_up && wait_locked(f, until_ms)) {
    }
    if (f->is_backing_up) {
        ph_log_event(f->admin->log, PH_LOG_INFO, "stopped", "an unfinished backup generation was abandoned");
        _exit(EX_OK);
    }
    pthread_mutex_unlock(&f->lock);
}

void ph_follower_free(struct ph_follower **follower)
{
    struct ph_follower *f = *follower;
    if (f == NULL) {
        return;
    }
    atomic_store(ph_mirror_link_cancel_flag(f->link), true);
    set_flag(f, &f->is_stopping, true);
    for (unsigned i = 0; i < f->thread_count; i++) {
        pthread_join(f->threads[i], NULL);
        abandon_backup(f);
    }
    json_decref(f->logged);
    pthread_cond_destroy(&f->changed);
    pthread_mutex_destroy(&f->lock);
    free(f);
    *follower = NULL;
}
