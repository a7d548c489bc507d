/* SPDX-License-Identifier: Apache-2.0 */
/* The name of the state PH_RULE_SUPPORT is "USER-ID\tADMINISTRATOR-ID", and its value is "MILLISECONDS REASON". */
#include "auth/support.h"

#include "account/epoch.h"
#include "auth/roles.h"
#include "base/local.h"

struct row {
    struct ph_bytes name;
    struct ph_bytes value;
    struct ph_id user;
    struct ph_id administrator;
    uint64_t until_ms; /* 0 if the value is malformed */
    struct ph_bytes reason;
    struct row *next;
};

struct reading {
    struct ph_arena *arena;
    struct row *first;
};

static void add_row(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct reading *reading = ctx;
    struct row *row = ph_arena_alloc(reading->arena, sizeof *row);
    const size_t tab = ph_bytes_find(name, '\t');
    const size_t space = ph_bytes_find(value, ' ');
    name = ph_arena_bytes(reading->arena, name);
    *row = (struct row){.name = name,
                        .value = ph_arena_bytes(reading->arena, value),
                        .user = ph_id_stored(ph_bytes_first(name, tab)),
                        .administrator = ph_id_stored(ph_bytes_from(name, tab + 1)),
                        .reason = ph_arena_bytes(reading->arena, ph_bytes_from(value, space + 1)),
                        .next = reading->first};
    if (!ph_bytes_to_u64(ph_bytes_first(value, space), &row->until_ms)) {
        row->until_ms = 0;
    }
    reading->first = row;
}

/* USER is not set for all rows. */
static struct row *rows_of(struct ph_account_states *states, struct ph_id user, struct ph_arena *arena)
{
    struct reading reading = {arena, NULL};
    ph_account_state_each(states, PH_RULE_SUPPORT, ph_id_is_set(user) ? user.text : PH_BYTES(""), add_row,
                          &reading);
    return reading.first;
}

static bool has_expired(const struct ph_account_states *states, const struct row *row)
{
    return row->until_ms <= ph_account_states_now_us(states) / 1000;
}

static bool has_ended(struct ph_account_states *states, const struct row *row)
{
    return has_expired(states, row) || !ph_epoch_allows(states, row->user, PH_RULE_SUPPORT, row->value);
}

/* Returns NULL unless there is a grant that has not ended. */
static const struct row *find(struct ph_account_states *states, struct ph_id user, struct ph_id administrator,
                              struct ph_arena *arena)
{
    const struct row *row = rows_of(states, user, arena);
    while (row != NULL && (!ph_id_eq(row->administrator, administrator) || has_ended(states, row))) {
        row = row->next;
    }
    return row;
}

static int drop(struct ph_account_states *states, const struct row *row, struct ph_error *err)
{
    PH_TRY(ph_account_state_set(states, PH_RULE_SUPPORT, row->name, PH_BYTES(""), err));
    return ph_epoch_withdraw(states, row->user, PH_RULE_SUPPORT, row->value, err);
}

static const char *shown(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena)
{
    return ph_arena_strdup(arena, ph_user_name(accounts, user));
}

int ph_support_check_role(struct ph_accounts *accounts, struct ph_id user, struct ph_id administrator,
                          struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_role role;
    if (ph_id_eq(user, administrator)) {
        return ph_fail(err, PH_EDENIED, "the administrator and the user are the same account");
    } else if (!ph_role_get(accounts, administrator, &arena, &role) ||
               !ph_grant_covers(&role.grant, ph_user_name(accounts, user))) {
        return ph_fail(err, PH_EDENIED, "%.90s has no role that covers %.90s",
                       shown(accounts, administrator, &arena), shown(accounts, user, &arena));
    }
    return PH_OK;
}

int ph_support_check(struct ph_accounts *accounts, struct ph_id user, struct ph_id administrator,
                     struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    if (!ph_user_is_current(accounts, user) ||
        find(ph_accounts_states(accounts), user, administrator, &arena) == NULL) {
        return ph_fail(err, PH_EDENIED, "there is no support grant to log in as %.120s",
                       shown(accounts, user, &arena));
    }
    PH_TRY(ph_support_check_role(accounts, user, administrator, err));
    PH_TRY(ph_user_check_active(accounts, administrator, err));
    return ph_user_check_active(accounts, user, err);
}

struct ph_support_grant *ph_support_list(struct ph_accounts *accounts, struct ph_id user,
                                         struct ph_arena *arena)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct ph_support_grant *first = NULL;
    for (const struct row *row = rows_of(states, user, arena); row != NULL; row = row->next) {
        struct ph_support_grant *grant = ph_arena_alloc(arena, sizeof *grant);
        *grant = (struct ph_support_grant){row->user, row->administrator, row->until_ms, row->reason};
        struct ph_role role;
        if (has_ended(states, row) || !ph_id_is_current(states, row->user) ||
            !ph_role_get(accounts, row->administrator, arena, &role)) {
            continue;
        }
        struct ph_support_grant **place = &first;
        while (*place != NULL && (*place)->until_ms < grant->until_ms) {
            place = &(*place)->next;
        }
        grant->next = *place;
        *place = grant;
    }
    return first;
}

int ph_support_expire(struct ph_accounts *accounts, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    for (const struct row *row = rows_of(states, PH_NO_ID, &arena); row != NULL; row = row->next) {
        PH_TRY(has_expired(states, row) ? drop(states, row, err) : PH_OK);
    }
    return PH_OK;
}

int ph_support_put(struct ph_accounts *accounts, const struct ph_support_grant *grant, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_support_expire(accounts, err));
    const char *name = ph_arena_printf(&arena, "%s\t%s", ph_arena_strdup(&arena, grant->user.text),
                                       ph_arena_strdup(&arena, grant->administrator.text));
    const char *value = ph_arena_printf(&arena, "%llu %s", (unsigned long long)grant->until_ms,
                                        ph_arena_strdup(&arena, grant->reason));
    PH_TRY(ph_epoch_approve(states, grant->user, PH_RULE_SUPPORT, ph_bytes_str(value), err));
    return ph_account_state_set(states, PH_RULE_SUPPORT, ph_bytes_str(name), ph_bytes_str(value), err);
}

int ph_support_revoke(struct ph_accounts *accounts, struct ph_id user, struct ph_id administrator,
                      struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    const struct row *row = find(states, user, administrator, &arena);
    if (row == NULL) {
        return ph_fail(err, PH_ENOTFOUND, "%.90s has no support grant for %.90s",
                       shown(accounts, administrator, &arena), shown(accounts, user, &arena));
    }
    return drop(states, row, err);
}

int ph_support_keep_covered(struct ph_accounts *accounts, struct ph_id administrator,
                            const struct ph_role *role, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    for (const struct row *row = rows_of(states, PH_NO_ID, &arena); row != NULL; row = row->next) {
        if (ph_id_eq(row->administrator, administrator) &&
            (role == NULL || !ph_grant_covers(&role->grant, ph_user_name(accounts, row->user)))) {
            PH_TRY(drop(states, row, err));
        }
    }
    return PH_OK;
}

int ph_support_forget(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    for (const struct row *row = rows_of(states, PH_NO_ID, &arena); row != NULL; row = row->next) {
        if (ph_id_eq(row->user, user) || ph_id_eq(row->administrator, user)) {
            PH_TRY(drop(states, row, err));
        }
    }
    return PH_OK;
}
