/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What proves a user, and what is said of users who do not exist: a hash of the cost that new passwords have, and
 * SCRAM keys derived from a secret that the store keeps, so that their salt is the same tomorrow. A password that
 * was set at another cost takes another time; that is the one difference left.
 */
#include "auth/auth-private.h"

#include <sodium.h>
#include <stdlib.h>

#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "auth/credential/valid_after.h"
#include "auth/password/foreign_hash.h"
#include "auth/password/james_password.h"
#include "auth/password/user_password.h"
#include "auth/sasl/sasl.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "store/account/directory_link.h"
#include "store/account/secret.h"

enum { DEFAULT_HASH_THREADS = 2, DEFAULT_HASH_QUEUE = 1000 };

/* Never a user's: no password is that long. */
enum { NOBODY_PASSWORD_BYTES = PH_PASSWORD_MAX + 1 };

static int start(struct ph_auth *auth, struct ph_error *err)
{
    const struct ph_auth_options *options = &auth->options;
    uint8_t password[NOBODY_PASSWORD_BYTES];
    ph_rand_fill(options->rand, password, sizeof password);
    struct ph_bytes nobody = ph_bytes_of(password, sizeof password);
    struct ph_arena arena;
    struct ph_bytes alg;
    ph_arena_init(&arena, 0);
    int result = ph_accounts_hash(options->accounts, (struct ph_bytes){0}, nobody, &arena, &alg,
                                  auth->nobody_hash, err);
    auth->nobody_alg = ph_bytes_of(memcpy(auth->nobody_alg_text, alg.ptr, alg.len), alg.len);
    ph_arena_fini(&arena);
    _Static_assert(sizeof auth->nobody_secret == PH_STORE_FIRST_SECRET_BYTES, "backups read it too");
    if (result == PH_OK) {
        result = ph_store_secret_get(options->db, options->rand, PH_STORE_FIRST_SECRET, auth->nobody_secret,
                                     sizeof auth->nobody_secret, err);
    }
    if (result == PH_OK) {
        result = ph_delays_new(&auth->delays, err);
    }
    if (result == PH_OK) {
        unsigned threads = options->hash_threads == 0 ? DEFAULT_HASH_THREADS : options->hash_threads;
        unsigned queue = options->hash_queue_max == 0 ? DEFAULT_HASH_QUEUE : options->hash_queue_max;
        result = ph_jobs_new(threads, queue, "ph-hash", &auth->jobs, err);
    }
    return result;
}

int ph_auth_new(const struct ph_auth_options *options, struct ph_auth **out_auth, struct ph_error *err)
{
    struct ph_auth *auth = ph_zalloc(sizeof *auth);
    pthread_mutex_init(&auth->code_lock, NULL);
    auth->options = *options;
    auth->credentials = ph_credential_cache_new(options->clock, options->rand, options->cache_entries_max,
                                                options->cache_seconds);
    if (options->cache_seconds > 0) {
        auth->matches =
            ph_credential_cache_new(options->clock, options->rand, options->cache_entries_max, UINT32_MAX);
    }
    const struct ph_throttle_options throttle = {
        .clock = options->clock,
        .rand = options->rand,
        .failures_before_delay = options->failures_before_delay,
        .delay_ms_max = options->failure_delay_ms_max,
        .failures_max = options->failures_max,
        .window_seconds = options->failure_window_seconds,
    };
    auth->throttle = ph_throttle_new(&throttle);
    int result = start(auth, err);
    if (result != PH_OK) {
        ph_auth_free(&auth);
        return result;
    }
    *out_auth = auth;
    return PH_OK;
}

/* Hashes first: what they finish may still be put among the delayed, which are then all completed. */
void ph_auth_free(struct ph_auth **auth_ptr)
{
    struct ph_auth *auth = *auth_ptr;
    if (auth == NULL) {
        return;
    }
    ph_jobs_free(&auth->jobs);
    ph_oidc_free(&auth->oidc);
    ph_delays_free(&auth->delays);
    ph_throttle_free(&auth->throttle);
    ph_credential_cache_free(&auth->credentials);
    ph_credential_cache_free(&auth->matches);
    pthread_mutex_destroy(&auth->code_lock);
    ph_wipe(auth, sizeof *auth);
    free(auth);
    *auth_ptr = NULL;
}

struct ph_throttle *ph_auth_throttle(struct ph_auth *auth)
{
    return auth->throttle;
}

void ph_auth_hurry(struct ph_auth *auth)
{
    atomic_store(&auth->is_hurried, true);
    ph_delays_hurry(auth->delays);
    if (auth->oidc != NULL) {
        ph_oidc_hurry(auth->oidc);
    }
}

static const char *password_mechanisms(const struct ph_auth *auth, bool may_plaintext)
{
    /* Directory users have no SCRAM keys, and clients do not fall back after a failure. */
    if (ph_accounts_options(auth->options.accounts)->is_shared_with_james ||
        ph_accounts_directory(auth->options.accounts) != NULL) {
        return may_plaintext ? "PLAIN LOGIN" : "";
    }
    return ph_sasl_names(may_plaintext);
}

const char *ph_auth_mechanisms(const struct ph_auth *auth, bool may_plaintext)
{
    if (auth->oidc != NULL && ph_oidc_accepts_tokens(auth->oidc) && may_plaintext) {
        return ph_bytes_has_word(ph_bytes_str(password_mechanisms(auth, true)), PH_BYTES("SCRAM-SHA-256"))
                   ? "SCRAM-SHA-256 PLAIN LOGIN OAUTHBEARER XOAUTH2"
                   : "PLAIN LOGIN OAUTHBEARER XOAUTH2";
    }
    return password_mechanisms(auth, may_plaintext);
}

unsigned ph_auth_waiting(struct ph_auth *auth)
{
    return ph_jobs_waiting(auth->jobs);
}

static unsigned generation_slot(struct ph_id user)
{
    unsigned hash = 2166136261U; /* FNV-1a; who collides is let in anew */
    for (size_t i = 0; i < user.text.len; i++) {
        hash = (hash ^ user.text.ptr[i]) * 16777619U;
    }
    return hash % PH_AUTH_GENERATIONS;
}

unsigned ph_auth_generation(const struct ph_auth *auth, struct ph_id user)
{
    return atomic_load(&auth->generations[generation_slot(user)]);
}

static struct ph_bytes name_of(const struct ph_auth *auth, struct ph_id user)
{
    return ph_user_name(auth->options.accounts, user);
}

static void clear_hash_problem(const struct ph_auth *auth, struct ph_id user)
{
    PH_LOCAL_ARENA(arena);
    ph_problem_clear(auth->options.log, PH_PROBLEM_PASSWORD_HASH, ph_arena_strdup(&arena, user.text));
}

static void uncache(struct ph_auth *auth, struct ph_id user, bool ends_logins)
{
    ph_credential_cache_forget(auth->credentials, user);
    if (auth->matches != NULL) {
        ph_credential_cache_forget(auth->matches, user);
    }
    clear_hash_problem(auth, user);
    atomic_fetch_add(&auth->generations[generation_slot(user)], ends_logins ? 1 : 0);
}

void ph_auth_forget(struct ph_auth *auth, struct ph_id user)
{
    uncache(auth, user, true);
}

void ph_auth_uncache(struct ph_auth *auth, struct ph_id user)
{
    uncache(auth, user, false);
}

/* ---- What proves a user ---- */

static void log_refusal(struct ph_auth *auth, const char *protocol, struct ph_id user,
                        const struct ph_error *err)
{
    struct ph_log_line line;
    ph_log_begin(&line, auth->options.log, PH_LOG_WARNING, "login-impossible");
    ph_log_str(&line, "protocol", protocol);
    ph_log_bytes(&line, "user", name_of(auth, user));
    ph_log_error(&line, err);
    ph_log_end(&line);
}

/* An account of the directory has no hash by design, nor has one that was added without a password. */
static void report_hash(struct ph_auth *auth, const struct ph_user_row *row, struct ph_id user,
                        struct ph_arena *arena)
{
    const char *name = ph_arena_strdup(arena, name_of(auth, user));
    if (!ph_bytes_eq(row->alg, PH_DIRECTORY_ALG) && row->password.len > 0 &&
        !ph_bytes_starts(row->password, PH_BYTES(PH_FOREIGN_HASH_NONE))) {
        ph_problem_raise(
            auth->options.log,
            &(struct ph_problem){
                PH_PROBLEM_PASSWORD_HASH,
                ph_arena_printf(arena,
                                "%s cannot log in: the password hash is damaged, or its algorithm is unknown",
                                name),
                ph_arena_strdup(arena, user.text),
                .domain = ph_arena_strdup(arena, ph_domain_of(ph_bytes_str(name))),
                .command = ph_arena_printf(arena, "posthouse user passwd %s", name)});
    }
}

void ph_auth_set_beside(struct ph_auth *auth, const struct ph_auth_beside *beside)
{
    auth->beside = *beside;
}

struct row_reading {
    struct ph_auth *auth;
    struct ph_id user;
    struct ph_arena *arena;
    struct ph_user_row *row;
    uint64_t ticket;
    int result;
};

static int take_row(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct row_reading *reading = ctx;
    if (index == 0) {
        reading->result = ph_store_user_take(rows, reading->user, reading->arena, reading->row, err);
    } else if (reading->result == PH_OK) {
        reading->auth->beside.take(reading->auth->beside.ctx, reading->user, rows, reading->ticket);
    }
    return PH_OK;
}

static int get_row(struct ph_auth *auth, struct ph_id user, struct ph_arena *arena,
                   struct ph_user_row *out_row, struct ph_error *err)
{
    struct row_reading reading = {auth, user, arena, out_row, 0, PH_EUNAVAILABLE};
    struct ph_value user_params[1];
    struct ph_value beside_params[PH_AUTH_BESIDE_PARAMS];
    struct ph_db_read reads[2] = {ph_store_user_read(user, user_params)};
    if (auth->beside.read == NULL ||
        !auth->beside.read(auth->beside.ctx, user, beside_params, &reads[1], &reading.ticket)) {
        return ph_store_user_get(auth->options.db, user, arena, out_row, err);
    }
    int result = ph_db_query_each(auth->options.db, reads, 2, NULL, take_row, &reading, err);
    return result != PH_OK ? result : reading.result;
}

/* PH_ENOTFOUND for a user who does not exist. Whatever keeps the store from saying so is PH_EUNAVAILABLE. */
static int read_row(struct ph_auth *auth, struct ph_id user, struct ph_arena *arena,
                    struct ph_user_row *out_row, struct ph_error *err)
{
    int result = !ph_id_is_set(user) ? ph_fail(err, PH_ENOTFOUND, "invalid user name")
                                     : get_row(auth, user, arena, out_row, err);
    return result == PH_OK || result == PH_ENOTFOUND ? result : PH_EUNAVAILABLE;
}

/* A hash in James's format is of the password as sent. If an earlier Posthouse release set it, it is of the prepared one. */
static int verify(struct ph_bytes alg, struct ph_bytes hash, struct ph_bytes address,
                  const struct ph_auth_password *password, struct ph_error *err)
{
    if (!ph_bytes_eq(alg, ph_bytes_str(ph_password_alg))) {
        int result = ph_password_verify(alg, hash, address, password->sent, err);
        if (result != PH_EDENIED || password->prepared.len == 0 ||
            ph_bytes_eq(password->sent, password->prepared)) {
            return result;
        }
    }
    int result = ph_password_verify(alg, hash, address, password->prepared, err);
    return result == PH_OK && password->prepared.len == 0 ? ph_fail(err, PH_EDENIED, "wrong password")
                                                          : result;
}

/* A match is bound to the stored hash. So a new password ends it even if no change reaches this server, as when James sets it. */
static int verify_row(struct ph_auth *auth, const struct ph_user_row *row, struct ph_id user,
                      const struct ph_auth_password *password, struct ph_error *err)
{
    if (auth->matches == NULL) {
        return verify(row->alg, row->password, name_of(auth, user), password, err);
    }
    const uint64_t mark = ph_credential_cache_mark(auth->matches);
    struct ph_credential match;
    ph_credential_hash(auth->matches, user, password->sent, &match);
    ph_credential_bind(&match, row->alg);
    ph_credential_bind(&match, row->password);
    const int result = ph_credential_cache_has(auth->matches, &match)
                           ? PH_OK
                           : verify(row->alg, row->password, name_of(auth, user), password, err);
    if (result == PH_OK) {
        ph_credential_cache_put(auth->matches, mark, &match);
    }
    ph_wipe(&match, sizeof match);
    return result;
}

/* The time that a verification takes. */
static void verify_nobody(struct ph_auth *auth, const struct ph_auth_password *password)
{
    (void)!verify(auth->nobody_alg, ph_bytes_str(auth->nobody_hash), (struct ph_bytes){0}, password, NULL);
}

/* Hashes of James become ours, at the first login that shows the password; unless James is to go on reading them. */
static void renew(struct ph_auth *auth, const char *protocol, const struct ph_user_row *seen,
                  uint64_t seen_us, struct ph_bytes password)
{
    struct ph_accounts *accounts = auth->options.accounts;
    struct ph_error err = {0};
    if (ph_accounts_options(accounts)->is_shared_with_james ||
        ph_bytes_eq(seen->alg, ph_bytes_str(ph_password_alg))) {
        return;
    }
    struct ph_log_line line;
    if (ph_accounts_renew(accounts, seen, seen_us, password, &err) == PH_OK) {
        ph_log_begin(&line, auth->options.log, PH_LOG_INFO, "password-renewed");
        ph_log_bytes(&line, "algorithm", seen->alg);
    } else {
        /* The next login tries again. */
        ph_log_begin(&line, auth->options.log, PH_LOG_WARNING, "password-not-renewed");
        ph_log_error(&line, &err);
    }
    ph_log_str(&line, "protocol", protocol);
    ph_log_bytes(&line, "user", name_of(auth, seen->id));
    ph_log_end(&line);
}

int ph_auth_verify(struct ph_auth *auth, const char *protocol, struct ph_id user,
                   const struct ph_auth_password *password, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_user_row row = {0};
    ph_arena_init(&arena, 0);
    uint64_t seen_us = ph_real_us(auth->options.clock);
    int result = read_row(auth, user, &arena, &row, err);
    if (result == PH_OK && ph_valid_after_holds(auth->options.accounts, &row)) {
        result = ph_fail(err, PH_ENOTFOUND, "the account needs a new password after its lockdown");
    }
    if (result == PH_OK) {
        result = verify_row(auth, &row, user, password, err);
        if (result == PH_OK && password->prepared.len > 0) {
            renew(auth, protocol, &row, seen_us, password->prepared);
        }
        if (result == PH_OK) { /* the password may have been set while the server was stopped */
            clear_hash_problem(auth, user);
        } else if (result == PH_ENOTFOUND || result == PH_ECORRUPT) {
            log_refusal(auth, protocol, user, err);
            report_hash(auth, &row, user, &arena);
            result = PH_ENOTFOUND;
        }
    }
    if (result == PH_ENOTFOUND) {
        verify_nobody(auth, password);
        result = PH_EDENIED;
    }
    if (err != NULL && result != PH_OK) {
        err->code = result;
    }
    ph_arena_fini(&arena);
    return result;
}

static void nobody_keys(const struct ph_auth *auth, struct ph_id user, struct ph_scram_keys *out_keys)
{
    *out_keys = (struct ph_scram_keys){.salt_len = PH_SCRAM_SALT_BYTES, .iterations = PH_SCRAM_ITERATIONS};
    crypto_generichash(out_keys->salt, PH_SCRAM_SALT_BYTES, user.text.ptr, user.text.len, auth->nobody_secret,
                       sizeof auth->nobody_secret);
}

static bool take_keys(const struct ph_user_row *row, struct ph_scram_keys *out_keys)
{
    if (!row->has_scram || row->scram_salt.len > PH_SCRAM_SALT_MAX ||
        row->scram_iterations < PH_SCRAM_ITERATIONS_MIN || row->scram_stored_key.len != PH_SCRAM_KEY_BYTES ||
        row->scram_server_key.len != PH_SCRAM_KEY_BYTES) {
        return false;
    }
    out_keys->salt_len = row->scram_salt.len;
    memcpy(out_keys->salt, row->scram_salt.ptr, row->scram_salt.len);
    out_keys->iterations = row->scram_iterations;
    memcpy(out_keys->stored_key, row->scram_stored_key.ptr, PH_SCRAM_KEY_BYTES);
    memcpy(out_keys->server_key, row->scram_server_key.ptr, PH_SCRAM_KEY_BYTES);
    return true;
}

int ph_auth_scram_keys(struct ph_auth *auth, const char *protocol, struct ph_id user,
                       struct ph_scram_keys *out_keys, bool *out_is_known, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_user_row row = {0};
    ph_arena_init(&arena, 0);
    nobody_keys(auth, user, out_keys);
    int result = read_row(auth, user, &arena, &row, err);
    const bool is_usable = result == PH_OK && !ph_valid_after_holds(auth->options.accounts, &row);
    *out_is_known = is_usable && take_keys(&row, out_keys);
    if (is_usable && !*out_is_known) {
        struct ph_error reason = {0};
        ph_fail(&reason, PH_ENOTFOUND, "no SCRAM keys: the password was not set through Posthouse");
        log_refusal(auth, protocol, user, &reason);
    }
    ph_arena_fini(&arena);
    return result == PH_ENOTFOUND ? PH_OK : result;
}
