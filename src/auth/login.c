/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One attempt to log in, from what the peer said to the answer.
 *
 * Who owns a login when: its session, until it calls a step; then whoever works on it, until DONE is called; then
 * the session again. A step may be worked on by three, one after the other, and each hands on what it has written
 * by a lock:
 *
 *     the caller's thread     canonical name, throttle, cache of credentials; SCRAM and EXTERNAL from beginning to end
 *     a hash thread           the row of the user, the password's hash          (ph_jobs_submit_for)
 *     a thread for tokens     instead, for a bearer token                       (ph_oidc_jobs)
 *     the thread for delays   nothing but waiting                               (ph_delays_add)
 *
 * To hand on, or to call DONE, is the last touch: the session may free the login before the call has returned. So
 * every way through this file ends in `complete`, `submit` or `finish`, and nothing stands behind them.
 *
 * The throttle is asked when the attempt begins, and again right before a password or a proof is verified, because
 * many may have waited in the queue together. What it says about lateness holds for good answers too.
 */
#include <assert.h>
#include <stddef.h>
#include <stdlib.h>

#include "account/account_state.h"
#include "account/address.h"
#include "account/directory/directory.h"
#include "account/epoch.h"
#include "account/last_login.h"
#include "account/old_names.h"
#include "account/set_up.h"
#include "account/user_name.h"
#include "auth/access.h"
#include "auth/auth-private.h"
#include "auth/credential/app_passwords.h"
#include "auth/credential/second_factor.h"
#include "auth/credential/valid_after.h"
#include "auth/credential/web_sessions.h"
#include "auth/delegated.h"
#include "auth/password/james_password.h"
#include "auth/sasl/sasl.h"
#include "auth/support.h"
#include "base/fair_queue.h"
#include "base/mem.h"
#include "base/metric_ids.h"
#include "base/metrics.h"
#include "base/problems.h"

enum { CLAIMED_NAME_MAX = 1024, PREPARED_NAME_MAX = 4 * PH_ADDRESS_MAX };

/* For metrics. */
enum outcome { OK, DENIED, LIMITED, MALFORMED, BUSY, UNAVAILABLE };

struct ph_login {
    struct ph_job job;
    uint64_t submitted_us; /* monotonic */
    bool may_have_renamed;
    struct ph_delayed delayed;
    struct ph_auth *auth;
    struct ph_address peer;
    const char *protocol;
    enum ph_login_state state;
    bool is_pending; /* a step is being worked on */
    struct ph_error error;
    struct ph_arena arena;
    struct ph_id user;              /* what the name stood for when it was given */
    struct ph_bytes name;           /* canonical; what the peer claimed, where that cannot be a name */
    struct ph_bytes other_user;     /* whom the user asks to log in as, or empty */
    bool is_name;                   /* it can be one */
    struct ph_buf password;         /* as sent; empty if it cannot be one */
    struct ph_buf prepared;         /* the password after SASLprep; empty if that rejects it */
    struct ph_directory_user entry; /* its id is empty unless the password is in the directory */
    const char *refusal;            /* why the user or their password is refused, or NULL */
    const char *credential_name;    /* NULL: the password */
    struct ph_attempt attempt;
    struct ph_credential credential;
    unsigned delay_ms;
    unsigned generation; /* of the user, before his keys were read */
    struct ph_sasl sasl; /* without mechanism: none */
    struct ph_token_login token;
    struct ph_bytes certified; /* the addresses of the client certificate; empty: EXTERNAL is not offered */
    uint64_t certified_since_s;
    bool is_token_refused; /* the error challenge was sent: the next step fails with `error` */
    bool expects_code;
    struct ph_bytes code;
    enum ph_login_code code_outcome;
    ph_login_done *done;
    void *done_ctx;
};

struct ph_login *ph_login_new(struct ph_auth *auth, const struct ph_address *peer, const char *protocol)
{
    struct ph_login *login = ph_zalloc(sizeof *login);
    login->auth = auth;
    login->peer = *peer;
    login->protocol = protocol;
    login->state = PH_LOGIN_CONTINUE;
    login->password = PH_BUF(PH_PASSWORD_MAX);
    login->prepared = PH_BUF(PH_PASSWORD_MAX);
    ph_arena_init(&login->arena, 1024);
    return login;
}

static enum outcome outcome_of(int result)
{
    switch (result) {
    case PH_OK: return OK;
    case PH_EDENIED: return DENIED;
    case PH_ELIMIT: return LIMITED;
    case PH_EINVALID:
    case PH_ENOTFOUND: return MALFORMED; /* no such mechanism */
    case PH_EBUSY: return BUSY;
    default: return UNAVAILABLE;
    }
}

unsigned ph_login_count(int result)
{
    return PH_COUNT_LOGINS + (unsigned)outcome_of(result);
}

void ph_login_free(struct ph_login **login_ptr)
{
    struct ph_login *login = *login_ptr;
    if (login == NULL) {
        return;
    }
    assert(!login->is_pending);
    if (login->sasl.mechanism != NULL) {
        ph_sasl_fini(&login->sasl);
    }
    ph_buf_wipe(&login->password);
    ph_buf_wipe(&login->prepared);
    ph_arena_fini(&login->arena);
    ph_wipe(login, sizeof *login);
    free(login);
    *login_ptr = NULL;
}

enum ph_login_state ph_login_state(const struct ph_login *login)
{
    return login->state;
}

struct ph_bytes ph_login_challenge(const struct ph_login *login)
{
    return login->sasl.challenge;
}

struct ph_id ph_login_user(const struct ph_login *login)
{
    return login->user;
}

struct ph_bytes ph_login_name(const struct ph_login *login)
{
    return login->name;
}

bool ph_login_may_have_renamed(const struct ph_login *login)
{
    return login->may_have_renamed;
}

const char *ph_login_credential(const struct ph_login *login)
{
    return login->credential_name == NULL ? PH_CREDENTIAL_PASSWORD : login->credential_name;
}

const struct ph_error *ph_login_error(const struct ph_login *login)
{
    return &login->error;
}

void ph_login_expect_code(struct ph_login *login, struct ph_bytes code)
{
    login->expects_code = true;
    login->code = code;
}

enum ph_login_code ph_login_code(const struct ph_login *login)
{
    return login->code_outcome;
}

static const char *password_refusal(const struct ph_login *login)
{
    if (ph_valid_after_bars(login->auth->options.accounts, login->entry.id)) {
        return "the directory entry is locked down";
    }
    return login->is_name
               ? ph_second_factor_refusal(login->auth->options.accounts, login->user, login->protocol)
               : NULL;
}

static void set_user(struct ph_login *login, struct ph_id user)
{
    login->user = user;
    login->name = ph_user_name(login->auth->options.accounts, user);
}

/* Queues the login's job for the turn of its address and of the name that it claims. */
static int queue_job(struct ph_login *login, struct ph_jobs *jobs)
{
    const struct ph_attempt *attempt = &login->attempt;
    const bool has_address = attempt->has_address && !attempt->is_trusted;
    const struct ph_owners owners =
        ph_owners_of(has_address ? ph_hash_digest(attempt->address) : 0, ph_hash_digest(attempt->user));
    const struct ph_log *log = login->auth->options.log;
    const int result = ph_jobs_submit_for(jobs, &login->job, &owners);
    if (result != PH_OK) {
        ph_problem_raise(log,
                         &(struct ph_problem){
                             PH_PROBLEM_SHARE_USED,
                             "logins were refused, because too many of one address or name were waiting",
                             .subject = "logins", .command = "posthouse lockout list", .page = "#/lockouts"});
    }
    return result;
}

/* ---- Endings: each is the last touch ---- */

static void hand_back(struct ph_login *login)
{
    ph_login_done *done = login->done;
    void *ctx = login->done_ctx;
    login->is_pending = false;
    done(ctx);
}

/* On a hash thread, because it writes an audit record. */
static void become_other_user(struct ph_job *job)
{
    struct ph_login *login = (struct ph_login *)((char *)job - offsetof(struct ph_login, job));
    struct ph_support_login support = {PH_NO_ID, login->user, login->protocol, &login->peer};
    if (ph_auth_admit_support(login->auth, login->other_user, &support, &login->arena, &login->error) ==
        PH_OK) {
        login->credential_name = ph_arena_printf(&login->arena, PH_CREDENTIAL_SUPPORT "%s",
                                                 ph_arena_strdup(&login->arena, login->name));
        set_user(login, support.user);
        ph_last_login_note(login->auth->options.accounts, login->user, login->protocol, &login->peer,
                           login->credential_name);
    } else {
        login->state = PH_LOGIN_FAILED;
    }
    hand_back(login);
}

/* Ends a login whose own user has passed every check, or has failed. */
static void conclude(struct ph_login *login)
{
    if (login->state == PH_LOGIN_OK && login->other_user.len > 0) {
        login->job.run = become_other_user;
        if (queue_job(login, login->auth->jobs) == PH_OK) {
            return;
        }
        login->state = PH_LOGIN_FAILED;
        ph_fail(&login->error, PH_EBUSY, "too many concurrent logins");
    }
    hand_back(login);
}

static void complete(struct ph_login *login)
{
    struct ph_accounts *accounts = login->auth->options.accounts;
    /* Last, so that it covers every mechanism, the credential cache, and a suspension during the delay. */
    if (login->state == PH_LOGIN_OK &&
        ph_access_check(accounts, login->user, login->protocol, &login->peer, &login->error) != PH_OK) {
        login->state = PH_LOGIN_FAILED;
    }
    const char *refusal =
        login->state == PH_LOGIN_OK && login->credential_name == NULL ? password_refusal(login) : NULL;
    if (refusal != NULL) {
        ph_fail(&login->error, PH_EDENIED, "%s", refusal);
        login->state = PH_LOGIN_FAILED;
    }
    if (login->state == PH_LOGIN_OK && strcmp(login->protocol, "admin") != 0) {
        ph_last_login_note(accounts, login->user, login->protocol, &login->peer, ph_login_credential(login));
    }
    conclude(login);
}

static void complete_delayed(struct ph_delayed *delayed)
{
    complete((struct ph_login *)((char *)delayed - offsetof(struct ph_login, delayed)));
}

/* With the state as it shall be, at once or late. */
static void finish(struct ph_login *login, enum ph_login_state state)
{
    login->state = state;
    if (login->delay_ms == 0) {
        complete(login);
        return;
    }
    login->delayed.run = complete_delayed;
    ph_delays_add(login->auth->delays, &login->delayed, login->delay_ms);
}

static void fail(struct ph_login *login, int code, const char *why)
{
    ph_fail(&login->error, code, "%s", why);
    finish(login, PH_LOGIN_FAILED);
}

/* ---- Parts ---- */

static void begin_step(struct ph_login *login, ph_login_done *done, void *ctx)
{
    assert(!login->is_pending);
    login->is_pending = true;
    login->delay_ms = 0;
    login->done = done;
    login->done_ctx = ctx;
}

static int ask_throttle(struct ph_login *login)
{
    int result = ph_throttle_check(login->auth->throttle, &login->attempt, &login->delay_ms);
    if (result != PH_OK) {
        ph_fail(&login->error, result, "too many failed logins");
    }
    return result;
}

/* Counts a wrong credential. The error is temporary if the store may have lost the right one. */
static void refuse_credential(struct ph_login *login)
{
    ph_throttle_failed(login->auth->throttle, &login->attempt);
    (void)!ph_accounts_doubt_refusal(login->auth->options.accounts, PH_EDENIED, &login->error);
}

/* Replaces a local part by the user that it stands for, so that both names count against one throttle. */
static int complete_name(struct ph_login *login)
{
    struct ph_bytes user;
    struct ph_error err = {0};
    int result = ph_user_of_login(login->auth->options.accounts, login->name, &login->arena, &user, &err);
    login->is_name = result == PH_OK;
    if (result == PH_OK) {
        login->name = user;
        ph_throttle_attempt(login->auth->throttle, &login->peer, login->name, &login->attempt);
        return ask_throttle(login);
    }
    if (result == PH_ENOTFOUND) {
        return PH_OK;
    }
    login->delay_ms = 0;
    return ph_fail(&login->error, PH_EUNAVAILABLE, "%s", err.text);
}

static int respell_name(struct ph_login *login)
{
    struct ph_error err = {0};
    const struct ph_bytes given = login->name;
    if (ph_address_respell(login->auth->options.accounts, &login->name, &login->arena, &err) != PH_OK ||
        ph_user_follow_login(login->auth->options.accounts, &login->name, &login->arena, &err) != PH_OK) {
        login->delay_ms = 0;
        return ph_fail(&login->error, PH_EUNAVAILABLE, "%s", err.text);
    }
    if (ph_bytes_eq(given, login->name)) {
        return PH_OK;
    }
    ph_throttle_attempt(login->auth->throttle, &login->peer, login->name, &login->attempt);
    return ask_throttle(login);
}

/* Replaces the login name by the account of its directory entry, if it has one. */
static int find_in_directory(struct ph_login *login)
{
    struct ph_error err = {0};
    const struct ph_directory_lookup lookup = {ph_accounts_directory(login->auth->options.accounts),
                                               &login->arena, &err};
    if (lookup.directory == NULL) {
        return PH_OK;
    }
    struct ph_account_states *states = ph_accounts_states(login->auth->options.accounts);
    const uint64_t mark = ph_account_states_mark(states);
    const int result = ph_directory_login(&lookup, login->name, &login->entry);
    login->may_have_renamed = login->entry.id.len > 0 && ph_account_states_mark(states) != mark;
    if (result == PH_ENOTFOUND) {
        login->is_name = false;
        login->refusal = ph_arena_strdup(&login->arena, ph_bytes_str(err.text));
    } else if (result != PH_OK) {
        login->delay_ms = 0;
        return ph_fail(&login->error, PH_EUNAVAILABLE, "%s", err.text);
    } else if (login->entry.id.len > 0) {
        login->is_name = true;
        login->name = login->entry.address;
        ph_throttle_attempt(login->auth->throttle, &login->peer, login->name, &login->attempt);
        return ask_throttle(login);
    }
    return PH_OK;
}

/* Sets the user and asks the throttle. RFC 4616 section 2 and RFC 5802 section 5.1 want names prepared by SASLprep. */
static int take_name(struct ph_login *login, struct ph_bytes name)
{
    struct ph_buf buffer = PH_BUF(PREPARED_NAME_MAX);
    struct ph_bytes canonical = {0};
    int result = ph_unicode_saslprep(name, PH_SASLPREP_QUERY, &buffer, NULL);
    const struct ph_bytes prepared = ph_buf_view(&buffer);
    const bool has_domain = ph_bytes_find(prepared, '@') < prepared.len;
    if (result == PH_OK) {
        result = has_domain ? ph_address_canonical(prepared, &login->arena, &canonical, NULL)
                            : ph_local_part_canonical(prepared, &login->arena, &canonical, NULL);
    }
    login->is_name = result == PH_OK;
    login->name =
        ph_arena_bytes(&login->arena, login->is_name ? canonical : ph_bytes_first(name, CLAIMED_NAME_MAX));
    ph_buf_fini(&buffer);
    ph_throttle_attempt(login->auth->throttle, &login->peer, login->name, &login->attempt);
    result = ask_throttle(login);
    if (result != PH_OK || !login->is_name) {
        return result;
    }
    if (ph_accounts_check_set_up(login->auth->options.accounts, &login->error) != PH_OK) {
        login->delay_ms = 0;
        return login->error.code = PH_EUNAVAILABLE;
    }
    result = has_domain ? PH_OK : complete_name(login);
    result = result == PH_OK ? respell_name(login) : result;
    result = result == PH_OK ? find_in_directory(login) : result;
    if (result == PH_OK && login->is_name) {
        login->user = ph_user_id(login->auth->options.accounts, login->name);
    }
    return result;
}

/* ---- Passwords ---- */

static void succeed(struct ph_login *login)
{
    ph_throttle_succeeded(login->auth->throttle, &login->attempt);
    finish(login, PH_LOGIN_OK);
}

/* A store that does not answer holds each hash thread for as long as it may. Whoever waited behind that is told at
 * once, instead of waiting for it again in turn. */
static bool has_waited_in_vain(const struct ph_login *login)
{
    return login->submitted_us < atomic_load(&login->auth->unavailable_us);
}

/* Verifies the password of a directory user. */
static int bind_as_user(struct ph_login *login)
{
    const struct ph_directory_lookup lookup = {ph_accounts_directory(login->auth->options.accounts),
                                               &login->arena, &login->error};
    return ph_directory_verify(&lookup, &login->entry, ph_buf_view(&login->password));
}

/* Ends a login whose password is right. The throttle counts no success before the code is right too. */
static void check_code(struct ph_login *login)
{
    struct ph_accounts *accounts = login->auth->options.accounts;
    if (!login->expects_code || ph_second_factor_of(accounts, login->user) != PH_SECOND_FACTOR_TOTP) {
        succeed(login);
        return;
    }
    if (ph_access_check(accounts, login->user, login->protocol, &login->peer, &login->error) != PH_OK) {
        finish(login, PH_LOGIN_FAILED);
        return;
    }
    if (login->code.len == 0) {
        login->code_outcome = PH_LOGIN_CODE_MISSING;
        fail(login, PH_EDENIED, "a code from your authenticator app is needed");
        return;
    }
    const int result = ph_second_factor_check(login->auth, login->user, login->code, &login->error);
    if (result == PH_OK) {
        login->code_outcome = PH_LOGIN_CODE_ACCEPTED;
        succeed(login);
        return;
    }
    if (result == PH_EDENIED || result == PH_ELIMIT) {
        login->code_outcome = PH_LOGIN_CODE_REFUSED;
        ph_throttle_failed(login->auth->throttle, &login->attempt);
    }
    finish(login, PH_LOGIN_FAILED);
}

/* On a hash thread, or on a thread of the directory for its users. */
static void hash(struct ph_job *job)
{
    struct ph_login *login = (struct ph_login *)((char *)job - offsetof(struct ph_login, job));
    struct ph_auth *auth = login->auth;
    if (atomic_load(&auth->is_hurried)) {
        fail(login, PH_EBUSY, "the server is shutting down");
        return;
    }
    if (ask_throttle(login) != PH_OK) {
        finish(login, PH_LOGIN_FAILED);
        return;
    }
    if (has_waited_in_vain(login)) {
        login->delay_ms = 0;
        fail(login, PH_EUNAVAILABLE, "login not attempted: the store was unavailable for an earlier login");
        return;
    }
    uint64_t mark = ph_credential_cache_mark(auth->credentials);
    bool can_be_right = login->is_name && login->password.len > 0;
    const struct ph_auth_password password = {ph_buf_view(&login->password), ph_buf_view(&login->prepared)};
    char name[PH_APP_PASSWORD_NAME_MAX + 1] = "";
    /* A password that is off is not looked at, so nothing tells whether it was right. */
    const bool is_usable = can_be_right && login->refusal == NULL;
    const bool is_bind = is_usable && login->entry.id.len > 0;
    int result = !can_be_right ? PH_ENOTFOUND
                               : ph_auth_verify_app_password(auth, login->protocol, login->user,
                                                             password.sent, name, &login->error);
    if (result == PH_OK) {
        login->credential_name = ph_arena_printf(&login->arena, PH_CREDENTIAL_APP_PASSWORD "%s", name);
        /* Never cached: the cache knows neither protocols nor revocations on other nodes. */
        succeed(login);
        return;
    }
    if (result == PH_ENOTFOUND) {
        result = is_bind ? bind_as_user(login)
                         : ph_auth_verify(auth, login->protocol, is_usable ? login->user : PH_NO_ID,
                                          &password, &login->error);
    }
    if (result == PH_OK) {
        ph_credential_cache_put(auth->credentials, mark, &login->credential);
        check_code(login);
        return;
    }
    if (result == PH_EDENIED) {
        if (login->refusal != NULL) {
            ph_fail(&login->error, result, "%s", login->refusal);
        } else if (!is_bind && password.prepared.len == 0 &&
                   !ph_accounts_options(auth->options.accounts)->is_shared_with_james) {
            ph_fail(&login->error, result, "the password contains characters that SASLprep prohibits");
        }
        refuse_credential(login);
    } else if (!is_bind && (result == PH_EUNAVAILABLE || result == PH_EBUSY)) {
        atomic_store(&auth->unavailable_us, ph_mono_us(auth->options.clock));
    }
    finish(login, PH_LOGIN_FAILED);
}

static void submit(struct ph_login *login)
{
    login->job.run = hash;
    login->submitted_us = ph_mono_us(login->auth->options.clock);
    struct ph_jobs *jobs =
        login->entry.id.len > 0 ? ph_directory_logins(login->auth->options.accounts) : login->auth->jobs;
    if (queue_job(login, jobs) != PH_OK) {
        login->delay_ms = 0;
        fail(login, PH_EBUSY, "too many concurrent logins");
    }
}

static void check_password(struct ph_login *login, struct ph_bytes user, struct ph_bytes password)
{
    struct ph_bytes other = login->sasl.other_user;
    if (other.len > 0 ||
        (ph_support_is_offered(login->protocol) && ph_support_split_name(user, &other, &user))) {
        login->other_user = ph_arena_bytes(&login->arena, other);
    }
    if (take_name(login, user) != PH_OK) {
        finish(login, PH_LOGIN_FAILED);
        return;
    }
    if (ph_james_password_is_possible(password)) {
        ph_buf_bytes(&login->password, password);
        if (ph_password_prepare(password, PH_SASLPREP_QUERY, &login->prepared, NULL) != PH_OK) {
            ph_buf_wipe(&login->prepared);
        }
    }
    if (login->is_name && login->password.len > 0) {
        ph_credential_hash(login->auth->credentials, login->user, ph_buf_view(&login->password),
                           &login->credential);
        ph_credential_bind(&login->credential, login->entry.id);
        const uint64_t epoch = ph_epoch_of(ph_accounts_states(login->auth->options.accounts), login->user);
        ph_credential_bind(&login->credential, ph_bytes_of(&epoch, epoch == 0 ? 0 : sizeof epoch));
        login->refusal = password_refusal(login);
        /* The web pages can change credentials, so they must not accept a password that another node has replaced. */
        if (login->refusal == NULL && !ph_is_web_protocol(login->protocol) &&
            ph_credential_cache_has(login->auth->credentials, &login->credential)) {
            succeed(login);
            return;
        }
    }
    submit(login);
}

void ph_login_password(struct ph_login *login, struct ph_bytes user, struct ph_bytes password,
                       ph_login_done *done, void *ctx)
{
    begin_step(login, done, ctx);
    check_password(login, user, password);
}

/* ---- Tokens ---- */

/* On a thread for tokens. */
static void verify_token(struct ph_job *job)
{
    struct ph_login *login = (struct ph_login *)((char *)job - offsetof(struct ph_login, job));
    struct ph_auth *auth = login->auth;
    if (atomic_load(&auth->is_hurried)) {
        fail(login, PH_EBUSY, "the server is shutting down");
        return;
    }
    const int result = ph_auth_verify_token(auth, &login->token, &login->arena, &login->error);
    login->user = login->token.user;
    login->name = login->token.name.len > 0 ? login->token.name : login->name;
    if (result == PH_OK) {
        login->credential_name = PH_CREDENTIAL_OIDC;
        succeed(login);
        return;
    }
    /* Clients routinely try an expired token, or none, before they get a new one. */
    if (result == PH_EDENIED && !login->token.has_expired && login->token.token.len > 0) {
        refuse_credential(login);
    }
    login->is_token_refused = result == PH_EDENIED && login->sasl.mechanism != NULL;
    if (login->is_token_refused) {
        ph_auth_log_refused_token(auth, login->protocol, login->name, &login->error);
        login->sasl.challenge = ph_oidc_error_challenge(auth->oidc);
    }
    finish(login, login->is_token_refused ? PH_LOGIN_CONTINUE : PH_LOGIN_FAILED);
}

static void check_token(struct ph_login *login, struct ph_bytes claimed, struct ph_bytes token)
{
    login->token.token = token;
    login->token.claimed = claimed;
    login->name = ph_arena_bytes(&login->arena, ph_bytes_first(claimed, CLAIMED_NAME_MAX));
    ph_throttle_attempt(login->auth->throttle, &login->peer, ph_token_throttle_name(token, &login->arena),
                        &login->attempt);
    if (ask_throttle(login) != PH_OK) {
        finish(login, PH_LOGIN_FAILED);
        return;
    }
    login->job.run = verify_token;
    if (queue_job(login, ph_oidc_jobs(login->auth->oidc)) != PH_OK) {
        login->delay_ms = 0;
        fail(login, PH_EBUSY, "too many concurrent logins");
    }
}

void ph_login_token(struct ph_login *login, struct ph_bytes token, ph_login_done *done, void *ctx)
{
    begin_step(login, done, ctx);
    check_token(login, PH_BYTES(""), token);
}

void ph_login_callback(struct ph_login *login, const struct ph_oidc_callback *callback, ph_login_done *done,
                       void *ctx)
{
    login->token.callback = callback;
    ph_login_token(login, callback->code, done, ctx);
}

/* ---- Client certificates ---- */

void ph_login_set_certificate(struct ph_login *login, struct ph_bytes addresses, uint64_t since_s)
{
    login->certified_since_s = since_s;
    login->certified = addresses.len > 0 ? ph_arena_bytes(&login->arena, addresses) : (struct ph_bytes){0};
}

/* As with tokens, failures are not counted under the user's name, so that wrong passwords do not lock a certificate out. */
static void check_certificate(struct ph_login *login, struct ph_bytes claimed)
{
    struct ph_auth *auth = login->auth;
    struct ph_bytes rest = login->certified;
    const struct ph_bytes first = ph_bytes_next_word(&rest);
    const char *name =
        ph_arena_printf(&login->arena, "certificate:%.*s", (int)first.len, (const char *)first.ptr);
    struct ph_id user = PH_NO_ID;
    login->name = claimed.len > 0 ? ph_bytes_first(claimed, CLAIMED_NAME_MAX) : first;
    ph_throttle_attempt(auth->throttle, &login->peer, ph_bytes_str(name), &login->attempt);
    int result = ask_throttle(login);
    if (result == PH_OK) {
        result = ph_auth_find_certified_user(auth, login->certified, login->certified_since_s, claimed,
                                             &login->arena, &user, &login->error);
    }
    if (result == PH_OK) {
        set_user(login, user);
        login->credential_name = PH_CREDENTIAL_CERTIFICATE;
        succeed(login);
        return;
    }
    if (result == PH_EDENIED) {
        refuse_credential(login);
    }
    finish(login, PH_LOGIN_FAILED);
}

/* ---- SASL ---- */

static void give_keys(struct ph_login *login)
{
    struct ph_scram_keys keys;
    bool is_known = false;
    uint8_t random[PH_SCRAM_NONCE_BYTES];
    struct ph_buf nonce = PH_BUF(64);
    const int result = take_name(login, login->sasl.user);
    login->generation = ph_auth_generation(login->auth, login->user);
    if (result != PH_OK || ph_auth_scram_keys(login->auth, login->protocol, login->user, &keys, &is_known,
                                              &login->error) != PH_OK) {
        finish(login, PH_LOGIN_FAILED);
        return;
    }
    ph_rand_fill(login->auth->options.rand, random, sizeof random);
    ph_base64_encode(ph_bytes_of(random, sizeof random), &nonce);
    (void)ph_sasl_keys(&login->sasl, &keys, is_known && password_refusal(login) == NULL, ph_buf_view(&nonce));
    ph_wipe(&keys, sizeof keys);
    ph_buf_fini(&nonce);
    /* It is the outcome that comes late. */
    login->delay_ms = 0;
    finish(login, PH_LOGIN_CONTINUE);
}

/* What the mechanism said, RESULT, decides. */
static void proceed(struct ph_login *login, int result)
{
    switch (result) {
    case PH_SASL_CHALLENGE: finish(login, PH_LOGIN_CONTINUE); return;
    case PH_SASL_PASSWORD: check_password(login, login->sasl.user, login->sasl.password); return;
    case PH_SASL_TOKEN: check_token(login, login->sasl.user, login->sasl.password); return;
    case PH_SASL_CERTIFICATE: check_certificate(login, login->sasl.user); return;
    case PH_SASL_KEYS: give_keys(login); return;
    case PH_SASL_PROVEN:
        ph_throttle_succeeded(login->auth->throttle, &login->attempt);
        finish(login, PH_LOGIN_CONTINUE);
        return;
    case PH_SASL_DONE:
        if (login->generation != ph_auth_generation(login->auth, login->user)) {
            fail(login, PH_EBUSY, "the account may have changed during authentication");
        } else {
            finish(login, PH_LOGIN_OK);
        }
        return;
    default: finish(login, PH_LOGIN_FAILED); return;
    }
}

static bool is_offered(const struct ph_login *login, const struct ph_sasl_mechanism *mechanism)
{
    if (ph_sasl_needs_certificate(mechanism)) {
        return login->certified.len > 0;
    }
    return (!ph_sasl_carries_token(mechanism) || ph_auth_has_oidc(login->auth)) &&
           (ph_sasl_shows_password(mechanism) ||
            !ph_accounts_options(login->auth->options.accounts)->is_shared_with_james);
}

void ph_login_sasl(struct ph_login *login, struct ph_bytes mechanism, bool has_initial,
                   struct ph_bytes initial, bool may_plaintext, ph_login_done *done, void *ctx)
{
    begin_step(login, done, ctx);
    const struct ph_sasl_mechanism *found = ph_sasl_find(mechanism);
    if (found == NULL || !is_offered(login, found) || login->sasl.mechanism != NULL) {
        fail(login, PH_ENOTFOUND, "unknown mechanism");
        return;
    }
    if (ph_sasl_shows_password(found) && !may_plaintext) {
        fail(login, PH_ENOTFOUND, "plaintext authentication requires TLS");
        return;
    }
    ph_sasl_init(&login->sasl, found);
    login->sasl.default_domain = ph_accounts_options(login->auth->options.accounts)->default_domain;
    login->sasl.allows_other_user = ph_support_is_offered(login->protocol);
    proceed(login, ph_sasl_start(&login->sasl, has_initial, initial, &login->error));
}

void ph_login_sasl_step(struct ph_login *login, struct ph_bytes response, ph_login_done *done, void *ctx)
{
    begin_step(login, done, ctx);
    if (login->sasl.mechanism == NULL || login->state != PH_LOGIN_CONTINUE) {
        fail(login, PH_EBUG, "no SASL exchange is in progress");
        return;
    }
    if (login->is_token_refused) {
        login->sasl.challenge = (struct ph_bytes){0};
        finish(login, PH_LOGIN_FAILED);
        return;
    }
    bool is_proof = ph_sasl_awaits_proof(&login->sasl);
    if (is_proof && ask_throttle(login) != PH_OK) {
        finish(login, PH_LOGIN_FAILED);
        return;
    }
    int result = ph_sasl_step(&login->sasl, response, &login->error);
    if (is_proof && result == PH_EDENIED) {
        refuse_credential(login);
    }
    proceed(login, result);
}
