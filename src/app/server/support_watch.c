/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each pair of user and administrator that has logged in here is checked every second, from memory, until its grant ends. A login
 * that was admitted just before may not have named its user to the pool yet, so the pair's sessions are closed for a while longer.
 */
#include "app/server/support_watch.h"

#include <pthread.h>
#include <stdlib.h>

#include "account/ids.h"
#include "admin/audit/audit.h"
#include "app/config/config.h"
#include "auth/credential/second_factor.h"
#include "auth/delegated.h"
#include "auth/support.h"
#include "auth/support_login.h"
#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/periodic.h"

enum { TICK_MS = 1000, CLOSING_TICKS = 30, DIRECTORY_TICKS = 10 };

struct pair {
    char *user; /* these two are the texts of ids */
    char *administrator;
    char *administrator_name; /* at the login, as in the sessions' credential */
    unsigned closing_ticks;   /* that are left; 0: the grant applies */
};

struct ph_support_watch {
    const struct ph_admin *admin;
    bool requires_second_factor;
    struct ph_periodic *job; /* starts at the first support login */
    unsigned ticks;
    pthread_mutex_t lock; /* of the rest */
    PH_ARRAY(struct pair) pairs;
};

static struct ph_id id_of(const char *text)
{
    return ph_id_stored(ph_bytes_str(text));
}

/* An administrator who has a second factor can only have logged in with an app password. */
static int check_second_factor(const struct ph_support_watch *watch, struct ph_id administrator,
                               struct ph_error *err)
{
    return watch->requires_second_factor &&
                   ph_second_factor_of(watch->admin->accounts, administrator) == PH_SECOND_FACTOR_NONE
               ? ph_fail(err, PH_EDENIED,
                         "console.require_second_factor is on, and the administrator has no second factor")
               : PH_OK;
}

/* ---- These need the lock ---- */

static void close_sessions(const struct ph_admin *admin, const struct pair *pair, const char *reason)
{
    struct ph_buf credential = PH_BUF(SIZE_MAX);
    ph_buf_printf(&credential, PH_CREDENTIAL_SUPPORT "%s", pair->administrator_name);
    const unsigned count =
        ph_pool_close_sessions(admin->pool, 0, id_of(pair->user), ph_buf_cstr(&credential));
    ph_buf_fini(&credential);
    if (count > 0 && reason != NULL) {
        struct ph_log_line line;
        ph_log_begin(&line, admin->log, PH_LOG_INFO, "support-ended");
        ph_log_bytes(&line, "user", ph_user_name(admin->accounts, id_of(pair->user)));
        ph_log_str(&line, "administrator", pair->administrator_name);
        ph_log_u64(&line, "connections", count);
        ph_log_str(&line, "reason", reason);
        ph_log_end(&line);
    }
}

static void end_pair(const struct ph_admin *admin, struct pair *pair, const char *reason)
{
    pair->closing_ticks = CLOSING_TICKS;
    close_sessions(admin, pair, reason);
}

static void check_pairs(struct ph_support_watch *watch)
{
    for (size_t i = 0; i < watch->pairs.count; i++) {
        struct pair *pair = &watch->pairs.items[i];
        struct ph_error err = {0};
        const struct ph_id administrator = id_of(pair->administrator);
        if (pair->closing_ticks == 0 &&
            (ph_support_check(watch->admin->accounts, id_of(pair->user), administrator, &err) != PH_OK ||
             check_second_factor(watch, administrator, &err) != PH_OK)) {
            end_pair(watch->admin, pair, err.text);
        }
    }
}

static void free_pair(struct pair *pair)
{
    free(pair->user);
    free(pair->administrator);
    free(pair->administrator_name);
}

static void close_ended_pairs(struct ph_support_watch *watch)
{
    size_t kept = 0;
    for (size_t i = 0; i < watch->pairs.count; i++) {
        struct pair pair = watch->pairs.items[i];
        if (pair.closing_ticks > 0) {
            close_sessions(watch->admin, &pair, NULL);
        }
        if (pair.closing_ticks > 0 && --pair.closing_ticks == 0) {
            free_pair(&pair);
        } else {
            watch->pairs.items[kept++] = pair;
        }
    }
    watch->pairs.count = kept;
}

static void add_pair(struct ph_support_watch *watch, const struct ph_support_login *login)
{
    const struct ph_bytes name = ph_user_name(watch->admin->accounts, login->administrator);
    for (size_t i = 0; i < watch->pairs.count; i++) {
        struct pair *pair = &watch->pairs.items[i];
        if (ph_id_eq(id_of(pair->user), login->user) &&
            ph_id_eq(id_of(pair->administrator), login->administrator) &&
            ph_bytes_eq(ph_bytes_str(pair->administrator_name), name)) {
            pair->closing_ticks = 0;
            return;
        }
    }
    ph_array_push(&watch->pairs,
                  (struct pair){ph_bytes_dup(login->user.text), ph_bytes_dup(login->administrator.text),
                                ph_bytes_dup(name), 0});
    ph_periodic_wake(watch->job);
}

/* ---- The thread ---- */

void ph_support_watch_check(struct ph_support_watch *watch)
{
    pthread_mutex_lock(&watch->lock);
    check_pairs(watch);
    pthread_mutex_unlock(&watch->lock);
}

void ph_support_watch_end(struct ph_support_watch *watch, struct ph_id administrator, const char *reason)
{
    pthread_mutex_lock(&watch->lock);
    for (size_t i = 0; i < watch->pairs.count; i++) {
        if (ph_id_eq(id_of(watch->pairs.items[i].administrator), administrator)) {
            end_pair(watch->admin, &watch->pairs.items[i], reason);
        }
    }
    pthread_mutex_unlock(&watch->lock);
}

/* Only this thread removes pairs, so their names stay valid while the lock is released for the directory. */
static int check_directory(struct ph_support_watch *watch, struct ph_error *trouble)
{
    int outcome = PH_OK;
    for (size_t i = 0; i < watch->pairs.count && !ph_periodic_is_stopping(watch->job); i++) {
        const struct ph_id administrator = id_of(watch->pairs.items[i].administrator);
        struct ph_error err = {0};
        pthread_mutex_unlock(&watch->lock);
        const int result = ph_auth_check_directory(watch->admin->auth, administrator, &err);
        pthread_mutex_lock(&watch->lock);
        if (result == PH_EDENIED && watch->pairs.items[i].closing_ticks == 0) {
            end_pair(watch->admin, &watch->pairs.items[i], err.text);
        }
        outcome = ph_error_is_trouble(result) ? ph_fail(trouble, result, "%s", err.text) : outcome;
    }
    return outcome;
}

static int tick(void *ctx, struct ph_error *err)
{
    struct ph_support_watch *watch = ctx;
    pthread_mutex_lock(&watch->lock);
    close_ended_pairs(watch);
    check_pairs(watch);
    int result = ++watch->ticks % DIRECTORY_TICKS == 0 ? check_directory(watch, err) : PH_PERIODIC_IDLE;
    if (watch->pairs.count == 0) {
        ph_periodic_set_next(watch->job, PH_NEVER);
        result = PH_OK;
    }
    pthread_mutex_unlock(&watch->lock);
    return result;
}

/* ---- Logins ---- */

static void audit(const struct ph_admin *admin, const struct ph_support_login *login)
{
    PH_LOCAL_BUF(actor, SIZE_MAX);
    const struct ph_bytes address = ph_user_name(admin->accounts, login->user);
    json_auto_t *arguments = json_pack("{s:s%}", "user", (const char *)address.ptr, address.len);
    ph_buf_str(&actor, "admin:");
    ph_buf_bytes(&actor, ph_user_name(admin->accounts, login->administrator));
    const struct ph_admin_request request = {
        .operation = "support login",
        .arguments = arguments,
        .by = &(struct ph_by){.protocol = login->protocol, .peer = login->peer},
        .actor = ph_buf_cstr(&actor),
        .account = {address, login->user}};
    ph_audit_record(admin, &request, PH_AUDIT_READ, PH_OK);
}

static int observe(void *ctx, const struct ph_support_login *login, struct ph_error *err)
{
    struct ph_support_watch *watch = ctx;
    int result = check_second_factor(watch, login->administrator, err);
    result = result == PH_OK ? ph_periodic_start(watch->job, err) : result;
    if (result != PH_OK) {
        return result;
    }
    pthread_mutex_lock(&watch->lock);
    add_pair(watch, login);
    pthread_mutex_unlock(&watch->lock);
    audit(watch->admin, login);
    return PH_OK;
}

struct ph_support_watch *ph_support_watch_new(const struct ph_admin *admin)
{
    struct ph_support_watch *watch = ph_zalloc(sizeof *watch);
    watch->admin = admin;
    watch->requires_second_factor = admin->config->root->console.require_second_factor;
    watch->job = ph_periodic_new(&(struct ph_periodic_options){
        .name = "support-logins", .interval_ms = TICK_MS, .run = tick, .ctx = watch, .log = admin->log});
    pthread_mutex_init(&watch->lock, NULL);
    ph_auth_observe_support(admin->auth, observe, watch);
    return watch;
}

void ph_support_watch_free(struct ph_support_watch **watch_ptr)
{
    struct ph_support_watch *watch = *watch_ptr;
    if (watch == NULL) {
        return;
    }
    ph_auth_observe_support(watch->admin->auth, NULL, NULL);
    ph_periodic_free(&watch->job);
    for (size_t i = 0; i < watch->pairs.count; i++) {
        free_pair(&watch->pairs.items[i]);
    }
    ph_array_fini(&watch->pairs);
    pthread_mutex_destroy(&watch->lock);
    free(watch);
    *watch_ptr = NULL;
}
