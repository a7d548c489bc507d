/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts mappings and rules. Whether an address is a subaddress depends on the users and aliases, so references and attachments are
 * made at the end of the second pass, when all of those have their ids. Each new row is written before the old one is removed.
 */
#include "account/address.h"
#include "account/authors.h"
#include "account/domain_settings.h"
#include "account/mapping/holders.h"
#include "account/mapping/james_mappings.h"
#include "account/user_name.h"
#include "admin/account/rule_types.h"
#include "base/array.h"
#include "base/local.h"
#include "store/account/mapping.h"
#include "store/account/user.h"
#include "upgrade/ids/table.h"

enum { PREFIX_BYTES = sizeof "u:" - 1 };

struct conversion {
    const struct ph_upgrade_ids *ids;
    const struct ph_admin *admin;
    struct ph_arena *arena;
    struct ph_error *err;
    PH_ARRAY(struct ph_mapping_row) rows;
};

static void conversion_fini(struct conversion *c)
{
    ph_array_fini(&c->rows);
}

static struct ph_bytes join(struct ph_bytes first, struct ph_bytes second, struct ph_arena *arena)
{
    return ph_bytes_str(
        ph_arena_printf(arena, "%s%s", ph_arena_strdup(arena, first), ph_arena_strdup(arena, second)));
}

/* ---- Rows ---- */

static int keep_row(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    (void)arena;
    struct conversion *c = ctx;
    const struct ph_mapping_row copy = {ph_arena_bytes(c->arena, row->user),
                                        ph_arena_bytes(c->arena, row->domain),
                                        ph_arena_bytes(c->arena, row->mapping)};
    ph_array_push(&c->rows, copy);
    return PH_OK;
}

static int read_rows(struct conversion *c)
{
    c->rows.count = 0;
    ph_accounts_clear_cache(c->admin->accounts);
    return ph_store_mapping_scan(c->admin->db, (struct ph_mapping_row){0}, keep_row, c, c->err);
}

static struct ph_bytes source_of(const struct ph_mapping_row *row, struct ph_arena *arena)
{
    return ph_address_join(ph_bytes_eq(row->user, PH_BYTES("*")) ? PH_BYTES("") : row->user, row->domain,
                           arena);
}

/* Returns nothing unless ROW is an alias, a group or a forward with an address as its target. */
static struct ph_bytes target_of(const struct ph_mapping_row *row)
{
    struct ph_bytes target = {0};
    const enum ph_james_mapping_kind kind = ph_james_mapping_parse(row->mapping, &target);
    return kind == PH_JAMES_MAPPING_ALIAS || kind == PH_JAMES_MAPPING_GROUP ||
                   kind == PH_JAMES_MAPPING_FORWARD
               ? target
               : PH_BYTES("");
}

static bool is_forward(const struct ph_mapping_row *row)
{
    return ph_bytes_starts(row->mapping, PH_BYTES("forward:"));
}

static int set_row(const struct conversion *c, const struct ph_mapping_row *row, bool is_present)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    (is_present ? ph_store_mapping_add : ph_store_mapping_remove)(&plan, row);
    const int result = ph_db_apply(c->admin->db, &plan, c->err);
    return result == (is_present ? PH_ECONFLICT : PH_ENOTFOUND) ? PH_OK : result;
}

static int replace_row(const struct conversion *c, const struct ph_mapping_row *row, struct ph_bytes source,
                       struct ph_bytes target, struct ph_arena *arena)
{
    const struct ph_bytes old_target = target_of(row);
    if (ph_bytes_eq(source, source_of(row, arena)) && ph_bytes_eq(target, old_target)) {
        return PH_OK;
    }
    struct ph_mapping_row converted = *row;
    if (source.ptr[0] != '@') {
        (void)ph_address_split(source, &converted.user, &converted.domain);
    }
    converted.mapping = join(ph_bytes_first(row->mapping, row->mapping.len - old_target.len), target, arena);
    PH_TRY(set_row(c, &converted, true));
    return set_row(c, row, false);
}

/* A store that came from James has targets as they were typed. */
static struct ph_bytes convert_target(const struct conversion *c, struct ph_bytes target,
                                      struct ph_arena *arena)
{
    struct ph_bytes canonical;
    const bool is_address = c->ids->is_first_pass && ph_id_first_address(target).len == target.len &&
                            ph_address_canonical(target, arena, &canonical, NULL) == PH_OK;
    return target.len == 0 ? target : ph_upgrade_holder_text(c->ids, is_address ? canonical : target, arena);
}

static int convert_rows(const struct conversion *c)
{
    for (size_t i = 0; i < c->rows.count; i++) {
        PH_LOCAL_ARENA(arena);
        const struct ph_mapping_row *row = &c->rows.items[i];
        const struct ph_bytes old = source_of(row, &arena);
        const struct ph_bytes source =
            (is_forward(row) ? ph_upgrade_id_text : ph_upgrade_holder_text)(c->ids, old, &arena);
        const struct ph_bytes target = convert_target(c, target_of(row), &arena);
        /* In an unfinished rename, one name may be an alias of the other. */
        const bool joins_names = ph_bytes_starts(row->mapping, PH_BYTES("alias:")) &&
                                 ph_bytes_eq(source, target) && !ph_bytes_ieq(old, target_of(row));
        PH_TRY(joins_names ? set_row(c, row, false) : replace_row(c, row, source, target, &arena));
    }
    return PH_OK;
}

/* ---- Rules ---- */

/* In a keyspace shared with James, an account had a key, and its id is its address. The first pass returns nothing for the key of a
 * former holder, and the second replaces that of the present one. */
static struct ph_bytes convert_account(const struct ph_upgrade_ids *ids, struct ph_bytes term,
                                       struct ph_arena *arena)
{
    const struct ph_bytes key = ph_bytes_from(term, PREFIX_BYTES);
    if (!ph_accounts_is_shared_with_james(ids->upgrade->admin->accounts) || key.len == 0) {
        return term;
    }
    const uint8_t *hash = ids->is_first_pass ? NULL : memrchr(key.ptr, '#', key.len);
    const struct ph_bytes name = hash == NULL ? key : ph_bytes_first(key, (size_t)(hash - key.ptr));
    if (ph_bytes_eq(ph_upgrade_holder_at(ids, name, UINT64_MAX, arena).text, key)) {
        return ph_term_account(ph_id_stored(name), arena);
    }
    return ids->is_first_pass ? PH_BYTES("") : term;
}

/* Reports whether an address in PART is a HOLDER from now on. */
static bool takes_holder(const struct ph_rule_type *type, const struct ph_rule *rule, unsigned part)
{
    return part == PH_RULE_VALUE
               ? type->kind == PH_RULE_SETTING &&
                     ph_bytes_eq(rule->key, ph_bytes_str(ph_settings[PH_SETTING_JOURNAL].name))
               : (type->fields[part].forms & (PH_FORM_ADDRESS | PH_FORM_FOREIGN)) == PH_FORM_ADDRESS;
}

/* Returns nothing if the rule must go. A poster and a journal stay, as removed, so that neither opens anything. */
static struct ph_bytes convert_term(const struct conversion *c, const struct ph_rule_type *type,
                                    const struct ph_rule *rule, unsigned part)
{
    const struct ph_bytes term = ph_rule_term(rule, part);
    const struct ph_bytes rest = ph_bytes_from(term, PREFIX_BYTES);
    if (ph_bytes_starts(term, PH_BYTES("u:"))) {
        const struct ph_bytes account = convert_account(c->ids, term, c->arena);
        return account.len == 0 && (part == PH_RULE_VALUE || type->kind == PH_RULE_POSTER)
                   ? ph_rule_removed_term(&(struct ph_rule_job){c->admin, c->arena, c->err}, rest)
                   : account;
    }
    if (ph_bytes_starts(term, PH_BYTES("g:"))) {
        return ph_term_group(ph_id_stored(ph_upgrade_holder_text(c->ids, rest, c->arena)), c->arena);
    }
    /* The prefix of a HOLDER shows that it is converted, so it needs no mark. */
    return takes_holder(type, rule, part) && !ph_term_is_holder(term) && ph_domain_of(term).len > 0 &&
                   term.ptr[0] != '@'
               ? ph_term_holder(ph_id_of(c->ids->states, term), c->arena)
               : term;
}

static int convert_rule(const struct conversion *c, const struct ph_rule_type *type,
                        const struct ph_rule *rule)
{
    struct ph_accounts *accounts = c->admin->accounts;
    const struct ph_rule converted = {convert_term(c, type, rule, PH_RULE_SUBJECT),
                                      convert_term(c, type, rule, PH_RULE_KEY),
                                      convert_term(c, type, rule, PH_RULE_VALUE), .author = rule->author};
    const bool is_moved =
        !ph_bytes_eq(converted.subject, rule->subject) || !ph_bytes_eq(converted.key, rule->key);
    const bool is_dropped = converted.subject.len == 0 || (converted.key.len == 0 && rule->key.len > 0);
    if (!is_dropped && (is_moved || !ph_bytes_eq(converted.value, rule->value))) {
        PH_TRY(ph_rule_set(accounts, type->kind, &converted, c->err));
    }
    return is_moved ? ph_rule_set(accounts, type->kind,
                                  &(struct ph_rule){rule->subject, rule->key, PH_BYTES("")}, c->err)
                    : PH_OK;
}

static int each_rule(const struct conversion *c,
                     int (*each)(const struct conversion *c, const struct ph_rule_type *type,
                                 const struct ph_rule *rule))
{
    for (const struct ph_rule_type *type = ph_rule_types; type < ph_rule_types + PH_RULE_TYPE_COUNT; type++) {
        for (const struct ph_rule *rule = ph_rules_of(c->admin->accounts, type->kind, PH_BYTES(""), c->arena);
             rule != NULL; rule = rule->next) {
            PH_TRY(each(c, type, rule));
        }
    }
    return PH_OK;
}

/* The name of the state is "ACCOUNT<TAB>forwards ACCOUNT" (admin/account/forward_author.c). */
static int convert_forward_author(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                                  struct ph_bytes value, struct ph_plan *plan, struct ph_error *err)
{
    (void)err;
    struct ph_arena *arena = plan->arena;
    const char *kind = ph_record_kind(PH_RECORD_FORWARDS)->name;
    const size_t tab = ph_bytes_find(name, '\t');
    struct ph_bytes rest = ph_bytes_from(name, tab + 1);
    if (!ph_bytes_eq(ph_bytes_next_word(&rest), ph_bytes_str(kind))) {
        return PH_OK;
    }
    const struct ph_bytes owner = convert_account(ids, ph_bytes_first(name, tab), arena);
    const struct ph_bytes target = convert_account(ids, ph_bytes_trim(rest), arena);
    const struct ph_bytes converted = ph_bytes_str(ph_arena_printf(
        arena, "%s\t%s %s", ph_arena_strdup(arena, owner), kind, ph_arena_strdup(arena, target)));
    if (!ph_bytes_eq(converted, name)) {
        if (owner.len > 0 && target.len > 0) {
            ph_upgrade_set_state(ids, plan, state, converted, value);
        }
        ph_upgrade_set_state(ids, plan, state, name, PH_BYTES(""));
    }
    return PH_OK;
}

/* ---- Subaddresses, and names in alias domains ---- */

/* Finds what to store for the destination TEXT. It stays if it is a reference with a subaddress already, or leads nowhere. */
static int find_reference(const struct conversion *c, struct ph_bytes text, struct ph_arena *arena,
                          struct ph_bytes *out_reference)
{
    struct ph_accounts *accounts = c->admin->accounts;
    const struct ph_id id = ph_reference_id(text, arena);
    struct ph_bytes address = ph_user_name(accounts, id);
    *out_reference = text;
    if (id.text.len < text.len || !ph_user_is_current(accounts, id) || ph_domain_of(address).len == 0) {
        return PH_OK;
    }
    PH_TRY(ph_address_respell(accounts, &address, arena, c->err));
    return ph_reference_find(accounts, address, arena, out_reference, c->err);
}

static int attach(const struct conversion *c, struct ph_id id)
{
    struct ph_accounts *accounts = c->admin->accounts;
    struct ph_bytes address = ph_user_name(accounts, id);
    PH_LOCAL_ARENA(arena);
    return ph_user_is_current(accounts, id) && ph_address_canonical(address, &arena, &address, NULL) == PH_OK
               ? ph_address_attach_to_user(accounts, address, c->err)
               : PH_OK;
}

/* The author of a forward is stored under its reference (admin/account/forward_author.c). */
static int move_author(const struct conversion *c, struct ph_bytes source, struct ph_bytes from,
                       struct ph_bytes to, struct ph_arena *arena)
{
    struct ph_accounts *accounts = c->admin->accounts;
    const struct ph_authored old = {
        ph_term_account(ph_id_stored(source), arena), ph_record_kind(PH_RECORD_FORWARDS)->name,
        ph_term_account(ph_id_stored(from), arena), PH_BYTES(PH_RULE_YES), PH_AUTHOR_SITE};
    struct ph_authored moved = old;
    if (ph_bytes_eq(from, to) || ph_author_get(accounts, &old, arena) != PH_AUTHOR_USER) {
        return PH_OK;
    }
    moved.key = ph_term_account(ph_id_stored(to), arena);
    PH_TRY(ph_author_set(accounts, &moved, PH_AUTHOR_USER, PH_BYTES(""), c->err));
    return ph_author_set(accounts, &old, PH_AUTHOR_SITE, PH_BYTES(""), c->err);
}

static int complete_row(const struct conversion *c, const struct ph_mapping_row *row)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes source = source_of(row, &arena);
    struct ph_bytes target = target_of(row);
    PH_TRY(is_forward(row) ? PH_OK : attach(c, ph_id_stored(source)));
    if (target.len == 0) {
        return PH_OK;
    }
    PH_TRY(find_reference(c, target, &arena, &target));
    PH_TRY(attach(c, ph_reference_id(target, &arena)));
    PH_TRY(is_forward(row) ? move_author(c, source, target_of(row), target, &arena) : PH_OK);
    return replace_row(c, row, source, target, &arena);
}

static int complete_rule(const struct conversion *c, const struct ph_rule_type *type,
                         const struct ph_rule *rule)
{
    PH_TRY(ph_term_is_holder(rule->subject) ? attach(c, ph_term_id(rule->subject)) : PH_OK);
    if (!ph_term_is_holder(rule->value)) {
        return PH_OK;
    }
    struct ph_rule converted = *rule;
    PH_TRY(find_reference(c, ph_bytes_from(rule->value, PREFIX_BYTES), c->arena, &converted.value));
    converted.value = ph_term_reference(converted.value, c->arena);
    return ph_bytes_eq(converted.value, rule->value)
               ? PH_OK
               : ph_rule_set(c->admin->accounts, type->kind, &converted, c->err);
}

/* ---- Targets that do not exist ---- */

struct survey {
    const struct conversion *c;
    json_t *sources;        /* the set of aliases and groups, in the form of the first pass */
    json_t *domain_aliases; /* by domain, one of its targets */
};

static bool has_route(const struct survey *survey, struct ph_bytes subject, struct ph_arena *arena)
{
    return ph_rule_get(survey->c->admin->accounts, PH_RULE_ROUTE, subject, PH_BYTES(""), arena).len > 0;
}

/* Returns PH_ENOTFOUND unless a user, an alias, a group or a route has ADDRESS. */
static int check_name(const struct survey *survey, struct ph_bytes address, struct ph_arena *arena)
{
    const struct conversion *c = survey->c;
    const struct ph_bytes text = ph_upgrade_holder_text(c->ids, address, arena);
    return json_object_getn(survey->sources, (const char *)text.ptr, text.len) != NULL ||
                   has_route(survey, ph_term_holder(ph_id_of(c->ids->states, address), arena), arena)
               ? PH_OK
               : ph_store_user_check(c->admin->db, ph_id_stored(text), c->err);
}

/* Follows delivery/expand/recipient.c, which cannot read the rows of this pass, and would ask the directory. */
static int check_target(const struct survey *survey, struct ph_bytes address, struct ph_arena *arena)
{
    enum { DOMAIN_ALIASES_MAX = 16 };
    const struct ph_admin *admin = survey->c->admin;
    for (unsigned depth = 0; depth < DOMAIN_ALIASES_MAX; depth++) {
        const struct ph_bytes domain = ph_domain_of(address);
        const struct ph_bytes base = ph_address_base(address, admin->subaddress_separator, arena);
        int result = ph_domain_check(admin->accounts, domain, survey->c->err);
        if (result != PH_OK || has_route(survey, ph_term_domain(address), arena) ||
            (ph_bytes_starts(base, PH_BYTES("postmaster@")) && ph_bytes_str(admin->postmaster).len > 0)) {
            return result == PH_ENOTFOUND || result == PH_EINVALID ? PH_OK : result;
        }
        result = check_name(survey, address, arena);
        result =
            result == PH_ENOTFOUND && !ph_bytes_eq(base, address) ? check_name(survey, base, arena) : result;
        const char *next =
            json_string_value(json_object_getn(survey->domain_aliases, (const char *)domain.ptr, domain.len));
        if (result != PH_ENOTFOUND || next == NULL) {
            return result;
        }
        address =
            ph_address_join(ph_bytes_first(address, address.len - domain.len - 1), ph_bytes_str(next), arena);
    }
    return PH_ENOTFOUND;
}

static int report_row(const struct survey *survey, const struct ph_mapping_row *row)
{
    const struct conversion *c = survey->c;
    PH_LOCAL_ARENA(arena);
    struct ph_bytes target = target_of(row);
    /* A target that an interrupted run has converted was reported then. */
    if (ph_id_first_address(target).len < target.len ||
        ph_address_canonical(target, &arena, &target, NULL) != PH_OK) {
        return PH_OK;
    }
    const int result = check_target(survey, target, &arena);
    if (result == PH_ENOTFOUND) {
        ph_upgrade_say(
            c->ids->upgrade->report, "the %s %s leads to %s, which does not exist%s",
            ph_arena_strdup(&arena, ph_bytes_first(row->mapping, ph_bytes_find(row->mapping, ':'))),
            ph_arena_strdup(&arena, ph_id_first_address(source_of(row, &arena))),
            ph_arena_strdup(&arena, target), c->ids->has_directory ? " unless the directory has it" : "");
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int report_targets(const struct conversion *c)
{
    json_auto_t *sources = json_object();
    json_auto_t *domain_aliases = json_object();
    const struct survey survey = {c, sources, domain_aliases};
    for (size_t i = 0; i < c->rows.count; i++) {
        PH_LOCAL_ARENA(arena);
        const struct ph_mapping_row *row = &c->rows.items[i];
        const struct ph_bytes source = ph_upgrade_holder_text(c->ids, source_of(row, &arena), &arena);
        struct ph_bytes domain = {0};
        if (source.ptr[0] == '@' &&
            ph_james_mapping_parse(row->mapping, &domain) == PH_JAMES_MAPPING_DOMAIN) {
            json_object_set_new_nocheck(domain_aliases, ph_arena_strdup(&arena, row->domain),
                                        json_string(ph_arena_strdup(&arena, domain)));
        } else if (!is_forward(row)) {
            json_object_set_new_nocheck(sources, ph_arena_strdup(&arena, source), json_true());
        }
    }
    for (size_t i = 0; i < c->rows.count; i++) {
        PH_TRY(report_row(&survey, &c->rows.items[i]));
    }
    return PH_OK;
}

/* James's rows stay as they are. */
int ph_upgrade_ids_of_mappings(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(conversion_fini) struct conversion c = {ids, ids->upgrade->admin, &arena, err};
    PH_TRY(each_rule(&c, convert_rule));
    if (ph_accounts_is_shared_with_james(c.admin->accounts)) {
        return ph_upgrade_each_state(ids, PH_RULE_AUTHOR, convert_forward_author, err);
    }
    PH_TRY(read_rows(&c));
    PH_TRY(ids->is_first_pass ? report_targets(&c) : PH_OK);
    PH_TRY(convert_rows(&c));
    if (!ids->is_first_pass) {
        PH_TRY(read_rows(&c));
        for (size_t i = 0; i < c.rows.count; i++) {
            PH_TRY(complete_row(&c, &c.rows.items[i]));
        }
        PH_TRY(each_rule(&c, complete_rule));
    }
    ph_accounts_clear_cache(c.admin->accounts);
    return PH_OK;
}
