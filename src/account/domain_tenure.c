/* SPDX-License-Identifier: Apache-2.0 */
#include "account/domain_tenure.h"

#include "account/domain_settings.h"
#include "account/ids.h"
#include "base/local.h"

static struct ph_bytes state_name(struct ph_bytes domain, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "@%s", ph_arena_strdup(arena, domain)));
}

static uint64_t start_of(struct ph_account_states *states, struct ph_bytes domain)
{
    if (!ph_account_state_is_used(states, PH_DOMAIN_TENURE)) {
        return 0;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_bytes value = {0};
    uint64_t start_us = 0;
    const bool is_known =
        ph_account_state_get(states, PH_DOMAIN_TENURE, state_name(domain, &arena), &arena, &value) &&
        ph_bytes_to_u64(value, &start_us);
    return is_known ? start_us : 0;
}

uint64_t ph_domain_tenure_start_us(struct ph_accounts *accounts, struct ph_bytes domain)
{
    return start_of(ph_accounts_states(accounts), domain);
}

struct ph_bytes ph_domain_tenure_key(struct ph_accounts *accounts, struct ph_bytes domain,
                                     struct ph_arena *arena)
{
    const uint64_t start_us = ph_domain_tenure_start_us(accounts, domain);
    return start_us == 0 ? domain
                         : ph_bytes_str(ph_arena_printf(arena, "%llu@%s", (unsigned long long)start_us,
                                                        ph_arena_strdup(arena, domain)));
}

struct ph_bytes ph_domain_ids(struct ph_accounts *accounts, struct ph_bytes domains, struct ph_arena *arena)
{
    PH_LOCAL_BUF(ids, SIZE_MAX);
    while (domains.len > 0) {
        const struct ph_bytes domain = ph_bytes_next_word(&domains);
        ph_buf_printf(&ids, "%s%llu@%.*s", ids.len > 0 ? " " : "",
                      (unsigned long long)ph_domain_tenure_start_us(accounts, domain), (int)domain.len,
                      (const char *)domain.ptr);
    }
    return ids.len == 0 ? PH_BYTES("") : ph_arena_bytes(arena, ph_buf_view(&ids));
}

struct ph_bytes ph_domain_names(struct ph_accounts *accounts, struct ph_bytes ids, struct ph_arena *arena)
{
    PH_LOCAL_BUF(names, SIZE_MAX);
    for (struct ph_bytes rest = ids; rest.len > 0;) {
        const struct ph_bytes id = ph_bytes_next_word(&rest);
        if (ph_bytes_eq(id, ph_domain_ids(accounts, ph_domain_of(id), arena))) {
            ph_buf_str(&names, names.len > 0 ? " " : "");
            ph_buf_bytes(&names, ph_domain_of(id));
        }
    }
    return names.len > 0 ? ph_arena_bytes(arena, ph_buf_view(&names))
           : ids.len > 0 ? PH_NO_DOMAINS
                         : PH_BYTES("");
}

/* The address of a user who is added in a later tenure has a row from that tenure (ph_user_plan_add). */
bool ph_domain_tenure_excludes(struct ph_accounts *accounts, struct ph_bytes address, bool is_user,
                               uint64_t at_us)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    return start_of(states, ph_domain_of(address)) > at_us &&
           (!is_user || ph_address_row(states, address).since_us > at_us);
}

/* Returns the time in ID if ADDRESS got that id when it was given up, and otherwise 0. */
static uint64_t given_up_us(struct ph_bytes address, struct ph_id id)
{
    uint64_t time_us = 0;
    return ph_bytes_eq(ph_id_first_address(id.text), address) &&
                   ph_bytes_to_u64(ph_bytes_from(id.text, address.len + 1), &time_us)
               ? time_us
               : 0;
}

/* A rename to NAME replaces the id that it got when it was given up. */
uint64_t ph_name_held_since_us(struct ph_accounts *accounts, struct ph_bytes name)
{
    if (ph_bytes_starts(name, PH_BYTES("@"))) {
        return ph_domain_tenure_start_us(accounts, ph_domain_of(name));
    }
    const struct ph_address_row row = ph_address_row(ph_accounts_states(accounts), name);
    if (ph_id_eq(row.previous, row.id)) {
        return row.since_us;
    }
    const uint64_t own_us = given_up_us(name, row.id);
    const uint64_t previous_us = given_up_us(name, row.previous);
    return own_us > previous_us ? own_us : previous_us;
}

uint64_t ph_user_changed_hands_us(struct ph_accounts *accounts, struct ph_id user)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    const uint64_t start_us = start_of(states, ph_domain_of(ph_id_address(states, user)));
    if (!ph_account_state_is_used(states, PH_ACCOUNT_CHANGED_HANDS)) {
        return start_us;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_bytes value = {0};
    uint64_t own_us = 0;
    const bool is_known = ph_account_state_get(states, PH_ACCOUNT_CHANGED_HANDS, user.text, &arena, &value) &&
                          ph_bytes_to_u64(value, &own_us);
    return is_known && own_us > start_us ? own_us : start_us;
}

uint64_t ph_address_changed_hands_us(struct ph_accounts *accounts, struct ph_bytes address)
{
    return ph_user_changed_hands_us(accounts, ph_user_id(accounts, address));
}

static int set_time(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes name,
                    uint64_t time_us, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return ph_account_state_set(
        states, state, name, ph_bytes_str(ph_arena_printf(&arena, "%llu", (unsigned long long)time_us)), err);
}

int ph_domain_tenure_note_rename(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes to,
                                 struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    const uint64_t start_us = start_of(states, ph_domain_of(ph_id_address(states, user)));
    const bool is_latest =
        start_us > start_of(states, ph_domain_of(to)) && start_us == ph_user_changed_hands_us(accounts, user);
    return is_latest ? set_time(states, PH_ACCOUNT_CHANGED_HANDS, user.text, start_us, err) : PH_OK;
}

int ph_domain_tenure_begin(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    return set_time(states, PH_DOMAIN_TENURE, state_name(domain, &arena), ph_account_states_now_us(states),
                    err);
}

/* Mail to the domain while it was elsewhere is not the next customer's either. */
int ph_domain_tenure_note_addition(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    return ph_domain_tenure_start_us(accounts, domain) == 0 ? PH_OK
                                                            : ph_domain_tenure_begin(accounts, domain, err);
}

/* ---- Renames ---- */

struct renames {
    struct ph_arena *arena;
    struct ph_domain_rename *first;
};

static void insert_rename(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct renames *renames = ctx;
    struct ph_domain_rename rename = {0};
    const size_t tab = ph_bytes_find(name, '\t');
    struct ph_bytes times = ph_bytes_from(name, tab + 1);
    if (!ph_bytes_starts(name, PH_BYTES("@")) ||
        !ph_bytes_to_u64(ph_bytes_next_word(&times), &rename.at_us) ||
        !ph_bytes_to_u64(ph_bytes_next_word(&times), &rename.tenure_start_us)) {
        return;
    }
    struct ph_domain_rename **link = &renames->first;
    while (*link != NULL && (*link)->at_us < rename.at_us) {
        link = &(*link)->next;
    }
    rename.from = ph_arena_bytes(renames->arena, ph_bytes_from(ph_bytes_first(name, tab), 1));
    rename.to = ph_arena_bytes(renames->arena, ph_bytes_from(value, 1));
    rename.next = *link;
    *link = ph_arena_copy(renames->arena, &rename, sizeof rename);
}

/* Lists those of the old name SUBJECT, or all if it is empty. */
static const struct ph_domain_rename *list_renames(struct ph_account_states *states, struct ph_bytes subject,
                                                   struct ph_arena *arena)
{
    struct renames renames = {arena, NULL};
    ph_account_state_each(states, PH_DOMAIN_RENAMED, subject, insert_rename, &renames);
    return renames.first;
}

const struct ph_domain_rename *ph_domain_renames(struct ph_account_states *states, struct ph_arena *arena)
{
    return list_renames(states, PH_BYTES(""), arena);
}

const struct ph_domain_rename *ph_domain_last_rename(struct ph_account_states *states, struct ph_bytes domain,
                                                     struct ph_arena *arena)
{
    const struct ph_domain_rename *last = NULL;
    for (const struct ph_domain_rename *one = ph_domain_renames(states, arena); one != NULL;
         one = one->next) {
        last = ph_bytes_eq(one->from, domain) || ph_bytes_eq(one->to, domain) ? one : last;
    }
    return last != NULL && last->at_us >= start_of(states, domain) ? last : NULL;
}

struct ph_bytes ph_domain_follow(struct ph_account_states *states, struct ph_bytes domain, uint64_t at_us,
                                 struct ph_arena *arena)
{
    const struct ph_domain_rename *one = list_renames(states, state_name(domain, arena), arena);
    while (one != NULL) {
        if (one->at_us > at_us && one->tenure_start_us <= at_us) {
            domain = one->to;
            at_us = one->at_us;
            one = list_renames(states, state_name(domain, arena), arena);
        } else {
            one = one->next;
        }
    }
    return start_of(states, domain) > at_us ? PH_BYTES("") : domain;
}

int ph_domain_note_rename(struct ph_account_states *states, const struct ph_domain_rename *rename,
                          struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *name =
        ph_arena_printf(&arena, "@%s\t%llu %llu", ph_arena_strdup(&arena, rename->from),
                        (unsigned long long)rename->at_us, (unsigned long long)rename->tenure_start_us);
    return ph_account_state_set(states, PH_DOMAIN_RENAMED, ph_bytes_str(name), state_name(rename->to, &arena),
                                err);
}
