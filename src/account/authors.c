/* SPDX-License-Identifier: Apache-2.0 */
/* The state is "OWNER<TAB>KIND KEY", and its value "AUTHOR<TAB>VALUE<TAB>REPLACED VALUE". The last part covers an interrupted change. */
#include "account/authors.h"

#include "base/array.h"
#include "base/local.h"

static const char *const names[PH_AUTHOR_COUNT] = {"site", "customer", "user"};

const char *ph_author_name(enum ph_rule_author author)
{
    return names[author];
}

enum ph_rule_author ph_author_parse(struct ph_bytes name)
{
    for (unsigned author = 0; author < PH_AUTHOR_COUNT; author++) {
        if (ph_bytes_eq(name, ph_bytes_str(names[author]))) {
            return (enum ph_rule_author)author;
        }
    }
    return PH_AUTHOR_SITE;
}

static struct ph_bytes name_of(const struct ph_authored *rule, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%s\t%s %s", ph_arena_strdup(arena, rule->owner), rule->kind,
                                        ph_arena_strdup(arena, rule->key)));
}

static struct ph_bytes take_field(struct ph_bytes *text)
{
    const struct ph_bytes field = ph_bytes_first(*text, ph_bytes_find(*text, '\t'));
    *text = ph_bytes_from(*text, field.len + 1);
    return field;
}

enum ph_rule_author ph_author_get(struct ph_accounts *accounts, const struct ph_authored *rule,
                                  struct ph_arena *arena)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct ph_bytes record = {0};
    if (rule->value.len == 0 || !ph_account_state_is_used(states, PH_RULE_AUTHOR) ||
        !ph_account_state_get(states, PH_RULE_AUTHOR, name_of(rule, arena), arena, &record)) {
        return rule->usual;
    }
    const enum ph_rule_author author = ph_author_parse(take_field(&record));
    const struct ph_bytes value = take_field(&record);
    return ph_bytes_eq(value, rule->value) || ph_bytes_eq(record, rule->value) ? author : rule->usual;
}

bool ph_author_is_recorded(const struct ph_authored *rule, enum ph_rule_author author)
{
    return rule->value.len > 0 && author != rule->usual;
}

int ph_author_set(struct ph_accounts *accounts, const struct ph_authored *rule, enum ph_rule_author author,
                  struct ph_bytes own_value, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes name = name_of(rule, &arena);
    const char *record =
        ph_author_is_recorded(rule, author)
            ? ph_arena_printf(&arena, "%s\t%s\t%s", names[author], ph_arena_strdup(&arena, rule->value),
                              ph_arena_strdup(&arena, own_value))
            : "";
    if (record[0] != '\0' || ph_account_state_get(states, PH_RULE_AUTHOR, name, NULL, NULL)) {
        return ph_account_state_set(states, PH_RULE_AUTHOR, name, ph_bytes_str(record), err);
    }
    return PH_OK;
}

struct listing {
    struct ph_arena arena;
    PH_ARRAY(struct ph_bytes) names;
};

static void add_name(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)value;
    struct listing *listing = ctx;
    ph_array_push(&listing->names, ph_arena_bytes(&listing->arena, name));
}

int ph_authors_forget(struct ph_accounts *accounts, struct ph_bytes owner, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct listing listing = {0};
    int result = PH_OK;
    ph_arena_init(&listing.arena, 0);
    ph_account_state_each(states, PH_RULE_AUTHOR, owner, add_name, &listing);
    for (size_t i = 0; result == PH_OK && i < listing.names.count; i++) {
        result = ph_account_state_set(states, PH_RULE_AUTHOR, listing.names.items[i], PH_BYTES(""), err);
    }
    ph_array_fini(&listing.names);
    ph_arena_fini(&listing.arena);
    return result;
}

int ph_author_refuse(enum ph_rule_author author, const char *what, struct ph_error *err)
{
    return ph_fail(
        err, PH_EDENIED, "this conflicts with a rule of the %s (%.120s): ask the administrator of the %s",
        author == PH_AUTHOR_SITE ? "site" : "domain", what, author == PH_AUTHOR_SITE ? "site" : "domain");
}
