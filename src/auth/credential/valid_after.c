/* SPDX-License-Identifier: Apache-2.0 */
/* The state's value is the time, and then a digest of the salted password hash of that time, if the user had one. */
#include "auth/credential/valid_after.h"

#include <xxhash.h>

#include "account/account_state.h"
#include "base/local.h"
#include "store/account/user.h"

/* A token without a time of issue is refused for this long. Providers let access tokens expire much sooner. */
enum { UNDATED_SECONDS = 24 * 3600 };

struct stored {
    uint64_t after_s;
    uint64_t digest; /* 0: none */
};

static struct stored get(struct ph_accounts *accounts, struct ph_id user)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct stored stored = {0};
    struct ph_bytes value = {0};
    PH_LOCAL_ARENA(arena);
    if (!ph_account_state_is_used(states, PH_ACCOUNT_VALID_AFTER)) {
        return stored;
    }
    if (ph_account_state_get(states, PH_ACCOUNT_VALID_AFTER, user.text, &arena, &value)) {
        (void)!ph_bytes_to_u64(ph_bytes_next_word(&value), &stored.after_s);
        (void)!ph_bytes_to_u64(ph_bytes_next_word(&value), &stored.digest);
    }
    return stored;
}

static int put(struct ph_accounts *accounts, struct ph_id user, struct stored stored, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_LOCAL_ARENA(arena);
    const char *value = ph_arena_printf(&arena, "%llu %llu", (unsigned long long)stored.after_s,
                                        (unsigned long long)stored.digest);
    return ph_account_state_set(states, PH_ACCOUNT_VALID_AFTER, user.text, ph_bytes_str(value), err);
}

/* Returns 0 for a user of the directory, and if the row cannot be read: the digest only serves a warning. */
static uint64_t password_digest(struct ph_accounts *accounts, struct ph_id user)
{
    struct ph_user_row row = {0};
    PH_LOCAL_ARENA(arena);
    const bool has_password =
        ph_store_user_get(ph_accounts_options(accounts)->db, user, &arena, &row, NULL) == PH_OK &&
        row.password.len > 0 && !ph_bytes_eq(row.alg, PH_BYTES("ldap"));
    return has_password ? (uint32_t)XXH3_64bits(row.password.ptr, row.password.len) : 0;
}

static uint64_t now_s(struct ph_accounts *accounts)
{
    return ph_account_states_now_us(ph_accounts_states(accounts)) / 1000000;
}

uint64_t ph_valid_after_get(struct ph_accounts *accounts, struct ph_id user)
{
    return get(accounts, user).after_s;
}

/* It also replaces a later time, so that repeating a lockdown corrects one that was made under a wrong date. */
int ph_valid_after_set_now(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    return put(accounts, user, (struct stored){now_s(accounts), password_digest(accounts, user)}, err);
}

int ph_valid_after_restore(struct ph_accounts *accounts, struct ph_id user, uint64_t after_s,
                           struct ph_error *err)
{
    return after_s > get(accounts, user).after_s ? put(accounts, user, (struct stored){after_s}, err) : PH_OK;
}

int ph_valid_after_check(struct ph_accounts *accounts, struct ph_id user, const char *what, uint64_t issued_s,
                         struct ph_error *err)
{
    const uint64_t after_s = get(accounts, user).after_s;
    if (after_s == 0 || issued_s > after_s) {
        return PH_OK;
    }
    if (issued_s > 0) {
        return ph_fail(err, PH_EDENIED, "the %s dates from before the account was locked down: get a new one",
                       what);
    }
    return now_s(accounts) > after_s + UNDATED_SECONDS
               ? PH_OK
               : ph_fail(err, PH_EDENIED,
                         "the %s has no time of issue, so it is refused for a day after a lockdown", what);
}

bool ph_valid_after_has_old_password(struct ph_accounts *accounts, struct ph_id user)
{
    const uint64_t digest = get(accounts, user).digest;
    return digest != 0 && digest == password_digest(accounts, user);
}

bool ph_valid_after_is_old_hash(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes hash)
{
    return hash.len > 0 && get(accounts, user).digest == (uint32_t)XXH3_64bits(hash.ptr, hash.len);
}

const char *ph_valid_after_resume_objection(struct ph_accounts *accounts, struct ph_id user)
{
    if (ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_CLOSED, user.text, NULL, NULL)) {
        return "the account is closed: run `posthouse user resume`";
    }
    return ph_valid_after_has_old_password(accounts, user)
               ? "it still has the password from before its lockdown: run `posthouse user passwd`"
               : NULL;
}
