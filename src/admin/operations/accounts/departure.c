/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that end an account's use: `user remove`, `user leave` and `user lockdown`. Their result lists what was removed. */
#include "account/account_state.h"
#include "account/address.h"
#include "account/directory/directory.h"
#include "account/holds.h"
#include "account/identity.h"
#include "account/mapping/references.h"
#include "account/records.h"
#include "account/user_name.h"
#include "account/withdrawn.h"
#include "admin/account/interrupted.h"
#include "admin/account/journals.h"
#include "admin/account/name_claim.h"
#include "admin/account/rule_cleanup.h"
#include "admin/operations/accounts/access.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/accounts/missing_target.h"
#include "admin/operations/policy/journal_address.h"
#include "admin/operations/policy/rules.h"
#include "auth/password/user_import.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "delivery/expand/recipient.h"
#include "mailbox/user/scripts.h"

static const char *text_of(struct ph_operation *op, struct ph_bytes text)
{
    return ph_arena_strdup(&op->arena, text);
}

static int take_user(struct ph_operation *op, struct ph_bytes *out_user)
{
    PH_TRY(ph_op_user_name(op, "user", out_user));
    PH_TRY(ph_op_check_same_user(op, *out_user));
    return ph_account_check_not_moving(ph_accounts_states(op->admin->accounts), *out_user, op->err);
}

/* The command line prints NOTICE above the lists. */
static void put_notice(struct ph_operation *op, const char *notice)
{
    json_object_set_new(
        op->result, "notice",
        json_sprintf("%s%s", ph_op_flag(op, "dry-run") ? "Dry run; nothing was changed. " : "", notice));
}

static bool is_only_recipient(struct ph_operation *op, const char *address, struct ph_bytes user)
{
    struct ph_targets targets;
    struct ph_error ignored = {0};
    return ph_recipient_expand(op->admin->accounts, op->admin->subaddress_separator, ph_bytes_str(address),
                               &op->arena, &targets, &ignored) == PH_OK &&
           targets.outside_count == 0 && targets.count == 1 && ph_bytes_eq(targets.list[0].user, user);
}

static bool has_postmaster(const struct ph_operation *op)
{
    return op->admin->postmaster != NULL && op->admin->postmaster[0] != '\0';
}

static bool gets_mail_of(struct ph_operation *op, const char *address, struct ph_bytes user)
{
    return ph_address_eq(ph_bytes_str(address), user) || is_only_recipient(op, address, user);
}

const char *ph_op_postmaster_address(struct ph_operation *op, struct ph_bytes user)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    const char *address = has_postmaster(op) ? op->admin->postmaster : NULL;
    if (address == NULL && ph_address_split(user, &local, &domain)) {
        address = ph_arena_printf(&op->arena, "postmaster@%s", text_of(op, domain));
    }
    return address != NULL && gets_mail_of(op, address, user) ? address : NULL;
}

static void warn_of_postmaster(struct ph_operation *op, const char *address)
{
    ph_op_warn(
        op,
        ph_arena_printf(
            &op->arena,
            has_postmaster(op)
                ? "the postmaster's mail for %s no longer reaches the user, and a new user of that name would get it: change smtp.postmaster and restart"
                : "nobody else gets the mail for %s: add an alias, or set smtp.postmaster",
            address));
}

void ph_op_warn_of_lost_postmaster(struct ph_operation *op, const char *address, struct ph_bytes user)
{
    if (address != NULL && !gets_mail_of(op, address, user)) {
        warn_of_postmaster(op, address);
    }
}

/* Every server must accept mail for postmaster (RFC 5321 section 4.5.1). */
static int check_postmaster(struct ph_operation *op, struct ph_bytes user)
{
    const char *address = ph_op_postmaster_address(op, user);
    if (address != NULL && !has_postmaster(op)) {
        warn_of_postmaster(op, address);
    } else if (address != NULL && !ph_op_flag(op, "force")) {
        return ph_fail(op->err, PH_EDENIED,
                       "%.120s gets the mail for postmaster: change smtp.postmaster first, or use --force",
                       text_of(op, user));
    }
    return PH_OK;
}

static int check_journal(struct ph_operation *op, struct ph_bytes user)
{
    const struct ph_rule_job job = ph_op_rule_job(op);
    const struct ph_bytes account = ph_term_account(op->admin->accounts, user, &op->arena);
    const int result = ph_account_learn_changes(op->admin, op->err);
    for (const struct ph_rule *rule = ph_rules_with(&job, PH_RULE_SETTING, PH_RULE_VALUE, account);
         result == PH_OK && rule != NULL && !ph_op_flag(op, "force"); rule = rule->next) {
        if (!ph_bytes_eq(rule->subject, account)) {
            return ph_fail(
                op->err, PH_EDENIED,
                "the user gets the journal of %.120s: change that with `policy set` first, or use --force",
                text_of(op, ph_rule_name_of(&job, rule->subject)));
        }
    }
    return result == PH_OK && !ph_op_flag(op, "force") ? ph_op_journal_check_target(op, user) : result;
}

/* Refuses to end the mail of a user whom the site depends on. */
static int check_duties(struct ph_operation *op, struct ph_bytes user)
{
    PH_TRY(check_postmaster(op, user));
    return check_journal(op, user);
}

/* The next lookup of the entry creates a new account, which is not suspended. */
static void warn_of_entry(struct ph_operation *op, struct ph_bytes user)
{
    struct ph_directory_report report = {0};
    struct ph_error ignored = {0};
    if (ph_directory_client(op->admin->accounts) != NULL &&
        ph_directory_describe(op->admin->accounts, user, &op->arena, &report, &ignored) == PH_OK &&
        report.is_used && report.user.id.len > 0 && !report.user.is_disabled) {
        ph_op_warn(
            op,
            "the directory entry can still log in, and then gets a new, empty account: disable or delete it");
    }
}

static int count_member(const struct ph_mapping *mapping, void *ctx)
{
    (void)mapping;
    ++*(unsigned *)ctx;
    return PH_OK;
}

/* Mail for such an address is refused, or goes to a catch-all. */
static void warn_of_empty_groups(struct ph_operation *op)
{
    const json_t *groups = json_object_get(op->result, "groups");
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const char *group = json_string_value(json_array_get(groups, i));
        unsigned members = 0;
        if (ph_mapping_list(op->admin->accounts, ph_bytes_str(group), count_member, &members, NULL) ==
                PH_OK &&
            members == (ph_op_flag(op, "dry-run") ? 1 : 0)) {
            ph_op_warn(op, ph_arena_printf(&op->arena, "%s has no other members", group));
        }
    }
}

/* The forward of USER has been removed. If they have left, no mailbox takes the mail instead. */
static void warn_of_lost_forward(struct ph_operation *op, struct ph_bytes user)
{
    if (ph_account_state_get(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_CLOSED, user, NULL, NULL)) {
        const char *name = text_of(op, user);
        ph_op_warn(
            op,
            ph_arena_printf(
                &op->arena,
                "%s has left, and their mail is refused without a forward: run `user leave %s --forward ADDRESS`",
                name, name));
    }
}

static void warn_of_lost_forwards(struct ph_operation *op)
{
    const json_t *users = json_object_get(op->result, "forwarded_by");
    for (size_t i = 0; i < json_array_size(users); i++) {
        warn_of_lost_forward(op, ph_op_bytes_of(json_array_get(users, i)));
    }
}

/* An alias with several targets keeps the leaver, and cannot be taken out of a group without its other targets. */
static int warn_of_shared_aliases(struct ph_operation *op, struct ph_bytes address)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_reference *alias = NULL;
    PH_TRY(ph_references_find_all(accounts, address, op->admin->subaddress_separator, &op->arena, &alias,
                                  op->err));
    for (; alias != NULL; alias = alias->next) {
        struct ph_reference *other = NULL;
        unsigned targets = 0;
        PH_TRY(ph_references_count_targets(accounts, &alias->mapping, &targets, op->err));
        PH_TRY(targets > 1
                   ? ph_references_find_exact(accounts, alias->mapping.source, &op->arena, &other, op->err)
                   : PH_OK);
        while (other != NULL && other->mapping.type == PH_MAPPING_ALIAS) {
            other = other->next;
        }
        if (other != NULL) {
            ph_op_warn(
                op,
                ph_arena_printf(
                    &op->arena,
                    "the forward also gets the mail of a group or a colleague through an alias: run `alias remove %s %s`",
                    text_of(op, alias->mapping.source), text_of(op, alias->mapping.target)));
        }
    }
    return PH_OK;
}

/* LIST is a member of the result that names the addresses which the user was taken out of. */
static int forget_empty(struct ph_operation *op, const char *list)
{
    const json_t *addresses = ph_op_flag(op, "dry-run") ? NULL : json_object_get(op->result, list);
    for (size_t i = 0; i < json_array_size(addresses); i++) {
        PH_TRY(ph_op_forget_rules(op, ph_rules_forget_group,
                                  ph_bytes_str(json_string_value(json_array_get(addresses, i)))));
    }
    return PH_OK;
}

/* A script that names such an alias must not send mail to a later user of that address (delivery/expand/former_holders.h). */
static int note_ended_aliases(struct ph_operation *op)
{
    const json_t *aliases = ph_op_flag(op, "dry-run") ? NULL : json_object_get(op->result, "aliases");
    for (size_t i = 0; i < json_array_size(aliases); i++) {
        const struct ph_granted alias = {PH_RECORD_ALIASES, ph_op_bytes_of(json_array_get(aliases, i)),
                                         PH_BYTES("")};
        unsigned targets = 0;
        PH_TRY(ph_mapping_list(op->admin->accounts, alias.subject, count_member, &targets, op->err));
        PH_TRY(targets == 0 ? ph_withdrawn_note(op->admin->accounts, &alias, op->err) : PH_OK);
    }
    return PH_OK;
}

static int remove_user(struct ph_operation *op, struct ph_bytes user)
{
    const struct ph_account_job job = ph_op_account_job(op, user);
    PH_TRY(job.is_dry_run ? PH_OK : ph_interrupted_settle_name(&job));
    /* An interrupted removal may have deleted the user's row already. */
    if (!ph_account_state_get(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_REMOVING, user, NULL,
                              NULL)) {
        PH_TRY(take_user(op, &user));
    }
    PH_TRY(ph_holds_check_free_everywhere(op->admin->accounts, user, op->err));
    PH_TRY(ph_op_journal_check_caller(op, user));
    PH_TRY(check_duties(op, user));
    PH_TRY(ph_op_hold_mail(op, user, "scheduled"));
    PH_TRY(ph_op_review_other_names(op, user, true, ph_op_flag(op, "dry-run")));
    const size_t members = json_object_size(op->result);
    PH_TRY(ph_account_remove(&job, op->result));
    if (job.is_dry_run || json_object_size(op->result) > members) {
        put_notice(op, "Removed with the user and their mail:");
    }
    warn_of_entry(op, user);
    warn_of_lost_forwards(op);
    warn_of_empty_groups(op);
    PH_TRY(note_ended_aliases(op));
    PH_TRY(forget_empty(op, "groups"));
    return forget_empty(op, "aliases");
}

int ph_op_user_remove(struct ph_operation *op)
{
    struct ph_bytes user = {0};
    struct ph_name_claim *claim = NULL;
    int result = ph_op_user_name(op, "user", &user);
    if (result == PH_OK && !ph_op_flag(op, "dry-run")) {
        result = ph_name_claim_take(op->admin, &user, 1, PH_CLAIM_EVERYWHERE, &claim, op->err);
    }
    return ph_name_claim_release(&claim, result == PH_OK ? remove_user(op, user) : result);
}

/* The suspension comes first, so that no session undoes the rest. The queue comes last, because it may need another datacenter. */
static int end_access(struct ph_operation *op, struct ph_bytes user, enum ph_account_event event,
                      const char *held_state)
{
    const struct ph_account_job job = ph_op_account_job(op, user);
    int result = PH_OK;
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    const struct ph_bytes key = ph_identity_key(states, user, &op->arena);
    const bool may_lag = !job.is_dry_run && ph_db_may_lag(op->admin->db);
    if (!job.is_dry_run) {
        result = ph_op_suspend(op, user);
        ph_account_await_servers(op->admin, ph_real_us(op->admin->clock));
    }
    /* The state reminds the operator until a run has reached every datacenter from start to end. */
    if (result == PH_OK && may_lag) {
        result =
            ph_account_state_set(states, PH_ACCOUNT_ACCESS_LEFT, key,
                                 ph_bytes_str(event == PH_ACCOUNT_LOCKDOWN ? "lockdown" : "leave"), op->err);
    }
    const bool was_reached = may_lag && ph_account_states_confirm(states, &(struct ph_error){0}) == PH_OK;
    const bool was_everywhere = ph_db_set_everywhere(was_reached);
    result = result == PH_OK ? ph_account_clear(&job, event, op->result) : result;
    (void)ph_db_set_everywhere(was_everywhere);
    if (result != PH_OK) {
        return result;
    }
    if (!job.is_dry_run) {
        ph_op_warn_of_remaining_access(op, user, PH_BYTES(""), PH_BYTES(""));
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
        result = ph_account_state_set(states, PH_ACCOUNT_ACCESS_LEFT, key, PH_BYTES(""), op->err);
    } else if (result == PH_OK && may_lag) {
        ph_op_warn(
            op,
            "a datacenter was not reached, and may have other forwards and credentials: repeat the command when it responds");
    }
    return result;
}

static int check_forward(struct ph_operation *op, struct ph_mapping *forward)
{
    struct ph_targets targets;
    PH_TRY(ph_address_canonical(forward->target, &op->arena, &forward->target, op->err));
    if (ph_bytes_eq(forward->target, forward->source) ||
        is_only_recipient(op, text_of(op, forward->target), forward->source)) {
        return ph_fail(op->err, PH_EINVALID, "--forward: expected another address than the user's");
    }
    PH_TRY(ph_mapping_check(op->admin->accounts, forward, op->err));
    if (ph_op_missing_target_warning(op, forward, NULL) != NULL ||
        ph_recipient_expand(op->admin->accounts, op->admin->subaddress_separator, forward->target, &op->arena,
                            &targets, op->err) == PH_ENOTFOUND) {
        return ph_fail(op->err, PH_EINVALID, "--forward: %.120s does not receive mail",
                       text_of(op, forward->target));
    }
    return PH_OK;
}

static bool gets_journal(struct ph_operation *op, struct ph_bytes user)
{
    for (const struct ph_journal *journal = ph_journals_list(op); journal != NULL; journal = journal->next) {
        if (ph_bytes_eq(journal->address, user) ||
            (journal->result == PH_OK && ph_bytes_eq(journal->targets.owner, user))) {
            return true;
        }
    }
    return false;
}

/* The mailbox is closed last: until the forward is there, it takes the mail that would otherwise be refused. */
int ph_op_user_leave(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_bytes user = {0};
    struct ph_mapping forward = {.type = PH_MAPPING_FORWARD};
    const bool has_forward = json_object_get(op->request->arguments, "forward") != NULL;
    const bool is_real = !ph_op_flag(op, "dry-run");
    int result = take_user(op, &user);
    result = result == PH_OK ? ph_op_check_site_suspension(op, user) : result;
    result = result == PH_OK ? ph_op_journal_check_caller(op, user) : result;
    forward.source = ph_user_address(accounts, user, &op->arena);
    result = result == PH_OK && has_forward ? ph_op_text(op, "forward", &forward.target) : result;
    if (result == PH_OK) {
        result = has_forward ? check_forward(op, &forward) : check_duties(op, user);
    }
    bool is_in_directory = false;
    if (result == PH_OK && has_forward &&
        ph_user_is_in_directory(accounts, user, &is_in_directory, op->err) == PH_OK && is_in_directory &&
        ph_user_check_current(accounts, user, NULL) != PH_ENOTFOUND) {
        ph_op_warn(op,
                   "remove the user from their groups in the directory, or the forward gets that mail too");
    }
    if (result == PH_OK && has_forward && gets_journal(op, user)) {
        ph_op_warn(op, "the user gets a journal, so the forward gets it too: see `policy list`");
    }
    result = result == PH_OK ? end_access(op, user, PH_ACCOUNT_LEAVE, "scheduled") : result;
    result = result == PH_OK ? forget_empty(op, "groups") : result;
    result = result == PH_OK && has_forward ? warn_of_shared_aliases(op, forward.source) : result;
    result = result == PH_OK && is_real && has_forward ? ph_mapping_add(accounts, &forward, op->err) : result;
    warn_of_empty_groups(op);
    warn_of_lost_forwards(op);
    if (result == PH_OK && is_real) {
        result = ph_account_state_set(ph_accounts_states(accounts), PH_ACCOUNT_CLOSED, user, PH_BYTES("1"),
                                      op->err);
    }
    put_notice(
        op, ph_arena_printf(
                &op->arena,
                "The user is suspended and keeps their mail. New mail for the address and its aliases %s%s.",
                has_forward ? "goes to " : "is refused", text_of(op, forward.target)));
    return result;
}

/* A thief hides replies and security alerts with rules that look like the user's own. */
static int warn_of_filters(struct ph_operation *op, struct ph_bytes user)
{
    struct ph_active_script active = {0};
    PH_TRY(ph_op_flag(op, "dry-run") ? PH_OK
                                     : ph_scripts_active(op->admin->mailboxes, user, &active, op->err));
    if (active.exists) {
        ph_op_warn(op, ph_arena_printf(
                           &op->arena,
                           "a Sieve script stays active, and can discard or hide mail: review `sieve get %s`",
                           text_of(op, user)));
    }
    return PH_OK;
}

int ph_op_user_lockdown(struct ph_operation *op)
{
    struct ph_bytes user = {0};
    int result = take_user(op, &user);
    result = result == PH_OK ? end_access(op, user, PH_ACCOUNT_LOCKDOWN, "") : result;
    result = result == PH_OK ? warn_of_filters(op, user) : result;
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    struct ph_bytes factor = {0};
    if (json_array_size(json_object_get(op->result, "forwards")) > 0) {
        warn_of_lost_forward(op, user);
    }
    if (result == PH_OK &&
        ph_account_state_get(states, PH_ACCOUNT_SECOND_FACTOR, ph_identity_key(states, user, &op->arena),
                             &op->arena, &factor) &&
        ph_bytes_starts(factor, PH_BYTES("totp"))) {
        ph_op_warn(op,
                   "the authenticator app stays: if the thief may have added it, run `second-factor reset`");
    }
    put_notice(
        op,
        "The user is suspended. Set a new password, and review `user show` and `queue list --user`, before `user resume`. "
        "Client certificates and OIDC tokens issued until now stay invalid. End the user's sessions at the OIDC provider, or they get new tokens.");
    return result;
}
