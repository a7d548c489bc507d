/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One account as this process knows it, and the list of those. An entry that nobody uses makes room for another where there are too
 * many: what it knew is read again.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/counts/counts.h"
#include "mailbox/user/quotas.h"

/* What may have come in by other ways than those that count it (a repair) is found within LOCAL_MS. */
enum { LOCAL_MS = 600 * 1000, FRESH_MS = 1000, UNKNOWN_MS = 5000 };

static uint64_t now_us(const struct ph_quotas *quotas)
{
    return ph_mono_us(quotas->mailboxes->clock);
}

/* ---- The list ---- */

static bool has_user(const void *item, const void *key)
{
    const struct ph_quota_account *account = item;
    return ph_id_eq(account->user, *(const struct ph_id *)key);
}

static void drop_unused(struct ph_quotas *quotas)
{
    size_t before = quotas->accounts.count;
    for (size_t i = 0; i < PH_QUOTA_BUCKETS && quotas->accounts.count == before; i++) {
        quotas->hand = (quotas->hand + 1) % PH_QUOTA_BUCKETS;
        struct ph_map_node *next;
        for (struct ph_map_node *node = ph_map_bucket(&quotas->accounts, quotas->hand); node != NULL;
             node = next) {
            struct ph_quota_account *account = (struct ph_quota_account *)node;
            next = node->next;
            if (account->users == 0 && account->total == NULL) {
                ph_map_remove(&quotas->accounts, node);
                free(account);
            }
        }
    }
}

struct ph_quota_account *ph_quota_account_find(struct ph_quotas *quotas, struct ph_id user)
{
    return ph_map_find(&quotas->accounts, ph_hash_bytes(user.text), has_user, &user);
}

struct ph_quota_account *ph_quota_account_hold(struct ph_quotas *quotas, struct ph_id user)
{
    struct ph_quota_account *account = ph_quota_account_find(quotas, user);
    if (account == NULL) {
        if (quotas->accounts.count - quotas->member_count >= PH_QUOTA_ACCOUNTS_MAX) {
            drop_unused(quotas);
        }
        account = ph_zalloc(sizeof *account + user.text.len);
        account->user.text =
            ph_bytes_of(memcpy(account->user_text, user.text.ptr, user.text.len), user.text.len);
        ph_map_add(&quotas->accounts, &account->node, ph_hash_bytes(user.text));
    }
    ph_quota_total_join(quotas, account);
    account->users++;
    return account;
}

void ph_quota_account_release(struct ph_quota_account *account)
{
    account->users--;
}

/* ---- What is known of one ---- */

int ph_quota_account_limits(struct ph_quotas *quotas, struct ph_quota_account *account, struct ph_error *err)
{
    bool is_old = !quotas->mailboxes->caps.sees_all_changes &&
                  now_us(quotas) - account->limits_us >= (uint64_t)PH_QUOTA_KNOWN_MS * 1000;
    if (account->has_limits && account->generation == quotas->generation && !is_old) {
        return PH_OK;
    }
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT];
    uint64_t generation = quotas->generation;
    pthread_mutex_unlock(&quotas->lock);
    int result = ph_quota_read_limits(quotas->mailboxes, account->user, limits, err);
    pthread_mutex_lock(&quotas->lock);
    if (result != PH_OK) {
        return result;
    }
    const uint64_t defaults[PH_QUOTA_TYPE_COUNT] = {quotas->options.messages_max, quotas->options.octets_max};
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        account->quota.max[type] = defaults[type] == 0 ? PH_QUOTA_UNLIMITED : defaults[type];
        account->quota.sources[type] = PH_QUOTA_FROM_CONFIG;
        for (unsigned scope = PH_QUOTA_SCOPE_COUNT; scope-- > 0;) {
            if (limits[scope].is_set[type]) {
                account->quota.max[type] = limits[scope].max[type];
                account->quota.sources[type] = scope;
            }
        }
    }
    /* While nobody had a limit nothing was counted. */
    account->has_usage = account->has_usage && account->generation == generation;
    account->has_limits = true;
    account->generation = generation;
    account->limits_us = now_us(quotas);
    return PH_OK;
}

/* What was under way when the reading began may be in it or not, and so may what came since: it is counted, and the usage is
 * exact only where there was nothing of it. */
int ph_quota_account_usage(struct ph_quotas *quotas, struct ph_quota_account *account, bool may_be_unknown,
                           struct ph_error *err)
{
    bool is_unknown = false;
    struct ph_usage pending = account->pending;
    struct ph_usage added = account->added;
    struct ph_usage found;
    account->is_stale = false;
    pthread_mutex_unlock(&quotas->lock);
    int result =
        ph_counts_usage(quotas->mailboxes, account->user, &found, may_be_unknown ? &is_unknown : NULL, err);
    pthread_mutex_lock(&quotas->lock);
    if (result != PH_OK) {
        account->is_stale = true;
        ph_quota_total_suspect(account);
        return result;
    }
    account->quota.usage = found;
    unsigned warning = ph_quota_warning(quotas->mailboxes, &account->quota);
    if (!account->has_usage || account->is_unknown || warning < account->warned) {
        account->warned = warning;
    }
    uint64_t more = pending.messages + account->added.messages - added.messages;
    account->quota.usage.messages += more;
    account->quota.usage.octets += pending.octets + account->added.octets - added.octets;
    account->has_usage = true;
    account->is_unknown = is_unknown;
    account->is_exact = more == 0;
    account->usage_us = now_us(quotas);
    if (!is_unknown) {
        const struct ph_usage counted = account->counted;
        ph_quota_total_change(account, &account->quota.usage, &counted);
    }
    if (!account->is_exact) {
        ph_quota_total_suspect(account);
    }
    return PH_OK;
}

uint64_t ph_quota_usage_max_age_ms(const struct ph_quotas *quotas)
{
    return quotas->mailboxes->caps.sees_all_changes ? LOCAL_MS : PH_QUOTA_KNOWN_MS;
}

bool ph_quota_account_is_old(const struct ph_quotas *quotas, const struct ph_quota_account *account)
{
    const uint64_t max_ms = account->is_unknown ? UNKNOWN_MS : ph_quota_usage_max_age_ms(quotas);
    return !account->has_usage || now_us(quotas) - account->usage_us >= max_ms * 1000 ||
           (account->is_stale && account->warned > 0);
}

bool ph_quota_account_is_true(const struct ph_quotas *quotas, const struct ph_quota_account *account)
{
    uint64_t now = now_us(quotas);
    return !account->is_stale &&
           (now < account->doubted_us ||
            (account->is_exact && (quotas->mailboxes->caps.sees_all_changes ||
                                   now - account->usage_us < (uint64_t)FRESH_MS * 1000)));
}

/* A client may keep a plan under way for as long as it sends: whoever asks meanwhile is not to pay for that each time. */
void ph_quota_account_doubt(const struct ph_quotas *quotas, struct ph_quota_account *account)
{
    account->doubted_us = now_us(quotas) + (uint64_t)FRESH_MS * 1000;
}

/* ---- Life ---- */

struct ph_quotas *ph_quotas_new(struct ph_mailboxes *mailboxes, const struct ph_quota_options *options)
{
    struct ph_quotas *quotas = ph_zalloc(sizeof *quotas);
    quotas->mailboxes = mailboxes;
    quotas->options = *options;
    pthread_mutex_init(&quotas->lock, NULL);
    pthread_mutex_init(&quotas->watch_lock, NULL);
    ph_map_init_fixed(&quotas->accounts, PH_QUOTA_BUCKETS);
    return quotas;
}

void ph_quotas_free(struct ph_quotas **quotas)
{
    if (*quotas == NULL) {
        return;
    }
    ph_map_fini(&(*quotas)->accounts, free);
    ph_map_fini(&(*quotas)->totals, free);
    pthread_mutex_destroy(&(*quotas)->watch_lock);
    pthread_mutex_destroy(&(*quotas)->lock);
    free(*quotas);
    *quotas = NULL;
}
