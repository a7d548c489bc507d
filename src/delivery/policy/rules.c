/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/policy/rules.h"

#include "account/epoch.h"
#include "account/mapping/groups.h"
#include "account/user_name.h"
#include "base/local.h"

enum { PREFIX_BYTES = 2, MAPPED_BITS = 96 };

static struct ph_bytes join(struct ph_bytes first, char between, struct ph_bytes second,
                            struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%s%c%s", ph_arena_strdup(arena, first), between,
                                        ph_arena_strdup(arena, second)));
}

bool ph_rules_exist(struct ph_accounts *accounts, enum ph_account_state kind)
{
    return ph_account_state_is_used(ph_accounts_states(accounts), kind);
}

/* The usual author of what users can store on their own page is the user. */
static struct ph_authored authored_of(enum ph_account_state kind, const struct ph_rule *rule)
{
    const struct ph_record_kind *record = ph_record_kind((int)kind);
    const bool is_of_user = kind == PH_RULE_SENDER && ph_bytes_starts(rule->key, PH_BYTES("u:")) &&
                            ph_bytes_find(rule->subject, '@') < rule->subject.len &&
                            !ph_bytes_eq(rule->value, PH_BYTES("allow"));
    return (struct ph_authored){ph_rule_owner(kind, rule), record->name,
                                record->owner == PH_OWNER_RULE_KEY ? rule->subject : rule->key, rule->value,
                                is_of_user ? PH_AUTHOR_USER : PH_AUTHOR_SITE};
}

static struct ph_rule *with_authors(struct ph_accounts *accounts, enum ph_account_state kind,
                                    struct ph_rule *first, struct ph_arena *arena)
{
    for (struct ph_rule *rule = first; rule != NULL; rule = rule->next) {
        const struct ph_authored authored = authored_of(kind, rule);
        rule->author = ph_author_get(accounts, &authored, arena);
    }
    return first;
}

struct listing {
    struct ph_arena *arena;
    struct ph_rule *first;
};

static void add_rule(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct listing *listing = ctx;
    struct ph_rule *rule = ph_arena_alloc(listing->arena, sizeof *rule);
    const size_t tab = ph_bytes_find(name, '\t');
    name = ph_arena_bytes(listing->arena, name);
    *rule = (struct ph_rule){ph_bytes_first(name, tab), ph_bytes_from(name, tab + 1),
                             ph_arena_bytes(listing->arena, value), listing->first};
    listing->first = rule;
}

struct ph_rule *ph_rules_of(struct ph_accounts *accounts, enum ph_account_state kind, struct ph_bytes subject,
                            struct ph_arena *arena)
{
    struct listing listing = {.arena = arena};
    ph_account_state_each(ph_accounts_states(accounts), kind, subject, add_rule, &listing);
    return with_authors(accounts, kind, listing.first, arena);
}

struct ph_rule *ph_rules_with_key(struct ph_accounts *accounts, enum ph_account_state kind,
                                  struct ph_bytes key, struct ph_arena *arena)
{
    struct listing listing = {.arena = arena};
    ph_account_state_each_with_key(ph_accounts_states(accounts), kind, key, add_rule, &listing);
    return with_authors(accounts, kind, listing.first, arena);
}

struct ph_bytes ph_rule_get(struct ph_accounts *accounts, enum ph_account_state kind, struct ph_bytes subject,
                            struct ph_bytes key, struct ph_arena *arena)
{
    struct ph_bytes value = {0};
    if (ph_rules_exist(accounts, kind)) {
        (void)ph_account_state_get(ph_accounts_states(accounts), kind, join(subject, '\t', key, arena), arena,
                                   &value);
    }
    return value;
}

struct ph_rule ph_rule_find(struct ph_accounts *accounts, enum ph_account_state kind, struct ph_bytes subject,
                            struct ph_bytes key, struct ph_arena *arena)
{
    struct ph_rule rule = {subject, key, ph_rule_get(accounts, kind, subject, key, arena)};
    return rule.value.len == 0 ? rule : *with_authors(accounts, kind, &rule, arena);
}

enum { HOLDERS = 2 };

/* Returns one of the accounts whose lockdown holds RULE, or none: first the one in its key, and then the one that it opens. */
static struct ph_id holder_of(enum ph_account_state kind, const struct ph_rule *rule, unsigned index)
{
    const bool is_grant = kind == PH_RULE_SEND_AS || kind == PH_RULE_DEPUTY;
    const bool is_own = kind == PH_RULE_SENDER && rule->author == PH_AUTHOR_USER && index == 0;
    return (is_grant || is_own) && rule->value.len > 0 ? ph_term_id(index == 0 ? rule->key : rule->subject)
                                                       : PH_NO_ID;
}

struct ph_bytes ph_rule_item(const struct ph_rule *rule, struct ph_arena *arena)
{
    return join(join(rule->subject, '\t', rule->key, arena), '\t', rule->value, arena);
}

bool ph_rule_is_held(struct ph_accounts *accounts, enum ph_account_state kind, const struct ph_rule *rule)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    for (unsigned i = 0; i < HOLDERS; i++) {
        const struct ph_id user = holder_of(kind, rule, i);
        if (ph_id_is_set(user) && ph_epoch_of(states, user) != 0 &&
            !ph_epoch_allows(states, user, (int)kind, ph_rule_item(rule, &arena))) {
            return true;
        }
    }
    return false;
}

static int set_approval(struct ph_accounts *accounts, enum ph_account_state kind, const struct ph_rule *rule,
                        bool is_approved, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    for (unsigned i = 0; i < HOLDERS; i++) {
        const struct ph_id user = holder_of(kind, rule, i);
        if (ph_id_is_set(user)) {
            PH_TRY((is_approved ? ph_epoch_approve : ph_epoch_withdraw)(
                ph_accounts_states(accounts), user, (int)kind, ph_rule_item(rule, &arena), err));
        }
    }
    return PH_OK;
}

/* The author's record is written before the rule and removed after it, so no interruption makes a customer's rule the site's. */
int ph_rule_set(struct ph_accounts *accounts, enum ph_account_state kind, const struct ph_rule *rule,
                struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_authored authored = authored_of(kind, rule);
    const struct ph_rule old = ph_rule_find(accounts, kind, rule->subject, rule->key, &arena);
    const struct ph_bytes own_value = old.author == rule->author ? old.value : PH_BYTES("");
    const bool is_recorded = ph_author_is_recorded(&authored, rule->author);
    PH_TRY(is_recorded ? ph_author_set(accounts, &authored, rule->author, own_value, err) : PH_OK);
    PH_TRY(ph_account_state_set(ph_accounts_states(accounts), kind,
                                join(rule->subject, '\t', rule->key, &arena), rule->value, err));
    PH_TRY(!is_recorded ? ph_author_set(accounts, &authored, rule->author, own_value, err) : PH_OK);
    return ph_bytes_eq(old.value, rule->value) ? PH_OK : set_approval(accounts, kind, &old, false, err);
}

int ph_rule_make(struct ph_accounts *accounts, enum ph_account_state kind, const struct ph_rule *rule,
                 struct ph_error *err)
{
    PH_TRY(set_approval(accounts, kind, rule, true, err));
    return ph_rule_set(accounts, kind, rule, err);
}

struct ph_bytes ph_rule_owner(enum ph_account_state kind, const struct ph_rule *rule)
{
    const enum ph_record_owner owner = ph_record_kind((int)kind)->owner;
    if (owner == PH_OWNER_SITE) {
        return PH_BYTES(PH_RULE_SITE);
    }
    return owner == PH_OWNER_RULE_KEY ? rule->key : rule->subject;
}

/* ---- Terms ---- */

struct ph_bytes ph_term_account(struct ph_id user, struct ph_arena *arena)
{
    return join(PH_BYTES("u"), ':', user.text, arena);
}

struct ph_bytes ph_term_group(struct ph_id group, struct ph_arena *arena)
{
    return join(PH_BYTES("g"), ':', group.text, arena);
}

struct ph_bytes ph_term_reference(struct ph_bytes reference, struct ph_arena *arena)
{
    return join(PH_BYTES("a"), ':', reference, arena);
}

struct ph_bytes ph_term_holder(struct ph_id id, struct ph_arena *arena)
{
    return ph_term_reference(id.text, arena);
}

/* An IPv6 network can start with "a:" too. */
bool ph_term_is_holder(struct ph_bytes term)
{
    return ph_bytes_starts(term, PH_BYTES("a:")) && ph_bytes_find(term, '@') < term.len;
}

static bool has_id(struct ph_bytes term)
{
    return ph_bytes_starts(term, PH_BYTES("u:")) || ph_bytes_starts(term, PH_BYTES("g:")) ||
           ph_term_is_holder(term);
}

struct ph_id ph_term_id(struct ph_bytes term)
{
    const struct ph_bytes end = ph_term_domain(term);
    return has_id(term) && ph_bytes_find(end, '/') == end.len
               ? ph_id_stored(ph_bytes_from(term, PREFIX_BYTES))
               : PH_NO_ID;
}

struct ph_bytes ph_term_domain(struct ph_bytes address)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(address, &local, &domain) ? ph_bytes_from(address, local.len) : PH_BYTES("");
}

struct ph_bytes ph_term_network(const struct ph_network *network, struct ph_arena *arena)
{
    struct ph_address address = {.family = PH_ADDRESS_IP};
    char text[PH_ADDRESS_TEXT_MAX];
    memcpy(address.ip, network->ip, sizeof address.ip);
    ph_address_format_ip(&address, text);
    return ph_bytes_str(ph_arena_printf(
        arena, "%s/%d", text, network->prefix_bits - (ph_address_is_ipv4(&address) ? MAPPED_BITS : 0)));
}

/* Returns the name in an ACCOUNT without a domain that stands for no account (admin/account/rule_types.h), or nothing. */
static struct ph_bytes removed_bare_name(struct ph_bytes term)
{
    const struct ph_bytes text = ph_bytes_from(term, PREFIX_BYTES);
    const struct ph_bytes name = ph_bytes_first(text, text.len < 2 ? 0 : text.len - 2);
    return ph_bytes_find(text, '@') == text.len && ph_bytes_eq(ph_bytes_from(text, name.len), PH_BYTES("#0"))
               ? name
               : PH_BYTES("");
}

struct ph_bytes ph_term_name(struct ph_accounts *accounts, struct ph_bytes term, struct ph_arena *arena)
{
    if (!has_id(term)) {
        return term;
    }
    return removed_bare_name(term).len > 0
               ? PH_BYTES("")
               : ph_reference_follow(ph_accounts_states(accounts), ph_bytes_from(term, PREFIX_BYTES), arena);
}

struct ph_bytes ph_term_last_name(struct ph_accounts *accounts, struct ph_bytes term, struct ph_arena *arena)
{
    struct ph_bytes name = ph_term_name(accounts, term, arena);
    name = name.len == 0 ? removed_bare_name(term) : name;
    return name.len > 0 || term.len == 0
               ? name
               : ph_user_name(accounts, ph_reference_id(ph_bytes_from(term, PREFIX_BYTES), arena));
}

int ph_term_has_user(struct ph_accounts *accounts, struct ph_bytes term, struct ph_id user,
                     struct ph_arena *arena, struct ph_error *err)
{
    if (ph_bytes_starts(term, PH_BYTES("g:"))) {
        return ph_group_has_member(accounts, ph_term_id(term), user, err);
    }
    return ph_bytes_eq(term, ph_term_account(user, arena)) ||
                   ph_bytes_eq(term, ph_term_domain(ph_user_address(accounts, user, arena)))
               ? PH_OK
               : PH_ENOTFOUND;
}
