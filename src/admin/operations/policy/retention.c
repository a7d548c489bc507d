/* SPDX-License-Identifier: Apache-2.0 */
/* Changes retention rules. Each change first counts what it would delete, because removing an exemption deletes mail too. */
#include "account/holds.h"
#include "admin/account/withdrawn.h"
#include "admin/operations/mail/expire.h"
#include "admin/operations/policy/rules.h"
#include "mailbox/separator.h"
#include "task/expire_folders.h"
#include "task/expire_journals.h"

/* The client waits for the count, so it covers only a part of a large site. */
enum { ESTIMATE_ROWS = 200000 };

static const char *amount(struct ph_operation *op, uint64_t count, const char *noun)
{
    return ph_arena_printf(&op->arena, "%llu %s%s", (unsigned long long)count, noun, count == 1 ? "" : "s");
}

static void put_notice(struct ph_operation *op, const struct ph_expire_counts *counts)
{
    const char *text = ph_arena_printf(
        &op->arena, "With this change, the next run deletes %s (%s) from the mailboxes that it concerns.",
        amount(op, counts->expired, "message"), amount(op, counts->octets, "byte"));
    if (counts->waiting > 0) {
        text = ph_arena_printf(&op->arena, "%s\nLater runs delete %s that arrived there only recently.", text,
                               amount(op, counts->waiting, "old message"));
    }
    if (counts->is_partial) {
        text = ph_arena_printf(
            &op->arena, "%s\nThese figures cover only %s. `posthouse retention preview` counts for all.",
            text, amount(op, counts->users, "user"));
    }
    json_object_set_new(op->result, "notice", json_string(text));
    json_object_set_new(op->result, "partial", json_boolean(counts->is_partial));
}

int ph_op_retention_estimate(struct ph_operation *op, const struct ph_rule *change,
                             struct ph_expire_counts *out_counts)
{
    const struct ph_rule_job job = ph_op_rule_job(op);
    const struct ph_bytes name = ph_rule_name_of(&job, change->subject);
    struct ph_expire_options options = {
        .follows_rules = true, .change = change, .is_dry_run = true, .budget = ESTIMATE_ROWS};
    *out_counts = (struct ph_expire_counts){0};
    if (ph_rule_is_removed(&job, change->subject)) {
        return PH_OK;
    }
    if (ph_bytes_starts(change->subject, PH_BYTES("@"))) {
        options.domain = name;
    } else if (!ph_bytes_eq(change->subject, PH_BYTES(PH_RULE_SITE))) {
        options.user = ph_term_id(change->subject);
    }
    const int result = ph_op_run_expiry(op, &options, out_counts);
    put_notice(op, out_counts);
    return result;
}

static const char *vault_warning(struct ph_operation *op, const struct ph_rule *rule)
{
    const struct ph_rule_job job = ph_op_rule_job(op);
    const struct ph_id user = ph_term_id(rule->subject);
    const struct ph_legal_hold *holds =
        ph_id_is_set(user)
            ? ph_holds_of(op->admin->accounts, user, &op->arena)
            : ph_holds_of_domain(op->admin->accounts, ph_rule_name_of(&job, rule->subject), &op->arena);
    return holds != NULL
               ? "the vault is off (vault.days), so mail that this rule deletes is kept only until the legal hold ends"
               : "the vault is off (vault.days), so mail that this rule deletes cannot be restored, unless it is under a legal hold";
}

static int change_rule(struct ph_operation *op, bool is_removal)
{
    struct ph_rule *rule = NULL;
    struct ph_expire_counts counts = {0};
    struct ph_bytes name;
    int result = ph_op_text(op, "name", &name); /* the other rules also accept a list */
    result = result == PH_OK ? ph_op_rule_select(op, is_removal, &rule) : result;
    for (; result == PH_OK && rule != NULL; rule = rule->next) {
        rule->value = is_removal ? PH_BYTES("") : rule->value;
        result = ph_op_retention_estimate(op, rule, &counts);
        if (result == PH_ECORRUPT) { /* one damaged mailbox must not prevent every change */
            ph_op_warn(op, ph_arena_printf(&op->arena, "the count is incomplete: %s", op->err->text));
            result = PH_OK;
        } else if (!is_removal && counts.mailboxes == 0 && !counts.is_partial) {
            ph_op_warn(op, "this rule applies to no mailbox at present");
        } else if (ph_retention_deletes(rule) && op->admin->vault_days == 0) {
            ph_op_warn(op, vault_warning(op, rule));
        }
        if (result == PH_OK && !ph_op_flag(op, "dry-run")) {
            result = ph_rule_change(&(struct ph_rule_job){op->admin, &op->arena, op->err}, PH_RULE_RETENTION,
                                    rule);
        }
    }
    return result;
}

int ph_op_retention_set(struct ph_operation *op)
{
    return change_rule(op, false);
}

int ph_op_retention_remove(struct ph_operation *op)
{
    return change_rule(op, true);
}

/* ---- A user who moves to another domain ---- */

int ph_op_retention_check_move(struct ph_operation *op, struct ph_id user, struct ph_bytes to)
{
    const struct ph_admin *admin = op->admin;
    struct ph_accounts *accounts = admin->accounts;
    struct ph_scope moved = ph_scope_of(accounts, user, PH_BYTES(""), &op->arena);
    if (!ph_rules_exist(accounts, PH_RULE_RETENTION) ||
        ph_bytes_eq(moved.terms[PH_SCOPE_DOMAIN], ph_term_domain(to))) {
        return PH_OK;
    }
    moved.terms[PH_SCOPE_DOMAIN] = ph_term_domain(to);
    struct ph_expire_journals journals;
    ph_expire_journals_init(&journals);
    const struct ph_rule *journal = NULL;
    struct ph_expire_folders folders = {0};
    int result =
        ph_expire_journals_find(&journals, accounts, admin->subaddress_separator, user, &journal, op->err);
    result = result == PH_OK ? ph_expire_folders_read(admin->mailboxes, user, &op->arena, &folders, op->err)
                             : result;
    for (size_t i = 0; result == PH_OK && i < folders.list.count; i++) {
        struct ph_mailbox_level *level = &folders.list.items[i].level;
        level->journal = journal;
        const struct ph_rule *rule = ph_retention_find_in(accounts, &moved, level, NULL, &op->arena);
        if (ph_retention_weakens(ph_retention_find(accounts, user, level, NULL, &op->arena), rule)) {
            result = ph_fail(
                op->err, PH_EDENIED,
                "a shorter retention rule (%.120s) would delete the user's mail: exempt the user with `retention set` first, or use --force",
                ph_retention_describe(accounts, rule, ph_mailboxes_separator(admin->mailboxes), &op->arena));
        }
    }
    ph_array_fini(&folders.list);
    ph_expire_journals_fini(&journals);
    return result;
}
