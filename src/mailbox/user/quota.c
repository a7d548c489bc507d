/* SPDX-License-Identifier: Apache-2.0 */
/*
 * No counter is updated with a message: that would be one more write for each, and would drift. Usage is read when it is first
 * needed (mailbox/counts/counts.h), and what is added since is known. So a delivery to an account with room costs a look into memory, and only one
 * that would be refused reads again, lest it be refused for what was deleted.
 */
#include "mailbox/user/quota.h"

#include "account/account_state.h"
#include "account/domain_settings.h"
#include "mailbox/acl/rights.h"
#include "mailbox/hidden.h"
#include "mailbox/owner.h"
#include "mailbox/user/quotas.h"
#include "net/pool.h"
#include "store/account/james_limit.h"

/* Plans under way make a sum uncertain until they are done, which takes as long as a disk's sync. */
enum { TRIES_MAX = 6, PAUSE_US = 1000 };
/* How long other nodes may take to see that there is a first limit. */
enum { LOOK_MS = 300 * 1000, JAMES_LOOK_MS = 5 * 1000 };

/* ---- Numbers ---- */

void ph_usage_add(struct ph_usage *usage, const struct ph_usage *more)
{
    usage->messages += more->messages;
    usage->octets += more->octets;
}

void ph_usage_subtract(struct ph_usage *usage, const struct ph_usage *less)
{
    usage->messages -= less->messages < usage->messages ? less->messages : usage->messages;
    usage->octets -= less->octets < usage->octets ? less->octets : usage->octets;
}

static unsigned percent_of(uint64_t used, uint64_t max)
{
    if (max == PH_QUOTA_UNLIMITED) {
        return 0;
    }
    if (used >= max) {
        return 100;
    }
    return (unsigned)(max > UINT64_MAX / 100 ? used / (max / 100) : used * 100 / max);
}

unsigned ph_quota_percent(const struct ph_quota *quota)
{
    unsigned messages = percent_of(quota->usage.messages, quota->max[PH_QUOTA_MESSAGES]);
    unsigned octets = percent_of(quota->usage.octets, quota->max[PH_QUOTA_OCTETS]);
    return messages > octets ? messages : octets;
}

unsigned ph_quota_warning(const struct ph_mailboxes *mailboxes, const struct ph_quota *quota)
{
    const struct ph_quota_options *options = &mailboxes->quotas->options;
    unsigned percent = ph_quota_percent(quota);
    unsigned passed = 0;
    for (unsigned i = 0; i < options->warning_count; i++) {
        passed = percent >= options->warnings[i] ? options->warnings[i] : passed;
    }
    return passed;
}

bool ph_quota_has_warnings(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->quotas->options.warning_count > 0;
}

bool ph_quota_fits(const struct ph_quota *quota, const struct ph_usage *more, enum ph_quota_how how)
{
    const uint64_t used[PH_QUOTA_TYPE_COUNT] = {quota->usage.messages, quota->usage.octets};
    const uint64_t added[PH_QUOTA_TYPE_COUNT] = {more->messages, more->octets};
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        uint64_t max = quota->max[type];
        bool is_full =
            how == PH_QUOTA_LAST ? used[type] >= max : added[type] > max || used[type] > max - added[type];
        if (max != PH_QUOTA_UNLIMITED && is_full) {
            return false;
        }
    }
    return true;
}

bool ph_quota_is_unlimited(const struct ph_quota *quota)
{
    return quota->max[PH_QUOTA_MESSAGES] == PH_QUOTA_UNLIMITED &&
           quota->max[PH_QUOTA_OCTETS] == PH_QUOTA_UNLIMITED;
}

/* ---- Is there room ---- */

static bool has_user_limits(struct ph_mailboxes *mailboxes)
{
    struct ph_quotas *quotas = mailboxes->quotas;
    if (quotas->options.messages_max != 0 || quotas->options.octets_max != 0) {
        return true;
    }
    const uint64_t look_ms = ph_store_james_limits_apply(mailboxes->db) ? JAMES_LOOK_MS : LOOK_MS;
    uint64_t now_us = ph_mono_us(mailboxes->clock);
    pthread_mutex_lock(&quotas->lock);
    bool has_rows = quotas->has_rows;
    bool is_known = has_rows || (quotas->has_looked && (mailboxes->caps.sees_all_changes ||
                                                        now_us - quotas->looked_us < look_ms * 1000));
    pthread_mutex_unlock(&quotas->lock);
    struct ph_error ignored;
    /* Where the store does not say, whoever asks for the limits will be told. */
    if (is_known || ph_store_quota_limits_any(mailboxes->db, &has_rows, &ignored) != PH_OK) {
        return !is_known || has_rows;
    }
    pthread_mutex_lock(&quotas->lock);
    quotas->has_rows = quotas->has_rows || has_rows;
    quotas->has_looked = true;
    quotas->looked_us = now_us;
    has_rows = quotas->has_rows;
    pthread_mutex_unlock(&quotas->lock);
    return has_rows;
}

bool ph_quota_is_in_use(struct ph_mailboxes *mailboxes)
{
    return has_user_limits(mailboxes) || ph_quota_totals_are_in_use(mailboxes->quotas);
}

enum { USAGE_TEXT_BYTES = 64 };

static void describe_usage(uint64_t used, uint64_t max, const char *unit, char out_text[USAGE_TEXT_BYTES])
{
    if (max > INT64_MAX) {
        (void)snprintf(out_text, USAGE_TEXT_BYTES, "%llu %s (no limit)", (unsigned long long)used, unit);
    } else {
        (void)snprintf(out_text, USAGE_TEXT_BYTES, "%llu of %llu %s", (unsigned long long)used,
                       (unsigned long long)max, unit);
    }
}

int ph_quota_refuse(struct ph_bytes name, const struct ph_quota *quota, struct ph_error *err)
{
    char messages[USAGE_TEXT_BYTES];
    char bytes[USAGE_TEXT_BYTES];
    describe_usage(quota->usage.messages, quota->max[PH_QUOTA_MESSAGES], "messages", messages);
    describe_usage(quota->usage.octets, quota->max[PH_QUOTA_OCTETS], "bytes", bytes);
    return ph_fail(err, PH_EOVERQUOTA, "%.*s is over quota: %s, %s", (int)name.len, (const char *)name.ptr,
                   messages, bytes);
}

static void pause_without_lock(struct ph_quotas *quotas, unsigned tries)
{
    pthread_mutex_unlock(&quotas->lock);
    ph_pool_pause((uint64_t)PAUSE_US << tries);
    pthread_mutex_lock(&quotas->lock);
}

/* With the lock. Nobody is refused on account of a number that may be too high. */
static int check_own(struct ph_quotas *quotas, struct ph_quota_account *account, const struct ph_usage *more,
                     enum ph_quota_how how, struct ph_error *err)
{
    int result = ph_quota_account_limits(quotas, account, err);
    if (result != PH_OK || ph_quota_is_unlimited(&account->quota)) {
        return result;
    }
    for (unsigned tries = 0; result == PH_OK; tries++) {
        bool is_old = ph_quota_account_is_old(quotas, account);
        if (!is_old && ph_quota_fits(&account->quota, more, how)) {
            return PH_OK;
        }
        if (!is_old && ph_quota_account_is_true(quotas, account)) {
            return ph_quota_refuse(ph_owner_address(quotas->mailboxes, account->user), &account->quota, err);
        }
        if (tries == TRIES_MAX) {
            ph_quota_account_doubt(quotas, account);
            return ph_quota_refuse(ph_owner_address(quotas->mailboxes, account->user), &account->quota, err);
        }
        if (tries > 0) {
            pause_without_lock(quotas, tries);
        }
        result = ph_quota_account_usage(quotas, account, true, err);
    }
    return result;
}

/* With the lock. Each check may give it up, so the other one is repeated if mail was added for the user in the meantime. */
static int check(struct ph_quotas *quotas, struct ph_quota_account *account,
                 const struct ph_quota_request *request, bool has_own, struct ph_error *err)
{
    int result = PH_OK;
    for (unsigned tries = 0; result == PH_OK && tries < TRIES_MAX; tries++) {
        result = has_own ? check_own(quotas, account, request->more, request->how, err) : PH_OK;
        const uint64_t added = account->added.messages;
        result = result == PH_OK ? ph_quota_total_check(quotas, account, request, err) : result;
        if (account->added.messages == added) {
            break;
        }
    }
    return result;
}

int ph_quota_look(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *more,
                  struct ph_error *err)
{
    struct ph_quotas *quotas = mailboxes->quotas;
    const bool has_own = has_user_limits(mailboxes);
    if ((!has_own && !ph_quota_totals_are_in_use(quotas)) || ph_hidden_is(user)) {
        return PH_OK;
    }
    pthread_mutex_lock(&quotas->lock);
    struct ph_quota_account *account = ph_quota_account_hold(quotas, user);
    const struct ph_quota_request request = {.more = more, .how = PH_QUOTA_KEEP};
    int result = check(quotas, account, &request, has_own, err);
    ph_quota_account_release(account);
    pthread_mutex_unlock(&quotas->lock);
    return result;
}

/* ---- Taking it ---- */

/* Lives in the plan's arena. */
struct taking {
    struct ph_plan_hook hook;
    struct ph_quotas *quotas; /* NULL: it is over */
    struct ph_quota_account *account;
    struct ph_usage usage;
};

static void tell_crossed(struct ph_quotas *quotas, const struct ph_quota_account *account, unsigned percent)
{
    pthread_mutex_lock(&quotas->watch_lock);
    if (quotas->crossed != NULL) {
        quotas->crossed(quotas->crossed_ctx, account->user, percent);
    }
    pthread_mutex_unlock(&quotas->watch_lock);
}

static void settle(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    struct taking *taking = (struct taking *)hook;
    struct ph_quotas *quotas = taking->quotas;
    struct ph_quota_account *account = taking->account;
    if (quotas == NULL) {
        return;
    }
    taking->quotas = NULL;
    unsigned crossed = 0;
    pthread_mutex_lock(&quotas->lock);
    ph_usage_subtract(&account->pending, &taking->usage);
    account->doubted_us = account->pending.messages == 0 ? 0 : account->doubted_us;
    if (result != PH_OK && result != PH_EUNKNOWN_OUTCOME) {
        ph_usage_subtract(&account->quota.usage, &taking->usage);
        ph_quota_total_change(account, &(struct ph_usage){0}, &taking->usage);
    } else if (account->has_usage && account->has_limits) {
        unsigned warning = ph_quota_warning(quotas->mailboxes, &account->quota);
        crossed = warning > account->warned ? warning : 0;
        account->warned = crossed > 0 ? crossed : account->warned;
    }
    pthread_mutex_unlock(&quotas->lock);
    if (crossed > 0) {
        tell_crossed(quotas, account, crossed);
    }
    pthread_mutex_lock(&quotas->lock);
    ph_quota_account_release(account);
    pthread_mutex_unlock(&quotas->lock);
}

/* Sums what PLAN has taken in the domain of ACCOUNT. */
static struct ph_usage taken_in_domain(const struct ph_plan *plan, const struct ph_quota_account *account)
{
    struct ph_usage sum = {0};
    for (const struct ph_plan_hook *hook = plan->hooks; hook != NULL; hook = hook->next) {
        const struct taking *taking = hook->done == settle ? (const struct taking *)hook : NULL;
        if (taking != NULL && taking->quotas != NULL && taking->account->total == account->total) {
            ph_usage_add(&sum, &taking->usage);
        }
    }
    return sum;
}

int ph_quota_take(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *more,
                  enum ph_quota_how how, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_quotas *quotas = mailboxes->quotas;
    const bool has_own = how != PH_QUOTA_TAKEN && has_user_limits(mailboxes);
    if (how == PH_QUOTA_TAKEN || (!has_own && !ph_quota_totals_are_in_use(quotas)) || ph_hidden_is(user)) {
        return PH_OK;
    }
    struct taking *taking = ph_arena_zalloc(plan->arena, sizeof *taking);
    pthread_mutex_lock(&quotas->lock);
    struct ph_quota_account *account = ph_quota_account_hold(quotas, user);
    const struct ph_quota_request request = {
        more, how, how == PH_QUOTA_LAST ? taken_in_domain(plan, account) : (struct ph_usage){0}};
    int result = how == PH_QUOTA_PASS ? PH_OK : check(quotas, account, &request, has_own, err);
    if (result == PH_OK) {
        ph_usage_add(&account->pending, more);
        ph_usage_add(&account->added, more);
        ph_usage_add(&account->quota.usage, more);
        ph_quota_total_change(account, more, &(struct ph_usage){0});
        *taking = (struct taking){{.done = settle}, quotas, account, *more};
        ph_plan_hook_add(plan, &taking->hook);
    } else {
        ph_quota_account_release(account);
    }
    pthread_mutex_unlock(&quotas->lock);
    return result;
}

void ph_quota_give_back(struct ph_plan *plan)
{
    for (struct ph_plan_hook *hook = plan->hooks; hook != NULL; hook = hook->next) {
        if (hook->done == settle) {
            settle(plan, hook, PH_EUNAVAILABLE);
        }
    }
}

/* ---- Giving it back ---- */

struct freeing {
    struct ph_plan_hook hook;
    struct ph_quotas *quotas;
    struct ph_id user;
};

static void freed(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    (void)result; /* some of it may be gone all the same */
    const struct freeing *freeing = (const struct freeing *)hook;
    pthread_mutex_lock(&freeing->quotas->lock);
    struct ph_quota_account *account = ph_quota_account_find(freeing->quotas, freeing->user);
    if (account != NULL) {
        account->is_stale = true;
        ph_quota_total_suspect(account);
    }
    pthread_mutex_unlock(&freeing->quotas->lock);
}

void ph_quota_free_up(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan)
{
    if (!ph_quota_is_in_use(mailboxes)) {
        return;
    }
    struct freeing *freeing = ph_arena_zalloc(plan->arena, sizeof *freeing);
    *freeing = (struct freeing){{.done = freed}, mailboxes->quotas, ph_id_copy(plan->arena, user)};
    ph_plan_hook_add(plan, &freeing->hook);
}

/* ---- Asking, setting ---- */

int ph_quota_read_limits(struct ph_mailboxes *mailboxes, struct ph_id user,
                         struct ph_quota_limits out_limits[PH_QUOTA_SCOPE_COUNT], struct ph_error *err)
{
    return ph_store_quota_limits_get(mailboxes->db, user, ph_domain_of(ph_owner_address(mailboxes, user)),
                                     out_limits, err);
}

int ph_quota_get_limits(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_quota *out_quota,
                        struct ph_error *err)
{
    struct ph_quotas *quotas = mailboxes->quotas;
    pthread_mutex_lock(&quotas->lock);
    struct ph_quota_account *account = ph_quota_account_hold(quotas, user);
    const int result = ph_quota_account_limits(quotas, account, err);
    *out_quota = account->quota;
    ph_quota_account_release(account);
    pthread_mutex_unlock(&quotas->lock);
    return result;
}

int ph_quota_get(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                 struct ph_quota *out_quota, struct ph_error *err)
{
    struct ph_quotas *quotas = mailboxes->quotas;
    int result = ph_rights_check_owner(access, user, err);
    if (result != PH_OK) {
        return result;
    }
    bool is_counted = ph_quota_is_in_use(mailboxes);
    pthread_mutex_lock(&quotas->lock);
    struct ph_quota_account *account = ph_quota_account_hold(quotas, user);
    result = ph_quota_account_limits(quotas, account, err);
    /* Mail programs ask at every SELECT, and are told nothing of what has no limit. */
    bool is_wanted = access->is_administrator || !ph_quota_is_unlimited(&account->quota);
    for (unsigned tries = 0; is_wanted && result == PH_OK; tries++) {
        if (!account->is_unknown && !ph_quota_account_is_old(quotas, account) &&
            ph_quota_account_is_true(quotas, account)) {
            break;
        }
        if (tries == TRIES_MAX) {
            ph_quota_account_doubt(quotas, account);
            break;
        }
        if (tries > 0) {
            pause_without_lock(quotas, tries);
        }
        result = ph_quota_account_usage(quotas, account, false, err);
    }
    *out_quota = account->quota;
    account->has_usage = account->has_usage && is_counted;
    ph_quota_account_release(account);
    pthread_mutex_unlock(&quotas->lock);
    return result;
}

void ph_quota_watch(struct ph_mailboxes *mailboxes,
                    void (*crossed)(void *ctx, struct ph_id user, unsigned percent), void *ctx)
{
    struct ph_quotas *quotas = mailboxes->quotas;
    pthread_mutex_lock(&quotas->watch_lock);
    quotas->crossed = crossed;
    quotas->crossed_ctx = ctx;
    pthread_mutex_unlock(&quotas->watch_lock);
}

int ph_quota_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, enum ph_quota_scope scope,
                 struct ph_bytes name, enum ph_quota_type type, const uint64_t *max, struct ph_error *err)
{
    if (!access->is_administrator) {
        return ph_fail(err, PH_EDENIED, "only administrators can set quota limits");
    }
    struct ph_quotas *quotas = mailboxes->quotas;
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_store_limit_set(mailboxes->db, &plan, scope, name, type, max);
    ph_account_announce_with(ph_mailboxes_account_states(mailboxes), &plan, PH_ACCOUNT_QUOTA_CHANGED,
                             name.len > 0 ? name : PH_BYTES("*"));
    int result = ph_db_apply(mailboxes->db, &plan, err);
    ph_arena_fini(&arena);
    pthread_mutex_lock(&quotas->lock);
    quotas->generation++;
    quotas->has_rows = quotas->has_rows || max != NULL;
    pthread_mutex_unlock(&quotas->lock);
    return result;
}
