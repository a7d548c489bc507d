/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A domain's usage is the sum of its accounts' entries, and follows each change of them. So a delivery reads nothing. Before a refusal,
 * only the accounts that have deleted mail are read again. A background count of all accounts gives the first sum, and later finds
 * what other servers did. It runs only while the domain gets mail.
 *
 * The domains of a customer have one total, whose key is their list. A domain that joins or leaves therefore starts a new total.
 */
#include "mailbox/user/quota_total.h"

#include <stdlib.h>

#include "account/customers.h"
#include "account/domain_settings.h"
#include "base/jobs.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/owner.h"
#include "mailbox/user/quotas.h"
#include "net/pool.h"

enum {
    WAIT_US = 3000 * 1000, /* for a count, from its start */
    PAUSE_US = 2000,
    RETRY_US = 5000 * 1000,
    REST_FACTOR = 10,    /* the next count waits this many times as long as the last one took */
    SHOWN_READS_MAX = 16 /* for an answer that refuses nothing */
};

struct ph_quota_total {
    struct ph_map_node node;
    struct ph_job job;
    struct ph_quotas *quotas;
    struct ph_usage usage;
    struct ph_quota_account *first_suspect; /* the accounts whose part may be wrong, oldest first */
    struct ph_quota_account *last_suspect;
    size_t suspect_count;
    bool may_be_low; /* a suspect has gained mail, by a rename */
    bool has_count;
    bool is_counting;
    uint64_t started_us; /* of the last count */
    uint64_t due_us;     /* of the next one */
    char domains[];
};

static uint64_t now_us(const struct ph_quotas *quotas)
{
    return ph_mono_us(quotas->mailboxes->clock);
}

static bool has_domains(const void *item, const void *key)
{
    return ph_bytes_eq(ph_bytes_str(((const struct ph_quota_total *)item)->domains),
                       *(const struct ph_bytes *)key);
}

static void count(struct ph_job *job);

/* Finds the total of DOMAIN's customer. If there is none, it returns NULL, or with MAY_ADD a new one. */
static struct ph_quota_total *find(struct ph_quotas *quotas, struct ph_bytes domain, bool may_add)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes domains = ph_customer_domains(quotas->mailboxes->accounts, domain, &arena);
    struct ph_quota_total *total =
        ph_map_find(&quotas->totals, ph_hash_bytes(domains), has_domains, &domains);
    if (total == NULL && may_add) {
        total = ph_zalloc(sizeof *total + domains.len + 1);
        memcpy(total->domains, domains.ptr, domains.len);
        total->job.run = count;
        total->quotas = quotas;
        ph_map_add(&quotas->totals, &total->node, ph_hash_bytes(domains));
        atomic_store(&quotas->has_totals, true);
    }
    return total;
}

static struct ph_bytes domain_of(const struct ph_quotas *quotas, struct ph_id user)
{
    return ph_domain_of(ph_owner_address(quotas->mailboxes, user));
}

/* Once a total is kept, it is kept up to date even if its limit is removed. */
bool ph_quota_totals_are_in_use(struct ph_quotas *quotas)
{
    struct ph_accounts *accounts = quotas->mailboxes->accounts;
    return atomic_load(&quotas->has_totals) ||
           (accounts != NULL && (ph_domain_setting_is_used(accounts, PH_DOMAIN_BYTES_LIMIT) ||
                                 ph_domain_setting_is_used(accounts, PH_DOMAIN_MESSAGES_LIMIT)));
}

/* Returns whether DOMAIN has a limit. */
static bool read_limits(struct ph_quotas *quotas, struct ph_bytes domain, struct ph_quota *out_quota)
{
    static const enum ph_domain_setting settings[PH_QUOTA_TYPE_COUNT] = {
        [PH_QUOTA_MESSAGES] = PH_DOMAIN_MESSAGES_LIMIT, [PH_QUOTA_OCTETS] = PH_DOMAIN_BYTES_LIMIT};
    const bool is_in_use = ph_quota_totals_are_in_use(quotas);
    *out_quota = (struct ph_quota){0};
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        const uint64_t max = is_in_use
                                 ? ph_domain_setting_get(quotas->mailboxes->accounts, domain, settings[type])
                                 : PH_DOMAIN_UNSET;
        out_quota->max[type] = max == PH_DOMAIN_UNSET ? PH_QUOTA_UNLIMITED : max;
    }
    return !ph_quota_is_unlimited(out_quota);
}

/* ---- Following the accounts ---- */

/* The total is counted again if the customer gets the same domains back. */
static void leave(struct ph_quota_account *account)
{
    struct ph_quota_total *total = account->total;
    for (struct ph_quota_account *at = total->first_suspect; total->suspect_count > 0;
         total->suspect_count--) {
        at->is_suspect = false;
        at = at->next_suspect;
    }
    ph_usage_subtract(&total->usage, &account->counted);
    account->counted = (struct ph_usage){0};
    total->has_count = false;
    total->due_us = 0;
    total->quotas->member_count--;
}

static void assign(struct ph_quota_account *account, struct ph_quota_total *total)
{
    if (account->total == total) {
        return;
    }
    if (account->total != NULL) {
        leave(account);
    }
    account->total = total;
    if (total != NULL) {
        total->quotas->member_count++;
    }
}

void ph_quota_total_join(struct ph_quotas *quotas, struct ph_quota_account *account)
{
    if (quotas->totals.count == 0) {
        return;
    }
    const struct ph_bytes domain = domain_of(quotas, account->user);
    const uint64_t mark =
        quotas->totals.count + ph_customers_mark(quotas->mailboxes->accounts) + ph_hash_bytes(domain);
    if (account->total_mark != mark) {
        account->total_mark = mark;
        assign(account, find(quotas, domain, false));
    }
}

void ph_quota_total_change(struct ph_quota_account *account, const struct ph_usage *more,
                           const struct ph_usage *less)
{
    if (account->total != NULL) {
        ph_usage_subtract(&account->total->usage, &account->counted);
        ph_usage_subtract(&account->counted, less);
        ph_usage_add(&account->counted, more);
        ph_usage_add(&account->total->usage, &account->counted);
    }
}

void ph_quota_total_suspect(struct ph_quota_account *account)
{
    struct ph_quota_total *total = account->total;
    if (total == NULL || account->is_suspect) {
        return;
    }
    account->is_suspect = true;
    account->next_suspect = NULL;
    *(total->suspect_count++ == 0 ? &total->first_suspect : &total->last_suspect->next_suspect) = account;
    total->last_suspect = account;
}

/* Moves ACCOUNT to the total of its present domain, which then reads its usage. */
static void follow_domain(struct ph_quotas *quotas, struct ph_quota_account *account, bool is_suspect)
{
    const struct ph_quota_total *before = account->total;
    ph_quota_total_join(quotas, account);
    if (account->total != NULL && (is_suspect || account->total != before)) {
        ph_quota_total_suspect(account);
        account->total->may_be_low = true;
    }
}

void ph_quota_total_forget_user(struct ph_quotas *quotas, struct ph_id user)
{
    if (quotas->totals.count == 0) {
        return;
    }
    if (ph_id_is_set(user)) {
        struct ph_quota_account *account = ph_quota_account_hold(quotas, user);
        follow_domain(quotas, account, true);
        ph_quota_account_release(account);
        return;
    }
    for (uint32_t i = 0; i < PH_QUOTA_BUCKETS; i++) {
        for (struct ph_map_node *node = ph_map_bucket(&quotas->accounts, i); node != NULL;
             node = node->next) {
            follow_domain(quotas, (struct ph_quota_account *)node, false);
        }
    }
}

static int read_account(struct ph_quotas *quotas, struct ph_quota_account *account, struct ph_error *err)
{
    const int result = ph_quota_account_usage(quotas, account, true, err);
    /* Without its limits, the account's own warnings cannot be derived from this usage. */
    account->has_usage = account->has_usage && account->has_limits;
    return result;
}

static int read_suspect(struct ph_quota_total *total, struct ph_error *err)
{
    struct ph_quota_account *account = total->first_suspect;
    total->first_suspect = account->next_suspect;
    total->suspect_count--;
    account->is_suspect = false;
    account->users++; /* it may leave the total while it is read */
    const int result = read_account(total->quotas, account, err);
    ph_quota_account_release(account);
    return result;
}

/* ---- Counting ---- */

static int count_user(struct ph_id user, void *ctx)
{
    struct ph_quotas *quotas = ctx;
    struct ph_error ignored = {0};
    pthread_mutex_lock(&quotas->lock);
    struct ph_quota_account *account = ph_quota_account_hold(quotas, user);
    const int result = quotas->is_stopping ? PH_EUNAVAILABLE : read_account(quotas, account, &ignored);
    ph_quota_account_release(account);
    pthread_mutex_unlock(&quotas->lock);
    return result;
}

static void count(struct ph_job *job)
{
    struct ph_quota_total *total = (void *)((char *)job - offsetof(struct ph_quota_total, job));
    struct ph_quotas *quotas = total->quotas;
    struct ph_error ignored = {0};
    const bool was_bulk = ph_db_set_bulk(true);
    int result = atomic_load(&quotas->is_stopping) ? PH_EUNAVAILABLE : PH_OK;
    for (struct ph_bytes rest = ph_bytes_str(total->domains); result == PH_OK && rest.len > 0;) {
        result = ph_user_list(quotas->mailboxes->accounts, ph_bytes_next_word(&rest), count_user, quotas,
                              &ignored);
    }
    (void)ph_db_set_bulk(was_bulk);
    pthread_mutex_lock(&quotas->lock);
    const uint64_t rest_us = (now_us(quotas) - total->started_us) * REST_FACTOR;
    const uint64_t least_us = result == PH_OK ? ph_quota_usage_max_age_ms(quotas) * 1000 : RETRY_US;
    total->due_us = now_us(quotas) + (rest_us > least_us ? rest_us : least_us);
    total->has_count = total->has_count || result == PH_OK;
    total->is_counting = false;
    pthread_mutex_unlock(&quotas->lock);
}

static int start_count_if_due(struct ph_quota_total *total, struct ph_error *err)
{
    struct ph_quotas *quotas = total->quotas;
    if (total->is_counting || quotas->is_stopping || now_us(quotas) < total->due_us) {
        return PH_OK;
    }
    const int result =
        quotas->counter != NULL ? PH_OK : ph_jobs_new(1, UINT16_MAX, "ph-quota", &quotas->counter, err);
    total->started_us = now_us(quotas);
    total->is_counting = result == PH_OK && ph_jobs_submit(quotas->counter, &total->job) == PH_OK;
    return result;
}

static void await_count(struct ph_quota_total *total)
{
    struct ph_quotas *quotas = total->quotas;
    while (total->is_counting && now_us(quotas) - total->started_us < WAIT_US) {
        pthread_mutex_unlock(&quotas->lock);
        ph_pool_pause(PAUSE_US);
        pthread_mutex_lock(&quotas->lock);
    }
}

/* Returns the total of ACCOUNT, whose domain has a limit. */
static struct ph_quota_total *total_of(struct ph_quotas *quotas, struct ph_quota_account *account)
{
    ph_quota_total_join(quotas, account);
    if (account->total == NULL) {
        assign(account, find(quotas, domain_of(quotas, account->user), true));
    }
    return account->total;
}

/* Makes TOTAL good enough to accept mail by. */
static int prepare(struct ph_quota_total *total, struct ph_error *err)
{
    int result = start_count_if_due(total, err);
    if (!total->has_count) {
        await_count(total);
    }
    size_t left = total->may_be_low ? total->suspect_count : 0;
    total->may_be_low = false;
    for (; result == PH_OK && left > 0 && total->suspect_count > 0; left--) {
        result = read_suspect(total, err);
    }
    return result;
}

/* ---- Checking ---- */

static bool fits(const struct ph_quota_total *total, const struct ph_quota_request *request,
                 struct ph_quota *quota)
{
    quota->usage = total->usage;
    if (request->how == PH_QUOTA_LAST) {
        ph_usage_subtract(&quota->usage, &request->taken_in_domain);
    }
    return ph_quota_fits(quota, request->more, request->how);
}

int ph_quota_total_check(struct ph_quotas *quotas, struct ph_quota_account *account,
                         const struct ph_quota_request *request, struct ph_error *err)
{
    struct ph_quota quota;
    if (!read_limits(quotas, domain_of(quotas, account->user), &quota)) {
        return PH_OK;
    }
    struct ph_quota_total *total = total_of(quotas, account);
    PH_TRY(prepare(total, err));
    if (fits(total, request, &quota)) {
        return PH_OK;
    }
    await_count(total);
    if (!ph_quota_account_is_true(quotas, account)) {
        ph_quota_total_suspect(account); /* the user may have deleted mail on another server */
    }
    for (size_t left = total->suspect_count;
         left > 0 && total->suspect_count > 0 && !fits(total, request, &quota); left--) {
        PH_TRY(read_suspect(total, err));
    }
    return fits(total, request, &quota) ? PH_OK
                                        : ph_quota_refuse(domain_of(quotas, account->user), &quota, err);
}

int ph_quota_get_total(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_quota *out_quota,
                       struct ph_error *err)
{
    struct ph_quotas *quotas = mailboxes->quotas;
    if (!read_limits(quotas, domain_of(quotas, user), out_quota)) {
        return PH_OK;
    }
    pthread_mutex_lock(&quotas->lock);
    struct ph_quota_account *account = ph_quota_account_hold(quotas, user);
    struct ph_quota_total *total = total_of(quotas, account);
    int result = prepare(total, err);
    for (size_t left = total->suspect_count < SHOWN_READS_MAX ? total->suspect_count : SHOWN_READS_MAX;
         result == PH_OK && left > 0 && total->suspect_count > 0; left--) {
        result = read_suspect(total, err);
    }
    out_quota->usage = total->usage;
    ph_quota_account_release(account);
    pthread_mutex_unlock(&quotas->lock);
    return result;
}

void ph_quota_totals_stop(struct ph_quotas *quotas)
{
    if (quotas != NULL) {
        pthread_mutex_lock(&quotas->lock);
        atomic_store(&quotas->is_stopping, true);
        pthread_mutex_unlock(&quotas->lock);
        ph_jobs_free(&quotas->counter);
    }
}
