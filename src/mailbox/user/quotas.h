/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a process knows of accounts and their quotas: an entry for each that lately got mail and may have a limit.
 *
 * `used` is at least what there is, as far as this process knows: read once, then raised by what is added. What is deleted only makes
 * it stale, and it is read again when that matters: before a refusal, a warning, an answer.
 */
#ifndef PH_MAILBOX_QUOTAS_H
#define PH_MAILBOX_QUOTAS_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/map.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/user/quota.h"

enum { PH_QUOTA_BUCKETS = 4096, PH_QUOTA_ACCOUNTS_MAX = 65536 };

struct ph_jobs;
struct ph_quota_total;

struct ph_quota_account {
    struct ph_map_node node;
    unsigned users;          /* who may touch it without the lock of the list; plans under way are some */
    struct ph_usage pending; /* of plans under way */
    struct ph_usage added;   /* all that was ever taken: by it a reader sees what came meanwhile */
    struct ph_quota quota;   /* usage: `used`, as above */
    bool has_limits;
    bool has_usage;
    bool is_exact;       /* nothing was under way when the usage was read */
    bool is_unknown;     /* the first count was still running: the usage has only what was added */
    bool is_stale;       /* something was deleted since */
    uint64_t generation; /* of the limits */
    uint64_t limits_us;  /* when they were read */
    uint64_t usage_us;
    uint64_t doubted_us;          /* until then nobody waits for plans under way */
    unsigned warned;              /* the percentage that was passed last, and not left since */
    struct ph_quota_total *total; /* of its customer, or NULL; an entry that has one is never dropped */
    struct ph_usage counted;      /* its part of that total */
    bool is_suspect;              /* that part may be wrong */
    struct ph_quota_account *next_suspect;
    uint64_t total_mark; /* of the customers, the totals and its domain, when `total` was looked up */
    struct ph_id user;
    char user_text[];
};

struct ph_quotas {
    struct ph_mailboxes *mailboxes;
    struct ph_quota_options options;
    pthread_mutex_t lock; /* for all below; held for moments */
    bool has_rows;        /* somebody has a limit of his own */
    bool has_looked;
    uint64_t looked_us;
    uint64_t generation; /* one more with every limit that is set here */
    uint32_t hand;       /* where room for new entries is looked for next */
    struct ph_map accounts;
    struct ph_map totals;    /* by the customer's list of domains */
    size_t member_count;     /* of the accounts that have a total */
    struct ph_jobs *counter; /* NULL until the first total is counted */
    atomic_bool has_totals;
    atomic_bool is_stopping;
    /* Held while it is called. */
    pthread_mutex_t watch_lock;
    void (*crossed)(void *ctx, struct ph_id user, unsigned percent);
    void *crossed_ctx;
};

struct ph_quotas *ph_quotas_new(struct ph_mailboxes *mailboxes, const struct ph_quota_options *options);
void ph_quotas_free(struct ph_quotas **quotas);

/* Sum the current usage of all mailboxes of USER from their rows. */
int ph_quota_read_usage(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_usage *out_usage,
                        struct ph_error *err) PH_MUST_USE;

/* quota_account.c. All with the lock, which those that read the store give up meanwhile. */
/* NULL: nothing is known of him. */
struct ph_quota_account *ph_quota_account_find(struct ph_quotas *quotas, struct ph_id user);
struct ph_quota_account *ph_quota_account_hold(struct ph_quotas *quotas, struct ph_id user);
void ph_quota_account_release(struct ph_quota_account *account);
/* Reads them where they are not known, or not any more. */
int ph_quota_account_limits(struct ph_quotas *quotas, struct ph_quota_account *account,
                            struct ph_error *err) PH_MUST_USE;
/* Reads it, whatever is known. With MAY_BE_UNKNOWN it does not wait for the end of a long count. */
int ph_quota_account_usage(struct ph_quotas *quotas, struct ph_quota_account *account, bool may_be_unknown,
                           struct ph_error *err) PH_MUST_USE;
/* Whether its usage is to be read before it is counted with. */
bool ph_quota_account_is_old(const struct ph_quotas *quotas, const struct ph_quota_account *account);
/* False: reading again could say something else. */
bool ph_quota_account_is_true(const struct ph_quotas *quotas, const struct ph_quota_account *account);
/* It was read again and again, and plans were under way each time: for a moment what is known counts as true. */
void ph_quota_account_doubt(const struct ph_quotas *quotas, struct ph_quota_account *account);
/* Returns how long a usage that was read is trusted. */
uint64_t ph_quota_usage_max_age_ms(const struct ph_quotas *quotas);

/* quota.c */
void ph_usage_add(struct ph_usage *usage, const struct ph_usage *more);
void ph_usage_subtract(struct ph_usage *usage, const struct ph_usage *less);
bool ph_quota_is_unlimited(const struct ph_quota *quota);
bool ph_quota_fits(const struct ph_quota *quota, const struct ph_usage *more, enum ph_quota_how how);
/* Returns PH_EOVERQUOTA for the address or domain NAME. */
int ph_quota_refuse(struct ph_bytes name, const struct ph_quota *quota, struct ph_error *err);

/* quota_total.c. These two are called without the lock. */
bool ph_quota_totals_are_in_use(struct ph_quotas *quotas);
/* Ends the background counts. QUOTAS may be NULL. */
void ph_quota_totals_stop(struct ph_quotas *quotas);

struct ph_quota_request {
    const struct ph_usage *more;
    enum ph_quota_how how;
    struct ph_usage
        taken_in_domain; /* for other recipients of the same message; PH_QUOTA_LAST disregards it */
};

/* The rest needs the lock, which the check may give up in the meantime. If it passes, the room is there now. */
int ph_quota_total_check(struct ph_quotas *quotas, struct ph_quota_account *account,
                         const struct ph_quota_request *request, struct ph_error *err) PH_MUST_USE;
/* Links ACCOUNT to the total of its customer, if one is kept. */
void ph_quota_total_join(struct ph_quotas *quotas, struct ph_quota_account *account);
void ph_quota_total_change(struct ph_quota_account *account, const struct ph_usage *more,
                           const struct ph_usage *less);
/* Notes that ACCOUNT may have less mail than was counted. */
void ph_quota_total_suspect(struct ph_quota_account *account);
/* Notes that USER may have any amount of mail or another domain, after a removal or a rename. With PH_NO_ID, any user may have another domain. */
void ph_quota_total_forget_user(struct ph_quotas *quotas, struct ph_id user);

#endif
