/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state PH_ACCOUNT_SECOND_FACTOR has the factor's name, so a login decides from memory. The rest is in notes of the account
 * (PH_RECORD_FACTOR_SECRETS), which are read only when someone with the right password gives a code.
 */
#include "auth/credential/second_factor.h"

#include <sodium.h>
#include <stdio.h>

#include "account/account_state.h"
#include "account/epoch.h"
#include "account/records.h"
#include "auth/access.h"
#include "auth/auth-private.h"
#include "auth/credential/totp.h"
#include "auth/credential/web_sessions.h"
#include "base/local.h"
#include "base/mem.h"

#define SECRET_NOTE "secret"
#define USE_NOTE "use"             /* the members of struct use, separated by spaces */
#define RECOVERY_NOTES "recovery/" /* and the hash of a code; see code_mark for the value */

enum {
    RECOVERY_CHARS = 16, /* 80 bits, which need no slow hash */
    FREE_FAILURES = 5,
    DOUBLINGS_MAX = 7, /* of the wait, from one step to about an hour */
};

static const char *const names[] = {"none", "totp", "oidc"};

const char *ph_second_factor_name(enum ph_second_factor factor)
{
    return names[factor];
}

enum ph_second_factor ph_second_factor_of(struct ph_accounts *accounts, struct ph_id user)
{
    if (!ph_account_state_is_used(ph_accounts_states(accounts), PH_ACCOUNT_SECOND_FACTOR)) {
        return PH_SECOND_FACTOR_NONE;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_bytes name = {0};
    enum ph_second_factor factor = PH_SECOND_FACTOR_NONE;
    if (ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_SECOND_FACTOR, user.text, &arena,
                             &name)) {
        /* An unknown factor turns the password off too. */
        factor = ph_bytes_eq(name, ph_bytes_str(names[PH_SECOND_FACTOR_TOTP])) ? PH_SECOND_FACTOR_TOTP
                                                                               : PH_SECOND_FACTOR_OIDC;
    }
    return factor;
}

const char *ph_second_factor_refusal(struct ph_accounts *accounts, struct ph_id user, const char *protocol)
{
    const enum ph_second_factor factor = ph_second_factor_of(accounts, user);
    /* `user verify` logs in as "admin", and opens nothing. */
    if (factor == PH_SECOND_FACTOR_NONE || strcmp(protocol, "admin") == 0) {
        return NULL;
    }
    if (factor == PH_SECOND_FACTOR_OIDC) {
        return "the account signs in by OIDC, so its password is off";
    }
    return ph_is_web_protocol(protocol)
               ? NULL
               : "the account has a second factor, so it needs an app password or OAuth";
}

/* ---- Changes ---- */

struct job {
    struct ph_accounts *accounts;
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_id user;
    unsigned count;       /* of the notes that were listed */
    unsigned valid_codes; /* among them */
    struct ph_error *err;
};

static void begin(struct job *job, struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    *job = (struct job){.accounts = accounts, .user = user, .err = err};
    ph_arena_init(&job->arena, 0);
    ph_plan_init(&job->plan, &job->arena);
}

static int end(struct job *job, int result)
{
    ph_arena_fini(&job->arena);
    return result;
}

static int apply(struct job *job)
{
    return job->plan.count > 0 ? ph_db_apply(ph_accounts_db(job->accounts), &job->plan, job->err) : PH_OK;
}

/* An empty VALUE removes the note. */
static void plan_note(struct job *job, const char *name, struct ph_bytes value)
{
    ph_record_set(&job->plan, PH_RECORD_FACTOR_SECRETS, job->user, ph_bytes_str(name), value);
}

/* Returns the value of the recovery codes that work in the user's epoch. */
static struct ph_bytes code_mark(struct job *job)
{
    const uint64_t epoch = ph_epoch_of(ph_accounts_states(job->accounts), job->user);
    return ph_bytes_str(ph_arena_printf(&job->arena, "%llu", (unsigned long long)epoch + 1));
}

static int plan_removal(const struct ph_record_entry *row, void *ctx)
{
    struct job *job = ctx;
    job->count++;
    job->valid_codes += ph_bytes_eq(row->value, code_mark(job)) ? 1 : 0;
    plan_note(job, ph_arena_strdup(&job->arena, row->key), PH_BYTES(""));
    return 0;
}

/* Counts the notes that start with PREFIX, and adds their removal to the plan. */
static int list_notes(struct job *job, const char *prefix)
{
    return ph_records_list(ph_accounts_db(job->accounts), PH_RECORD_FACTOR_SECRETS, job->user,
                           ph_bytes_str(prefix), plan_removal, job, job->err);
}

static int set_state(struct job *job, enum ph_second_factor factor)
{
    return ph_account_state_set(ph_accounts_states(job->accounts), PH_ACCOUNT_SECOND_FACTOR, job->user.text,
                                ph_bytes_str(factor == PH_SECOND_FACTOR_NONE ? "" : names[factor]), job->err);
}

/* MAY_LAG: another datacenter may have a factor of which nothing has arrived. */
static int replace(struct job *job, enum ph_second_factor factor, bool may_lag)
{
    PH_TRY(list_notes(job, ""));
    /* The notes show a factor that this server has not heard of yet. */
    if (may_lag || job->count > 0 || factor != PH_SECOND_FACTOR_NONE ||
        ph_account_state_get(ph_accounts_states(job->accounts), PH_ACCOUNT_SECOND_FACTOR, job->user.text,
                             NULL, NULL)) {
        PH_TRY(set_state(job, factor));
    }
    return apply(job);
}

int ph_second_factor_set(struct ph_accounts *accounts, struct ph_id user, enum ph_second_factor factor,
                         struct ph_error *err)
{
    struct job job;
    begin(&job, accounts, user, err);
    return end(&job, replace(&job, factor, ph_db_may_lag(ph_accounts_db(accounts))));
}

int ph_second_factor_purge(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    struct job job;
    begin(&job, accounts, user, err);
    return end(&job, replace(&job, PH_SECOND_FACTOR_NONE, false));
}

int ph_second_factor_end_sessions(struct ph_auth *auth, struct ph_id user, struct ph_error *err)
{
    struct job job;
    begin(&job, auth->options.accounts, user, err);
    ph_records_remove(&job.plan, PH_RECORD_WEB_SESSIONS, user);
    const int result = end(&job, apply(&job));
    return result == PH_OK ? ph_access_end_sessions(auth, user, PH_CREDENTIAL_PASSWORD, err) : result;
}

/* Letter case, spaces and hyphens do not matter. */
static struct ph_bytes normalize(struct ph_bytes code, struct ph_arena *arena)
{
    char *text = ph_arena_alloc(arena, code.len + 1);
    size_t len = 0;
    for (size_t i = 0; i < code.len; i++) {
        if (code.ptr[i] != ' ' && code.ptr[i] != '-') {
            text[len++] = ph_ascii_lower((char)code.ptr[i]);
        }
    }
    return ph_bytes_of(text, len);
}

static const char *recovery_note(struct job *job, struct ph_bytes code)
{
    uint8_t hash[crypto_hash_sha256_BYTES];
    char text[(2 * sizeof hash) + 1];
    code = normalize(code, &job->arena);
    crypto_hash_sha256(hash, code.ptr, code.len);
    return ph_arena_printf(&job->arena, RECOVERY_NOTES "%s",
                           sodium_bin2hex(text, sizeof text, hash, sizeof hash));
}

static int plan_recovery_codes(struct job *job, struct ph_recovery_codes *out_codes)
{
    char raw[RECOVERY_CHARS + 1];
    for (size_t i = 0; i < PH_RECOVERY_CODES; i++) {
        ph_totp_random(raw, RECOVERY_CHARS);
        (void)snprintf(out_codes->text[i], PH_RECOVERY_CODE_BYTES, "%.4s-%.4s-%.4s-%.4s", raw, raw + 4,
                       raw + 8, raw + 12);
        plan_note(job, recovery_note(job, ph_bytes_str(raw)), code_mark(job));
    }
    ph_wipe(raw, sizeof raw);
    return list_notes(job, RECOVERY_NOTES);
}

struct use {
    uint64_t step;     /* of the last accepted code */
    uint64_t failures; /* since then */
    uint64_t until_s;  /* no code of the app is checked before this Unix time */
};

static void plan_use(struct job *job, struct use use)
{
    const char *text = ph_arena_printf(&job->arena, "%llu %llu %llu", (unsigned long long)use.step,
                                       (unsigned long long)use.failures, (unsigned long long)use.until_s);
    plan_note(job, USE_NOTE, ph_bytes_str(text));
}

static uint64_t now_s(const struct job *job)
{
    return ph_account_states_now_us(ph_accounts_states(job->accounts)) / 1000000;
}

/* The state comes last: without the notes, it would lock the user out. */
int ph_second_factor_enrol(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes secret,
                           struct ph_bytes code, struct ph_recovery_codes *out_codes, struct ph_error *err)
{
    if (!ph_totp_is_secret(secret)) {
        return ph_fail(err, PH_EINVALID, "secret: expected %d characters of base32", PH_TOTP_SECRET_CHARS);
    }
    struct job job;
    begin(&job, accounts, user, err);
    const uint64_t step = ph_totp_match(secret, normalize(code, &job.arena), now_s(&job));
    if (step == 0) {
        return end(&job, ph_fail(err, PH_EINVALID, "the code is wrong; check the clock of your phone"));
    }
    plan_note(&job, SECRET_NOTE, secret);
    plan_use(&job, (struct use){.step = step});
    int result = ph_epoch_approve(ph_accounts_states(accounts), user, PH_ACCOUNT_SECOND_FACTOR, secret, err);
    result = result == PH_OK ? plan_recovery_codes(&job, out_codes) : result;
    result = result == PH_OK ? apply(&job) : result;
    return end(&job, result == PH_OK ? set_state(&job, PH_SECOND_FACTOR_TOTP) : result);
}

int ph_recovery_codes_renew(struct ph_accounts *accounts, struct ph_id user,
                            struct ph_recovery_codes *out_codes, struct ph_error *err)
{
    struct job job;
    begin(&job, accounts, user, err);
    const int result = plan_recovery_codes(&job, out_codes);
    return end(&job, result == PH_OK ? apply(&job) : result);
}

int ph_recovery_codes_count(struct ph_accounts *accounts, struct ph_id user, unsigned *out_count,
                            struct ph_error *err)
{
    struct job job;
    begin(&job, accounts, user, err);
    const int result = list_notes(&job, RECOVERY_NOTES);
    *out_count = job.valid_codes;
    return end(&job, result);
}

/* ---- Checking a code ---- */

static int get_note(struct job *job, const char *name, struct ph_bytes *out_value)
{
    return ph_record_get(ph_accounts_db(job->accounts), PH_RECORD_FACTOR_SECRETS, job->user,
                         ph_bytes_str(name), &job->arena, out_value, job->err);
}

static bool is_held(const struct job *job, struct ph_bytes secret)
{
    return secret.len > 0 &&
           !ph_epoch_allows(ph_accounts_states(job->accounts), job->user, PH_ACCOUNT_SECOND_FACTOR, secret);
}

int ph_second_factor_review(struct ph_accounts *accounts, struct ph_id user, bool keeps, bool *out_was_held,
                            struct ph_error *err)
{
    struct job job;
    struct ph_bytes secret = {0};
    begin(&job, accounts, user, err);
    int result = ph_second_factor_of(accounts, user) == PH_SECOND_FACTOR_TOTP
                     ? get_note(&job, SECRET_NOTE, &secret)
                     : PH_OK;
    *out_was_held = result == PH_OK && is_held(&job, secret);
    if (*out_was_held && keeps) {
        result = ph_epoch_approve(ph_accounts_states(accounts), user, PH_ACCOUNT_SECOND_FACTOR, secret, err);
    }
    return end(&job, result);
}

/* These two plan what is to be recorded, and return the verdict. A recovery code needs no wait, so the owner can always get in. */

static int judge_recovery_code(struct job *job, struct ph_bytes code, struct use use)
{
    const char *note = recovery_note(job, code);
    struct ph_bytes value = {0};
    PH_TRY(get_note(job, note, &value));
    if (!ph_bytes_eq(value, code_mark(job))) {
        return ph_fail(job->err, PH_EDENIED, "the code is wrong or was already used");
    }
    plan_note(job, note, PH_BYTES(""));
    plan_use(job, (struct use){.step = use.step});
    return PH_OK;
}

static int judge_app_code(struct job *job, struct ph_bytes code, struct use use)
{
    const uint64_t now = now_s(job);
    struct ph_bytes secret = {0};
    if (now < use.until_s) {
        return ph_fail(job->err, PH_ELIMIT,
                       "too many codes were wrong; wait %llu seconds, or use a recovery code",
                       (unsigned long long)(use.until_s - now));
    }
    PH_TRY(get_note(job, SECRET_NOTE, &secret));
    if (is_held(job, secret)) {
        return ph_fail(
            job->err, PH_EDENIED,
            "the authenticator app dates from before a lockdown; ask your administrator to review it");
    }
    const uint64_t step = ph_totp_match(secret, code, now);
    if (step > use.step) {
        plan_use(job, (struct use){.step = step});
        return PH_OK;
    }
    if (++use.failures >= FREE_FAILURES) {
        const uint64_t doublings = use.failures - FREE_FAILURES;
        use.until_s =
            now + ((uint64_t)PH_TOTP_STEP_SECONDS << (doublings < DOUBLINGS_MAX ? doublings : DOUBLINGS_MAX));
    }
    plan_use(job, use);
    return ph_fail(job->err, PH_EDENIED, "the code is wrong or was already used");
}

int ph_second_factor_check(struct ph_auth *auth, struct ph_id user, struct ph_bytes code,
                           struct ph_error *err)
{
    struct job job;
    struct use use = {0};
    struct ph_bytes text = {0};
    begin(&job, auth->options.accounts, user, err);
    code = normalize(code, &job.arena);
    pthread_mutex_lock(&auth->code_lock);
    int verdict = get_note(&job, USE_NOTE, &text);
    if (verdict == PH_OK) {
        (void)ph_bytes_to_u64(ph_bytes_next_word(&text), &use.step);
        (void)ph_bytes_to_u64(ph_bytes_next_word(&text), &use.failures);
        (void)ph_bytes_to_u64(ph_bytes_next_word(&text), &use.until_s);
        verdict = code.len == PH_TOTP_DIGITS ? judge_app_code(&job, code, use)
                                             : judge_recovery_code(&job, code, use);
    }
    /* A verdict that cannot be recorded is not given. */
    const int result = apply(&job);
    pthread_mutex_unlock(&auth->code_lock);
    return end(&job, result == PH_OK ? verdict : result);
}
