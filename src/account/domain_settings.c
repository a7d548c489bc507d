/* SPDX-License-Identifier: Apache-2.0 */
/* A setting is the PH_RULE_SETTING "@domain<TAB>key", or "*<TAB>key" for the site, with a decimal value. */
#include "account/domain_settings.h"

#include <stdio.h>

#include "account/account_state.h"
#include "account/accounts-private.h"
#include "account/address.h"
#include "account/customers.h"
#include "account/records.h"
#include "base/local.h"

enum { NAME_BYTES = 4 * PH_ADDRESS_MAX, USERS_PER_PLAN = 100 };

static const char *const keys[PH_DOMAIN_SETTING_COUNT] = {
    [PH_DOMAIN_ISOLATION] = "isolation",
    [PH_DOMAIN_USER_LIMIT] = "user-limit",
    [PH_DOMAIN_MESSAGES_LIMIT] = "total-messages",
    [PH_DOMAIN_BYTES_LIMIT] = "total-bytes",
};

struct ph_bytes ph_domain_of(struct ph_bytes name)
{
    size_t start = name.len;
    while (start > 0 && name.ptr[start - 1] != '@') {
        start--;
    }
    return start == 0 ? PH_BYTES("") : ph_bytes_from(name, start);
}

/* Returns the name of a state of DOMAIN, in SPACE. KEY may be empty. */
static struct ph_bytes state_name(struct ph_bytes domain, const char *key, char space[NAME_BYTES])
{
    const struct ph_bytes subject = domain.len == 0 ? PH_BYTES("*") : domain;
    (void)snprintf(space, NAME_BYTES, "%s%.*s%s%s", domain.len == 0 ? "" : "@", (int)subject.len,
                   (const char *)subject.ptr, key[0] == '\0' ? "" : "\t", key);
    return ph_bytes_str(space);
}

/* ---- Settings ---- */

static unsigned find_key(struct ph_bytes key)
{
    unsigned setting = 0;
    while (setting < PH_DOMAIN_SETTING_COUNT && !ph_bytes_eq(key, ph_bytes_str(keys[setting]))) {
        setting++;
    }
    return setting;
}

bool ph_domain_setting_is_key(struct ph_bytes key)
{
    return find_key(key) < PH_DOMAIN_SETTING_COUNT;
}

uint64_t ph_domain_settings_mark(struct ph_accounts *accounts)
{
    return ph_account_state_mark_of(accounts->states, PH_RULE_SETTING) + ph_customers_mark(accounts);
}

static void note_use(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    const unsigned setting = find_key(ph_bytes_from(name, ph_bytes_find(name, '\t') + 1));
    if (setting < PH_DOMAIN_SETTING_COUNT &&
        (setting != PH_DOMAIN_ISOLATION || !ph_bytes_eq(value, PH_BYTES("0")))) {
        *(uint64_t *)ctx |= 1U << setting;
    }
}

/* The cached word has the mark above a bit for each setting. */
bool ph_domain_setting_is_used(struct ph_accounts *accounts, enum ph_domain_setting setting)
{
    const uint64_t mark = ph_domain_settings_mark(accounts);
    uint64_t uses = atomic_load(&accounts->domain_setting_uses);
    if (uses >> PH_DOMAIN_SETTING_COUNT != mark) {
        uses = mark << PH_DOMAIN_SETTING_COUNT;
        uses |= ph_domain_has_customer(accounts, PH_BYTES("")) ? 1U << PH_DOMAIN_ISOLATION : 0U;
        ph_account_state_each(accounts->states, PH_RULE_SETTING, PH_BYTES(""), note_use, &uses);
        atomic_store(&accounts->domain_setting_uses, uses);
    }
    return (uses & 1U << setting) != 0;
}

uint64_t ph_domain_setting_get(struct ph_accounts *accounts, struct ph_bytes domain,
                               enum ph_domain_setting setting)
{
    if (setting != PH_DOMAIN_ISOLATION && !ph_domain_setting_is_used(accounts, setting)) {
        return PH_DOMAIN_UNSET;
    }
    char space[NAME_BYTES];
    PH_LOCAL_ARENA(arena);
    struct ph_bytes text = {0};
    uint64_t value = 0;
    const bool is_set = ph_account_state_get(accounts->states, PH_RULE_SETTING,
                                             state_name(domain, keys[setting], space), &arena, &text) &&
                        ph_bytes_to_u64(text, &value);
    return is_set ? value : PH_DOMAIN_UNSET;
}

static int store(struct ph_accounts *accounts, struct ph_bytes domain, enum ph_domain_setting setting,
                 uint64_t value, struct ph_error *err)
{
    char space[NAME_BYTES];
    char text[sizeof "18446744073709551615"] = "";
    if (value != PH_DOMAIN_UNSET) {
        (void)snprintf(text, sizeof text, "%llu", (unsigned long long)value);
    }
    return ph_account_state_set(accounts->states, PH_RULE_SETTING, state_name(domain, keys[setting], space),
                                ph_bytes_str(text), err);
}

int ph_domain_setting_set(struct ph_accounts *accounts, struct ph_bytes domain,
                          enum ph_domain_setting setting, uint64_t value, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes rest = ph_customer_domains(accounts, domain, &arena);
    do {
        PH_TRY(store(accounts, ph_bytes_next_word(&rest), setting, value, err));
    } while (rest.len > 0);
    return PH_OK;
}

int ph_domain_settings_copy(struct ph_accounts *accounts, struct ph_bytes from, struct ph_bytes to,
                            struct ph_error *err)
{
    for (unsigned setting = 0; setting < PH_DOMAIN_SETTING_COUNT; setting++) {
        const uint64_t value = ph_domain_setting_get(accounts, from, setting);
        if (value != ph_domain_setting_get(accounts, to, setting)) {
            PH_TRY(store(accounts, to, setting, value, err));
        }
    }
    return PH_OK;
}

/* ---- Isolation ---- */

bool ph_domain_is_set_isolated(struct ph_accounts *accounts, struct ph_bytes domain)
{
    const uint64_t own = ph_domain_setting_get(accounts, domain, PH_DOMAIN_ISOLATION);
    return (own != PH_DOMAIN_UNSET ? own
                                   : ph_domain_setting_get(accounts, PH_BYTES(""), PH_DOMAIN_ISOLATION)) == 1;
}

bool ph_domain_is_isolated(struct ph_accounts *accounts, struct ph_bytes domain)
{
    return (domain.len > 0 && ph_domain_has_customer(accounts, domain)) ||
           ph_domain_is_set_isolated(accounts, domain);
}

const char *ph_domain_isolation_text(struct ph_accounts *accounts, struct ph_bytes domain)
{
    const uint64_t own = ph_domain_setting_get(accounts, domain, PH_DOMAIN_ISOLATION);
    const bool has_customer = domain.len > 0 && ph_domain_has_customer(accounts, domain);
    return own == 1 ? "on" : own == PH_DOMAIN_UNSET || has_customer ? "default" : "off";
}

/* A user without a domain has an address in every domain. */
bool ph_domains_are_apart(struct ph_accounts *accounts, struct ph_bytes name, struct ph_bytes other)
{
    if (!ph_domain_setting_is_used(accounts, PH_DOMAIN_ISOLATION)) {
        return false;
    }
    const struct ph_bytes first = ph_domain_of(name);
    const struct ph_bytes second = ph_domain_of(other);
    return first.len > 0 && second.len > 0 && !ph_bytes_eq(first, second) &&
           (ph_domain_is_isolated(accounts, first) || ph_domain_is_isolated(accounts, second)) &&
           !ph_domains_have_same_customer(accounts, first, second);
}

bool ph_address_is_of_other_customer(struct ph_accounts *accounts, struct ph_bytes name,
                                     struct ph_bytes other)
{
    return ph_domain_of(name).len > 0 && ph_domain_of(other).len > 0 &&
           ph_domains_are_apart(accounts, name, other) &&
           ph_domain_check(accounts, ph_domain_of(other), &(struct ph_error){0}) != PH_ENOTFOUND;
}

int ph_domains_check_together(struct ph_accounts *accounts, struct ph_bytes name, struct ph_bytes other,
                              struct ph_error *err)
{
    const struct ph_bytes first = ph_bytes_first(ph_domain_of(name), 100);
    const struct ph_bytes second = ph_bytes_first(ph_domain_of(other), 100);
    return ph_domains_are_apart(accounts, name, other)
               ? ph_fail(err, PH_EDENIED, "the domains %.*s and %.*s are isolated from each other",
                         (int)first.len, (const char *)first.ptr, (int)second.len, (const char *)second.ptr)
               : PH_OK;
}

/* ---- The user limit ---- */

static int take_place(struct ph_id user, void *ctx)
{
    uint64_t *count = ctx;
    (void)user;
    *count -= *count > 0 ? 1 : 0;
    return PH_OK;
}

int ph_domain_count_free_places(struct ph_accounts *accounts, struct ph_bytes domain, uint64_t *out_count,
                                struct ph_error *err)
{
    *out_count = ph_domain_setting_get(accounts, domain, PH_DOMAIN_USER_LIMIT);
    if (*out_count == PH_DOMAIN_UNSET) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    for (struct ph_bytes rest = ph_customer_domains(accounts, domain, &arena); rest.len > 0;) {
        PH_TRY(ph_user_list(accounts, ph_bytes_next_word(&rest), take_place, out_count, err));
    }
    return PH_OK;
}

int ph_domain_refuse_user(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    return ph_fail(err, PH_EDENIED, "the domain %.*s has reached its user limit of %llu", (int)domain.len,
                   (const char *)domain.ptr,
                   (unsigned long long)ph_domain_setting_get(accounts, domain, PH_DOMAIN_USER_LIMIT));
}

int ph_domain_check_free_place(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err)
{
    uint64_t count = 0;
    PH_TRY(ph_domain_count_free_places(accounts, ph_domain_of(address), &count, err));
    return count == 0 ? ph_domain_refuse_user(accounts, ph_domain_of(address), err) : PH_OK;
}

/* ---- Suspension ---- */

bool ph_domain_is_suspended(struct ph_accounts *accounts, struct ph_bytes domain)
{
    char space[NAME_BYTES];
    return ph_account_state_is_used(accounts->states, PH_DOMAIN_SUSPENDED) &&
           ph_account_state_get(accounts->states, PH_DOMAIN_SUSPENDED, state_name(domain, "", space), NULL,
                                NULL);
}

bool ph_user_is_blocked(struct ph_accounts *accounts, struct ph_id user)
{
    return ph_user_is_suspended(accounts, user) ||
           ph_domain_is_suspended(accounts, ph_domain_of(ph_user_name(accounts, user)));
}

struct ending {
    struct ph_db *db;
    struct ph_arena arena;
    struct ph_plan plan;
    unsigned count;
    struct ph_error *err;
};

static int flush(struct ending *ending)
{
    const int result = ending->plan.count == 0 ? PH_OK : ph_db_apply(ending->db, &ending->plan, ending->err);
    ph_arena_reset(&ending->arena);
    ph_plan_init(&ending->plan, &ending->arena);
    return result;
}

static int end_sessions_of(struct ph_id user, void *ctx)
{
    struct ending *ending = ctx;
    ph_records_remove(&ending->plan, PH_RECORD_WEB_SESSIONS, user);
    return ++ending->count % USERS_PER_PLAN == 0 ? flush(ending) : PH_OK;
}

static int end_web_sessions(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    struct ending ending = {.db = accounts->db, .err = err};
    ph_arena_init(&ending.arena, 0);
    ph_plan_init(&ending.plan, &ending.arena);
    int result = ph_user_list(accounts, domain, end_sessions_of, &ending, err);
    result = result == PH_OK ? flush(&ending) : result;
    ph_arena_fini(&ending.arena);
    return result;
}

/* Stored web sessions are refused during the suspension, and removed before it ends. */
int ph_domain_set_suspended(struct ph_accounts *accounts, struct ph_bytes domain, bool is_suspended,
                            struct ph_error *err)
{
    char space[NAME_BYTES];
    const int result = !is_suspended && ph_domain_is_suspended(accounts, domain)
                           ? end_web_sessions(accounts, domain, err)
                           : PH_OK;
    return result == PH_OK
               ? ph_account_state_set(accounts->states, PH_DOMAIN_SUSPENDED, state_name(domain, "", space),
                                      is_suspended ? PH_BYTES("1") : PH_BYTES(""), err)
               : result;
}
