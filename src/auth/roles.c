/* SPDX-License-Identifier: Apache-2.0 */
/* The value of the state PH_RULE_ADMINISTRATOR is the role's name and then the ids of its domains, separated by spaces. */
#include "auth/roles.h"

#include "account/customers.h"
#include "account/domain_tenure.h"
#include "account/epoch.h"
#include "account/ids.h"
#include "auth/credential/tokens.h"
#include "auth/support.h"
#include "base/local.h"

static const struct {
    const char *name;
    unsigned scopes;
} roles[] = {
    {"administrator", PH_TOKEN_ALL | PH_TOKEN_HELPDESK | PH_TOKEN_COMPLIANCE | PH_TOKEN_ROLES},
    {"helpdesk", PH_TOKEN_READ | PH_TOKEN_HELPDESK},
    {"auditor", PH_TOKEN_READ},
    {"compliance", PH_TOKEN_READ | PH_TOKEN_COMPLIANCE},
};

int ph_role_parse(struct ph_bytes name, struct ph_role *out_role, struct ph_error *err)
{
    for (size_t i = 0; i < sizeof roles / sizeof roles[0]; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(roles[i].name))) {
            *out_role = (struct ph_role){roles[i].name, {roles[i].scopes, PH_BYTES("")}};
            return PH_OK;
        }
    }
    return ph_fail(err, PH_EINVALID, "expected a role: administrator, helpdesk, auditor or compliance");
}

/* An unknown role allows nothing. */
static bool parse_value(struct ph_bytes value, struct ph_role *out_role)
{
    if (ph_role_parse(ph_bytes_next_word(&value), out_role, NULL) != PH_OK) {
        return false;
    }
    out_role->grant.domains = value.len > 0 ? value : PH_BYTES("");
    return true;
}

static bool is_in_effect(struct ph_account_states *states, struct ph_id user)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes value = PH_BYTES("");
    (void)ph_account_state_get(states, PH_RULE_ADMINISTRATOR, user.text, &arena, &value);
    return ph_id_is_current(states, user) && ph_epoch_allows(states, user, PH_RULE_ADMINISTRATOR, value);
}

/* Replaces the stored ids in ROLE by the domains of their customers. Returns false if all have ended. */
static bool resolve_domains(struct ph_accounts *accounts, struct ph_role *role, struct ph_arena *arena)
{
    role->grant.domains =
        ph_customer_domains(accounts, ph_domain_names(accounts, role->grant.domains, arena), arena);
    return !ph_bytes_eq(role->grant.domains, PH_NO_DOMAINS);
}

bool ph_role_get(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                 struct ph_role *out_role)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct ph_bytes value = {0};
    return ph_account_state_is_used(states, PH_RULE_ADMINISTRATOR) &&
           ph_account_state_get(states, PH_RULE_ADMINISTRATOR, user.text, arena, &value) &&
           parse_value(value, out_role) && is_in_effect(states, user) &&
           resolve_domains(accounts, out_role, arena);
}

static int store(struct ph_account_states *states, struct ph_id user, struct ph_bytes value,
                 struct ph_error *err)
{
    PH_TRY(value.len > 0 ? ph_epoch_approve(states, user, PH_RULE_ADMINISTRATOR, value, err) : PH_OK);
    return ph_account_state_set(states, PH_RULE_ADMINISTRATOR, user.text, value, err);
}

int ph_role_set(struct ph_accounts *accounts, struct ph_id user, const struct ph_role *role,
                struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    PH_LOCAL_BUF(value, SIZE_MAX);
    if (role != NULL) {
        ph_buf_printf(&value, "%s%s", role->name, role->grant.domains.len > 0 ? " " : "");
        ph_buf_bytes(&value, ph_domain_ids(accounts, role->grant.domains, &arena));
    }
    /* A grant that the former role does not cover is left from a race with another server, and must not come to life. */
    struct ph_role former;
    const bool had_role = ph_role_get(accounts, user, &arena, &former);
    PH_TRY(ph_support_keep_covered(accounts, user, had_role ? &former : NULL, err));
    struct ph_role next = role != NULL ? *role : (struct ph_role){0};
    next.grant.domains = ph_customer_domains(accounts, next.grant.domains, &arena);
    PH_TRY(ph_support_keep_covered(accounts, user, role != NULL ? &next : NULL, err));
    return store(states, user, ph_buf_view(&value), err);
}

struct listing {
    struct ph_arena *arena;
    struct ph_administrator *first;
};

static void collect(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct listing *listing = ctx;
    struct ph_administrator *one = ph_arena_alloc(listing->arena, sizeof *one);
    *one = (struct ph_administrator){.user = ph_id_copy(listing->arena, ph_id_stored(name)),
                                     .next = listing->first};
    listing->first = parse_value(ph_arena_bytes(listing->arena, value), &one->role) ? one : listing->first;
}

struct ph_administrator *ph_roles_list(struct ph_accounts *accounts, struct ph_arena *arena)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct listing listing = {arena, NULL};
    struct ph_administrator *sorted = NULL;
    ph_account_state_each(states, PH_RULE_ADMINISTRATOR, PH_BYTES(""), collect, &listing);
    while (listing.first != NULL) {
        struct ph_administrator *one = listing.first;
        listing.first = one->next;
        if (is_in_effect(states, one->user) && resolve_domains(accounts, &one->role, arena)) {
            one->address = ph_id_address(states, one->user);
            struct ph_administrator **place = &sorted;
            while (*place != NULL && ph_bytes_compare((*place)->address, one->address) < 0) {
                place = &(*place)->next;
            }
            one->next = *place;
            *place = one;
        }
    }
    return sorted;
}

struct ph_bytes ph_role_given_domains(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct ph_bytes value = {0};
    (void)ph_account_state_get(states, PH_RULE_ADMINISTRATOR, user.text, arena, &value);
    (void)ph_bytes_next_word(&value);
    return ph_domain_names(accounts, value, arena);
}

int ph_roles_forget_domain(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes successor,
                           struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    for (struct ph_administrator *one = ph_roles_list(accounts, &arena); one != NULL; one = one->next) {
        if (!ph_bytes_has_word(one->role.grant.domains, domain)) {
            continue;
        }
        const bool is_leaving = ph_bytes_eq(ph_grant_domain_of(one->address), domain);
        struct ph_bytes kept = ph_role_given_domains(accounts, one->user, &arena);
        for (struct ph_bytes rest = is_leaving ? ph_customer_domains(accounts, domain, &arena) : domain;
             rest.len > 0;) {
            kept = ph_grant_replace_domain(kept, ph_bytes_next_word(&rest),
                                           is_leaving ? PH_BYTES("") : successor, &arena);
        }
        one->role.grant.domains = kept;
        /* An empty list would mean all domains. */
        PH_TRY(ph_role_set(accounts, one->user, kept.len > 0 ? &one->role : NULL, err));
    }
    return PH_OK;
}

int ph_roles_replace_id(struct ph_accounts *accounts, struct ph_bytes former, struct ph_bytes next,
                        struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    struct listing listing = {&arena, NULL};
    ph_account_state_each(states, PH_RULE_ADMINISTRATOR, PH_BYTES(""), collect, &listing);
    for (const struct ph_administrator *one = listing.first; one != NULL; one = one->next) {
        if (ph_bytes_has_word(one->role.grant.domains, former) && is_in_effect(states, one->user)) {
            const struct ph_bytes ids =
                ph_grant_replace_domain(one->role.grant.domains, former, next, &arena);
            const char *value =
                ph_arena_printf(&arena, "%s %s", one->role.name, ph_arena_strdup(&arena, ids));
            PH_TRY(store(states, one->user, ph_bytes_str(value), err));
        }
    }
    return PH_OK;
}
