/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/removals.h"

#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/mapping/references.h"
#include "admin/account/withdrawn.h"
#include "base/local.h"

static const char REMOVED[] = "it was removed";

struct check {
    struct ph_accounts *accounts;
    const struct ph_offer *offer;
    struct ph_granted item; /* without its value */
    struct ph_bytes returning;
    struct ph_arena *arena;
    struct ph_objection *out;
    struct ph_error *err;
};

/* Objects with REASON if ITEM has a note. */
static int find(const struct check *c, const struct ph_granted *item, const char *reason)
{
    bool is_found = false;
    PH_TRY(c->out->reason == NULL ? ph_withdrawn_find(c->accounts, item, c->returning, &is_found, c->err)
                                  : PH_OK);
    c->out->reason = is_found ? reason : c->out->reason;
    return PH_OK;
}

/* Reports whether a file's line is for a user who exists. It is objected to if the address has had another user. */
static bool is_about_holder(const struct check *c)
{
    return c->offer->is_stored && c->offer->as_of_us == 0;
}

/* The table of addresses also shows the removal of a user who has no note. In a keyspace shared with James, their id stays current. */
static int check_address_row(const struct check *c)
{
    const struct ph_bytes name = c->item.subject;
    const struct ph_address_row row = ph_address_row(ph_accounts_states(c->accounts), name);
    const bool returns = ph_bytes_eq(c->returning, name) ||
                         (ph_bytes_eq(c->returning, ph_domain_of(name)) &&
                          ph_domain_tenure_start_us(c->accounts, c->returning) >= row.since_us);
    const bool is_of_rename =
        is_about_holder(c) && !ph_id_eq(row.previous, row.id) &&
        (ph_id_made_us(row.id) == 0 || ph_id_is_renamed(ph_accounts_states(c->accounts), row.id));
    if (!ph_id_is_set(row.previous) || row.since_us <= c->offer->as_of_us || returns || is_of_rename ||
        (!ph_id_eq(row.previous, row.id) && ph_user_is_current(c->accounts, row.previous))) {
        return PH_OK;
    }
    uint64_t user_us = 0;
    uint64_t alias_us = 0;
    PH_TRY(ph_withdrawn_get(c->accounts, &(struct ph_granted){PH_RECORD_USER, row.previous.text}, &user_us,
                            c->err));
    PH_TRY(ph_withdrawn_get(c->accounts, &(struct ph_granted){PH_RECORD_ALIASES, name}, &alias_us, c->err));
    c->out->reason = user_us == 0 && alias_us < row.since_us ? REMOVED : NULL;
    return PH_OK;
}

static int check_user(const struct check *c)
{
    PH_TRY(check_address_row(c));
    PH_TRY(find(c, &c->item, REMOVED));
    if (c->out->reason == NULL && c->offer->as_of_us == 0) {
        const char **renamed = NULL;
        PH_TRY(ph_withdrawn_list_renamed(c->accounts, c->item.subject, c->arena, &renamed, c->err));
        c->out->renamed_to = *renamed;
        c->out->reason =
            *renamed == NULL ? NULL : ph_arena_printf(c->arena, "it was renamed to %s", *renamed);
    }
    if (c->out->reason != NULL && is_about_holder(c)) {
        *c->out = (struct ph_objection){"the line may be that of an earlier user with this address"};
    }
    return PH_OK;
}

static int match_held(const struct ph_mapping *held, struct ph_bytes item, void *ctx)
{
    const struct check *c = ctx;
    (void)item;
    if (ph_bytes_eq(held->target, c->item.key)) {
        c->out->reason = "it is from before a lockdown";
        c->out->command = c->offer->as_of_us == 0 ? NULL : c->out->command;
    }
    return PH_OK;
}

/* A mapping is the same item under each type. A forward that a lockdown holds looks missing. */
static int check_mapping(struct check *c)
{
    static const char *none[] = {NULL};
    const char **renamed = none;
    PH_TRY(c->offer->as_of_us == 0
               ? ph_withdrawn_list_renamed(c->accounts, c->item.subject, c->arena, &renamed, c->err)
               : PH_OK);
    for (const char *user = c->offer->names[PH_RULE_SUBJECT]; user != NULL; user = *renamed++) {
        const struct ph_id id = ph_user_id(c->accounts, ph_bytes_str(user));
        PH_TRY(ph_forwards_list_held(c->accounts, id, match_held, c, c->err));
    }
    for (unsigned type = 0; type <= PH_MAPPING_FORWARD; type++) {
        c->item.kind = ph_kind_of_mapping(type);
        PH_TRY(find(c, &c->item, REMOVED));
    }
    return PH_OK;
}

static const char *command_of_rule(const struct check *c)
{
    const char *command = ph_rule_type_of((enum ph_account_state)c->item.kind)->command;
    const char *const verbs[] = {c->offer->names[PH_RULE_VALUE], "add", "set", "grant", "allow"};
    for (size_t i = verbs[0] == NULL ? 1 : 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        const char *name = ph_arena_printf(c->arena, "%s %s", command, verbs[i]);
        if (ph_admin_has(name)) {
            return name;
        }
    }
    return command;
}

static int check_rule(struct check *c)
{
    c->out->command = command_of_rule(c);
    PH_TRY(c->offer->is_stored ? PH_OK : find(c, &c->item, REMOVED));
    c->item.value = ph_bytes_str(c->offer->names[PH_RULE_VALUE]);
    return c->item.value.len > 0 ? find(c, &c->item, "it was replaced") : PH_OK;
}

int ph_removals_check(const struct ph_admin *admin, const struct ph_offer *offer, struct ph_arena *arena,
                      struct ph_objection *out, struct ph_error *err)
{
    struct check c = {admin->accounts,
                      offer,
                      {offer->kind, ph_bytes_str(offer->names[PH_RULE_SUBJECT]),
                       ph_bytes_str(offer->names[PH_RULE_KEY]), offer->as_of_us},
                      ph_bytes_str(offer->returning),
                      arena,
                      out,
                      err};
    *out = (struct ph_objection){.command = ""};
    switch (offer->kind) {
    case PH_RECORD_USER: out->command = "user add"; return check_user(&c);
    case PH_RECORD_DOMAINS:
        out->command = "domain add";
        if (c.item.key.len > 0) { /* one of its keys */
            break;
        }
        out->reason = ph_domain_tenure_start_us(c.accounts, c.item.subject) > offer->as_of_us &&
                              !ph_bytes_eq(c.returning, c.item.subject)
                          ? REMOVED
                          : NULL;
        return PH_OK;
    case PH_RECORD_FORWARDS:
    case PH_RECORD_FORWARDED_BY:
        out->command = "alias add --type forward";
        /* The user's own copy opens nothing, and without it other forwards would take their mail. */
        return ph_bytes_eq(c.item.subject, c.item.key) ? PH_OK : check_mapping(&c);
    case PH_RECORD_ALIASES:
    case PH_RECORD_GROUPS:
        out->command = offer->kind == PH_RECORD_GROUPS ? "alias add --type group" : "alias add";
        return check_mapping(&c);
    case PH_RECORD_SHARES:
    case PH_RECORD_ACCESS_TO:
        out->command = ph_account_state_get(ph_accounts_states(c.accounts), PH_ACCOUNT_SHARED,
                                            ph_user_id(c.accounts, c.item.subject).text, NULL, NULL)
                           ? "shared-mailbox create"
                           : "mailbox grant";
        c.item.kind = PH_RECORD_SHARES;
        break;
    case PH_RECORD_OIDC_SUBJECT: out->command = "user set --oidc-subject"; break;
    case PH_DOMAIN_CUSTOMER: out->command = "domain set --customer"; break;
    default:
        if (ph_record_kind(offer->kind)->is_rule) {
            return check_rule(&c);
        }
    }
    return find(&c, &c.item, REMOVED);
}
