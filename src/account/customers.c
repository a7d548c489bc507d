/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A domain of a customer has the state "@domain<TAB>#name", so that both directions have an index. Commands on two servers can leave
 * a domain with two such states. It then counts as a lone domain that is isolated, and neither customer has access to it.
 */
#include "account/customers.h"

#include <stdlib.h>

#include "account/account_state.h"
#include "account/accounts-private.h"
#include "base/array.h"
#include "base/local.h"

struct names {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_bytes) list;
};

static struct ph_bytes prefixed(char prefix, struct ph_bytes text, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%c%s", prefix, ph_arena_strdup(arena, text)));
}

static void add_key(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)value;
    struct names *keys = ctx;
    ph_array_push(&keys->list,
                  ph_arena_bytes(keys->arena, ph_bytes_from(name, ph_bytes_find(name, '\t') + 1)));
}

static void add_domain(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)value;
    struct names *domains = ctx;
    const struct ph_bytes subject = ph_bytes_first(name, ph_bytes_find(name, '\t'));
    ph_array_push(&domains->list, ph_arena_bytes(domains->arena, ph_bytes_from(subject, 1)));
}

/* ---- The customer of a domain ---- */

struct ph_bytes ph_customer_of(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_arena *arena)
{
    if (!ph_account_state_is_used(accounts->states, PH_DOMAIN_CUSTOMER)) {
        return domain;
    }
    struct names keys = {.arena = arena};
    ph_account_state_each(accounts->states, PH_DOMAIN_CUSTOMER, prefixed('@', domain, arena), add_key, &keys);
    const struct ph_bytes key = keys.list.count == 1 ? keys.list.items[0] : domain;
    ph_array_fini(&keys.list);
    return key;
}

struct ph_bytes ph_customer_name(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_arena *arena)
{
    const struct ph_bytes key = ph_customer_of(accounts, domain, arena);
    return ph_bytes_eq(key, domain) ? PH_BYTES("") : ph_bytes_from(key, 1);
}

static void note_customer(struct ph_bytes name, struct ph_bytes value, void *has_customer)
{
    (void)name;
    *(bool *)has_customer |= !ph_bytes_eq(value, PH_BYTES(PH_CUSTOMER_IMPLIED));
}

bool ph_domain_has_customer(struct ph_accounts *accounts, struct ph_bytes domain)
{
    bool has_customer = false;
    if (ph_account_state_is_used(accounts->states, PH_DOMAIN_CUSTOMER)) {
        PH_LOCAL_ARENA(arena);
        ph_account_state_each(accounts->states, PH_DOMAIN_CUSTOMER,
                              domain.len == 0 ? domain : prefixed('@', domain, &arena), note_customer,
                              &has_customer);
    }
    return has_customer;
}

bool ph_domains_have_same_customer(struct ph_accounts *accounts, struct ph_bytes domain,
                                   struct ph_bytes other)
{
    PH_LOCAL_ARENA(arena);
    return ph_bytes_eq(ph_customer_of(accounts, domain, &arena), ph_customer_of(accounts, other, &arena));
}

uint64_t ph_customers_mark(struct ph_accounts *accounts)
{
    return ph_account_state_mark_of(accounts->states, PH_DOMAIN_CUSTOMER);
}

/* ---- The domains of a customer ---- */

static void add_members(struct ph_accounts *accounts, struct ph_bytes key, struct names *domains)
{
    size_t kept = domains->list.count;
    ph_account_state_each_with_key(accounts->states, PH_DOMAIN_CUSTOMER, key, add_domain, domains);
    for (size_t i = kept; i < domains->list.count; i++) {
        if (ph_bytes_eq(ph_customer_of(accounts, domains->list.items[i], domains->arena), key)) {
            domains->list.items[kept++] = domains->list.items[i];
        }
    }
    domains->list.count = kept;
}

static int compare_names(const void *one, const void *other)
{
    return ph_bytes_compare(*(const struct ph_bytes *)one, *(const struct ph_bytes *)other);
}

/* Returns NAMES as a sorted list without duplicates. */
static struct ph_bytes join_sorted(struct names *names, struct ph_arena *arena)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    if (names->list.count == 0) {
        return PH_BYTES("");
    }
    qsort(names->list.items, names->list.count, sizeof names->list.items[0], compare_names);
    for (size_t i = 0; i < names->list.count; i++) {
        if (i == 0 || !ph_bytes_eq(names->list.items[i], names->list.items[i - 1])) {
            ph_buf_str(&text, i == 0 ? "" : " ");
            ph_buf_bytes(&text, names->list.items[i]);
        }
    }
    return ph_arena_bytes(arena, ph_buf_view(&text));
}

struct ph_bytes ph_customer_members(struct ph_accounts *accounts, struct ph_bytes name,
                                    struct ph_arena *arena)
{
    PH_LOCAL_ARENA(scratch);
    struct names members = {.arena = &scratch};
    add_members(accounts, prefixed('#', name, &scratch), &members);
    const struct ph_bytes list = join_sorted(&members, arena);
    ph_array_fini(&members.list);
    return list;
}

/* DOMAINS themselves are always listed: a concurrent change must not make a grant's list empty, which would mean all domains. */
struct ph_bytes ph_customer_domains(struct ph_accounts *accounts, struct ph_bytes domains,
                                    struct ph_arena *arena)
{
    if (!ph_account_state_is_used(accounts->states, PH_DOMAIN_CUSTOMER)) {
        return domains;
    }
    PH_LOCAL_ARENA(scratch);
    struct names all = {.arena = &scratch};
    struct ph_buf keys = PH_BUF(SIZE_MAX);
    for (struct ph_bytes rest = domains; rest.len > 0;) {
        const struct ph_bytes domain = ph_bytes_next_word(&rest);
        const struct ph_bytes key = ph_customer_of(accounts, domain, &scratch);
        ph_array_push(&all.list, domain);
        if (!ph_bytes_eq(key, domain) && !ph_bytes_has_word(ph_buf_view(&keys), key)) {
            ph_buf_bytes(&keys, key);
            ph_buf_byte(&keys, ' ');
            add_members(accounts, key, &all);
        }
    }
    const struct ph_bytes list = keys.len == 0 ? domains : join_sorted(&all, arena);
    ph_buf_fini(&keys);
    ph_array_fini(&all.list);
    return list;
}

struct ph_bytes ph_customer_other_domain(struct ph_accounts *accounts, struct ph_bytes domain,
                                         struct ph_arena *arena)
{
    struct ph_bytes rest = ph_customer_domains(accounts, domain, arena);
    const struct ph_bytes first = ph_bytes_next_word(&rest);
    return ph_bytes_eq(first, domain) ? ph_bytes_next_word(&rest) : first;
}

/* ---- Changing ---- */

static int store(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes key, const char *value,
                 struct ph_arena *arena, struct ph_error *err)
{
    const char *name =
        ph_arena_printf(arena, "@%s\t%s", ph_arena_strdup(arena, domain), ph_arena_strdup(arena, key));
    return ph_account_state_set(accounts->states, PH_DOMAIN_CUSTOMER, ph_bytes_str(name), ph_bytes_str(value),
                                err);
}

static int set(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes name, const char *value,
               struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct names keys = {.arena = &arena};
    const struct ph_bytes key = prefixed('#', name, &arena);
    ph_account_state_each(accounts->states, PH_DOMAIN_CUSTOMER, prefixed('@', domain, &arena), add_key,
                          &keys);
    int result = name.len == 0 ? PH_OK : store(accounts, domain, key, value, &arena, err);
    for (size_t i = 0; result == PH_OK && i < keys.list.count; i++) {
        if (!ph_bytes_eq(keys.list.items[i], key)) {
            result = store(accounts, domain, keys.list.items[i], "", &arena, err);
        }
    }
    ph_array_fini(&keys.list);
    ph_arena_fini(&arena);
    return result;
}

int ph_customer_set(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes name,
                    struct ph_error *err)
{
    return set(accounts, domain, name, "1", err);
}

int ph_customer_imply(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes name,
                      struct ph_error *err)
{
    return set(accounts, domain, name, PH_CUSTOMER_IMPLIED, err);
}
