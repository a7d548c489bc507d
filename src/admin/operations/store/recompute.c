/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts the mail of accounts from their rows, and replaces the stored counts (mailbox/counts/counts.h).
 * Accounts that are over quota are listed: a limit was lowered, or
 * several servers let mail in at once.
 */
#include "admin/operations/functions.h"
#include "mailbox/counts/counts.h"
#include "mailbox/user/james_usage.h"
#include "mailbox/user/quota.h"
#include "task/long_walk.h"

enum { ROWS_PER_SECOND = 500, RATE_MAX = 10000000 };

static const struct ph_access administrator = {.is_administrator = true};

struct recomputing {
    struct ph_operation *op;
    struct ph_long_walk walk;
    uint64_t users;
    uint64_t users_all;
    struct ph_usage usage;
    uint64_t over;
};

static json_t *figures(const struct recomputing *r)
{
    return json_pack("{s:I, s:I, s:I, s:I}", "users", (json_int_t)r->users, "messages",
                     (json_int_t)r->usage.messages, "bytes", (json_int_t)r->usage.octets, "over",
                     (json_int_t)r->over);
}

static struct ph_op_progress progress_of(const struct recomputing *r)
{
    return (struct ph_op_progress){.done = r->users, .of = r->users_all, .figures = figures(r)};
}

static int tell(void *ctx, struct ph_error *err)
{
    struct recomputing *r = ctx;
    const struct ph_op_progress progress = progress_of(r);
    (void)err;
    return ph_op_went_on(r->op, &progress);
}

static int count_user(struct ph_id user, void *ctx)
{
    (void)user;
    ((struct recomputing *)ctx)->users_all++;
    return PH_OK;
}

/* Corrects the counters in which Apache James keeps USER's usage, if the keyspace has them. */
static int correct_james(struct ph_operation *op, struct ph_id user)
{
    struct ph_mailboxes *mailboxes = op->admin->mailboxes;
    struct ph_james_usage_drift drift;
    if (!ph_james_usage_is_kept(mailboxes)) {
        return PH_OK;
    }
    int result = ph_james_usage_compare(mailboxes, user, &drift, op->err);
    return result == PH_OK ? ph_james_usage_correct(mailboxes, user, &drift, op->err) : result;
}

static int read_user(struct ph_id user, void *ctx)
{
    struct recomputing *r = ctx;
    struct ph_quota quota = {0};
    const bool is_dry_run = ph_op_flag(r->op, "dry-run");
    int result = is_dry_run ? PH_OK : ph_counts_rebuild(r->op->admin->mailboxes, user, r->op->err);
    result = result == PH_OK ? ph_quota_get(r->op->admin->mailboxes, &administrator, user, &quota, r->op->err)
                             : result;
    result = result == PH_OK && !is_dry_run ? correct_james(r->op, user) : result;
    if (result != PH_OK) {
        return result;
    }
    r->users++;
    r->usage.messages += quota.usage.messages;
    r->usage.octets += quota.usage.octets;
    if (quota.usage.messages > quota.max[PH_QUOTA_MESSAGES] ||
        quota.usage.octets > quota.max[PH_QUOTA_OCTETS]) {
        r->over++;
        result = ph_op_item(r->op, ph_op_quota_item(ph_op_address(r->op, user), &quota));
    }
    /* An account costs a row, and one for each of its messages. */
    return result == PH_OK ? ph_long_walk_pace(&r->walk, 1 + quota.usage.messages, r->op->err) : result;
}

int ph_op_recompute_quotas(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct recomputing r = {.op = op, .walk = {.clock = op->admin->clock, .tell = tell, .ctx = &r}};
    struct ph_bytes name;
    struct ph_op_whose whose = {0};
    int result = ph_op_text_or(op, "name", PH_BYTES("all"), &name);
    result = result == PH_OK ? ph_op_find_whose(op, name, &whose) : result;
    result = result == PH_OK ? ph_op_number_or(op, "rate", ROWS_PER_SECOND, RATE_MAX, &r.walk.rows_per_second)
                             : result;
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    ph_long_walk_begin(&r.walk);
    if (result == PH_OK && whose.scope == PH_QUOTA_USER) {
        r.users_all = 1;
        result = read_user(whose.user, &r);
    } else if (result == PH_OK) {
        result = ph_user_list(accounts, whose.name, count_user, &r, op->err);
        result = result == PH_OK ? ph_user_list(accounts, whose.name, read_user, &r, op->err) : result;
    }
    if (result == PH_OK) {
        const struct ph_op_progress progress = progress_of(&r);
        ph_op_arrived(op, &progress);
    }
    json_object_update_new(op->result, figures(&r));
    return result;
}
