/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/departure-private.h"

#include "account/address.h"
#include "admin/account/rule_cleanup.h"
#include "admin/operations/policy/journal_address.h"
#include "admin/operations/policy/rules.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "delivery/expand/recipient.h"

int ph_departure_find_user(struct ph_operation *op, struct ph_id *out_user)
{
    struct ph_bytes address = {0};
    PH_TRY(ph_op_user_name(op, "user", &address));
    return ph_op_find_same_user(op, address, out_user);
}

void ph_departure_put_notice(struct ph_operation *op, const char *notice)
{
    json_object_set_new(
        op->result, "notice",
        json_sprintf("%s%s", ph_op_flag(op, "dry-run") ? "Dry run; nothing was changed. " : "", notice));
}

static bool is_only_recipient(struct ph_operation *op, const char *address, struct ph_id user)
{
    struct ph_targets targets;
    struct ph_error ignored = {0};
    return ph_recipient_expand(op->admin->accounts, op->admin->subaddress_separator, ph_bytes_str(address),
                               &op->arena, &targets, &ignored) == PH_OK &&
           (ph_id_eq(targets.owner, user) ||
            (targets.outside_count == 0 && targets.count == 1 && ph_id_eq(targets.list[0].user, user)));
}

static bool has_postmaster(const struct ph_operation *op)
{
    return op->admin->postmaster != NULL && op->admin->postmaster[0] != '\0';
}

static bool gets_mail_of(struct ph_operation *op, const char *address, struct ph_id user)
{
    return ph_address_eq(ph_bytes_str(address), ph_op_address(op, user)) ||
           is_only_recipient(op, address, user);
}

const char *ph_op_postmaster_address(struct ph_operation *op, struct ph_id user)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    if (has_postmaster(op) || !ph_address_split(ph_op_address(op, user), &local, &domain)) {
        return NULL;
    }
    const char *address = ph_arena_printf(&op->arena, "postmaster@%s", ph_arena_strdup(&op->arena, domain));
    return gets_mail_of(op, address, user) ? address : NULL;
}

static void warn_of_postmaster(struct ph_operation *op, const char *address)
{
    ph_op_warn(op, ph_arena_printf(&op->arena,
                                   "nobody else gets the mail for %s: add an alias, or set smtp.postmaster",
                                   address));
}

void ph_op_warn_of_lost_postmaster(struct ph_operation *op, const char *address, struct ph_id user)
{
    if (address != NULL && !gets_mail_of(op, address, user)) {
        warn_of_postmaster(op, address);
    }
}

/* Every server must accept mail for postmaster (RFC 5321 section 4.5.1). */
int ph_departure_check_postmaster(struct ph_operation *op, struct ph_id user)
{
    const char *address = ph_op_postmaster_address(op, user);
    if (address != NULL) {
        warn_of_postmaster(op, address);
    } else if (has_postmaster(op) && !ph_op_flag(op, "force") &&
               gets_mail_of(op, op->admin->postmaster, user)) {
        return ph_fail(op->err, PH_EDENIED,
                       "%.120s gets the mail for postmaster: change smtp.postmaster first, or use --force",
                       ph_op_address_text(op, user));
    }
    return PH_OK;
}

int ph_departure_check_journal(struct ph_operation *op, struct ph_id user)
{
    const struct ph_rule_job job = ph_op_rule_job(op);
    const struct ph_bytes account = ph_term_account(user, &op->arena);
    const int result = ph_account_learn_changes(op->admin, op->err);
    for (const struct ph_rule *rule = ph_rules_with(&job, PH_RULE_SETTING, PH_RULE_VALUE, account);
         result == PH_OK && rule != NULL && !ph_op_flag(op, "force"); rule = rule->next) {
        if (!ph_bytes_eq(rule->subject, account)) {
            return ph_fail(
                op->err, PH_EDENIED,
                "the user gets the journal of %.120s: change that with `policy set` first, or use --force",
                ph_arena_strdup(&op->arena, ph_rule_name_of(&job, rule->subject)));
        }
    }
    return result == PH_OK && !ph_op_flag(op, "force") ? ph_op_journal_check_target(op, user) : result;
}

void ph_departure_warn_of_lost_forward(struct ph_operation *op, struct ph_id user)
{
    if (ph_account_state_get(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_CLOSED, user.text, NULL,
                             NULL)) {
        const char *name = ph_op_address_text(op, user);
        ph_op_warn(
            op,
            ph_arena_printf(
                &op->arena,
                "%s has left, and their mail is refused without a forward: run `user leave %s --forward ADDRESS`",
                name, name));
    }
}

/* The suspension comes first, so that no session undoes the rest. The queue comes last, because it may need another datacenter. */
int ph_departure_end_access(struct ph_operation *op, struct ph_id user, enum ph_account_event event,
                            const char *held_state)
{
    const struct ph_account_job job = ph_op_account_job(op, user);
    int result = PH_OK;
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    const bool may_lag = !job.is_dry_run && ph_db_may_lag(op->admin->db);
    if (!job.is_dry_run) {
        result = ph_op_suspend(op, user);
        ph_account_await_servers(op->admin, ph_real_us(op->admin->clock));
    }
    /* The state reminds the operator until a run has reached every datacenter from start to end. */
    if (result == PH_OK && may_lag) {
        result =
            ph_account_state_set(states, PH_ACCOUNT_ACCESS_LEFT, user.text,
                                 ph_bytes_str(event == PH_ACCOUNT_LOCKDOWN ? "lockdown" : "leave"), op->err);
    }
    const bool was_reached = may_lag && ph_account_states_confirm(states, &(struct ph_error){0}) == PH_OK;
    const bool was_everywhere = ph_db_set_everywhere(was_reached);
    result = result == PH_OK ? ph_account_clear(&job, event, op->result) : result;
    (void)ph_db_set_everywhere(was_everywhere);
    if (result != PH_OK) {
        return result;
    }
    (void)ph_db_set_everywhere(was_reached);
    result = ph_op_hold_mail(op, user, held_state);
    (void)ph_db_set_everywhere(was_everywhere);
    if (result != PH_OK && !job.is_dry_run) {
        const struct ph_error cause = *op->err;
        return ph_fail(
            op->err, result,
            "the user is suspended, and forwards and credentials are removed, but queued mail is not on hold: "
            "repeat the command when every datacenter responds (%.80s)",
            cause.text);
    }
    if (result == PH_OK && was_reached && ph_account_states_confirm(states, &(struct ph_error){0}) == PH_OK) {
        result = ph_account_state_set(states, PH_ACCOUNT_ACCESS_LEFT, user.text, PH_BYTES(""), op->err);
    } else if (result == PH_OK && may_lag) {
        ph_op_warn(
            op,
            "a datacenter was not reached, and may have other forwards and credentials: repeat the command when it responds");
    }
    return result;
}
