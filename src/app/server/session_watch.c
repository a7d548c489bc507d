/* SPDX-License-Identifier: Apache-2.0 */
#include "app/server/session_watch.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "account/directory/directory.h"
#include "account/last_login.h"
#include "auth/delegated.h"
#include "base/mem.h"

enum { CHECKS_PER_CACHE_TIME = 10 };

struct ph_session_watch {
    const struct ph_admin *admin;
    unsigned interval_seconds;
    pthread_t thread;
    sem_t stop;
    atomic_bool is_stopping;
};

static void add_user(const char *user, void *ctx)
{
    json_object_set_new_nocheck(ctx, user, json_true());
}

/* Most answers come from the cache. A directory that does not answer ends no session. */
static void check_sessions(struct ph_session_watch *watch)
{
    const struct ph_admin *admin = watch->admin;
    json_t *users = json_object();
    ph_pool_users(admin->pool, add_user, users);
    for (void *at = json_object_iter(users); at != NULL && !atomic_load(&watch->is_stopping);
         at = json_object_iter_next(users, at)) {
        const char *user = json_object_iter_key(at);
        struct ph_error err = {0};
        if (ph_auth_check_directory(admin->auth, ph_bytes_str(user), &err) != PH_EDENIED) {
            continue;
        }
        ph_auth_forget(admin->auth, ph_bytes_str(user));
        struct ph_log_line line;
        ph_log_begin(&line, admin->log, PH_LOG_INFO, "access-ended");
        ph_log_str(&line, "user", user);
        ph_log_u64(&line, "connections", ph_pool_close_connections(admin->pool, 0, user));
        ph_log_str(&line, "reason", err.text);
        ph_log_end(&line);
    }
    json_decref(users);
}

static void store_last_logins(const struct ph_admin *admin, bool is_final)
{
    struct ph_error err = {0};
    char machine[HOST_NAME_MAX + 1] = "";
    (void)gethostname(machine, sizeof machine - 1);
    const struct ph_uuid server =
        ph_uuid_from_name(PH_BYTES("server"), ph_bytes_str(machine), ph_bytes_str(admin->data_dir));
    int result = ph_last_logins_flush(admin->accounts, &server, is_final, &err);
    if (result == PH_OK && !is_final && !admin->is_mirror && !admin->is_handing_over) {
        result = ph_last_logins_expire(admin->accounts, &err);
    }
    if (result != PH_OK) {
        ph_log_event(admin->log, PH_LOG_INFO, "last-logins-dropped", "%s", err.text);
    }
}

/* Returns false when the server stops. */
static bool await_tick(struct ph_session_watch *watch)
{
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += watch->interval_seconds;
    while (sem_timedwait(&watch->stop, &until) != 0 && errno == EINTR) {
    }
    return !atomic_load(&watch->is_stopping);
}

static void *run(void *ctx)
{
    struct ph_session_watch *watch = ctx;
    pthread_setname_np(pthread_self(), "ph-sessions");
    (void)ph_db_set_bulk(true);
    for (unsigned seconds = 0; await_tick(watch);) {
        if (ph_directory_client(watch->admin->accounts) != NULL) {
            check_sessions(watch);
        }
        seconds += watch->interval_seconds;
        if (seconds >= PH_LAST_LOGIN_FLUSH_SECONDS) {
            store_last_logins(watch->admin, false);
            seconds = 0;
        }
    }
    store_last_logins(watch->admin, true);
    return NULL;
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
    sem_init(&watch->stop, 0, 0);
    const int failure = pthread_create(&watch->thread, NULL, run, watch);
    if (failure != 0) {
        sem_destroy(&watch->stop);
        free(watch);
        return ph_fail_errno(err, PH_EUNAVAILABLE, failure, "cannot start the thread that checks sessions");
    }
    *out_watch = watch;
    return PH_OK;
}

void ph_session_watch_free(struct ph_session_watch **watch)
{
    if (*watch != NULL) {
        atomic_store(&(*watch)->is_stopping, true);
        sem_post(&(*watch)->stop);
        pthread_join((*watch)->thread, NULL);
        sem_destroy(&(*watch)->stop);
        free(*watch);
        *watch = NULL;
    }
}
