/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes old messages. */
#include "admin/operations/mail/expire.h"

#include "admin/account/account_data.h"
#include "admin/core/time_range.h"
#include "base/local.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"

enum { ROWS_PER_SECOND = 500, RATE_MAX = 10000000, MISSED_NAMED_MAX = 20 };

static const uint64_t DAY_MS = UINT64_C(24) * 3600 * 1000;

static int found(const struct ph_expire_found *found, void *ctx, struct ph_error *err)
{
    json_t *item = json_pack("{s:o, s:o, s:I, s:I}", "user", ph_op_address_json(ctx, found->user), "mailbox",
                             ph_op_mailbox_string(ctx, found->mailbox), "messages",
                             (json_int_t)found->messages, "bytes", (json_int_t)found->octets);
    (void)err;
    if (found->rule != NULL) {
        json_object_set_new(item, "waiting", json_integer((json_int_t)found->waiting));
        json_object_set_new(item, "rule", ph_op_string(ph_bytes_str(found->rule)));
    }
    return ph_op_item(ctx, item);
}

static void missed_trash(const struct ph_mailbox *mailbox, uint64_t earlier, void *ctx)
{
    struct ph_operation *op = ctx;
    if (earlier < MISSED_NAMED_MAX) {
        const struct ph_bytes name =
            ph_mailbox_name_shown(mailbox->name, ph_mailboxes_separator(op->admin->mailboxes), &op->arena);
        ph_op_warn(op, ph_arena_printf(
                           &op->arena,
                           "%s: the rule for \\Trash does not cover the mailbox %s; set a rule for that name",
                           ph_op_address_text(op, mailbox->user), (const char *)name.ptr));
    } else if (earlier == MISSED_NAMED_MAX) {
        ph_op_warn(op, "more users have such a mailbox; preview one user or domain to see them");
    }
}

static json_t *figures(const struct ph_expire_counts *counts)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I}", "users", (json_int_t)counts->users, "messages",
                     (json_int_t)counts->messages, "expired", (json_int_t)counts->expired, "bytes",
                     (json_int_t)counts->octets, "waiting", (json_int_t)counts->waiting);
}

static struct ph_op_progress progress_of(const struct ph_expire_counts *counts)
{
    return (struct ph_op_progress){
        .done = counts->messages,
        .part = counts->users_all == 0 ? 0 : (double)counts->users / (double)counts->users_all,
        .figures = figures(counts),
    };
}

static int went_on(const struct ph_expire_counts *counts, void *ctx, struct ph_error *err)
{
    const struct ph_op_progress progress = progress_of(counts);
    (void)err;
    return ph_op_went_on(ctx, &progress);
}

static int read_whose(struct ph_operation *op, struct ph_bytes name, struct ph_expire_options *options)
{
    struct ph_op_whose whose;
    const int result = ph_op_find_whose(op, name, &whose);
    options->user = whose.user;
    options->domain = whose.scope == PH_QUOTA_DOMAIN ? whose.name : PH_BYTES("");
    return result;
}

static int read_arguments(struct ph_operation *op, struct ph_expire_options *options)
{
    struct ph_bytes name;
    unsigned days = 0;
    int result = ph_op_text(op, "name", &name);
    result = result == PH_OK ? read_whose(op, name, options) : result;
    result = result == PH_OK ? ph_op_mailbox_name(op, "mailbox", "", &options->mailbox) : result;
    if (result == PH_OK && options->mailbox.len > 0) {
        result = ph_mailbox_name_canonical(options->mailbox, &op->arena, &options->mailbox, op->err);
    }
    result = result == PH_OK ? ph_op_age_or(op, "days", 0, PH_RETENTION_DAYS_MAX, &days) : result;
    result = result == PH_OK
                 ? ph_op_number_or(op, "rate", ROWS_PER_SECOND, RATE_MAX, &options->rows_per_second)
                 : result;
    options->follows_expires = ph_op_flag(op, "by-expires");
    if (result == PH_OK && options->follows_expires &&
        json_object_get(op->request->arguments, "age") != NULL) {
        result = ph_fail(op->err, PH_EINVALID, "expected either --age or --by-expires, not both");
    } else if (result == PH_OK && days == 0 && !options->follows_expires) {
        result = ph_fail(op->err, PH_EINVALID, "--age: expected the minimum age of messages in days");
    }
    options->age_ms = days * DAY_MS;
    return result;
}

int ph_op_run_expiry(struct ph_operation *op, struct ph_expire_options *options,
                     struct ph_expire_counts *out_counts)
{
    options->accounts = op->admin->accounts;
    options->mailboxes = op->admin->mailboxes;
    options->subaddress_separator = op->admin->subaddress_separator;
    options->clock = op->admin->clock;
    options->by = op->request->by;
    ph_op_warn_of_clock(op);
    const int result = ph_expire_run(options, out_counts, op->err);
    json_object_update_new(op->result, figures(out_counts));
    return result;
}

/* Among many users a missing mailbox is only a warning, because a daily job may run before anyone has it. */
static int report_missing_mailbox(struct ph_operation *op, const struct ph_expire_options *options)
{
    const char *name = (const char *)ph_mailbox_name_shown(
                           options->mailbox, ph_mailboxes_separator(op->admin->mailboxes), &op->arena)
                           .ptr;
    if (ph_id_is_set(options->user)) {
        return ph_fail(op->err, PH_ENOTFOUND, "%.100s has no mailbox %.120s",
                       ph_op_address_text(op, options->user), name);
    }
    ph_op_warn(op, ph_arena_printf(&op->arena, "none of these users has a mailbox %s", name));
    return PH_OK;
}

static int run(struct ph_operation *op, struct ph_expire_options *options)
{
    struct ph_expire_counts counts = {0};
    options->is_dry_run |= ph_op_flag(op, "dry-run");
    options->found = found;
    options->went_on = went_on;
    options->ctx = op;
    const int result = ph_op_run_expiry(op, options, &counts);
    if (result == PH_OK) {
        const struct ph_op_progress progress = progress_of(&counts);
        ph_op_arrived(op, &progress);
    }
    if (counts.was_resumed) {
        ph_op_warn(op, "resumed an interrupted run; use --restart to cover all users");
    }
    /* INBOX is created at its first use. */
    const bool is_missing =
        options->mailbox.len > 0 && counts.mailboxes == 0 && !ph_mailbox_name_is_inbox(options->mailbox);
    return result == PH_OK && is_missing ? report_missing_mailbox(op, options) : result;
}

/* A deletion must know every exemption that any server has acknowledged. */
static int learn_rules(struct ph_operation *op, bool is_preview)
{
    return is_preview ? ph_account_learn_changes(op->admin, op->err)
                      : ph_account_states_confirm(ph_accounts_states(op->admin->accounts), op->err);
}

int ph_op_expire(struct ph_operation *op)
{
    struct ph_expire_options options = {0};
    PH_TRY(read_arguments(op, &options));
    if (op->is_rehearsal) {
        return PH_OK;
    }
    PH_TRY(learn_rules(op, ph_op_flag(op, "dry-run")));
    return run(op, &options);
}

/* All of one mailbox, which stays. */
int ph_op_mailbox_clear(struct ph_operation *op)
{
    const struct ph_access access = ph_op_access(op);
    struct ph_expire_options options = {0};
    struct ph_mailbox mailbox;
    struct ph_bytes name;
    int result = ph_op_user(op, &options.user);
    result = result == PH_OK ? ph_op_mailbox_name(op, "name", NULL, &name) : result;
    result = result == PH_OK ? ph_mailbox_open(op->admin->mailboxes, &access, options.user, name, &op->arena,
                                               &mailbox, op->err)
                             : result;
    result = result == PH_OK ? ph_op_number_or(op, "rate", 0, RATE_MAX, &options.rows_per_second) : result;
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    options.mailbox = mailbox.name;
    return run(op, &options);
}

static int follow_rules(struct ph_operation *op, bool is_preview)
{
    struct ph_expire_options options = {.follows_rules = true,
                                        .is_dry_run = is_preview,
                                        .restarts = ph_op_flag(op, "anew"),
                                        .missed_trash = is_preview ? missed_trash : NULL};
    struct ph_bytes name;
    int result = ph_op_text_or(op, "name", PH_BYTES("all"), &name);
    result = result == PH_OK ? read_whose(op, name, &options) : result;
    result = result == PH_OK ? ph_op_number_or(op, "rate", is_preview ? 0 : ROWS_PER_SECOND, RATE_MAX,
                                               &options.rows_per_second)
                             : result;
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    result = learn_rules(op, is_preview);
    return result == PH_OK ? run(op, &options) : result;
}

int ph_op_retention_apply(struct ph_operation *op)
{
    return follow_rules(op, false);
}

int ph_op_retention_preview(struct ph_operation *op)
{
    return follow_rules(op, true);
}
