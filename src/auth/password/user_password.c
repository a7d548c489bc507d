/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keys of SCRAM, which uses PBKDF2, are stored with the Argon2id hash, so a thief of the store attacks the weaker of the two.
 * That is why SCRAM's iterations are eight times the minimum. A keyspace shared with James has only a hash that James can verify.
 */
#include "auth/password/user_password.h"

#include <sodium.h>

#include "account/account_state.h"
#include "account/address.h"
#include "account/directory/directory.h"
#include "account/epoch.h"
#include "account/ids.h"
#include "account/withdrawn.h"
#include "auth/credential/valid_after.h"
#include "auth/password/james_password.h"
#include "auth/sasl/scram.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/work/turnstile.h"

int ph_accounts_hash(const struct ph_accounts *accounts, struct ph_bytes address, struct ph_bytes bytes,
                     struct ph_arena *arena, struct ph_bytes *out_alg, char out_hash[PH_PASSWORD_HASH_MAX],
                     struct ph_error *err)
{
    const struct ph_accounts_options *options = ph_accounts_options(accounts);
    if (!options->is_shared_with_james) {
        const struct ph_password_cost cost = {.memory_kib = options->argon2_memory_kib,
                                              .passes = options->argon2_passes};
        *out_alg = ph_bytes_str(ph_password_alg);
        return ph_password_hash(bytes, &cost, out_hash, err);
    }
    char *algorithm = ph_arena_alloc(arena, PH_JAMES_PASSWORD_ALGORITHM_MAX);
    ph_james_password_algorithm(options->pbkdf2_iterations, algorithm);
    *out_alg = ph_bytes_str(algorithm);
    return ph_james_password_hash(algorithm, address, bytes, out_hash, err);
}

/* SCRAM's salt marks a renewal: it is then a digest of the hash. The hash has a secret random salt, so a client cannot tell. */
static void salt_of_renewal(struct ph_bytes hash, uint8_t out[PH_SCRAM_SALT_BYTES])
{
    (void)crypto_generichash(out, PH_SCRAM_SALT_BYTES, hash.ptr, hash.len, NULL, 0);
}

bool ph_password_is_renewed(struct ph_bytes hash, struct ph_bytes scram_salt)
{
    uint8_t salt[PH_SCRAM_SALT_BYTES];
    salt_of_renewal(hash, salt);
    return ph_bytes_eq(scram_salt, ph_bytes_of(salt, sizeof salt));
}

static void derive_scram(const struct ph_accounts *accounts, struct ph_bytes prepared, bool is_renewal,
                         struct ph_arena *arena, struct ph_user_row *row)
{
    uint8_t salt[PH_SCRAM_SALT_BYTES];
    struct ph_scram_keys keys;
    ph_rand_fill(ph_accounts_options(accounts)->rand, salt, sizeof salt);
    if (is_renewal) {
        salt_of_renewal(row->password, salt);
    }
    ph_scram_derive(prepared, ph_bytes_of(salt, sizeof salt), PH_SCRAM_ITERATIONS, &keys);
    row->has_scram = true;
    row->scram_salt = ph_arena_bytes(arena, ph_bytes_of(salt, sizeof salt));
    row->scram_iterations = PH_SCRAM_ITERATIONS;
    row->scram_stored_key = ph_arena_bytes(arena, ph_bytes_of(keys.stored_key, sizeof keys.stored_key));
    row->scram_server_key = ph_arena_bytes(arena, ph_bytes_of(keys.server_key, sizeof keys.server_key));
    ph_wipe(&keys, sizeof keys);
}

/* James would not change the keys of SCRAM with the password, so a shared keyspace has none. */
static int hash_prepared(struct ph_accounts *accounts, struct ph_bytes prepared, bool is_renewal,
                         struct ph_arena *arena, struct ph_user_row *row, struct ph_error *err)
{
    char hash[PH_PASSWORD_HASH_MAX];
    PH_TRY(
        ph_accounts_hash(accounts, ph_user_name(accounts, row->id), prepared, arena, &row->alg, hash, err));
    row->password = ph_bytes_str(ph_arena_strdup(arena, ph_bytes_str(hash)));
    if (!ph_accounts_options(accounts)->is_shared_with_james) {
        derive_scram(accounts, prepared, is_renewal, arena, row);
    }
    return PH_OK;
}

int ph_user_hash_password(struct ph_accounts *accounts, struct ph_bytes password, struct ph_arena *arena,
                          struct ph_user_row *row, struct ph_error *err)
{
    if (ph_accounts_options(accounts)
            ->is_shared_with_james) { /* James hashes the bytes that the client sends */
        PH_TRY(ph_james_password_check_new(password, err));
        return hash_prepared(accounts, password, false, arena, row, err);
    }
    PH_LOCAL(ph_buf_wipe) struct ph_buf prepared = PH_BUF(PH_PASSWORD_MAX);
    PH_TRY(ph_password_prepare(password, PH_SASLPREP_STORED, &prepared, err));
    return hash_prepared(accounts, ph_buf_view(&prepared), false, arena, row, err);
}

int ph_user_approve_password(struct ph_accounts *accounts, const struct ph_user_row *row,
                             struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    PH_TRY(ph_epoch_approve(states, row->id, PH_ACCOUNT_VALID_AFTER, PH_BYTES(""), err));
    return ph_epoch_approve(states, row->id, PH_RECORD_USER, row->password, err);
}

int ph_accounts_renew(struct ph_accounts *accounts, const struct ph_user_row *seen, uint64_t seen_us,
                      struct ph_bytes prepared, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    struct ph_user_row row = {.id = seen->id};
    PH_TRY(hash_prepared(accounts, prepared, true, &arena, &row, err));
    /* A lockdown during the hashing must not be undone. */
    PH_TRY(ph_valid_after_holds(accounts, seen) ? ph_fail(err, PH_EDENIED, "the account is locked down")
                                                : ph_user_approve_password(accounts, &row, err));
    ph_plan_init(&plan, &arena);
    /* Another datacenter may have had a new password for hours. Concurrent renewals need different times, or their keys would mix. */
    const uint64_t sure_us = seen->written_us + 1 + (seen_us % 1000000);
    ph_store_user_renew(&plan, &row, seen->password, sure_us < seen_us ? sure_us : seen_us);
    return ph_db_apply(ph_accounts_db(accounts), &plan, err);
}

/* Each hash takes tens of megabytes, so the passwords that requests set are hashed two at a time. */
static int hash_in_turn(struct ph_accounts *accounts, struct ph_bytes password, struct ph_arena *arena,
                        struct ph_user_row *row, struct ph_error *err)
{
    static struct ph_turnstile hashes = PH_TURNSTILE(2);
    const struct ph_owners owners = ph_owners_of_user(ph_user_name(accounts, row->id));
    ph_turnstile_enter(&hashes, &owners);
    const int result = ph_user_hash_password(accounts, password, arena, row, err);
    ph_turnstile_leave(&hashes, &owners);
    return result;
}

int ph_user_add(struct ph_accounts *accounts, struct ph_bytes address, struct ph_bytes password,
                struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_user_row row = {0};
    PH_TRY(ph_address_canonical(address, &arena, &address, err));
    PH_TRY(ph_user_check_new(accounts, address, err));
    row.id = ph_user_id(accounts, address);
    PH_TRY(hash_in_turn(accounts, password, &arena, &row, err));
    PH_TRY(ph_user_approve_password(accounts, &row, err));
    return ph_user_insert(accounts, &row, err);
}

int ph_user_check_local_password(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    const struct ph_bytes name = ph_user_name(accounts, user);
    if (ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_SHARED, user.text, NULL, NULL)) {
        return ph_fail(err, PH_EINVALID, "%.*s is a shared mailbox, which has no password", (int)name.len,
                       (const char *)name.ptr);
    }
    if (!ph_user_is_current(accounts, user)) {
        return ph_fail(err, PH_ENOTFOUND, "user %.*s does not exist", (int)name.len, (const char *)name.ptr);
    }
    if (ph_accounts_directory(accounts) == NULL) {
        return ph_store_user_check(ph_accounts_db(accounts), user, err);
    }
    bool is_in_directory = false;
    const int result = ph_user_is_in_directory(accounts, user, &is_in_directory, err);
    return is_in_directory
               ? ph_fail(err, PH_EDENIED, "the password of %.*s is in the directory: change it there",
                         (int)name.len, (const char *)name.ptr)
               : result;
}

static int check_not_stolen(struct ph_accounts *accounts, const struct ph_user_row *old,
                            struct ph_bytes password, struct ph_error *err)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf prepared = PH_BUF(PH_PASSWORD_MAX);
    if (!ph_valid_after_has_old_password(accounts, old->id)) {
        return PH_OK;
    }
    if (ph_bytes_eq(old->alg, ph_bytes_str(ph_password_alg))) {
        PH_TRY(ph_password_prepare(password, PH_SASLPREP_STORED, &prepared, err));
        password = ph_buf_view(&prepared);
    }
    return ph_password_verify(old->alg, old->password, ph_user_name(accounts, old->id), password, NULL) ==
                   PH_OK
               ? ph_fail(err, PH_EINVALID,
                         "this is the password from before the lockdown: choose another one")
               : PH_OK;
}

int ph_user_set_password(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes password,
                         struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_user_row row = {.id = user};
    struct ph_user_row old = {.id = user, .password = PH_BYTES("")};
    const uint64_t epoch = ph_epoch_of(ph_accounts_states(accounts), user);
    PH_TRY(ph_user_check_local_password(accounts, user, err));
    if (epoch != 0 || ph_valid_after_get(accounts, user) != 0) {
        PH_TRY(ph_store_user_get(ph_accounts_db(accounts), user, &arena, &old, err));
        PH_TRY(check_not_stolen(accounts, &old, password, err));
    }
    PH_TRY(hash_in_turn(accounts, password, &arena, &row, err));
    /* The thief's own change may have waited for its turn. */
    if (ph_epoch_of(ph_accounts_states(accounts), user) != epoch) {
        return ph_fail(err, PH_EDENIED, "the account was locked down during the change");
    }
    const struct ph_granted former = {PH_RECORD_USER, ph_user_name(accounts, user), PH_WITHDRAWN_PASSWORD};
    PH_TRY(ph_withdrawn_note(accounts, &former, err));
    PH_TRY(ph_user_approve_password(accounts, &row, err));
    PH_TRY(ph_store_user_set_password(ph_accounts_db(accounts), &row, &arena, err));
    /* An approval that stays only takes memory. */
    (void)!ph_epoch_withdraw(ph_accounts_states(accounts), user, PH_RECORD_USER, old.password, NULL);
    return PH_OK;
}

/* James salts PBKDF2 with the user name, and single digests too unless their mode is "plain". */
static bool depends_on_name(struct ph_bytes algorithm)
{
    const struct ph_bytes mode = ph_bytes_from(algorithm, ph_bytes_find(algorithm, '/'));
    return ph_james_password_knows(algorithm) &&
           (ph_bytes_istarts(algorithm, PH_BYTES("PBKDF2")) ||
            !(ph_bytes_ieq(mode, PH_BYTES("/plain")) || ph_bytes_ieq(mode, PH_BYTES("/legacy"))));
}

int ph_user_check_hash_moves(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_user_row row = {0};
    PH_TRY(ph_store_user_get(ph_accounts_db(accounts), user, &arena, &row, err));
    if (depends_on_name(row.alg)) {
        return ph_fail(
            err, PH_EINVALID,
            "the password hash is from James and depends on the user name: let the user log in once, "
            "or run `posthouse user passwd`, before the rename");
    }
    return PH_OK;
}
