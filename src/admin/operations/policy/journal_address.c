/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/policy/journal_address.h"

#include "account/address.h"
#include "admin/account/journals.h"
#include "admin/operations/permission.h"
#include "base/text/spelling.h"
#include "delivery/expand/recipient.h"
#include "delivery/policy/policy.h"

static int refuse(struct ph_operation *op, const struct ph_journal *journal, const char *what)
{
    return ph_fail(
        op->err, PH_EDENIED,
        "%s gets the journal of %.120s: add another target, or change that with `policy set` first", what,
        ph_op_covers(op->request, journal->of) ? ph_journal_name(op, journal) : "another domain");
}

struct survey {
    struct ph_mapping removed;
    bool is_found;
    bool has_other;
};

static int compare_mapping(const struct ph_mapping *stored, void *ctx)
{
    struct survey *survey = ctx;
    const bool is_same =
        stored->type == survey->removed.type && ph_bytes_ieq(stored->target, survey->removed.target);
    *(is_same ? &survey->is_found : &survey->has_other) = true;
    return PH_OK;
}

/* SOURCE is an address, or "@domain" for a catch-all or a domain alias. */
static bool depends_on(struct ph_operation *op, struct ph_bytes address, struct ph_bytes source)
{
    const char separator = op->admin->subaddress_separator;
    return source.ptr[0] == '@'
               ? ph_bytes_eq(ph_term_domain(address), source) &&
                     ph_recipient_is_missing(op->admin->accounts, separator, address)
               : ph_bytes_eq(address, source) ||
                     ph_bytes_eq(ph_policy_base_address(address, separator, &op->arena), source);
}

static bool passes_through(struct ph_operation *op, const struct ph_targets *targets, struct ph_bytes source)
{
    const struct ph_passed_address *one = targets->passed;
    while (one != NULL && !depends_on(op, one->address, source)) {
        one = one->next;
    }
    return one != NULL;
}

/* The key holds an address, not an id, so the next holder of SOURCE would get the mail. */
static bool serves_postmaster(struct ph_operation *op, struct ph_bytes source)
{
    const struct ph_bytes address = ph_bytes_str(op->admin->postmaster);
    struct ph_targets targets;
    return address.len > 0 &&
           (ph_address_eq(address, source) ||
            (ph_recipient_expand(op->admin->accounts, op->admin->subaddress_separator, address, &op->arena,
                                 &targets, &(struct ph_error){0}) == PH_OK &&
             passes_through(op, &targets, source)));
}

/* A user whose last forward is removed keeps the mail. */
int ph_op_journal_check_mapping(struct ph_operation *op, const struct ph_mapping *mapping)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct survey survey = {*mapping};
    struct ph_bytes source = mapping->source;
    if (mapping->type == PH_MAPPING_FORWARD || source.len == 0) {
        return PH_OK;
    }
    (void)!ph_address_canonical(mapping->source, &op->arena, &source, NULL);
    const struct ph_bytes holder = ph_term_holder(ph_user_id(accounts, source), &op->arena);
    const bool has_route = ph_rule_get(accounts, PH_RULE_ROUTE, holder, PH_BYTES(""), &op->arena).len > 0;
    const bool is_for_postmaster = serves_postmaster(op, source);
    if (!(has_route || is_for_postmaster || ph_rules_exist(accounts, PH_RULE_SETTING)) ||
        ph_mapping_list(accounts, source, compare_mapping, &survey, NULL) != PH_OK || !survey.is_found ||
        survey.has_other) {
        return PH_OK;
    }
    for (const struct ph_journal *journal = ph_journals_list(op); journal != NULL; journal = journal->next) {
        if (passes_through(op, &journal->targets, source)) {
            return refuse(op, journal, "the address");
        }
    }
    if (is_for_postmaster) {
        return ph_fail(
            op->err, PH_EDENIED,
            "the address gets the mail for postmaster: add another target, or change smtp.postmaster first");
    }
    return has_route
               ? ph_fail(op->err, PH_EDENIED,
                         "the route of the address would end with its last target: run `route remove` first")
               : PH_OK;
}

/* A mapping for a subaddress takes precedence over its base address, so both count as one. */
static bool is_affected(struct ph_operation *op, struct ph_bytes address, struct ph_bytes name)
{
    return depends_on(op, address,
                      name.ptr[0] == '@'
                          ? name
                          : ph_policy_base_address(name, op->admin->subaddress_separator, &op->arena));
}

static bool is_on_path(struct ph_operation *op, const struct ph_journal *journal, struct ph_bytes name)
{
    bool is_found = journal->address.len > 0 && is_affected(op, journal->address, name);
    for (const struct ph_passed_address *one = journal->targets.passed; !is_found && one != NULL;
         one = one->next) {
        is_found = is_affected(op, one->address, name);
    }
    for (unsigned i = 0; !is_found && i < journal->targets.count; i++) {
        is_found = is_affected(op, ph_op_address(op, journal->targets.list[i].user), name);
    }
    return is_found;
}

/* Mappings have no author, so all those of such an address count as the site's. The operation itself reports an invalid name. */
int ph_op_journal_check_caller(struct ph_operation *op, struct ph_bytes name)
{
    const bool is_domain = ph_bytes_starts(name, PH_BYTES("@"));
    if (ph_op_author(op->request) == PH_AUTHOR_SITE ||
        !ph_rules_exist(op->admin->accounts, PH_RULE_SETTING) ||
        (is_domain ? ph_domain_canonical(ph_bytes_from(name, 1), &op->arena, &name, NULL)
                   : ph_address_canonical(name, &op->arena, &name, NULL)) != PH_OK) {
        return PH_OK;
    }
    name = is_domain ? ph_address_join(PH_BYTES(""), name, &op->arena) : name;
    for (const struct ph_journal *journal = ph_journals_list(op); journal != NULL; journal = journal->next) {
        if (journal->author == PH_AUTHOR_SITE && is_on_path(op, journal, name)) {
            return ph_author_refuse(PH_AUTHOR_SITE, "the address gets a journal", op->err);
        }
    }
    return PH_OK;
}

int ph_op_journal_check_target(struct ph_operation *op, struct ph_id user)
{
    const struct ph_bytes address = ph_op_address(op, user);
    for (const struct ph_journal *journal = ph_journals_list(op); journal != NULL; journal = journal->next) {
        const struct ph_targets *targets = &journal->targets;
        const bool is_only_user =
            ph_id_eq(targets->owner, user) ||
            (targets->count == 1 && targets->outside_count == 0 && ph_id_eq(targets->list[0].user, user));
        if (targets->passed != NULL && is_only_user && !ph_bytes_eq(journal->of, address) &&
            !ph_bytes_eq(targets->address, address)) {
            return refuse(op, journal, "through an alias, the user");
        }
    }
    return PH_OK;
}
