/* SPDX-License-Identifier: Apache-2.0 */
#include "app/server/session_watch.h"

#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "account/directory/directory.h"
#include "account/ids.h"
#include "account/last_login.h"
#include "admin/account/lifetimes.h"
#include "auth/delegated.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "mailbox/duty.h"

enum { CHECKS_PER_CACHE_TIME = 10, PURGE_INTERVAL_MS = 24 * 3600 * 1000, PURGE_CLAIM_SECONDS = 23 * 3600 };

struct ph_session_watch {
    const struct ph_admin *admin;
    unsigned interval_seconds;
    unsigned unflushed_seconds;
    uint64_t purge_due_ms; /* monotonic */
    struct ph_periodic *job;
};

static void add_user(struct ph_id user, void *ctx)
{
    json_object_setn_new_nocheck(ctx, (const char *)user.text.ptr, user.text.len, json_true());
}

/* Most answers come from the cache. A directory that does not answer ends no session. */
static int check_sessions(struct ph_session_watch *watch, struct ph_error *trouble)
{
    int result = PH_OK;
    const struct ph_admin *admin = watch->admin;
    json_t *users = json_object();
    ph_pool_users(admin->pool, add_user, users);
    for (void *at = json_object_iter(users); at != NULL && !ph_periodic_is_stopping(watch->job);
         at = json_object_iter_next(users, at)) {
        const struct ph_id user = ph_id_stored(ph_bytes_str(json_object_iter_key(at)));
        struct ph_error err = {0};
        const int checked = ph_auth_check_directory(admin->auth, user, &err);
        if (checked != PH_EDENIED) {
            result = ph_error_is_trouble(checked) ? ph_fail(trouble, checked, "%s", err.text) : result;
            continue;
        }
        ph_auth_forget(admin->auth, user);
        struct ph_log_line line;
        ph_log_begin(&line, admin->log, PH_LOG_INFO, "access-ended");
        ph_log_bytes(&line, "user", ph_user_name(admin->accounts, user));
        ph_log_u64(&line, "connections", ph_pool_close_connections(admin->pool, 0, user));
        ph_log_str(&line, "reason", err.text);
        ph_log_end(&line);
    }
    json_decref(users);
    return result;
}

static int store_last_logins(const struct ph_admin *admin, bool is_final, struct ph_error *err)
{
    char machine[HOST_NAME_MAX + 1] = "";
    (void)gethostname(machine, sizeof machine - 1);
    const struct ph_uuid server =
        ph_uuid_from_name(PH_BYTES("server"), ph_bytes_str(machine), ph_bytes_str(admin->data_dir));
    int result = ph_last_logins_flush(admin->accounts, &server, is_final, err);
    if (result == PH_OK && !is_final && !admin->is_mirror && !admin->is_handing_over) {
        result = ph_last_logins_expire(admin->accounts, err);
    }
    if (result != PH_OK) {
        ph_log_event(admin->log, PH_LOG_INFO, "last-logins-dropped", "%s", err->text);
    }
    return result;
}

/* The task `deleted purge` does this too, but it recurs only on a site with a vault. A mirror copies the primary's removals. */
static int purge_daily(struct ph_session_watch *watch, struct ph_error *err)
{
    const struct ph_admin *admin = watch->admin;
    const uint64_t now_ms = ph_mono_ms(admin->clock);
    if (!admin->is_mirror && !admin->is_handing_over && now_ms >= watch->purge_due_ms) {
        bool is_ours = false;
        PH_TRY(ph_duty_claim(admin->mailboxes, "purge", PURGE_CLAIM_SECONDS, &is_ours, err));
        PH_TRY(is_ours ? ph_lifetimes_apply(admin, PH_NO_ID, err) : PH_OK);
        watch->purge_due_ms = now_ms + PURGE_INTERVAL_MS;
    }
    return PH_OK;
}

static int tick(void *ctx, struct ph_error *err)
{
    struct ph_session_watch *watch = ctx;
    (void)ph_db_set_bulk(true);
    const int checked =
        ph_directory_client(watch->admin->accounts) == NULL ? PH_OK : check_sessions(watch, err);
    int stored = PH_OK;
    watch->unflushed_seconds += watch->interval_seconds;
    if (watch->unflushed_seconds >= PH_LAST_LOGIN_FLUSH_SECONDS) {
        stored = store_last_logins(watch->admin, false, checked == PH_OK ? err : &(struct ph_error){0});
        stored =
            stored == PH_OK ? purge_daily(watch, checked == PH_OK ? err : &(struct ph_error){0}) : stored;
        watch->unflushed_seconds = 0;
    }
    return checked == PH_OK ? stored : checked;
}

static void finish(void *ctx)
{
    const struct ph_session_watch *watch = ctx;
    (void)ph_db_set_bulk(true);
    (void)store_last_logins(watch->admin, true, &(struct ph_error){0});
}

int ph_session_watch_new(const struct ph_admin *admin, unsigned cache_seconds,
                         struct ph_session_watch **out_watch, struct ph_error *err)
{
    struct ph_session_watch *watch = ph_zalloc(sizeof *watch);
    const unsigned seconds = (cache_seconds / CHECKS_PER_CACHE_TIME) + 1;
    watch->admin = admin;
    watch->interval_seconds =
        ph_directory_client(admin->accounts) != NULL && seconds < PH_LAST_LOGIN_FLUSH_SECONDS
            ? seconds
            : PH_LAST_LOGIN_FLUSH_SECONDS;
    watch->job =
        ph_periodic_new(&(struct ph_periodic_options){.name = "sessions",
                                                      .interval_ms = watch->interval_seconds * UINT64_C(1000),
                                                      .run = tick,
                                                      .finish = finish,
                                                      .ctx = watch,
                                                      .log = admin->log});
    const int result = ph_periodic_start(watch->job, err);
    if (result != PH_OK) {
        ph_session_watch_free(&watch);
    }
    *out_watch = watch;
    return result;
}

void ph_session_watch_free(struct ph_session_watch **watch)
{
    if (*watch != NULL) {
        ph_periodic_free(&(*watch)->job);
        free(*watch);
        *watch = NULL;
    }
}
