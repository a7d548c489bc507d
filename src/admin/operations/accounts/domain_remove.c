/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `domain remove`. Everything is checked before anything is deleted. The domain is suspended, and loses its users, its mappings and
 * its row, and then its customer and its rules. The suspension ends last, so a name that has one but no row is an unfinished removal.
 * A repeated command completes it, and `domain add` refuses the name until then.
 */
#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/holds.h"
#include "account/withdrawn.h"
#include "admin/account/domain_move.h"
#include "admin/operations/accounts/customer.h"
#include "admin/operations/accounts/customer_links.h"
#include "admin/operations/accounts/domain.h"
#include "admin/operations/accounts/domain_references.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/policy/rules.h"
#include "admin/operations/queue/queue-private.h"
#include "admin/operations/run.h"
#include "base/array.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "mailbox/counts/counts.h"
#include "store/account/domain.h"

struct removal {
    struct ph_operation *op;
    struct ph_bytes domain;
    PH_ARRAY(struct ph_id) users;
    json_int_t held_messages;
    bool is_unfinished; /* an earlier command has deleted the row */
};

static const char *text_of(const struct removal *r, struct ph_bytes text)
{
    return ph_arena_strdup(&r->op->arena, text);
}

static bool is_inside(const struct removal *r, struct ph_bytes name)
{
    return ph_bytes_eq(ph_domain_of(name), r->domain);
}

static int add_user(struct ph_id user, void *ctx)
{
    struct removal *r = ctx;
    ph_array_push(&r->users, ph_id_copy(&r->op->arena, user));
    return PH_OK;
}

/* ---- Checks ---- */

/* Reports whether ADDRESS is in the domain, or its mail goes only there. */
static bool depends_on_domain(const struct removal *r, struct ph_bytes address)
{
    struct ph_operation *op = r->op;
    struct ph_targets targets;
    struct ph_error ignored = {0};
    if (ph_address_canonical(address, &op->arena, &address, &ignored) != PH_OK) {
        return false;
    }
    bool is_only = ph_recipient_expand(op->admin->accounts, op->admin->subaddress_separator, address,
                                       &op->arena, &targets, &ignored) == PH_OK &&
                   targets.outside_count == 0 && targets.count > 0;
    for (unsigned i = 0; is_only && i < targets.count; i++) {
        is_only = is_inside(r, ph_op_address(op, targets.list[i].user));
    }
    return is_only || is_inside(r, address);
}

/* A domain without users may still have the alias that smtp.postmaster names, as after a rename. */
static int check_postmaster(const struct removal *r)
{
    return ph_op_flag(r->op, "force") || !depends_on_domain(r, ph_bytes_str(r->op->admin->postmaster))
               ? PH_OK
               : ph_fail(r->op->err, PH_EDENIED,
                         "%.120s gets the mail for postmaster: change smtp.postmaster first, or use --force",
                         text_of(r, r->domain));
}

static int check_duties(const struct removal *r)
{
    struct ph_operation *op = r->op;
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_rule_job job = ph_op_rule_job(op);
    PH_TRY(check_postmaster(r));
    for (const struct ph_rule *rule = ph_rules_of(accounts, PH_RULE_SETTING, PH_BYTES(""), &op->arena);
         rule != NULL; rule = rule->next) {
        if (ph_bytes_eq(rule->key, ph_bytes_str(ph_settings[PH_SETTING_JOURNAL].name)) &&
            !ph_rule_is_removed(&job, rule->subject) &&
            !is_inside(r, ph_term_name(accounts, rule->subject, &op->arena)) &&
            depends_on_domain(r, ph_term_name(accounts, rule->value, &op->arena))) {
            return ph_fail(
                op->err, PH_EDENIED,
                "the domain gets the journal of %.120s: change that with `policy set` first, or use --force",
                text_of(r, ph_rule_name_of(&job, rule->subject)));
        }
    }
    return PH_OK;
}

static int check_users(const struct removal *r)
{
    struct ph_operation *op = r->op;
    struct ph_accounts *accounts = op->admin->accounts;
    PH_TRY(ph_holds_check_domain_free(accounts, r->domain, PH_DB_EVERY_DATACENTER, op->err));
    for (size_t i = 0; i < r->users.count; i++) {
        PH_TRY(ph_holds_check_free(accounts, r->users.items[i], op->err));
    }
    return !ph_op_flag(op, "force") ? check_duties(r) : PH_OK;
}

static int refuse_users(const struct removal *r)
{
    return ph_fail(r->op->err, PH_ECONFLICT,
                   "domain %.120s still has users: remove them first, or use --with-users",
                   text_of(r, r->domain));
}

/* A user, an alias or a token that only another datacenter knows would pass to the domain's next owner. */
static int learn_everywhere(const struct removal *r)
{
    struct ph_operation *op = r->op;
    struct ph_error cause = {0};
    if (!ph_db_may_lag(op->admin->db)) {
        return ph_account_learn_changes(op->admin, op->err);
    }
    const int result = ph_account_states_confirm(ph_accounts_states(op->admin->accounts), &cause);
    return result == PH_OK
               ? PH_OK
               : ph_fail(op->err, result,
                         "cannot read the domain in every datacenter: try again when all respond (%.150s)",
                         cause.text);
}

/* Returns PH_ENOTFOUND if the domain has no row. */
static int find_row(struct removal *r)
{
    const struct ph_admin *admin = r->op->admin;
    int result = ph_store_domain_check(admin->db, r->domain, r->op->err);
    if (result == PH_ENOTFOUND && ph_domain_is_suspended(admin->accounts, r->domain)) {
        result = learn_everywhere(r);
        const bool was_everywhere = ph_db_set_everywhere(true);
        result = result == PH_OK ? ph_store_domain_check(admin->db, r->domain, r->op->err) : result;
        (void)ph_db_set_everywhere(was_everywhere);
        r->is_unfinished = result == PH_ENOTFOUND && ph_domain_is_suspended(admin->accounts, r->domain);
    }
    return result;
}

int ph_op_domain_prepare_addition(struct ph_operation *op, struct ph_bytes domain)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct removal r = {op, domain};
    const bool is_reused = ph_domain_tenure_start_us(accounts, domain) != 0;
    const int result = is_reused || ph_domain_is_suspended(accounts, domain) ? find_row(&r) : PH_OK;
    if (r.is_unfinished) {
        return ph_fail(
            op->err, PH_EBUSY,
            "the domain is being removed; if that was interrupted, run `posthouse domain remove %.150s`",
            text_of(&r, domain));
    }
    return result == PH_ENOTFOUND ? ph_domain_tenure_note_addition(accounts, domain, op->err) : result;
}

static int list_users(struct removal *r)
{
    const bool was_everywhere = ph_db_set_everywhere(!ph_op_flag(r->op, "dry-run"));
    const int result = ph_user_list(r->op->admin->accounts, r->domain, add_user, r, r->op->err);
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}

static int check(struct removal *r)
{
    struct ph_operation *op = r->op;
    struct ph_accounts *accounts = op->admin->accounts;
    PH_TRY(ph_op_text(op, "domain", &r->domain));
    PH_TRY(ph_domain_canonical(r->domain, &op->arena, &r->domain, op->err));
    PH_TRY(ph_op_flag(op, "dry-run") ? ph_account_learn_changes(op->admin, op->err) : learn_everywhere(r));
    PH_TRY(ph_holds_check_domain_free(accounts, r->domain, PH_DB_EVERY_DATACENTER_IF_USED, op->err));
    const int found = find_row(r);
    if (found != PH_OK) {
        return r->is_unfinished ? PH_OK : found;
    }
    PH_TRY(list_users(r));
    if (ph_op_flag(op, "with-users")) {
        return check_users(r);
    }
    return r->users.count > 0 ? refuse_users(r) : check_postmaster(r);
}

/* ---- The dry run ---- */

static int preview(struct removal *r)
{
    struct ph_operation *op = r->op;
    struct ph_usage sum = {0};
    struct ph_domain_references *references = NULL;
    int result = ph_domain_references_read(op, r->domain, &references);
    const size_t mappings = ph_domain_references_count_own(references);
    for (size_t i = 0; result == PH_OK && i < r->users.count; i++) {
        struct ph_usage usage = {0};
        result = ph_counts_usage(op->admin->mailboxes, r->users.items[i], &usage, NULL, op->err);
        sum.messages += usage.messages;
        sum.octets += usage.octets;
    }
    json_object_update_new(
        op->result,
        json_pack("{s:o, s:I, s:I, s:I, s:I}", "notice",
                  json_sprintf(
                      "The domain's DKIM keys, rules and quarantined mail would be deleted, with users: %zu, "
                      "messages: %llu, aliases and group members: %zu.",
                      r->users.count, (unsigned long long)sum.messages, mappings),
                  "users", (json_int_t)r->users.count, "messages", (json_int_t)sum.messages, "bytes",
                  (json_int_t)sum.octets, "mappings", (json_int_t)mappings));
    ph_domain_references_report(references, true);
    return result;
}

/* ---- Removing ---- */

/* The duties were checked for the whole domain. */
static int remove_user(struct removal *r, struct ph_id user)
{
    struct ph_operation *op = r->op;
    json_auto_t *answer = NULL;
    json_auto_t *arguments = json_pack("{s:o, s:b}", "user", ph_op_address_json(op, user), "force", true);
    struct ph_admin_request request = *op->request;
    request.operation = "user remove";
    request.arguments = arguments;
    request.account.address = ph_op_address(op, user);
    request.account.id = user;
    const int result = ph_admin_run(op->admin, &request, op->sink, &answer, op->err);
    r->held_messages += json_integer_value(json_object_get(answer, "held_messages"));
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int remove_users(struct removal *r)
{
    struct ph_operation *op = r->op;
    for (size_t i = 0; i < r->users.count; i++) {
        PH_TRY(remove_user(r, r->users.items[i]));
        if (ph_op_is_time_to_tell(op)) {
            const struct ph_op_progress progress = {.done = i + 1,
                                                    .of = r->users.count,
                                                    .figures =
                                                        json_pack("{s:I}", "users", (json_int_t)i + 1)};
            PH_TRY(ph_op_went_on(op, &progress));
        }
    }
    return PH_OK;
}

/* The row stays if a user was added in the meantime. */
static int remove_row(const struct removal *r, const struct ph_domain_references *references)
{
    struct ph_operation *op = r->op;
    int result = ph_customer_links_note_removal(op, r->domain);
    result = result == PH_OK ? ph_domain_references_end_domain_aliases(references) : result;
    const bool was_everywhere = ph_db_set_everywhere(true);
    result = result == PH_OK ? ph_domain_remove(op->admin->accounts, r->domain, op->err) : result;
    (void)ph_db_set_everywhere(was_everywhere);
    ph_op_dkim_forget_domain(op);
    return result == PH_EBUSY ? refuse_users(r) : result;
}

static int remove_rights_and_rules(const struct removal *r)
{
    int result = ph_op_customer_leave(r->op, r->domain);
    result = result == PH_OK ? ph_domain_tenure_begin(r->op->admin->accounts, r->domain, r->op->err) : result;
    return result == PH_OK ? ph_op_forget_rules(r->op, ph_rules_forget_domain, r->domain) : result;
}

static int remove_domain(struct removal *r, const struct ph_domain_references *references,
                         uint64_t *out_quarantined)
{
    struct ph_operation *op = r->op;
    struct ph_accounts *accounts = op->admin->accounts;
    PH_LOCAL(ph_withdrawn_end_cause)
    const struct ph_withdrawal_cause outer =
        ph_withdrawn_begin_cause((struct ph_withdrawal_cause){.domain = r->domain});
    const struct ph_granted suspension = {PH_DOMAIN_SUSPENDED, r->domain}; /* `restore --domain` keeps it */
    PH_TRY(ph_domain_is_suspended(accounts, r->domain) ? ph_withdrawn_note(accounts, &suspension, op->err)
                                                       : PH_OK);
    PH_TRY(ph_domain_set_suspended(accounts, r->domain, true, op->err));
    PH_TRY(remove_users(r));
    PH_TRY(ph_domain_move_forget(accounts, r->domain, op->err));
    PH_TRY(r->is_unfinished ? PH_OK : remove_row(r, references));
    PH_TRY(remove_rights_and_rules(r));
    PH_TRY(ph_op_quota_remove(op, PH_QUOTA_DOMAIN, r->domain));
    PH_TRY(ph_op_flag(op, "with-users") || r->is_unfinished
               ? ph_op_queue_delete_quarantined(op, r->domain, out_quarantined)
               : PH_OK);
    return ph_domain_set_suspended(accounts, r->domain, false, op->err);
}

static int remove_and_report(struct removal *r)
{
    struct ph_operation *op = r->op;
    struct ph_domain_references *references = NULL;
    uint64_t quarantined = 0;
    PH_TRY(ph_domain_references_read(op, r->domain, &references));
    const int result = remove_domain(r, references, &quarantined);
    if (result != PH_OK) {
        const struct ph_error cause = *op->err;
        return ph_fail(op->err, result, "the removal is incomplete, so repeat the command: %.180s",
                       cause.text);
    }
    if (ph_op_flag(op, "with-users")) {
        json_object_set_new(op->result, "removed_users", json_integer((json_int_t)r->users.count));
    }
    if (quarantined > 0) {
        json_object_set_new(op->result, "deleted_from_quarantine", json_integer((json_int_t)quarantined));
    }
    if (r->held_messages > 0) {
        json_object_set_new(op->result, "held_messages", json_integer(r->held_messages));
    }
    ph_domain_references_report(references, false);
    return PH_OK;
}

int ph_op_domain_remove(struct ph_operation *op)
{
    struct removal r = {.op = op};
    int result = check(&r);
    if (result == PH_OK && !op->is_rehearsal) {
        result = ph_op_flag(op, "dry-run") ? preview(&r) : remove_and_report(&r);
    }
    ph_array_fini(&r.users);
    return result;
}
