/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/access.h"

#include "account/address.h"
#include "account/deputies.h"
#include "account/domain_settings.h"
#include "account/listing.h"
#include "account/mapping/groups.h"
#include "account/mapping/references.h"
#include "admin/account/rule_cleanup.h"
#include "admin/core/redaction.h"
#include "admin/core/rights.h"
#include "admin/operations/accounts/rename_changes.h"
#include "auth/delegated.h"
#include "base/json.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "delivery/policy/policy.h"

static const char *or_empty(const char *text)
{
    return text == NULL ? "" : text;
}

static const char *noun_of(const struct ph_access_item *item)
{
    const struct ph_record_access *access = ph_access_of(item->kind);
    if (item->kind->id == PH_RECORD_USER) {
        return "password";
    }
    return access->granting_key != NULL ? access->granting_key
           : access->noun != NULL       ? access->noun
                                        : item->kind->name;
}

static int note_mapping(const struct ph_mapping *mapping, void *ctx)
{
    (void)mapping;
    *(bool *)ctx = true;
    return PH_OK;
}

/* The forward of a user who has left comes before their own route. */
static bool is_overridden(struct ph_operation *op, struct ph_id user, const struct ph_access_item *route)
{
    struct ph_accounts *accounts = op->admin->accounts;
    bool has_forward = false;
    if (ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_CLOSED, user.text, NULL, NULL)) {
        (void)!ph_mapping_list(accounts, ph_op_address(op, user), note_mapping, &has_forward, NULL);
    }
    return has_forward &&
           ph_bytes_eq(ph_bytes_str(or_empty(route->place[0])), ph_term_holder(user, &op->arena));
}

/* Reports whether ITEM, which was read for USER, opens the account or gets its mail now. */
static bool is_in_effect(struct ph_operation *op, struct ph_id user, const struct ph_access_item *item)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_bytes party = ph_bytes_str(item->party);
    const struct ph_bytes address = ph_op_address(op, user);
    if ((item->effect & (PH_GRANTS | PH_IS_INDIRECT)) != PH_GRANTS || item->of == NULL) {
        return false;
    }
    const struct ph_rule grant = {ph_bytes_str(or_empty(item->place[0])),
                                  ph_bytes_str(or_empty(item->place[1])), PH_BYTES(PH_RULE_YES)};
    if (item->kind->id == PH_RULE_SEND_AS && ph_rule_is_held(accounts, PH_RULE_SEND_AS, &grant)) {
        return false;
    }
    switch (item->kind->id) {
    case PH_RECORD_USER: return item->detail != NULL;
    case PH_RULE_SETTING:
        return ph_bytes_eq(ph_policy_journal(accounts, item->author, user, address, &op->arena), item->value);
    case PH_RULE_DEPUTY:
        return ph_deputation_find(ph_deputies_of(accounts, user, &op->arena), ph_op_id_of(op, party)) != NULL;
    case PH_RULE_ROUTE: /* that of a domain covers only its unknown users */
        return ph_bytes_eq(ph_bytes_str(item->of), address) && !is_overridden(op, user, item);
    case PH_RULE_SEND_AS:
    case PH_RECORD_SHARES:
        return ph_domain_of(party).len == 0 || !ph_domains_are_apart(accounts, address, party);
    default: return true;
    }
}

/* Where the site sends a user's mail is not the customer's to know. */
static json_t *entry_of(struct ph_operation *op, const struct ph_access_item *item)
{
    const bool is_hidden = ph_op_author(op->request) != PH_AUTHOR_SITE && item->author == PH_AUTHOR_SITE &&
                           (item->kind->id == PH_RULE_SETTING || item->kind->id == PH_RULE_ROUTE);
    return json_pack("{s:s, s:o, s:o}", "kind", noun_of(item), "who",
                     ph_op_string(ph_bytes_str(is_hidden ? PH_OF_SITE : or_empty(item->party))), "detail",
                     ph_op_string(ph_bytes_str(is_hidden ? "" : or_empty(item->detail))));
}

/* ---- The user's other addresses ---- */

struct other_names {
    const struct ph_access_job *job;
    struct ph_access_items *items;
    struct ph_bytes address; /* the user's */
    struct ph_bytes tagged;  /* the local part and the separator; empty without subaddresses */
    struct ph_bytes grantee; /* an ACCOUNT: only rules that can give it access are wanted; empty: all */
    struct ph_reference *aliases;
};

static bool leads_only_to(const struct ph_access_job *job, struct ph_bytes address)
{
    PH_LOCAL_ARENA(arena);
    return ph_id_eq(
        ph_recipient_owner(job->admin->accounts, job->admin->subaddress_separator, address, &arena),
        job->user);
}

static struct ph_access_item *add_item(const struct other_names *names, int kind, struct ph_bytes address)
{
    struct ph_arena *arena = names->job->arena;
    ph_array_push(&names->items->list, (struct ph_access_item){.kind = ph_record_kind(kind),
                                                               .effect = PH_GRANTS,
                                                               .of = ph_arena_strdup(arena, names->address),
                                                               .user = names->job->user,
                                                               .detail = ph_arena_strdup(arena, address)});
    return &names->items->list.items[names->items->list.count - 1];
}

static int add_other_target(const struct ph_mapping *mapping, void *ctx)
{
    const struct other_names *names = ctx;
    if (mapping->type != PH_MAPPING_FORWARD && !ph_bytes_eq(mapping->target, names->address) &&
        !leads_only_to(names->job, mapping->target)) {
        struct ph_access_item *item = add_item(names, PH_RECORD_ALIASES, mapping->source);
        item->party = ph_arena_strdup(names->job->arena, mapping->target);
        item->number = mapping->type;
    }
    return PH_OK;
}

static bool is_subaddress(const struct other_names *names, struct ph_bytes address)
{
    return names->tagged.len > 0 && ph_bytes_starts(address, names->tagged) &&
           ph_bytes_eq(ph_domain_of(address), ph_domain_of(names->address));
}

static int add_subaddress_target(const struct ph_mapping *mapping, void *ctx)
{
    return is_subaddress(ctx, mapping->source) ? add_other_target(mapping, ctx) : PH_OK;
}

static struct ph_bytes local_part_of(struct ph_bytes address)
{
    return ph_bytes_first(address, address.len - ph_domain_of(address).len);
}

/* Reports whether ADDRESS has the local part of the user or of an alias, apart from a tag. Only such addresses are worth a lookup. */
static bool has_known_name(const struct other_names *names, struct ph_bytes address)
{
    const struct ph_access_job *job = names->job;
    const struct ph_bytes local = local_part_of(address);
    const struct ph_bytes base =
        local_part_of(ph_policy_base_address(address, job->admin->subaddress_separator, job->arena));
    struct ph_bytes known = local_part_of(names->address);
    for (const struct ph_reference *alias = names->aliases;
         !ph_bytes_eq(local, known) && !ph_bytes_eq(base, known); alias = alias->next) {
        if (alias == NULL) {
            return false;
        }
        known = local_part_of(alias->mapping.source);
    }
    return true;
}

struct candidates {
    const struct other_names *names;
    struct ph_rule *first;
};

/* It sees the rules of all customers, so it looks nothing up. */
static void note_candidate(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct candidates *candidates = ctx;
    struct ph_arena *arena = candidates->names->job->arena;
    const struct ph_bytes grantee = candidates->names->grantee;
    const size_t tab = ph_bytes_find(name, '\t');
    const struct ph_bytes key = ph_bytes_from(name, tab + 1);
    (void)value;
    if (grantee.len == 0 || ph_bytes_eq(key, grantee) || ph_bytes_starts(key, PH_BYTES("g:"))) {
        const struct ph_rule rule = {ph_arena_bytes(arena, ph_bytes_first(name, tab)),
                                     ph_arena_bytes(arena, key), .next = candidates->first};
        candidates->first = ph_arena_copy(arena, &rule, sizeof rule);
    }
}

/* The grants for an alias are among the account's own items. An item has the rule's subject and key as its places. */
static int add_rules(const struct other_names *names, enum ph_account_state kind)
{
    const struct ph_access_job *job = names->job;
    const struct ph_rule_job rule_job = {job->admin, job->arena, job->err};
    struct candidates candidates = {names, NULL};
    ph_account_state_each(ph_accounts_states(job->admin->accounts), kind, PH_BYTES(""), note_candidate,
                          &candidates);
    for (const struct ph_rule *rule = candidates.first; rule != NULL; rule = rule->next) {
        bool is_alias = false;
        const struct ph_bytes address = ph_term_name(job->admin->accounts, rule->subject, job->arena);
        if (address.len == 0 || !has_known_name(names, address) || ph_bytes_eq(address, names->address) ||
            !leads_only_to(job, address)) {
            continue;
        }
        PH_TRY(kind == PH_RULE_SEND_AS
                   ? ph_mapping_list(job->admin->accounts, address, note_mapping, &is_alias, job->err)
                   : PH_OK);
        if (!is_alias) {
            struct ph_access_item *item = add_item(names, (int)kind, address);
            item->author =
                ph_rule_find(job->admin->accounts, kind, rule->subject, rule->key, job->arena).author;
            item->place[0] = ph_arena_strdup(job->arena, rule->subject);
            item->place[1] = ph_arena_strdup(job->arena, rule->key);
            item->party = kind == PH_RULE_SEND_AS
                              ? ph_arena_strdup(job->arena, ph_rule_name_of(&rule_job, rule->key))
                              : NULL;
        }
    }
    return PH_OK;
}

/* Adds what is stored for the user's subaddresses and names in alias domains. WITH_ALIASES adds the other targets of the user's aliases
 * in their own domain. The detail of each item is the address. */
static int add_other_names(const struct ph_access_job *job, bool with_aliases, struct ph_bytes grantee,
                           struct ph_access_items *items)
{
    struct ph_accounts *accounts = job->admin->accounts;
    const char separator = job->admin->subaddress_separator;
    struct other_names names = {job, items, ph_user_name(accounts, job->user), PH_BYTES(""), grantee};
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    if (!ph_address_split(names.address, &local, &domain)) {
        return PH_OK;
    }
    const char *text = ph_arena_strdup(job->arena, local);
    if (separator != '\0') {
        names.tagged = ph_bytes_str(ph_arena_printf(job->arena, "%s%c", text, separator));
        const struct ph_mapping_search search = {.from_domain = domain, .from_prefix = names.tagged};
        PH_TRY(ph_mapping_search(accounts, &search, add_subaddress_target, &names, job->err));
    }
    PH_TRY(ph_references_find_exact(accounts, job->user, job->arena, &names.aliases, job->err));
    PH_TRY(add_rules(&names, PH_RULE_SEND_AS));
    PH_TRY(add_rules(&names, PH_RULE_ROUTE));
    for (const struct ph_reference *alias = names.aliases; with_aliases && alias != NULL;
         alias = alias->next) {
        const struct ph_bytes source = alias->mapping.source;
        if (alias->mapping.type == PH_MAPPING_ALIAS && !ph_bytes_starts(source, PH_BYTES("@")) &&
            ph_bytes_eq(ph_domain_of(source), domain) && !is_subaddress(&names, source)) {
            PH_TRY(ph_mapping_list(accounts, source, add_other_target, &names, job->err));
        }
    }
    return PH_OK;
}

static int end_item(struct ph_operation *op, const struct ph_access_item *item)
{
    if (item->kind->is_rule) {
        const struct ph_rule_job job = {op->admin, &op->arena, op->err};
        const struct ph_rule rule = {ph_bytes_str(item->place[0]), ph_bytes_str(item->place[1])};
        return ph_rules_drop(&job, (enum ph_account_state)item->kind->id, PH_RULE_SUBJECT, &rule);
    }
    const struct ph_mapping mapping = {ph_bytes_str(item->detail), ph_bytes_str(item->party),
                                       (enum ph_mapping_type)item->number};
    return ph_reference_remove(op->admin->accounts, &mapping, op->err);
}

int ph_op_end_other_names(struct ph_operation *op, struct ph_id user)
{
    struct ph_access_items items = {0};
    json_auto_t *list = json_array();
    int result = add_other_names(&(struct ph_access_job){op->admin, &op->arena, op->err, user}, false,
                                 PH_BYTES(""), &items);
    for (size_t i = 0; result == PH_OK && i < items.list.count; i++) {
        json_array_append_new(list, entry_of(op, &items.list.items[i]));
        result = ph_op_flag(op, "dry-run") ? PH_OK : end_item(op, &items.list.items[i]);
    }
    if (json_array_size(list) > 0) {
        json_object_set(op->result, "other_addresses", list);
    }
    ph_array_fini(&items.list);
    return result;
}

/* ---- The list ---- */

/* Adds the entries to the array OUT. Each right to a mailbox is an item, and those are adjacent. */
static int list_access(struct ph_operation *op, const struct ph_access_job *job, bool with_aliases,
                       struct ph_bytes grantee, json_t *out)
{
    struct ph_access_items items = {0};
    int result = ph_access_items_read(job, &items);
    result = result == PH_OK && job->mailbox.len == 0 ? add_other_names(job, with_aliases, grantee, &items)
                                                      : result;
    for (size_t i = 0; result == PH_OK && i < items.list.count; i++) {
        const struct ph_access_item *item = &items.list.items[i];
        const bool is_secret =
            item->kind->id == PH_RULE_SETTING && ph_op_author(op->request) == PH_AUTHOR_USER;
        json_t *entry = !is_secret && is_in_effect(op, job->user, item) ? entry_of(op, item) : NULL;
        if (item->kind->id != PH_RECORD_SHARES ||
            !json_equal(entry, json_array_get(out, json_array_size(out) - 1))) {
            json_array_append(out, entry);
        }
        json_decref(entry);
    }
    ph_array_fini(&items.list);
    return result;
}

int ph_op_put_access(struct ph_operation *op, struct ph_id user, const char *member)
{
    json_t *list = json_array();
    json_object_set_new(op->result, member, list);
    PH_TRY(list_access(op, &(struct ph_access_job){op->admin, &op->arena, op->err, user}, true, PH_BYTES(""),
                       list));
    if (op->admin->auth != NULL && ph_auth_admits_certificate(op->admin->auth, user)) {
        json_array_append_new(
            list, json_pack("{s:s, s:s, s:s}", "kind", "client certificate", "who", "", "detail", ""));
    }
    if (op->admin->auth != NULL && ph_auth_admits_oidc(op->admin->auth, user)) {
        json_array_append_new(list,
                              json_pack("{s:s, s:s, s:s}", "kind", "OIDC provider", "who", "", "detail", ""));
    }
    return PH_OK;
}

/* ---- Warnings ---- */

static bool reaches(struct ph_operation *op, const json_t *entry, struct ph_bytes party, bool needs_mailbox)
{
    const struct ph_bytes who = ph_json_bytes(entry, "who");
    const bool opens =
        !needs_mailbox || ph_bytes_has_word(PH_BYTES("share deputy"), ph_json_bytes(entry, "kind"));
    return opens && (ph_bytes_eq(who, party) || ph_bytes_eq(who, PH_BYTES("anyone")) ||
                     ph_group_has_member(op->admin->accounts, ph_op_id_of(op, who), ph_op_id_of(op, party),
                                         &(struct ph_error){0}) == PH_OK);
}

/* The command has done its work, so a failure to read is a warning too. */
void ph_op_warn_of_remaining_access(struct ph_operation *op, struct ph_id user, struct ph_bytes party,
                                    struct ph_bytes mailbox)
{
    enum { NAMED_MAX = 8 };
    struct ph_error cause = {0};
    json_auto_t *list = json_array();
    const char *text = "";
    size_t count = 0;
    const bool is_shared = ph_account_state_get(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_SHARED,
                                                user.text, NULL, NULL);
    if (list_access(op, &(struct ph_access_job){op->admin, &op->arena, &cause, user, .mailbox = mailbox},
                    false, party.len == 0 ? party : ph_term_account(ph_op_id_of(op, party), &op->arena),
                    list) != PH_OK) {
        ph_op_warn(op, ph_arena_printf(&op->arena, "cannot check which access remains (%s): see `user show`",
                                       cause.text));
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *entry = json_array_get(list, i);
        const char *detail = ph_json_text(entry, "detail");
        const bool is_route = party.len == 0 && strcmp(ph_json_text(entry, "kind"), "route") == 0;
        const bool has_party = ph_json_bytes(entry, "who").len > 0;
        /* Any member of a shared mailbox may know its app passwords and tokens. */
        const bool is_common = is_shared && !has_party && strcmp(ph_json_text(entry, "kind"), "route") != 0;
        if ((is_common ||
             ((is_route || has_party) &&
              (party.len == 0 ? !ph_bytes_has_word(PH_BYTES("journal forward"), ph_json_bytes(entry, "kind"))
                              : reaches(op, entry, party, mailbox.len > 0)))) &&
            count++ < NAMED_MAX) {
            text =
                ph_arena_printf(&op->arena, "%s%s%s%s%s%s%s%s", text, count == 1 ? "" : ", ",
                                ph_json_text(entry, "kind"), has_party ? " " : "", ph_json_text(entry, "who"),
                                detail[0] == '\0' ? "" : " (", detail, detail[0] == '\0' ? "" : ")");
        }
    }
    if (count > 0) {
        ph_op_warn(op, ph_arena_printf(&op->arena, "this access remains: %s%s", text,
                                       count > NAMED_MAX ? " and more; see `user show`" : ""));
    }
}

const char *ph_op_describe_access(struct ph_operation *op, const struct ph_access_item *item)
{
    const char *detail = or_empty(item->detail);
    if (item->kind->is_rule) {
        const struct ph_rule rule = {ph_bytes_str(item->place[0]), ph_bytes_str(item->place[1]), item->value,
                                     .author = item->author};
        return ph_op_describe_rule(op, ph_rule_type_of((enum ph_account_state)item->kind->id), &rule);
    }
    const char *noun = item->kind->id == PH_RECORD_GROUPS ? "group" : noun_of(item);
    return ph_arena_printf(&op->arena, "%s %s to %s%s%s%s", noun, item->of, item->party,
                           detail[0] == '\0' ? "" : " (", detail, detail[0] == '\0' ? "" : ")");
}
