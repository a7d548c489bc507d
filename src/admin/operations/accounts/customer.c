/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/customer.h"

#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/listing.h"
#include "account/old_names.h"
#include "admin/account/account_data.h"
#include "admin/account/domain_move.h"
#include "admin/account/withdrawn.h"
#include "admin/operations/accounts/customer_links.h"
#include "admin/operations/accounts/rename_changes.h"
#include "admin/operations/policy/rules.h"
#include "auth/credential/tokens.h"
#include "auth/credential/valid_after.h"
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
    if (!ph_bytes_has_word(ph_token_domains(op->admin->accounts, &scopes, &op->arena), search->other)) {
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
            ph_op_add_text(out,
                           ph_arena_printf(&op->arena, "%s %s", one->role.name, text_of(op, one->address)));
        }
    }
    struct token_search search = {op, other, json_object()};
    int result = PH_OK;
    for (struct ph_bytes rest = ph_customer_domains(op->admin->accounts, domain, &op->arena);
         result == PH_OK && rest.len > 0;) {
        const struct ph_bytes id = ph_domain_ids(op->admin->accounts, ph_bytes_next_word(&rest), &op->arena);
        result = ph_token_each_of_domain(op->admin->db, id, note_token, &search, op->err);
    }
    for (void *at = json_object_iter(search.names); at != NULL;
         at = json_object_iter_next(search.names, at)) {
        ph_op_add_text(out, ph_arena_printf(&op->arena, "token %s", json_object_iter_key(at)));
    }
    json_decref(search.names);
    return result;
}

/* ---- Joining and leaving ---- */

/* Ends the implied state of the customer NAME. */
static int confirm(struct ph_operation *op, struct ph_bytes name)
{
    struct ph_accounts *accounts = op->admin->accounts;
    for (struct ph_bytes rest = ph_customer_members(accounts, name, &op->arena); rest.len > 0;) {
        const struct ph_bytes member = ph_bytes_next_word(&rest);
        PH_TRY(ph_domain_has_customer(accounts, member) ? PH_OK
                                                        : ph_customer_set(accounts, member, name, op->err));
    }
    return PH_OK;
}

int ph_op_customer_join(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes name,
                        bool is_implied)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_bytes members = ph_customer_members(accounts, name, &op->arena);
    if (members.len != 0) {
        PH_TRY(ph_domain_settings_copy(accounts, ph_bytes_next_word(&members), domain, op->err));
    }
    if (is_implied) {
        return ph_customer_imply(accounts, domain, name, op->err);
    }
    PH_TRY(confirm(op, name));
    return ph_customer_set(accounts, domain, name, op->err);
}

static int note_departure(struct ph_operation *op, struct ph_bytes domain)
{
    const struct ph_granted membership = {PH_DOMAIN_CUSTOMER, domain,
                                          ph_customer_name(op->admin->accounts, domain, &op->arena)};
    return membership.key.len > 0 ? ph_withdrawn_note(op->admin->accounts, &membership, op->err) : PH_OK;
}

/* A role or a token never moves to a domain that it was not made for, because the domain may have joined the customer by mistake.
 * SUCCESSOR is the exception, and may be empty. */
static int forget_administrators(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes successor)
{
    struct ph_accounts *accounts = op->admin->accounts;
    PH_TRY(ph_token_forget_domain(op->admin->db, ph_domain_ids(accounts, domain, &op->arena),
                                  ph_domain_ids(accounts, successor, &op->arena), op->err));
    return ph_roles_forget_domain(accounts, domain, successor, op->err);
}

int ph_op_customer_leave(struct ph_operation *op, struct ph_bytes domain)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_bytes successor = ph_domain_new_name(accounts, domain, &op->arena);
    PH_TRY(note_departure(op, domain));
    PH_TRY(forget_administrators(op, domain, successor));
    return ph_customer_set(accounts, domain, PH_BYTES(""), op->err);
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
    bool has_new_owner; /* nothing that the present customer knows or has set up may give access any more */
    bool has_new_tenure;
    struct ph_customer_links links;
    json_t *revoked;
    json_t *losing;
    json_t *gaining;
    json_t *locked;
    json_t *widening; /* those of a lone domain, who get the domains of the next customer */
};

static int note_use(struct ph_id id, void *is_used)
{
    (void)id;
    *(bool *)is_used = true;
    return PH_OK;
}

struct holder_search {
    struct ph_bytes domain;
    bool *is_used;
};

static void note_holder(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    const struct holder_search *search = ctx;
    (void)value;
    *search->is_used = *search->is_used || ph_bytes_eq(ph_domain_of(name), search->domain);
}

static int note_mapping(const struct ph_mapping *mapping, void *is_used)
{
    return note_use(mapping->source_id, is_used);
}

/* A domain that has only just been added changes no hands when it joins a customer. */
static int find_tenure(struct change *c)
{
    struct ph_operation *op = c->op;
    c->has_new_tenure = c->is_leaving;
    if (c->is_leaving || c->partner.len == 0) {
        return PH_OK;
    }
    ph_account_state_each(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_ADDRESS, PH_BYTES(""),
                          note_holder, &(struct holder_search){c->domain, &c->has_new_tenure});
    PH_TRY(ph_user_list(op->admin->accounts, c->domain, note_use, &c->has_new_tenure, op->err));
    const struct ph_mapping_search own = {.from_domain = c->domain};
    return ph_mapping_search(op->admin->accounts, &own, note_mapping, &c->has_new_tenure, op->err);
}

static int survey(struct change *c)
{
    struct ph_operation *op = c->op;
    PH_TRY(find_tenure(c));
    PH_TRY(c->has_new_tenure ? ph_customer_links_find(op, c->domain, c->partner, c->has_new_owner, &c->links)
                             : PH_OK);
    if (c->is_leaving || c->partner.len > 0) {
        PH_TRY(ph_op_list_administrators(op, c->domain, c->partner, c->is_leaving ? c->losing : c->widening));
    }
    if (c->partner.len > 0) {
        PH_TRY(ph_op_list_administrators(op, c->partner, c->domain, c->gaining));
    }
    if (ph_op_flag(op, "force") || ph_op_flag(op, "dry-run")) {
        return PH_OK;
    }
    if (json_array_size(c->links.obstacles) > 0) {
        return ph_fail(op->err, PH_ECONFLICT,
                       "the domain still has links that may lead to its customer (%s): "
                       "list them with --dry-run and remove them, or use --force",
                       summarize(op, c->links.obstacles));
    }
    bool has_users = false;
    PH_TRY(c->has_new_owner && c->name.len > 0 && c->partner.len == 0
               ? ph_user_list(op->admin->accounts, c->domain, note_use, &has_users, op->err)
               : PH_OK);
    if (has_users) {
        return ph_fail(
            op->err, PH_ECONFLICT,
            "the customer %.60s does not exist: use `domain set` with --force to hand the domain over and "
            "lock its accounts, or with --same-owner to lock none",
            text_of(op, c->name));
    }
    return json_array_size(c->widening) == 0
               ? PH_OK
               : ph_fail(op->err, PH_ECONFLICT,
                         "the domain's administrators (%s) would get all domains of the customer: "
                         "list them with --dry-run and remove them, or use --force",
                         summarize(op, c->widening));
}

/* Lists those who lost the domain, and with it the former customer's other domains. */
static int find_revoked(const struct change *c)
{
    json_auto_t *left = json_array();
    PH_TRY(c->sibling.len > 0 ? ph_op_list_administrators(c->op, c->sibling, PH_BYTES(""), left) : PH_OK);
    json_auto_t *names = json_object();
    for (size_t i = 0; i < json_array_size(left); i++) {
        json_object_set_new(names, json_string_value(json_array_get(left, i)), json_true());
    }
    for (size_t i = 0; c->sibling.len > 0 && i < json_array_size(c->losing); i++) {
        if (json_object_get(names, json_string_value(json_array_get(c->losing, i))) == NULL) {
            json_array_append(c->revoked, json_array_get(c->losing, i));
        }
    }
    return PH_OK;
}

static int keep_user(struct ph_id user, void *users)
{
    return json_array_append_new(users, ph_op_string(user.text));
}

/* Starts a new epoch of each account, so that its password, credentials, forwards and scripts are off. A dry run only lists them. */
static int lock_accounts(const struct change *c)
{
    struct ph_operation *op = c->op;
    json_auto_t *users = json_array();
    PH_TRY(c->has_new_owner ? ph_user_list(op->admin->accounts, c->domain, keep_user, users, op->err)
                            : PH_OK);
    for (size_t i = 0; i < json_array_size(users); i++) {
        const struct ph_id user = ph_id_stored(ph_op_bytes_of(json_array_get(users, i)));
        PH_TRY(ph_op_flag(op, "dry-run") ? PH_OK
                                         : ph_valid_after_set_now(op->admin->accounts, user, op->err));
        json_array_append_new(c->locked, ph_op_address_json(op, user));
    }
    return PH_OK;
}

/* A domain that joins others without leaving a customer keeps its administrators, so they get its next id. */
static int begin_tenure(const struct change *c)
{
    struct ph_operation *op = c->op;
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_bytes former = ph_domain_ids(accounts, c->domain, &op->arena);
    PH_TRY(ph_domain_tenure_begin(accounts, c->domain, op->err));
    if (c->is_leaving) {
        return PH_OK;
    }
    const struct ph_bytes next = ph_domain_ids(accounts, c->domain, &op->arena);
    PH_TRY(ph_token_forget_domain(op->admin->db, former, next, op->err));
    return ph_roles_replace_id(accounts, former, next, op->err);
}

/* The tenure begins while the domain still has its customer, so that a repeated command cannot skip it. */
static int apply(const struct change *c)
{
    struct ph_operation *op = c->op;
    const struct ph_bytes successor = ph_domain_new_name(op->admin->accounts, c->domain, &op->arena);
    PH_TRY(ph_customer_links_revoke(op, &c->links));
    PH_TRY(c->has_new_owner ? ph_customer_links_note_held(op, c->domain, &c->links) : PH_OK);
    PH_TRY(note_departure(op, c->domain));
    PH_TRY(c->is_leaving ? forget_administrators(op, c->domain, successor) : PH_OK);
    PH_TRY(c->has_new_tenure ? begin_tenure(c) : PH_OK);
    PH_TRY(lock_accounts(c));
    PH_TRY(c->is_leaving ? ph_customer_set(op->admin->accounts, c->domain, PH_BYTES(""), op->err) : PH_OK);
    PH_TRY(find_revoked(c));
    if (c->is_leaving && c->partner.len > 0) {
        /* For as long as it has no customer. Joining replaces the setting. */
        PH_TRY(ph_domain_setting_set(op->admin->accounts, c->domain, PH_DOMAIN_ISOLATION, 1, op->err));
        ph_account_await_servers(op->admin,
                                 ph_real_us(op->admin->clock)); /* no server may still have the old roles */
    }
    return ph_op_customer_join(op, c->domain, c->name, false);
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
    ph_op_put_list(op, "revoked", "These have also lost the former customer's other domains:", c->revoked);
    ph_op_put_list(op, "ended", "These links to the former customer end:", c->links.former);
    ph_op_put_list(op, "other_links", "These link the domain to others, and stay:", c->links.others);
    ph_op_put_list(op, "outside_targets", "These targets outside the domain are removed:", c->links.outside);
    ph_op_put_list(op, "held", "These are off until `user review` keeps them:", c->links.held);
    ph_op_put_list(op, "locked", "These accounts need a new password, and `user review`:", c->locked);
    if (c->sibling.len == 0) {
        return;
    }
    ph_op_add_notice(
        op, "An administrator whose account is in the domain also loses the former customer's other domains. "
            "So does a role or a token that was made only for this domain.");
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
    if (result != PH_OK) {
        return result;
    }
    if (present.len > 0 && ph_bytes_eq(present, c.name)) {
        return ph_op_flag(op, "dry-run") ? PH_OK : confirm(op, present);
    }
    struct ph_bytes members = ph_customer_members(accounts, c.name, &op->arena);
    c.partner = ph_bytes_next_word(&members);
    c.sibling = ph_customer_other_domain(accounts, domain, &op->arena);
    c.has_new_owner = !ph_op_flag(op, "same-owner") && ph_domain_has_customer(accounts, domain);
    c.is_leaving = c.has_new_owner || c.sibling.len > 0;
    json_auto_t *lists = json_pack("[[], [], [], [], []]");
    c.revoked = json_array_get(lists, 0);
    c.losing = json_array_get(lists, 1);
    c.gaining = json_array_get(lists, 2);
    c.widening = json_array_get(lists, 3);
    c.locked = json_array_get(lists, 4);
    ph_customer_links_init(&c.links);
    result = survey(&c);
    result = result == PH_OK ? (ph_op_flag(op, "dry-run") ? lock_accounts : apply)(&c) : result;
    if (result == PH_OK) {
        report(&c);
    }
    ph_customer_links_fini(&c.links);
    return result;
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
