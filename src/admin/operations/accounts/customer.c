/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/customer.h"

#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/listing.h"
#include "admin/account/account_data.h"
#include "admin/account/domain_move.h"
#include "admin/operations/accounts/rename_changes.h"
#include "admin/operations/policy/rules.h"
#include "auth/credential/tokens.h"
#include "auth/roles.h"
#include "base/local.h"

enum { NAME_BYTES_MAX = 255, SUMMARY_BYTES = 90, WARNINGS_MAX = 10 };

static const char *text_of(struct ph_operation *op, struct ph_bytes text)
{
    return ph_arena_strdup(&op->arena, text);
}

/* Returns the first of TEXTS, unless it is too long for an error, and the number of the others. */
static const char *summarize(struct ph_operation *op, const json_t *texts)
{
    const json_t *first = json_array_get(texts, 0);
    const size_t count = json_array_size(texts);
    if (json_string_length(first) > SUMMARY_BYTES) {
        return ph_arena_printf(&op->arena, "%zu in all", count);
    }
    return count == 1 ? ph_arena_printf(&op->arena, "%s", json_string_value(first))
                      : ph_arena_printf(&op->arena, "%s and %zu more", json_string_value(first), count - 1);
}

/* ---- Administrators ---- */

struct token_search {
    struct ph_operation *op;
    struct ph_bytes other;
    json_t *names; /* as keys */
};

static int note_token(const struct ph_admin_token_row *row, void *ctx)
{
    const struct token_search *search = ctx;
    struct ph_operation *op = search->op;
    struct ph_bytes scopes = row->scopes;
    const struct ph_bytes domains = ph_token_split_domains(&scopes);
    if (!ph_bytes_has_word(ph_customer_domains(op->admin->accounts, domains, &op->arena), search->other)) {
        json_object_set_new_nocheck(search->names, text_of(op, row->name), json_true());
    }
    return PH_OK;
}

int ph_op_list_administrators(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes other,
                              json_t *out)
{
    for (const struct ph_administrator *one = ph_roles_list(op->admin->accounts, &op->arena); one != NULL;
         one = one->next) {
        const struct ph_bytes domains = one->role.grant.domains;
        if (ph_bytes_has_word(domains, domain) && !ph_bytes_has_word(domains, other)) {
            ph_op_add_text(out, ph_arena_printf(&op->arena, "%s %s", one->role.name, text_of(op, one->user)));
        }
    }
    struct token_search search = {op, other, json_object()};
    int result = PH_OK;
    for (struct ph_bytes rest = ph_customer_domains(op->admin->accounts, domain, &op->arena);
         result == PH_OK && rest.len > 0;) {
        result =
            ph_token_each_of_domain(op->admin->db, ph_bytes_next_word(&rest), note_token, &search, op->err);
    }
    for (void *at = json_object_iter(search.names); at != NULL;
         at = json_object_iter_next(search.names, at)) {
        ph_op_add_text(out, ph_arena_printf(&op->arena, "token %s", json_object_iter_key(at)));
    }
    json_decref(search.names);
    return result;
}

/* ---- Joining and leaving ---- */

int ph_op_customer_join(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes name)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_bytes members = ph_customer_members(accounts, name, &op->arena);
    if (members.len != 0) {
        PH_TRY(ph_domain_settings_copy(accounts, ph_bytes_next_word(&members), domain, op->err));
    }
    return ph_customer_set(accounts, domain, name, op->err);
}

int ph_op_customer_leave(struct ph_operation *op, struct ph_bytes domain)
{
    struct ph_accounts *accounts = op->admin->accounts;
    PH_TRY(ph_token_forget_domain(op->admin->db, domain,
                                  ph_customer_other_domain(accounts, domain, &op->arena), op->err));
    PH_TRY(ph_roles_forget_domain(accounts, domain, op->err));
    return ph_customer_set(accounts, domain, PH_BYTES(""), op->err);
}

/* ---- What links a domain to the other domains of its customer ---- */

struct links {
    struct ph_operation *op;
    struct ph_bytes domain;
    struct ph_bytes members;
    bool is_inbound; /* of the mappings that are being read */
    json_t *texts;
};

static bool crosses(const struct links *links, struct ph_bytes inside, struct ph_bytes outside)
{
    outside = ph_domain_of(outside);
    return ph_bytes_eq(ph_domain_of(inside), links->domain) && !ph_bytes_eq(outside, links->domain) &&
           ph_bytes_has_word(links->members, outside);
}

static int note_mapping(const struct ph_mapping *mapping, void *ctx)
{
    static const char *const types[] = {
        [PH_MAPPING_ALIAS] = "alias", [PH_MAPPING_GROUP] = "group", [PH_MAPPING_FORWARD] = "forward"};
    const struct links *links = ctx;
    struct ph_operation *op = links->op;
    if (links->is_inbound ? crosses(links, mapping->target, mapping->source)
                          : crosses(links, mapping->source, mapping->target)) {
        ph_op_add_text(links->texts,
                       ph_arena_printf(&op->arena, "%s %s to %s", types[mapping->type],
                                       text_of(op, mapping->source), text_of(op, mapping->target)));
    }
    return PH_OK;
}

static void note_rule(const struct links *links, const struct ph_rule_type *type, const struct ph_rule *rule)
{
    struct ph_operation *op = links->op;
    const struct ph_bytes owner =
        ph_term_name(op->admin->accounts, ph_rule_owner(type->kind, rule), &op->arena);
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        const struct ph_bytes name = ph_term_name(op->admin->accounts, ph_rule_term(rule, part), &op->arena);
        if ((type->fields[part].forms & PH_FORM_FOREIGN) == 0 &&
            (crosses(links, owner, name) || crosses(links, name, owner))) {
            ph_op_add_text(links->texts, ph_op_describe_rule(op, type, rule));
        }
    }
}

static int list_links(struct ph_operation *op, struct ph_bytes domain, json_t *out)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct links links = {op, domain, ph_customer_domains(accounts, domain, &op->arena), false, out};
    for (const struct ph_rule_type *type = ph_rule_types; type < ph_rule_types + PH_RULE_TYPE_COUNT; type++) {
        for (const struct ph_rule *rule = ph_rules_of(accounts, type->kind, PH_BYTES(""), &op->arena);
             rule != NULL; rule = rule->next) {
            note_rule(&links, type, rule);
        }
    }
    const struct ph_mapping_search own = {.from_domain = domain};
    const struct ph_mapping_search inbound = {.to = ph_address_join(PH_BYTES(""), domain, &op->arena)};
    PH_TRY(ph_mapping_search(accounts, &own, note_mapping, &links, op->err));
    links.is_inbound = true;
    return ph_mapping_search(accounts, &inbound, note_mapping, &links, op->err);
}

/* ---- domain set --customer ---- */

/* The name of another domain is most likely meant as "the customer of that domain", which it is not. */
int ph_op_customer_check_name(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes name)
{
    struct ph_accounts *accounts = op->admin->accounts;
    bool is_valid = name.len > 0 && name.len <= NAME_BYTES_MAX;
    for (size_t i = 0; is_valid && i < name.len; i++) {
        is_valid =
            name.ptr[i] >= 0x80 ||
            (name.ptr[i] != '\0' && strchr("abcdefghijklmnopqrstuvwxyz0123456789.-_", name.ptr[i]) != NULL);
    }
    if (!is_valid) {
        return ph_fail(
            op->err, PH_EINVALID,
            "customer: expected none, or a name of lower-case letters, digits, dots, hyphens and underscores");
    }
    if (ph_bytes_eq(name, domain) || ph_customer_members(accounts, name, &op->arena).len > 0) {
        return PH_OK;
    }
    struct ph_error cause = {0};
    const int found = ph_domain_check(accounts, name, &cause);
    if (found == PH_OK) {
        return ph_fail(
            op->err, PH_ECONFLICT,
            "%.100s is a domain, not a customer: run `domain set --customer` for both domains, with the same name",
            text_of(op, name));
    }
    return found == PH_ENOTFOUND ? PH_OK : ph_fail(op->err, found, "%s", cause.text);
}

struct change {
    struct ph_operation *op;
    struct ph_bytes domain;
    struct ph_bytes name;    /* of the next customer; empty: none */
    struct ph_bytes sibling; /* a domain that the present customer keeps, or empty */
    struct ph_bytes partner; /* a domain that the next customer has, or empty */
    bool is_leaving;         /* the present customer's administrators lose the domain */
    json_t *links;
    json_t *losing;
    json_t *gaining;
    json_t *widening; /* those of a lone domain, who get the domains of the next customer */
};

static int survey(const struct change *c)
{
    struct ph_operation *op = c->op;
    PH_TRY(c->sibling.len > 0 ? list_links(op, c->domain, c->links) : PH_OK);
    if (c->is_leaving || c->partner.len > 0) {
        PH_TRY(ph_op_list_administrators(op, c->domain, c->partner, c->is_leaving ? c->losing : c->widening));
    }
    if (c->partner.len > 0) {
        PH_TRY(ph_op_list_administrators(op, c->partner, c->domain, c->gaining));
    }
    if (ph_op_flag(op, "force") || ph_op_flag(op, "dry-run")) {
        return PH_OK;
    }
    if (json_array_size(c->links) > 0) {
        return ph_fail(op->err, PH_ECONFLICT,
                       "the domain still has links to its customer's other domains (%s): "
                       "list them with --dry-run and remove them, or use --force",
                       summarize(op, c->links));
    }
    return json_array_size(c->widening) == 0
               ? PH_OK
               : ph_fail(op->err, PH_ECONFLICT,
                         "the domain's administrators (%s) would get all domains of the customer: "
                         "list them with --dry-run and remove them, or use --force",
                         summarize(op, c->widening));
}

static int apply(const struct change *c)
{
    struct ph_operation *op = c->op;
    int result = c->is_leaving ? ph_op_customer_leave(op, c->domain) : PH_OK;
    if (result == PH_OK && c->is_leaving && c->partner.len > 0) {
        ph_account_await_servers(op->admin,
                                 ph_real_us(op->admin->clock)); /* no server may still have the old roles */
    }
    return result == PH_OK ? ph_op_customer_join(op, c->domain, c->name) : result;
}

static void report(const struct change *c)
{
    struct ph_operation *op = c->op;
    const bool is_dry = ph_op_flag(op, "dry-run");
    ph_op_add_notice(op, is_dry ? "Dry run; nothing was changed." : NULL);
    if (c->partner.len > 0) {
        ph_op_add_notice(op,
                         ph_arena_printf(&op->arena,
                                         "The domain takes the isolation, limits and administrators of %s.",
                                         text_of(op, c->partner)));
    }
    ph_op_put_list(op, "losing", "These lose the domain:", c->losing);
    ph_op_put_list(op, "gaining", "These get the domain:", c->gaining);
    ph_op_put_list(op, "widening", "These get all domains of the customer:", c->widening);
    ph_op_put_list(op, "links", "These still link the domain to its former customer:", c->links);
    if (c->sibling.len == 0) {
        return;
    }
    struct ph_accounts *accounts = op->admin->accounts;
    ph_op_add_notice(
        op,
        "An administrator whose account is in the domain also loses the former customer's other domains.");
    if (!ph_domain_is_isolated(accounts, c->sibling) &&
        !ph_domain_is_isolated(accounts, c->partner.len > 0 ? c->partner : c->domain)) {
        ph_op_warn(
            op, "shares between the domain and its former customer still apply, because neither is isolated");
    }
}

int ph_op_customer_set(struct ph_operation *op, struct ph_bytes domain)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_grant *grant = op->request->grant;
    struct change c = {.op = op, .domain = domain};
    if (grant != NULL && (grant->scopes & PH_TOKEN_ALL) != PH_TOKEN_ALL) {
        return ph_fail(op->err, PH_EDENIED,
                       "changing the customer gives administrators other domains, so it needs the scope all");
    }
    int result = ph_op_text(op, "customer", &c.name);
    if (result == PH_OK && ph_bytes_eq(c.name, PH_BYTES("none"))) {
        c.name = PH_BYTES("");
    } else if (result == PH_OK) {
        result = ph_op_customer_check_name(op, domain, c.name);
    }
    result = result == PH_OK ? ph_domain_check_not_moving(accounts, domain, op->err) : result;
    const struct ph_bytes present = ph_customer_name(accounts, domain, &op->arena);
    if (result != PH_OK || (present.len > 0 && ph_bytes_eq(present, c.name))) {
        return result;
    }
    struct ph_bytes members = ph_customer_members(accounts, c.name, &op->arena);
    c.partner = ph_bytes_next_word(&members);
    c.sibling = ph_customer_other_domain(accounts, domain, &op->arena);
    c.is_leaving = c.sibling.len > 0 || (present.len > 0 && c.partner.len > 0);
    json_auto_t *lists = json_pack("[[], [], [], []]");
    c.links = json_array_get(lists, 0);
    c.losing = json_array_get(lists, 1);
    c.gaining = json_array_get(lists, 2);
    c.widening = json_array_get(lists, 3);
    PH_TRY(survey(&c));
    PH_TRY(!ph_op_flag(op, "dry-run") ? apply(&c) : PH_OK);
    report(&c);
    return PH_OK;
}

/* ---- Domain aliases that isolation cuts ---- */

static bool is_isolated_alias(struct ph_operation *op, const struct ph_mapping *mapping)
{
    struct ph_bytes domains[] = {mapping->source, mapping->target};
    for (size_t i = 0; i < 2; i++) {
        if (!ph_bytes_starts(domains[i], PH_BYTES("@")) ||
            ph_domain_canonical(ph_bytes_from(domains[i], 1), &op->arena, &domains[i], NULL) != PH_OK) {
            return false;
        }
        domains[i] = ph_address_join(PH_BYTES(""), domains[i], &op->arena);
    }
    return ph_domains_are_apart(op->admin->accounts, domains[0], domains[1]);
}

void ph_op_warn_of_isolated_alias(struct ph_operation *op, const struct ph_mapping *mapping)
{
    if (is_isolated_alias(op, mapping)) {
        ph_op_warn(op, ph_arena_printf(
                           &op->arena,
                           "the users of %s cannot send as its alias %s, because the domains are isolated: "
                           "give both to one customer with `domain set --customer`",
                           text_of(op, ph_domain_of(mapping->target)),
                           text_of(op, ph_domain_of(mapping->source))));
    }
}

struct alias_search {
    struct ph_operation *op;
    struct ph_bytes target; /* empty: any */
    size_t count;
};

static int note_alias(const struct ph_mapping *mapping, void *ctx)
{
    struct alias_search *search = ctx;
    if ((search->target.len == 0 || ph_bytes_eq(mapping->target, search->target)) &&
        is_isolated_alias(search->op, mapping) && ++search->count <= WARNINGS_MAX) {
        ph_op_warn_of_isolated_alias(search->op, mapping);
    }
    return PH_OK;
}

int ph_op_warn_of_isolated_aliases(struct ph_operation *op, struct ph_bytes domain)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_bytes term = domain.len == 0 ? domain : ph_address_join(PH_BYTES(""), domain, &op->arena);
    struct alias_search search = {.op = op};
    int result = ph_mapping_list(accounts, term, note_alias, &search, op->err);
    if (result == PH_OK && domain.len > 0) {
        search.target = term;
        result = ph_mapping_search(accounts, &(struct ph_mapping_search){.to = term}, note_alias, &search,
                                   op->err);
    }
    if (search.count > WARNINGS_MAX) {
        ph_op_warn(op, ph_arena_printf(&op->arena, "the same applies to %zu more: see `alias list`",
                                       search.count - WARNINGS_MAX));
    }
    return result;
}
