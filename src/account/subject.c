/* SPDX-License-Identifier: Apache-2.0 */
#include "account/subject.h"

#include "account/accounts-private.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/subject_rows.h"
#include "account/withdrawn.h"
#include "base/local.h"
#include "base/thread.h"

enum { LOCK_SECONDS = 10 };

/* The account that is checked or changed. */
struct job {
    struct ph_accounts *accounts;
    struct ph_id user;
    struct ph_bytes address;
    struct ph_arena arena;
    struct ph_error *err;
};

static void begin_job(struct job *job, struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    *job = (struct job){.accounts = accounts, .user = user, .err = err};
    ph_arena_init(&job->arena, 0);
    job->address = ph_user_name(accounts, user);
}

void ph_subject_uncache(struct ph_accounts *accounts, struct ph_id user)
{
    ph_name_cache_drop(accounts->names, PH_NAME_SUBJECT, user.text);
}

int ph_subject_get(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                   struct ph_subject *out_subject, struct ph_error *err)
{
    ph_subject_uncache(accounts, user);
    return ph_subject_row_get(accounts, user, arena, out_subject, err);
}

/* A binding to an earlier provider says nothing about the subjects of the present one. */
static bool applies(const struct ph_subject *bound, struct ph_bytes issuer)
{
    return bound->subject.len > 0 &&
           (bound->issuer.len == 0 || issuer.len == 0 || ph_bytes_eq(bound->issuer, issuer));
}

static bool is_same(const struct ph_subject *bound, const struct ph_subject *subject)
{
    return applies(bound, subject->issuer) && ph_bytes_eq(bound->subject, subject->subject);
}

/* ---- One account for each subject ---- */

/* The holder of the lock waits for the store, which may not respond. */
static int lock_bindings(struct job *job)
{
    const uint64_t until_us = ph_after_ms(LOCK_SECONDS * 1000);
    while (pthread_mutex_trylock(&job->accounts->subject_lock) != 0) {
        if (ph_now_us() >= until_us) {
            return ph_fail(job->err, PH_EBUSY,
                           "another account is being bound to its OIDC subject; try again later");
        }
        ph_sleep_ms(1);
    }
    return PH_OK;
}

static struct ph_authored authored_of(struct ph_id user, struct ph_bytes subject, struct ph_arena *arena)
{
    return (struct ph_authored){
        ph_bytes_str(ph_arena_printf(arena, "u:%s", ph_arena_strdup(arena, user.text))),
        ph_record_kind(PH_RECORD_OIDC_SUBJECT)->name, PH_BYTES(""), subject, PH_AUTHOR_SITE};
}

int ph_subject_note_author(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes subject,
                           enum ph_rule_author author, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_authored binding = authored_of(user, subject, &arena);
    return ph_author_set(accounts, &binding, author, PH_BYTES(""), err);
}

/* A customer can type any subject, so their binding counts only among their own accounts. */
static bool is_another_customers(struct job *job, struct ph_id user, const struct ph_subject *bound)
{
    const struct ph_authored binding = authored_of(user, bound->subject, &job->arena);
    return ph_author_get(job->accounts, &binding, &job->arena) != PH_AUTHOR_SITE &&
           !ph_domains_have_same_customer(job->accounts, ph_domain_of(ph_user_name(job->accounts, user)),
                                          ph_domain_of(job->address));
}

/* Finds the address of another account that is bound to SUBJECT. *OUT_NAME is empty if there is none. */
static int find_other(struct job *job, const struct ph_subject *subject, struct ph_bytes *out_name)
{
    struct ph_accounts *accounts = job->accounts;
    struct ph_subject_candidate *one = NULL;
    *out_name = PH_BYTES("");
    PH_TRY(ph_subject_index_get(accounts, subject->subject, &job->arena, &one, job->err));
    for (; one != NULL && out_name->len == 0; one = one->next) {
        const struct ph_id user = one->user;
        struct ph_subject bound;
        if (ph_id_eq(user, job->user) || !ph_user_is_current(accounts, user)) {
            continue;
        }
        PH_TRY(ph_subject_get(accounts, user, &job->arena, &bound, job->err));
        if (is_same(&bound, subject) && !is_another_customers(job, user, &bound)) {
            /* The table of addresses does not record a removal by James. */
            const int result = ph_accounts_check_user(accounts, user, job->err);
            *out_name = result == PH_OK ? ph_user_name(accounts, user) : *out_name;
            PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
        }
    }
    return PH_OK;
}

static int check_no_other(struct job *job, const struct ph_subject *subject)
{
    struct ph_bytes other;
    PH_TRY(find_other(job, subject, &other));
    return other.len > 0 ? ph_fail(job->err, PH_EDENIED,
                                   "the token's subject is bound to %s: see user set --oidc-subject",
                                   ph_arena_strdup(&job->arena, other))
                         : PH_OK;
}

/* Like check_no_other, but caches a success. */
static int check_exclusive(struct job *job, const struct ph_subject *subject)
{
    struct ph_name_cache *cache = job->accounts->names;
    struct ph_id holder = {0};
    bool is_there = false;
    if (ph_name_cache_get(cache, PH_NAME_SUBJECT_HOLDER, subject->subject, &job->arena, &is_there,
                          &holder.text) &&
        ph_id_eq(holder, job->user)) {
        return PH_OK;
    }
    const uint64_t mark = ph_name_cache_mark(cache);
    PH_TRY(check_no_other(job, subject));
    ph_name_cache_put(cache, mark, PH_NAME_SUBJECT_HOLDER, subject->subject, true, job->user.text);
    return PH_OK;
}

/* The error does not name the other account, which may be outside the caller's domains. */
static int bind_if_free(struct job *job, const struct ph_subject *subject)
{
    struct ph_bytes other;
    PH_TRY(find_other(job, subject, &other));
    if (other.len > 0) {
        return ph_fail(job->err, PH_ECONFLICT,
                       "another account is bound to this OIDC subject; unbind that one first with "
                       "user set --oidc-subject \"\"");
    }
    return ph_subject_row_put(job->accounts, job->user, subject, job->err);
}

int ph_subject_set(struct ph_accounts *accounts, struct ph_id user, const struct ph_subject *subject,
                   struct ph_error *err)
{
    if (subject->subject.len > PH_OIDC_SUBJECT_MAX) {
        return ph_fail(err, PH_EINVALID, "an OIDC subject has at most %d bytes", PH_OIDC_SUBJECT_MAX);
    }
    struct job job;
    begin_job(&job, accounts, user, err);
    struct ph_subject old = {0};
    int result = ph_subject_row_get(accounts, job.user, &job.arena, &old, err);
    if (result == PH_OK && old.subject.len > 0 && !ph_bytes_eq(old.subject, subject->subject)) {
        result = ph_withdrawn_note(
            accounts, &(struct ph_granted){PH_RECORD_OIDC_SUBJECT, job.address, old.subject}, err);
    }
    if (result == PH_OK) {
        result = subject->subject.len == 0 ? ph_subject_row_put(accounts, job.user, subject, err)
                                           : lock_bindings(&job);
    }
    if (result == PH_OK && subject->subject.len > 0) {
        result = bind_if_free(&job, subject);
        pthread_mutex_unlock(&accounts->subject_lock);
    }
    ph_arena_fini(&job.arena);
    return result;
}

/* ---- Tokens ---- */

/* Reports whether USER is another account that had the address of JOB. */
static bool had_address(const struct job *job, struct ph_id user)
{
    return !ph_id_eq(user, job->user) &&
           (ph_bytes_eq(ph_user_name(job->accounts, user), job->address) ||
            ph_bytes_eq(ph_id_first_address(user.text), job->address) ||
            ph_id_eq(user, ph_address_row(job->accounts->states, job->address).previous));
}

static int check_former_holders(struct job *job, const struct ph_oidc_verdict *token)
{
    struct ph_accounts *accounts = job->accounts;
    if (token->issued_seconds > 0 &&
        (uint64_t)token->issued_seconds < ph_name_held_since_us(accounts, job->address) / 1000000) {
        return ph_fail(job->err, PH_EDENIED, "the token is older than the account");
    }
    const struct ph_address_row row = ph_address_row(accounts->states, job->address);
    if (row.since_us == 0 || token->subject.len == 0) {
        return PH_OK;
    }
    /* A partial backup has no index. */
    struct ph_subject_candidate previous = {row.previous, UINT64_MAX};
    PH_TRY(ph_subject_index_get(accounts, token->subject, &job->arena, &previous.next, job->err));
    for (const struct ph_subject_candidate *one = &previous; one != NULL; one = one->next) {
        struct ph_subject bound = {0};
        if (ph_id_is_set(one->user) && had_address(job, one->user)) {
            PH_TRY(ph_subject_row_get(accounts, one->user, &job->arena, &bound, job->err));
        }
        /* In a keyspace shared with James, all holders have one id, and only the index outlives each. */
        const bool had_same_id =
            ph_id_eq(one->user, job->user) && !ph_id_survives(accounts->states, one->user, one->bound_us);
        if (had_same_id || is_same(&bound, &(struct ph_subject){token->issuer, token->subject})) {
            return ph_fail(
                job->err, PH_EDENIED,
                "the token's subject had an earlier account with this address: see user set --oidc-subject");
        }
    }
    return PH_OK;
}

/* Checks that the address in TOKEN is enough to open an account without a binding. */
static int check_unbound(struct job *job, const struct ph_oidc_verdict *token)
{
    if (ph_account_state_get(job->accounts->states, PH_RULE_ADMINISTRATOR, job->user.text, NULL, NULL) ||
        ph_account_state_get(job->accounts->states, PH_ACCOUNT_SECOND_FACTOR, job->user.text, NULL, NULL)) {
        return ph_fail(job->err, PH_EDENIED,
                       "an account with a role or a second factor must be bound with user set "
                       "--oidc-subject; the token's subject is \"%s\"",
                       ph_arena_strdup(&job->arena, token->subject));
    }
    return check_former_holders(job, token);
}

/* Binds the account to TOKEN, unless another login just has. Needs the subject lock. */
static int bind_first(struct job *job, const struct ph_oidc_verdict *token, struct ph_subject *out_bound)
{
    PH_TRY(ph_subject_get(job->accounts, job->user, &job->arena, out_bound, job->err));
    if (applies(out_bound, token->issuer)) {
        return PH_OK;
    }
    *out_bound = (struct ph_subject){token->issuer, token->subject};
    PH_TRY(check_unbound(job, token));
    PH_TRY(check_no_other(job, out_bound));
    /* A full disk must not prevent logins. The next one tries again. */
    (void)!ph_subject_row_put(job->accounts, job->user, out_bound, &(struct ph_error){0});
    return PH_OK;
}

static int check_token(struct job *job, const struct ph_oidc_verdict *token)
{
    struct ph_subject bound;
    int result = ph_subject_row_get(job->accounts, job->user, &job->arena, &bound, job->err);
    if (result == PH_OK && !applies(&bound, token->issuer)) {
        if (token->subject.len == 0) {
            return check_unbound(job, token);
        }
        result = lock_bindings(job);
        if (result == PH_OK) {
            result = bind_first(job, token, &bound);
            pthread_mutex_unlock(&job->accounts->subject_lock);
        }
    }
    if (result == PH_OK && !ph_bytes_eq(bound.subject, token->subject)) {
        return ph_fail(job->err, PH_EDENIED,
                       "the account is bound to another subject: see user set --oidc-subject");
    }
    /* Another server may have bound the subject twice. An operator's binding then prevails. */
    return result == PH_OK && bound.issuer.len > 0 ? check_exclusive(job, &bound) : result;
}

int ph_subject_check(struct ph_accounts *accounts, struct ph_id user, const struct ph_oidc_verdict *token,
                     struct ph_error *err)
{
    struct job job;
    begin_job(&job, accounts, user, err);
    const int result = check_token(&job, token);
    ph_arena_fini(&job.arena);
    return result;
}
