/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state's value is the time, and then a digest of the salted password hash of that time, if the user had one.
 * An approval of the state itself lets new certificates and OIDC tokens in. A new password gives it, and so does `user resume`.
 */
#include "auth/credential/valid_after.h"

#include <xxhash.h>

#include "account/account_state.h"
#include "account/epoch.h"
#include "auth/password/foreign_hash.h"
#include "base/local.h"
#include "store/account/directory_link.h"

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

static struct ph_bytes format(struct stored stored, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%llu %llu", (unsigned long long)stored.after_s,
                                        (unsigned long long)stored.digest));
}

static bool is_in_directory(const struct ph_user_row *row)
{
    return ph_bytes_eq(row->alg, PH_DIRECTORY_ALG);
}

static bool has_local_password(const struct ph_user_row *row)
{
    return row->password.len > 0 && !is_in_directory(row) &&
           !ph_bytes_starts(row->password, PH_BYTES(PH_FOREIGN_HASH_NONE));
}

static uint64_t digest_of(struct ph_bytes hash)
{
    return (uint32_t)XXH3_64bits(hash.ptr, hash.len);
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
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct ph_user_row row = {0};
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_store_user_get(ph_accounts_db(accounts), user, &arena, &row, err));
    const struct stored stored = {now_s(accounts), has_local_password(&row) ? digest_of(row.password) : 0};
    const struct ph_state_change changes[] = {ph_epoch_next(states, user, &arena),
                                              {PH_ACCOUNT_VALID_AFTER, user.text, format(stored, &arena)},
                                              {PH_ACCOUNT_BARRED, row.password, PH_BYTES("1")}};
    return ph_account_states_set(states, changes, is_in_directory(&row) ? 3 : 2, err);
}

int ph_valid_after_restore(struct ph_accounts *accounts, struct ph_id user, uint64_t after_s,
                           struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return after_s > get(accounts, user).after_s
               ? ph_account_state_set(ph_accounts_states(accounts), PH_ACCOUNT_VALID_AFTER, user.text,
                                      format((struct stored){after_s}, &arena), err)
               : PH_OK;
}

int ph_valid_after_check(struct ph_accounts *accounts, struct ph_id user, const char *what, uint64_t issued_s,
                         struct ph_error *err)
{
    if (!ph_epoch_allows(ph_accounts_states(accounts), user, PH_ACCOUNT_VALID_AFTER, PH_BYTES(""))) {
        return ph_fail(err, PH_EDENIED, "the account is locked down until `user passwd` or `user resume`");
    }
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

bool ph_valid_after_is_old_hash(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes hash)
{
    return hash.len > 0 && get(accounts, user).digest == digest_of(hash);
}

bool ph_valid_after_bars(struct ph_accounts *accounts, struct ph_bytes entry)
{
    return entry.len > 0 &&
           ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_BARRED, entry, NULL, NULL);
}

bool ph_valid_after_holds(struct ph_accounts *accounts, const struct ph_user_row *row)
{
    if (is_in_directory(row)) {
        return ph_valid_after_bars(accounts, row->password);
    }
    return has_local_password(row) &&
           !ph_epoch_allows(ph_accounts_states(accounts), row->id, PH_RECORD_USER, row->password);
}

/* An upgraded store can have a lockdown without an epoch. Only the digest tells there, and the suspension keeps the password out. */
static bool is_old(struct ph_accounts *accounts, const struct ph_user_row *row)
{
    return has_local_password(row) && (ph_valid_after_holds(accounts, row) ||
                                       (ph_user_is_suspended(accounts, row->id) &&
                                        ph_valid_after_is_old_hash(accounts, row->id, row->password)));
}

/* Leaves *OUT_ROW empty where no lockdown can concern USER. */
static int read_row(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                    struct ph_user_row *out_row, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    *out_row = (struct ph_user_row){0};
    return get(accounts, user).after_s != 0 || ph_epoch_of(states, user) != 0 ||
                   ph_account_state_is_used(states, PH_ACCOUNT_BARRED)
               ? ph_store_user_get(ph_accounts_db(accounts), user, arena, out_row, err)
               : PH_OK;
}

int ph_valid_after_lift(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    struct ph_user_row row;
    PH_LOCAL_ARENA(arena);
    PH_TRY(read_row(accounts, user, &arena, &row, err));
    if (is_old(accounts, &row)) {
        return ph_fail(err, PH_EDENIED,
                       "the account is locked down until it has a new password: run `user passwd` first");
    }
    PH_TRY(ph_epoch_approve(ph_accounts_states(accounts), user, PH_ACCOUNT_VALID_AFTER, PH_BYTES(""), err));
    return ph_valid_after_holds(accounts, &row)
               ? ph_account_state_set(ph_accounts_states(accounts), PH_ACCOUNT_BARRED, row.password,
                                      PH_BYTES(""), err)
               : PH_OK;
}

bool ph_valid_after_has_old_password(struct ph_accounts *accounts, struct ph_id user)
{
    struct ph_user_row row;
    PH_LOCAL_ARENA(arena);
    return read_row(accounts, user, &arena, &row, NULL) == PH_OK && is_old(accounts, &row);
}

const char *ph_valid_after_resume_objection(struct ph_accounts *accounts, struct ph_id user)
{
    struct ph_user_row row;
    PH_LOCAL_ARENA(arena);
    if (ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_CLOSED, user.text, NULL, NULL)) {
        return "the account is closed: run `posthouse user resume`";
    }
    if (ph_error_is_trouble(read_row(accounts, user, &arena, &row, NULL))) {
        return "the store cannot tell whether it is locked down: try again";
    }
    return is_old(accounts, &row)
               ? "it still has the password from before its lockdown: run `posthouse user passwd`"
               : NULL;
}
