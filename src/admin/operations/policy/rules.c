/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Arguments have the names of the type's fields, with two exceptions: a scope is given as "user" or "domain", and an action is the
 * second word of the operation. The subject may be a list. All arguments are checked before the first change.
 *
 * Removals and lists compare names, not terms, so they also find a rule whose user, group or domain is gone.
 */
#include "admin/operations/policy/rules.h"

#include <assert.h>

#include "account/domain_settings.h"
#include "account/mapping/holders.h"
#include "admin/account/account_data.h"
#include "admin/account/withdrawn.h"
#include "admin/operations/accounts/access.h"
#include "admin/operations/accounts/account_list-private.h"
#include "admin/operations/permission.h"
#include "admin/operations/policy/binding.h"
#include "admin/operations/policy/deputy.h"
#include "base/local.h"
#include "base/utf8.h"
#include "delivery/policy/retention.h"
#include "mailbox/tree/manage.h"

enum { SUBJECTS_MAX = 4096, CUSTOMER_SENDERS_MAX = 2000 };

struct request {
    struct ph_operation *op;
    struct ph_rule_job job;
    const struct ph_rule_type *type;
    struct ph_bytes verb;
    struct ph_rule_field fields[PH_RULE_PARTS];
    struct ph_bytes texts[PH_RULE_PARTS];
    bool is_given[PH_RULE_PARTS];
    const json_t *subjects; /* if they are a list */
    struct ph_rule *rules;  /* to store, remove or list */
};

struct ph_rule_job ph_op_rule_job(struct ph_operation *op)
{
    return (struct ph_rule_job){op->admin, &op->arena, op->err};
}

int ph_op_forget_rules(struct ph_operation *op,
                       int (*forget)(const struct ph_rule_job *job, struct ph_bytes name,
                                     const char **out_warning),
                       struct ph_bytes name)
{
    const struct ph_rule_job job = ph_op_rule_job(op);
    const char *warning = NULL;
    const int result = forget(&job, name, &warning);
    ph_op_warn(op, warning);
    return result;
}

/* ---- Arguments ---- */

static const json_t *argument(const struct request *request, const char *name)
{
    return json_object_get(request->op->request->arguments, name);
}

static int read_scope(struct request *request, enum ph_rule_part part)
{
    static const struct ph_rule_field user = {"user", PH_FORM_USER, "a user"};
    static const struct ph_rule_field domain = {"domain", PH_FORM_DOMAIN | PH_FORM_LOCAL, "a domain"};
    const bool has_user = argument(request, user.name) != NULL;
    const bool has_domain = argument(request, domain.name) != NULL;
    const bool has_all = ph_bytes_eq(request->verb, PH_BYTES("list")) && ph_op_flag(request->op, "all");
    if (has_user + has_domain + has_all > 1) {
        return ph_fail(request->job.err, PH_EINVALID, "expected only one scope: a user, a domain or all");
    }
    request->is_given[part] = !has_all;
    request->texts[part] = PH_BYTES("all");
    if (!has_user && !has_domain) {
        return PH_OK;
    }
    request->fields[part] = has_user ? user : domain;
    return ph_op_text(request->op, request->fields[part].name, &request->texts[part]);
}

static int read_part(struct request *request, enum ph_rule_part part, bool is_required)
{
    const char *name = request->fields[part].name;
    if (name == NULL) {
        return PH_OK;
    }
    if (strcmp(name, "scope") == 0) {
        return read_scope(request, part);
    }
    if (strcmp(name, "action") == 0) {
        const bool is_limited =
            ph_bytes_eq(request->verb, PH_BYTES("allow")) && ph_op_flag(request->op, PH_SENDER_NOT_SPAM);
        request->texts[part] = is_limited ? PH_BYTES(PH_SENDER_NOT_SPAM) : request->verb;
        return PH_OK;
    }
    if (request->type->kind == PH_RULE_DEPUTY && part == PH_RULE_VALUE) {
        return is_required ? ph_op_deputy_access(request->op, &request->texts[part]) : PH_OK;
    }
    const json_t *value = argument(request, name);
    request->is_given[part] = is_required || value != NULL;
    if (value == NULL && (request->fields[part].forms & PH_FORM_MAILBOXES) != 0) {
        request->texts[part] = PH_BYTES(PH_RETENTION_ALL);
        return PH_OK;
    }
    if (is_required && part == PH_RULE_SUBJECT && json_array_size(value) > 0) {
        request->subjects = value;
        return json_array_size(value) <= SUBJECTS_MAX
                   ? PH_OK
                   : ph_fail(request->job.err, PH_ELIMIT, "expected at most %d patterns", SUBJECTS_MAX);
    }
    return request->is_given[part] ? ph_op_text(request->op, name, &request->texts[part]) : PH_OK;
}

/* The first REQUIRED parts must be given. */
static int read_request(struct ph_operation *op, unsigned required, struct request *out_request)
{
    *out_request =
        (struct request){op, ph_op_rule_job(op), ph_rule_types, .verb = ph_bytes_str(op->request->operation)};
    const struct ph_bytes command = ph_bytes_next_word(&out_request->verb);
    while (!ph_bytes_eq(command, ph_bytes_str(out_request->type->command))) {
        out_request->type++;
    }
    memcpy(out_request->fields, out_request->type->fields, sizeof out_request->fields);
    PH_TRY(required > 0 ? ph_account_learn_changes(op->admin, op->err) : PH_OK);
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        PH_TRY(read_part(out_request, part, part < required));
    }
    return PH_OK;
}

static int each_subject(struct request *request, int (*step)(struct request *request))
{
    PH_TRY(request->subjects == NULL ? step(request) : PH_OK);
    for (size_t i = 0; i < json_array_size(request->subjects); i++) {
        request->texts[PH_RULE_SUBJECT] = ph_op_bytes_of(json_array_get(request->subjects, i));
        PH_TRY(step(request));
    }
    return PH_OK;
}

/* ---- Selecting rules ---- */

static void select_rule(struct request *request, struct ph_rule rule)
{
    rule.next = request->rules;
    request->rules = ph_arena_alloc(request->job.arena, sizeof rule);
    *request->rules = rule;
}

static int parse_given(struct request *request, struct ph_rule *out_rule)
{
    struct ph_bytes *terms[] = {&out_rule->subject, &out_rule->key};
    *out_rule = (struct ph_rule){PH_BYTES(""), PH_BYTES(""), PH_BYTES(PH_RULE_YES), NULL};
    for (unsigned part = 0; part < PH_RULE_VALUE; part++) {
        if (request->is_given[part]) {
            PH_TRY(ph_rule_parse(&request->job, &request->fields[part], request->texts[part], terms[part]));
        }
    }
    return PH_OK;
}

/* It runs before any lookup, so that the error does not reveal who exists in the other domain. */
static int check_isolation(const struct request *request)
{
    struct ph_rule_name names[PH_RULE_VALUE] = {0};
    for (unsigned part = 0; part < PH_RULE_VALUE; part++) {
        PH_TRY(ph_rule_spell(&request->job, &request->fields[part], request->texts[part], &names[part]));
    }
    return ph_domains_check_together(request->job.admin->accounts, names[PH_RULE_SUBJECT].text,
                                     names[PH_RULE_KEY].text, request->job.err);
}

/* A rule replaces one that differs only in its spelling. */
static void adopt_spelling(const struct request *request, struct ph_rule *rule)
{
    const struct ph_rule_job *job = &request->job;
    const bool is_ascii = ph_utf8_is_ascii(rule->subject) && ph_utf8_is_ascii(rule->key);
    for (const struct ph_rule *stored =
             is_ascii ? NULL
                      : ph_rules_of(job->admin->accounts, request->type->kind, PH_BYTES(""), job->arena);
         stored != NULL; stored = stored->next) {
        if (ph_rule_names_eq(&request->fields[PH_RULE_SUBJECT], stored->subject, rule->subject) &&
            ph_rule_names_eq(&request->fields[PH_RULE_KEY], stored->key, rule->key) &&
            !ph_rule_has_ended(job, stored)) {
            rule->subject = stored->subject;
            rule->key = stored->key;
            return;
        }
    }
}

/* A repeated command replaces all terms, which may give more than was meant. */
static void warn_of_replaced_access(const struct request *request, const struct ph_rule *rule)
{
    struct ph_arena *arena = request->job.arena;
    const struct ph_bytes old =
        ph_rule_get(request->job.admin->accounts, PH_RULE_DEPUTY, rule->subject, rule->key, arena);
    if (old.len > 0 && !ph_bytes_eq(old, rule->value)) {
        ph_op_warn(request->op,
                   ph_arena_printf(arena, "the access of the deputy %s to %s was \"%s\", and is now \"%s\"",
                                   ph_arena_strdup(arena, ph_rule_name_of(&request->job, rule->key)),
                                   ph_arena_strdup(arena, ph_rule_name_of(&request->job, rule->subject)),
                                   ph_arena_strdup(arena, old), ph_arena_strdup(arena, rule->value)));
    }
}

/* `apply` can also repeat what removals have left: the posters of a group without members, and a poster who is gone. */
static int parse_left_poster(struct request *request, struct ph_rule *out_rule)
{
    const bool is_removed = ph_op_flag(request->op, "removed");
    struct ph_rule_name name = {0};
    request->fields[PH_RULE_SUBJECT].forms &= ~(unsigned)PH_FORM_HAS_MEMBERS;
    request->is_given[PH_RULE_KEY] = !is_removed;
    PH_TRY(parse_given(request, out_rule));
    PH_TRY(ph_rule_spell(&request->job, &request->fields[PH_RULE_KEY], request->texts[PH_RULE_KEY], &name));
    out_rule->key = is_removed ? ph_rule_removed_term(&request->job, name.text) : out_rule->key;
    return PH_OK;
}

static int select_new(struct request *request)
{
    struct ph_rule rule = {0};
    const bool is_deputy = request->type->kind == PH_RULE_DEPUTY;
    int result = request->type->kind == PH_RULE_SEND_AS || is_deputy ? check_isolation(request) : PH_OK;
    const bool is_left = request->type->kind == PH_RULE_POSTER && argument(request, "removed") != NULL;
    result = result == PH_OK ? (is_left ? parse_left_poster : parse_given)(request, &rule) : result;
    if (result == PH_OK) {
        adopt_spelling(request, &rule);
    }
    if (result == PH_OK && is_deputy && ph_bytes_eq(rule.subject, rule.key)) {
        return ph_fail(request->job.err, PH_EINVALID, "the deputy must be another user");
    }
    if (result == PH_OK && request->type->parse_value != NULL) {
        result = request->type->parse_value(&request->job, request->texts[PH_RULE_VALUE], &rule);
    }
    if (result == PH_OK) {
        result = ph_rule_claim(&request->job, request->type, &rule, ph_op_author(request->op->request));
    }
    if (result == PH_OK && is_deputy) {
        warn_of_replaced_access(request, &rule);
    }
    rule.author = ph_op_recorded_author(request->op->request, rule.author);
    select_rule(request, rule);
    return result;
}

static bool is_visible(const struct request *request, const struct ph_rule *rule)
{
    if ((request->type->kind == PH_RULE_SETTING && ph_domain_setting_is_key(rule->key)) ||
        ph_rule_has_ended(&request->job, rule)) {
        return false;
    }
    const struct ph_bytes owner = ph_rule_owner(request->type->kind, rule);
    return !ph_grant_is_limited(request->op->request->grant) ||
           ph_op_covers(request->op->request, ph_rule_name_of(&request->job, owner));
}

/* Selects the rules of SUBJECT, or of any subject if it is empty, that have the given NAMES. */
static void select_named(struct request *request, struct ph_bytes subject, const struct ph_rule_name *names)
{
    const struct ph_rule_job *job = &request->job;
    for (const struct ph_rule *rule =
             ph_rules_of(job->admin->accounts, request->type->kind, subject, job->arena);
         rule != NULL; rule = rule->next) {
        bool is_match = is_visible(request, rule);
        for (unsigned part = 0; is_match && part < PH_RULE_VALUE; part++) {
            is_match = !request->is_given[part] ||
                       ph_rule_names_eq(&request->fields[part],
                                        ph_rule_name_of(job, ph_rule_term(rule, part)), names[part].text);
        }
        if (is_match) {
            select_rule(request, *rule);
        }
    }
}

/* Looks the subject up where it can, so that the cost does not depend on the rules of others. */
static int select_stored(struct request *request)
{
    const struct ph_rule_job *job = &request->job;
    struct ph_rule_name names[PH_RULE_VALUE] = {0};
    for (unsigned part = 0; part < PH_RULE_VALUE; part++) {
        PH_TRY(request->is_given[part]
                   ? ph_rule_spell(job, &request->fields[part], request->texts[part], &names[part])
                   : PH_OK);
    }
    const unsigned forms = request->fields[PH_RULE_SUBJECT].forms;
    const struct ph_bytes subject = names[PH_RULE_SUBJECT].term;
    const bool has_id = names[PH_RULE_SUBJECT].form == PH_FORM_ADDRESS && (forms & PH_FORM_FOREIGN) == 0;
    if (!ph_utf8_is_ascii(subject) && (forms & PH_FORM_USER) == 0) {
        select_named(request, PH_BYTES(""), names); /* it may be stored in another spelling */
    } else if (!has_id) {
        select_named(request, subject, names);
    } else {
        const struct ph_address_row row = ph_address_row(ph_accounts_states(job->admin->accounts), subject);
        select_named(request, ph_term_holder(row.id, job->arena), names);
        select_named(request, ph_term_account(row.id, job->arena), names);
        if (ph_id_is_set(row.previous) && !ph_id_eq(row.previous, row.id)) {
            select_named(request, ph_term_account(row.previous, job->arena), names);
        }
    }
    return PH_OK;
}

static int select_existing(struct request *request)
{
    const struct ph_rule *before = request->rules;
    PH_TRY(select_stored(request));
    for (const struct ph_rule *rule = request->rules; rule != before; rule = rule->next) {
        PH_TRY(ph_rule_check_removal(&request->job, request->type, rule, ph_op_author(request->op->request)));
    }
    if (request->rules != before) {
        return PH_OK;
    }
    return ph_fail(request->job.err, PH_ENOTFOUND, "no such rule: %s%s%s; see `posthouse %s list`",
                   ph_arena_strdup(request->job.arena, request->texts[PH_RULE_SUBJECT]),
                   request->is_given[PH_RULE_KEY] ? " " : "",
                   ph_arena_strdup(request->job.arena, request->texts[PH_RULE_KEY]), request->type->command);
}

/* ---- Operations ---- */

static int store_selected(struct request *request, bool is_removal)
{
    for (struct ph_rule *rule = request->rules; rule != NULL; rule = rule->next) {
        rule->value = is_removal ? PH_BYTES("") : rule->value;
        PH_TRY(ph_rule_change(&request->job, request->type->kind, rule));
    }
    return PH_OK;
}

static struct ph_rule *posters_of(const struct request *request)
{
    assert(request->rules != NULL);
    return ph_rules_of(request->job.admin->accounts, PH_RULE_POSTER, request->rules->subject,
                       request->job.arena);
}

/* A removed poster only kept the group closed, which the new one does now. */
static int drop_removed_posters(struct request *request)
{
    const struct ph_rule *rule = posters_of(request);
    for (request->rules = NULL; rule != NULL; rule = rule->next) {
        if (ph_rule_is_removed(&request->job, rule->key) &&
            !ph_author_binds(rule->author, ph_op_author(request->op->request))) {
            select_rule(request, *rule);
        }
    }
    return store_selected(request, true);
}

static void warn_of_relay_domain(const struct request *request)
{
    const struct ph_rule *rule = request->rules;
    while (rule != NULL && !ph_bytes_starts(rule->subject, PH_BYTES("@"))) {
        rule = rule->next;
    }
    if (rule != NULL) {
        ph_op_warn(request->op,
                   "for a whole domain, mail for unknown users is accepted and bounced later, often "
                   "to a forged sender: add the addresses instead if you know them");
    }
}

/* Every server keeps all rules in memory. Those that users have made have their own limit. */
static int check_room(const struct request *request)
{
    struct ph_accounts *accounts = request->job.admin->accounts;
    if (request->type->kind != PH_RULE_SENDER || !ph_grant_is_limited(request->op->request->grant)) {
        return PH_OK;
    }
    size_t added = 0;
    size_t stored = 0;
    for (const struct ph_rule *rule = request->rules; rule != NULL; rule = rule->next) {
        added += ph_rule_get(accounts, PH_RULE_SENDER, rule->subject, rule->key, request->job.arena).len == 0
                     ? 1
                     : 0;
    }
    for (const struct ph_rule *rule = ph_rules_of(accounts, PH_RULE_SENDER, PH_BYTES(""), request->job.arena);
         rule != NULL; rule = rule->next) {
        stored += rule->author == PH_AUTHOR_CUSTOMER && is_visible(request, rule) ? 1 : 0;
    }
    return added == 0 || stored + added <= CUSTOMER_SENDERS_MAX
               ? PH_OK
               : ph_fail(request->job.err, PH_ECONFLICT,
                         "a customer may have %d sender rules, and you have %zu: remove some first",
                         CUSTOMER_SENDERS_MAX, stored);
}

/* A route or a grant for one of a user's addresses ends with the user. */
static int attach_subjects(const struct request *request)
{
    const struct ph_rule_job *job = &request->job;
    for (const struct ph_rule *rule = request->rules; rule != NULL; rule = rule->next) {
        if (ph_term_is_holder(rule->subject)) {
            PH_TRY(ph_address_attach_to_user(job->admin->accounts, ph_rule_name_of(job, rule->subject),
                                             job->err));
        }
    }
    return PH_OK;
}

int ph_op_rule_add(struct ph_operation *op)
{
    struct request request;
    PH_TRY(read_request(op, PH_RULE_PARTS, &request));
    if (request.type->needs_sending && !ph_accounts_can_send(op->admin->accounts)) {
        return ph_fail(op->err, PH_EDENIED, "%s needs sending, but outbound.mode is off",
                       op->request->operation);
    }
    PH_TRY(each_subject(&request, select_new));
    PH_TRY(check_room(&request));
    if (request.type->kind == PH_RULE_DEPUTY && request.rules != NULL) {
        /* A deputy's rights apply only to stored mailboxes, and a new user's INBOX is not stored yet. */
        struct ph_mailbox inbox;
        PH_TRY(ph_mailbox_open_made(op->admin->mailboxes, &(struct ph_access){.is_administrator = true},
                                    ph_term_id(request.rules->subject), PH_BYTES("INBOX"), &op->arena, &inbox,
                                    op->err));
    }
    PH_TRY(attach_subjects(&request));
    PH_TRY(store_selected(&request, false));
    if (request.rules != NULL && ph_op_author(op->request) == PH_AUTHOR_SITE) {
        ph_op_warn(op, ph_rule_exceptions(&request.job, request.type, request.rules));
    }
    if (request.type->kind == PH_RULE_RELAY) {
        warn_of_relay_domain(&request);
    }
    if (request.type->kind == PH_RULE_SEND_AS && request.rules != NULL &&
        ph_term_is_holder(request.rules->subject) &&
        ph_recipient_is_missing(op->admin->accounts, op->admin->subaddress_separator,
                                ph_rule_name_of(&request.job, request.rules->subject))) {
        ph_op_warn(op, "no user, alias or group has this address, so replies and bounces will not arrive");
    }
    return request.type->kind == PH_RULE_POSTER && !ph_op_flag(op, "removed") ? drop_removed_posters(&request)
                                                                              : PH_OK;
}

/* Leaves the group closed, also when the command is repeated. One name can select a poster and a removed one. */
static int remove_poster(struct request *request)
{
    bool has_dropped = false;
    for (const struct ph_rule *rule = request->rules; rule != NULL; rule = rule->next) {
        if (!ph_rule_is_removed(&request->job, rule->key)) {
            const struct ph_rule one = {rule->subject, rule->key, rule->value, .author = rule->author};
            PH_TRY(ph_rules_drop(&request->job, PH_RULE_POSTER, PH_RULE_KEY, &one));
            has_dropped = true;
        }
    }
    if (has_dropped) {
        return PH_OK;
    }
    for (const struct ph_rule *rule = posters_of(request); rule != NULL; rule = rule->next) {
        if (!ph_rule_is_removed(&request->job, rule->key)) {
            return store_selected(request, true);
        }
    }
    return ph_fail(request->job.err, PH_ENOTFOUND,
                   "the poster is removed already, and the group is closed; --open opens it to all");
}

int ph_op_rule_remove(struct ph_operation *op)
{
    struct request request;
    PH_TRY(read_request(op, PH_RULE_VALUE, &request));
    PH_TRY(each_subject(&request, select_existing));
    const enum ph_account_state kind = request.type->kind;
    if (kind == PH_RULE_POSTER && !ph_op_flag(op, "open")) {
        return remove_poster(&request);
    }
    PH_TRY(store_selected(&request, true));
    if (request.rules != NULL && (kind == PH_RULE_DEPUTY || kind == PH_RULE_SEND_AS)) {
        ph_op_warn_of_remaining_access(op, ph_term_id(request.rules->subject),
                                       ph_rule_name_of(&request.job, request.rules->key), PH_BYTES(""));
    }
    return PH_OK;
}

int ph_op_rule_select(struct ph_operation *op, bool is_removal, struct ph_rule **out_rules)
{
    struct request request;
    int result = read_request(op, is_removal ? PH_RULE_VALUE : PH_RULE_PARTS, &request);
    result = result == PH_OK ? each_subject(&request, is_removal ? select_existing : select_new) : result;
    *out_rules = request.rules;
    return result;
}

int ph_op_rule_list(struct ph_operation *op)
{
    struct request request;
    struct ph_rule unused;
    int result = read_request(op, 0, &request);
    result = result == PH_OK ? select_stored(&request) : result;
    if (result == PH_OK && request.rules == NULL) {
        return parse_given(&request, &unused); /* a misspelled name is an error, not an empty list */
    }
    json_auto_t *items = ph_rule_items(&request.job, request.type, request.rules);
    for (size_t i = 0; result == PH_OK && i < json_array_size(items); i++) {
        result = ph_op_item(op, json_incref(json_array_get(items, i)));
    }
    return result;
}
