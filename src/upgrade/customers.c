/* SPDX-License-Identifier: Apache-2.0 */
/* Up to 0.4.0, a customer's domains were isolated only by a setting, and `domain rename` gave its two domains an ordinary customer. */
#include "account/customers.h"

#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "admin/recovery/access_items.h"
#include "auth/credential/tokens.h"
#include "auth/grant.h"
#include "base/local.h"
#include "delivery/policy/policy.h"
#include "upgrade/ids/table.h"
#include "upgrade/upgrade.h"

struct domains {
    struct ph_accounts *accounts;
    struct ph_arena *arena;
    PH_ARRAY(struct ph_bytes) list;
};

static void domains_fini(struct domains *domains)
{
    ph_array_fini(&domains->list);
}

static int add_domain(struct ph_bytes domain, void *ctx)
{
    struct domains *domains = ctx;
    ph_array_push(&domains->list, ph_arena_bytes(domains->arena, domain));
    return PH_OK;
}

/* ---- The domains of roles and tokens ---- */

/* Returns PREFIX, SEPARATOR and the ids of DOMAINS, or nothing if those are ids already or empty. */
static struct ph_bytes with_ids(struct ph_accounts *accounts, struct ph_bytes prefix, const char *separator,
                                struct ph_bytes domains, struct ph_arena *arena)
{
    return ph_bytes_find(domains, '@') < domains.len || domains.len == 0
               ? PH_BYTES("")
               : ph_bytes_str(
                     ph_arena_printf(arena, "%s%s%s", ph_arena_strdup(arena, prefix), separator,
                                     ph_arena_strdup(arena, ph_domain_ids(accounts, domains, arena))));
}

static int convert_role(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                        struct ph_bytes value, struct ph_plan *plan, struct ph_error *err)
{
    (void)err;
    const struct ph_bytes role = ph_bytes_next_word(&value);
    value = with_ids(ids->upgrade->admin->accounts, role, " ", value, plan->arena);
    if (value.len > 0) {
        ph_upgrade_set_state(ids, plan, state, name, value);
    }
    return PH_OK;
}

/* Adds the hash and the new scopes of a token. */
static int note_token(const struct ph_admin_token_row *row, void *ctx)
{
    struct domains *changes = ctx;
    struct ph_bytes scopes = row->scopes;
    const struct ph_bytes domains = ph_token_split_domains(&scopes);
    scopes = with_ids(changes->accounts, scopes, PH_TOKEN_IN_DOMAINS, domains, changes->arena);
    if (scopes.len > 0) {
        ph_array_push(&changes->list, ph_arena_bytes(changes->arena, row->hash));
        ph_array_push(&changes->list, scopes);
    }
    return PH_OK;
}

int ph_upgrade_domain_ids(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    const struct ph_admin *admin = upgrade->admin;
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(domains_fini) struct domains changes = {admin->accounts, &arena};
    PH_TRY(ph_store_admin_token_list(admin->db, note_token, &changes, err));
    for (size_t i = 0; i < changes.list.count; i += 2) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_store_admin_token_set_scopes(&plan, changes.list.items[i], changes.list.items[i + 1]);
        PH_TRY(ph_db_apply(admin->db, &plan, err));
    }
    const struct ph_upgrade_ids ids = {.upgrade = upgrade, .states = ph_accounts_states(admin->accounts)};
    return ph_upgrade_each_state(&ids, PH_RULE_ADMINISTRATOR, convert_role, err);
}

/* ---- The customers of renames ---- */

/* A rename named the customer after the new domain, with "-2" or so if that name was taken. */
static bool is_named_after(struct ph_bytes name, struct ph_bytes domain)
{
    const struct ph_bytes rest = ph_bytes_from(name, domain.len);
    uint64_t number = 0;
    return ph_bytes_starts(name, domain) &&
           (rest.len == 0 || (rest.ptr[0] == '-' && ph_bytes_to_u64(ph_bytes_from(rest, 1), &number)));
}

/* Reports whether a rename may have named the customer NAME, and renames have brought all of its domains. An operator who chose the
 * same name has left the same rows. */
static bool is_of_renames(struct ph_bytes name, struct ph_bytes members,
                          const struct ph_domain_rename *renames)
{
    bool is_named = false;
    while (members.len > 0) {
        const struct ph_bytes domain = ph_bytes_next_word(&members);
        bool is_renamed = false;
        for (const struct ph_domain_rename *one = renames; one != NULL; one = one->next) {
            is_named = is_named || is_named_after(name, one->to);
            is_renamed = is_renamed || ph_bytes_eq(domain, one->from) || ph_bytes_eq(domain, one->to);
        }
        if (!is_renamed) {
            return false;
        }
    }
    return is_named;
}

int ph_upgrade_implied_customers(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct ph_accounts *accounts = upgrade->admin->accounts;
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(domains_fini) struct domains domains = {accounts, &arena};
    const struct ph_domain_rename *renames = ph_domain_renames(ph_accounts_states(accounts), &arena);
    PH_TRY(renames == NULL ? PH_OK : ph_domain_list(accounts, add_domain, &domains, err));
    for (size_t i = 0; i < domains.list.count; i++) {
        const struct ph_bytes domain = domains.list.items[i];
        const struct ph_bytes name = ph_customer_name(accounts, domain, &arena);
        if (name.len > 0 && ph_domain_has_customer(accounts, domain) &&
            is_of_renames(name, ph_customer_members(accounts, name, &arena), renames)) {
            PH_TRY(ph_customer_imply(accounts, domain, name, err));
            const char *text = ph_arena_strdup(&arena, domain);
            ph_upgrade_say(
                upgrade->report,
                "the customer of %s does not isolate it, because a rename may have created that customer; "
                "if you chose it, run `posthouse domain set %s --customer %s`",
                text, text, ph_arena_strdup(&arena, name));
        }
    }
    return PH_OK;
}

/* ---- What isolation ends ---- */

static void items_fini(struct ph_access_items *items)
{
    ph_array_fini(&items->list);
}

static bool is_newly_apart(struct ph_accounts *accounts, struct ph_bytes one, struct ph_bytes other)
{
    return (ph_domain_has_customer(accounts, one) || ph_domain_has_customer(accounts, other)) &&
           !ph_domain_is_set_isolated(accounts, one) && !ph_domain_is_set_isolated(accounts, other) &&
           !ph_domains_have_same_customer(accounts, one, other);
}

/* Another customer's address counts as an outside one. The ban spares the forward of a user who has left. */
static bool is_banned(const struct domains *domains, const struct ph_access_item *item)
{
    const struct ph_id user = ph_user_id(domains->accounts, ph_bytes_str(item->of));
    const bool is_forward = item->kind->id == PH_RECORD_FORWARDS && item->owner != NULL &&
                            !ph_account_state_get(ph_accounts_states(domains->accounts), PH_ACCOUNT_CLOSED,
                                                  user.text, NULL, NULL);
    return (is_forward || item->kind->id == PH_RECORD_REDIRECTS) &&
           !ph_policy_may_forward(domains->accounts, user, ph_bytes_str(item->party), true, domains->arena);
}

static bool is_cut(const struct domains *domains, const struct ph_access_item *item)
{
    const int kind = item->kind->id;
    if (item->of == NULL || item->party == NULL || item->effect == PH_RESTRICTS ||
        (kind != PH_RECORD_SHARES && kind != PH_RULE_SEND_AS && kind != PH_RULE_DEPUTY &&
         kind != PH_RECORD_ALIASES && !is_banned(domains, item))) {
        return false;
    }
    const struct ph_bytes from = ph_grant_domain_of(ph_bytes_str(item->of));
    const struct ph_bytes to = ph_grant_domain_of(ph_bytes_str(item->party));
    const bool is_for_anyone = kind == PH_RECORD_SHARES && strcmp(item->party, "anyone") == 0;
    for (size_t i = 0; i < domains->list.count; i++) {
        const struct ph_bytes other = domains->list.items[i];
        if ((is_for_anyone || ph_bytes_eq(other, to)) && is_newly_apart(domains->accounts, from, other)) {
            return true;
        }
    }
    return false;
}

static const char *describe_cut(const struct ph_access_item *item, struct ph_arena *arena)
{
    const int kind = item->kind->id;
    if (kind == PH_RECORD_ALIASES) {
        return ph_arena_printf(arena, "the alias %s still delivers, but gives no right to send as it",
                               item->name);
    }
    const bool is_forwarding = kind == PH_RECORD_FORWARDS || kind == PH_RECORD_REDIRECTS;
    return ph_arena_printf(
        arena, "the %s %s no longer applies across customers%s", ph_access_of(item->kind)->noun, item->name,
        is_forwarding ? ", because outside-forwarding is deny; `forwarding allow` exempts it" : "");
}

/* Changes nothing, so the links work again if their domains are given to one customer. */
int ph_upgrade_isolated_links(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct ph_accounts *accounts = upgrade->admin->accounts;
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(domains_fini) struct domains domains = {accounts, &arena};
    bool has_any = false;
    PH_TRY(ph_domain_list(accounts, add_domain, &domains, err));
    for (size_t i = 0; i < domains.list.count; i++) {
        if (ph_domain_has_customer(accounts, domains.list.items[i]) &&
            !ph_domain_is_set_isolated(accounts, domains.list.items[i])) {
            has_any = true;
            ph_upgrade_say(upgrade->report, "%s is now isolated, because it has a customer",
                           ph_arena_strdup(&arena, domains.list.items[i]));
        }
    }
    PH_LOCAL(items_fini) struct ph_access_items items = {0};
    PH_TRY(has_any ? ph_access_items_read(&(struct ph_access_job){upgrade->admin, &arena, err}, &items)
                   : PH_OK);
    const char *last = ""; /* each right of a share is an item */
    for (size_t i = 0; i < items.list.count; i++) {
        const struct ph_access_item *item = &items.list.items[i];
        if (is_cut(&domains, item)) {
            const char *text = describe_cut(item, &arena);
            if (strcmp(text, last) != 0) {
                ph_upgrade_say(upgrade->report, "%s", text);
            }
            last = text;
        }
    }
    return PH_OK;
}
