/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A login that succeeded just before a suspension may not have named its user to the pool yet. The connections of that user are
 * therefore closed twice more. On SQLite the thread sleeps unless that is due.
 */
#include "app/server/account_watch.h"

#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>

#include "account/domain_settings.h"
#include "account/ids.h"
#include "account/listing.h"
#include "account/lost_writes.h"
#include "account/subject.h"
#include "admin/account/interrupted.h"
#include "admin/operations/permission.h"
#include "app/server/support_watch.h"
#include "auth/access.h"
#include "auth/throttle.h"
#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "base/problems.h"
#include "db/cluster.h"
#include "mailauth/signer.h"
#include "mailbox/owner.h"
#include "outbound/destination_rules.h"

enum { FIRST_RECHECK_TICKS = 2, LAST_RECHECK_TICKS = 30, COMPLETE_AFTER_MS = 5000 };

struct recheck {
    char *name; /* the text of an id, or "@domain" */
    unsigned ticks;
};

struct ph_account_watch {
    const struct ph_admin *admin;
    struct ph_account_states *states;
    struct ph_support_watch *support;
    struct ph_user_watch users;
    struct ph_lost_writes lost_writes; /* of the confirmer */
    bool polls;
    bool is_failing;
    uint64_t unsafe_us; /* of the last change of the replication that dropped the caches */
    struct ph_periodic *job;
    struct ph_periodic *confirmer; /* apart from the polls, which must not wait for another datacenter */
    struct ph_periodic *completer;
    struct ph_periodic *heartbeat;
    pthread_mutex_t lock; /* of the rest */
    PH_ARRAY(struct recheck) rechecks;
};

static void end_sessions(const struct ph_account_watch *watch, struct ph_bytes text)
{
    const struct ph_admin *admin = watch->admin;
    struct ph_id user;
    struct ph_bytes selection;
    ph_access_parse_ending(text, &user, &selection);
    char *credential = ph_bytes_dup(selection);
    ph_auth_forget(admin->auth, user);
    if (strcmp(credential, PH_SESSIONS_ALL) == 0) {
        ph_accounts_clear_cache(admin->accounts); /* it has the OIDC subjects */
        (void)ph_pool_close_connections(admin->pool, 0, user);
    } else {
        (void)ph_pool_close_sessions(admin->pool, 0, user, selection.len == 0 ? NULL : credential);
    }
    ph_support_watch_end(watch->support, user, "a credential of the administrator has ended");
    free(credential);
}

static void note_user(struct ph_id user, void *ctx)
{
    json_object_setn_new_nocheck(ctx, (const char *)user.text.ptr, user.text.len, json_null());
}

/* NAME is the text of an id, or "@domain". */
static void close_connections(const struct ph_admin *admin, struct ph_bytes name)
{
    if (!ph_bytes_starts(name, PH_BYTES("@"))) {
        (void)ph_pool_close_connections(admin->pool, 0, ph_id_stored(name));
        return;
    }
    json_auto_t *users = json_object(); /* as a set */
    ph_pool_users(admin->pool, note_user, users);
    for (void *at = json_object_iter(users); at != NULL; at = json_object_iter_next(users, at)) {
        const struct ph_id user = ph_id_stored(ph_bytes_str(json_object_iter_key(at)));
        if (ph_bytes_eq(ph_domain_of(ph_user_name(admin->accounts, user)), ph_bytes_from(name, 1))) {
            ph_auth_forget(admin->auth, user);
            (void)ph_pool_close_connections(admin->pool, 0, user);
        }
    }
}

/* NAME is as above. */
static void end_access(struct ph_account_watch *watch, struct ph_bytes name)
{
    ph_auth_forget(watch->admin->auth, ph_id_stored(name));
    close_connections(watch->admin, name);
    pthread_mutex_lock(&watch->lock);
    ph_array_push(&watch->rechecks, (struct recheck){ph_bytes_dup(name), 0});
    ph_periodic_wake_at(watch->job, ph_after_ms(PH_ACCOUNT_POLL_MS));
    pthread_mutex_unlock(&watch->lock);
}

/* In a keyspace shared with James, an id that has ended is also the next one. */
static void note_address(struct ph_account_watch *watch, struct ph_bytes address)
{
    const struct ph_address_row row = ph_address_row(watch->states, address);
    ph_accounts_clear_cache(watch->admin->accounts);
    if (ph_id_is_set(row.previous) &&
        (ph_id_eq(row.previous, row.id) || !ph_id_is_current(watch->states, row.previous))) {
        ph_mailboxes_forget_user(watch->admin->mailboxes, row.previous);
        end_access(watch, row.previous.text);
    }
}

/* The next customer of DOMAIN must neither see nor inherit them. */
static void end_lockouts(const struct ph_admin *admin, struct ph_bytes domain)
{
    struct ph_throttle *throttle = ph_auth_throttle(admin->auth);
    const struct ph_grant grant = {.domains = domain};
    size_t count = 0;
    struct ph_lockout *lockouts = ph_throttle_lockouts(throttle, &count);
    for (size_t i = 0; i < count; i++) {
        const struct ph_bytes user = ph_bytes_str(lockouts[i].user);
        if (ph_grant_covers_text(&grant, user)) {
            (void)ph_throttle_clear(throttle, NULL, user);
        }
    }
    free(lockouts);
}

static void drop_cached(const struct ph_admin *admin, enum ph_account_state state, struct ph_bytes name)
{
    if (state == PH_ACCOUNT_DOMAIN_CHANGED) {
        ph_accounts_clear_cache(admin->accounts);
        if (admin->signer != NULL) {
            ph_signer_clear_cache(admin->signer);
        }
    } else if (state == PH_ACCOUNT_SUBJECT_CHANGED) {
        ph_subject_uncache(admin->accounts, ph_id_stored(name));
    } else if (state == PH_ACCOUNT_USER_CHANGED) {
        ph_user_added(admin->accounts, ph_id_stored(name));
        ph_mapping_uncache(admin->accounts, name);
        ph_auth_uncache(admin->auth,
                        ph_id_stored(name)); /* a new user can log in here before this change arrives */
    } else if (state == PH_ACCOUNT_MAPPINGS_CHANGED) {
        ph_mapping_uncache(admin->accounts, name);
    } else {
        ph_mailboxes_note_change(admin->mailboxes, state, name);
    }
}

static void observe(void *ctx, enum ph_account_state state, struct ph_bytes name, bool is_set)
{
    struct ph_account_watch *watch = ctx;
    const struct ph_admin *admin = watch->admin;
    const struct ph_record_kind *kind = ph_record_kind((int)state);
    const unsigned effects = kind == NULL ? PH_CLEARS_CACHES : kind->effects;
    if (state == PH_ACCOUNT_END_SESSIONS) {
        end_sessions(watch, name);
        return;
    }
    if (state == PH_RULE_DESTINATION && admin->runner != NULL) {
        ph_runner_note_rule(admin->runner, ph_bytes_first(name, ph_bytes_find(name, '\t')));
        ph_problems_want_check(admin->log);
    }
    ph_support_watch_check(watch->support);
    if ((effects & PH_IS_ANNOUNCED) != 0) {
        drop_cached(admin, state, name);
        return;
    }
    if (state == PH_ACCOUNT_ADDRESS) {
        note_address(watch, name);
        return;
    }
    if (state == PH_DOMAIN_TENURE) {
        ph_accounts_clear_cache(admin->accounts);
        end_lockouts(admin, ph_bytes_from(name, 1));
        return;
    }
    if ((effects & PH_CLEARS_CACHES) != 0) {
        ph_accounts_clear_cache(admin->accounts);
        ph_mailboxes_forget_user(admin->mailboxes, ph_id_stored(name));
    }
    if ((effects & PH_SUSPENDS) != 0 && !is_set) {
        /* Refused logins cache a correct password too, and another node may have changed it or removed the user since. */
        ph_auth_uncache(admin->auth, ph_id_stored(name));
    }
    if (state == PH_ACCOUNT_NAME) {
        ph_support_watch_end(watch->support, ph_id_stored(name), "the administrator has been renamed");
    }
    if (is_set && (effects & PH_ENDS_SESSIONS) != 0) {
        end_access(watch, name);
    }
}

static bool is_blocked(struct ph_accounts *accounts, struct ph_bytes name)
{
    return ph_bytes_starts(name, PH_BYTES("@"))
               ? ph_domain_is_suspended(accounts, ph_domain_of(name))
               : ph_user_check_active(accounts, ph_id_stored(name), NULL) != PH_OK;
}

/* The caller holds the lock. */
static void recheck(struct ph_account_watch *watch)
{
    size_t kept = 0;
    for (size_t i = 0; i < watch->rechecks.count; i++) {
        struct recheck item = watch->rechecks.items[i];
        item.ticks++;
        if ((item.ticks == FIRST_RECHECK_TICKS || item.ticks == LAST_RECHECK_TICKS) &&
            is_blocked(watch->admin->accounts, ph_bytes_str(item.name))) {
            close_connections(watch->admin, ph_bytes_str(item.name));
        }
        if (item.ticks < LAST_RECHECK_TICKS) {
            watch->rechecks.items[kept++] = item;
        } else {
            free(item.name);
        }
    }
    watch->rechecks.count = kept;
}

/* Until the poll, empty replicas may have answered that users and states do not exist. */
static int poll_replication(struct ph_account_watch *watch, struct ph_error *err)
{
    uint64_t unsafe_us = 0;
    PH_TRY(ph_db_poll_replication(watch->admin->db, &unsafe_us, err));
    if (unsafe_us != watch->unsafe_us) {
        ph_accounts_clear_cache(watch->admin->accounts);
        PH_TRY(ph_account_states_load(watch->states, err));
        watch->unsafe_us = unsafe_us;
    }
    return PH_OK;
}

static int poll_store(struct ph_account_watch *watch, struct ph_error *err)
{
    int result = poll_replication(watch, err);
    result = result == PH_OK ? ph_account_states_poll(watch->states, err) : result;
    const bool is_failing = result != PH_OK;
    if (is_failing && !watch->is_failing) {
        struct ph_log_line line;
        ph_log_begin(&line, watch->admin->log, PH_LOG_WARNING, "account-poll-failed");
        ph_log_error(&line, err);
        ph_log_end(&line);
    }
    watch->is_failing = is_failing;
    if (ph_account_states_need_confirming(watch->states)) {
        ph_periodic_wake(watch->confirmer);
    }
    if (ph_interrupted_may_exist(watch->admin)) {
        /* Servers that try at the same moment all give way, so their times must differ. */
        ph_periodic_wake_at(watch->completer,
                            ph_after_ms(COMPLETE_AFTER_MS + randombytes_uniform(COMPLETE_AFTER_MS)));
    }
    return result;
}

static int confirm(void *ctx, struct ph_error *err)
{
    struct ph_account_watch *watch = ctx;
    if (!ph_account_states_need_confirming(watch->states)) {
        return PH_PERIODIC_IDLE;
    }
    const int result = ph_account_states_confirm(watch->states, err);
    const int checked = ph_lost_writes_check(&watch->lost_writes, result == PH_OK,
                                             result == PH_OK ? err : &(struct ph_error){0});
    return result == PH_OK ? checked : result;
}

static int complete(void *ctx, struct ph_error *err)
{
    const struct ph_account_watch *watch = ctx;
    return ph_interrupted_complete(watch->admin, err);
}

static int beat(void *ctx, struct ph_error *err)
{
    (void)err;
    ph_account_states_beat(ctx);
    return PH_OK;
}

static int tick(void *ctx, struct ph_error *err)
{
    struct ph_account_watch *watch = ctx;
    pthread_mutex_lock(&watch->lock);
    recheck(watch);
    if (!watch->polls && watch->rechecks.count > 0) {
        ph_periodic_set_next(watch->job, ph_after_ms(PH_ACCOUNT_POLL_MS));
    }
    pthread_mutex_unlock(&watch->lock);
    return watch->polls ? poll_store(watch, err) : PH_OK;
}

/* ---- Sessions ---- */

static void prepare_turn(void *ctx)
{
    const struct ph_account_watch *watch = ctx;
    ph_account_states_await_fresh(watch->states);
}

static uint64_t take_mark(void *ctx)
{
    const struct ph_account_watch *watch = ctx;
    return ph_account_states_mark(watch->states);
}

/* In a keyspace shared with James, only the time of a removal tells a session from one of the next user. */
static bool begin_turn(void *ctx, struct ph_id user, uint64_t mark)
{
    const struct ph_account_watch *watch = ctx;
    if (ph_account_states_mark(watch->states) == mark) {
        return true;
    }
    const struct ph_bytes address = ph_id_address(watch->states, user);
    return ph_id_is_current(watch->states, user) &&
           !(ph_account_state_is_newer(watch->states, PH_ACCOUNT_ADDRESS, address, mark) &&
             ph_id_eq(ph_address_row(watch->states, address).previous, user));
}

static void release(struct ph_account_watch *watch)
{
    ph_pool_watch_users(watch->admin->pool, NULL);
    ph_periodic_join(watch->job);
    ph_periodic_free(&watch->confirmer);
    ph_periodic_free(&watch->completer);
    ph_periodic_free(&watch->heartbeat);
    ph_account_states_observe(watch->states, NULL, NULL);
    ph_periodic_free(&watch->job);
    ph_support_watch_free(&watch->support);
    for (size_t i = 0; i < watch->rechecks.count; i++) {
        free(watch->rechecks.items[i].name);
    }
    ph_array_fini(&watch->rechecks);
    pthread_mutex_destroy(&watch->lock);
    free(watch);
}

int ph_account_watch_new(const struct ph_admin *admin, struct ph_account_watch **out_watch,
                         struct ph_error *err)
{
    struct ph_account_watch *watch = ph_zalloc(sizeof *watch);
    watch->admin = admin;
    watch->states = ph_accounts_states(admin->accounts);
    watch->support = ph_support_watch_new(admin);
    watch->lost_writes = (struct ph_lost_writes){watch->states, admin->db, admin->clock, admin->log};
    watch->polls = !ph_mailboxes_caps(admin->mailboxes)->sees_all_changes;
    pthread_mutex_init(&watch->lock, NULL);
    watch->job =
        ph_periodic_new(&(struct ph_periodic_options){.name = "account-states",
                                                      .interval_ms = watch->polls ? PH_ACCOUNT_POLL_MS : 0,
                                                      .run = tick,
                                                      .ctx = watch,
                                                      .log = admin->log});
    watch->confirmer = ph_periodic_new(&(struct ph_periodic_options){
        .name = "account-feed", .runs_at_start = true, .run = confirm, .ctx = watch, .log = admin->log});
    watch->completer = ph_periodic_new(&(struct ph_periodic_options){
        .name = "account-resume", .run = complete, .ctx = watch, .log = admin->log});
    watch->heartbeat = ph_periodic_new(&(struct ph_periodic_options){.name = "account-beat",
                                                                     .interval_ms = PH_ACCOUNT_BEAT_MS,
                                                                     .runs_at_start = true,
                                                                     .run = beat,
                                                                     .ctx = watch->states});
    ph_account_states_observe(watch->states, observe, watch);
    watch->users = (struct ph_user_watch){prepare_turn, take_mark, begin_turn, watch};
    ph_pool_watch_users(admin->pool, watch->polls ? &watch->users : NULL);
    int result = ph_periodic_start(watch->job, err);
    result = result == PH_OK && watch->polls ? ph_periodic_start(watch->confirmer, err) : result;
    result = result == PH_OK && watch->polls ? ph_periodic_start(watch->completer, err) : result;
    result = result == PH_OK && watch->polls ? ph_periodic_start(watch->heartbeat, err) : result;
    if (result != PH_OK) {
        release(watch);
        return result;
    }
    *out_watch = watch;
    return PH_OK;
}

void ph_account_watch_free(struct ph_account_watch **watch_ptr)
{
    struct ph_account_watch *watch = *watch_ptr;
    if (watch == NULL) {
        return;
    }
    release(watch);
    *watch_ptr = NULL;
}
