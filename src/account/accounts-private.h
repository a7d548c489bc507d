/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of accounts share. Reading goes through the cache, changing asks the store and drops what is cached.
 */
#ifndef PH_AUTH_ACCOUNTS_PRIVATE_H
#define PH_AUTH_ACCOUNTS_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "account/accounts.h"
#include "account/ids.h"
#include "account/name_cache.h"
#include "store/account/user.h"

struct ph_accounts {
    struct ph_accounts_options options;
    struct ph_db *db;
    char *default_domain; /* canonical, or NULL */
    bool is_shared_with_james;
    atomic_bool awaits_set_up; /* account/set_up.h */
    struct ph_name_cache *names;
    struct ph_directory *directory; /* NULL: none is configured */
    struct ph_account_states *states;
    struct ph_last_logins *last_logins;
    pthread_mutex_t rename_lock;
    pthread_mutex_t user_limit_lock;          /* held from counting a domain's users until one is added */
    pthread_mutex_t subject_lock;             /* held while an OIDC subject is bound */
    atomic_uint_fast64_t domain_setting_uses; /* a cache of account/domain_settings.c */
    atomic_uint_fast64_t mapping_allowance;   /* a cache of account/mapping/mappings.c */
};

/* account_state.c. Returns the value of ph_account_states_mark at the last change of STATE, or 0. */
uint64_t ph_account_state_mark_of(struct ph_account_states *states, int state);
/* Calls DECIDE, and makes its change if it returns 1. No poll runs in the meantime, so none delays the write or changes a state. */
typedef int ph_account_state_decider(void *ctx, struct ph_state_change *out_change, struct ph_error *err);
int ph_account_state_update(struct ph_account_states *states, ph_account_state_decider *decide, void *ctx,
                            struct ph_error *err) PH_MUST_USE;

/* ids.c. As ph_id_retire, for an alias or a group in a cluster, whose address is not claimed. PH_EBUSY: the address is changing hands. */
int ph_id_retire_unclaimed(struct ph_accounts *accounts, struct ph_id id, struct ph_error *err) PH_MUST_USE;

/* set_up.c. Records that the store has a domain. */
void ph_accounts_confirm_set_up(struct ph_accounts *accounts);

/* These check a canonical domain, and an id that need not be current: PH_OK or PH_ENOTFOUND, from the cache or the store. */
int ph_accounts_check_domain(struct ph_accounts *accounts, struct ph_bytes domain,
                             struct ph_error *err) PH_MUST_USE;
int ph_accounts_check_user(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;

/* Checks that the canonical ADDRESS can be a login name. */
int ph_accounts_check_name(struct ph_bytes address, struct ph_error *err) PH_MUST_USE;

/* Whether the canonical address SOURCE is an alias or a group. */
int ph_accounts_has_alias(struct ph_accounts *accounts, struct ph_bytes source, bool *out_has_alias,
                          struct ph_error *err) PH_MUST_USE;

/* Reads all stored mappings of the canonical SOURCE ("@domain" too) as one text, with a NUL after each. */
int ph_accounts_read_mappings(struct ph_accounts *accounts, struct ph_bytes source, struct ph_arena *arena,
                              struct ph_bytes *out_text, struct ph_error *err) PH_MUST_USE;

/* Reports whether ROWS, the mappings of an "@domain", are a catch-all as Posthouse writes it. */
bool ph_james_is_catch_all(struct ph_bytes rows);
/* Adds or removes the mappings that keep James from applying a catch-all to the users of DOMAIN. */
int ph_james_exempt_users(struct ph_accounts *accounts, struct ph_bytes domain, bool is_exempt,
                          struct ph_error *err) PH_MUST_USE;
/* Adds that mapping for USER, if the keyspace is shared and the domain has a catch-all. */
int ph_james_exempt_new_user(struct ph_accounts *accounts, struct ph_id user,
                             struct ph_error *err) PH_MUST_USE;

/* "*" stands for all other addresses of a domain in the table of mappings, and so for none by itself. */
bool ph_accounts_is_reserved(struct ph_bytes address);

#endif
