/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Users who may come from a directory (LDAP). Without a directory these functions read only the store.
 *
 * A directory user has an ordinary account, which is created at the first lookup. Its row holds the entry's permanent id
 * instead of a password hash. Local users and aliases take precedence, and never cause a request to the directory.
 *
 * Threads: any that may block. Blocking: the store, and the directory up to its timeout.
 * Errors: a directory that is unreachable, or shows no user although it has accounts, is PH_EUNAVAILABLE, never PH_ENOTFOUND.
 */
#ifndef PH_AUTH_DIRECTORY_H
#define PH_AUTH_DIRECTORY_H

#include "account/accounts.h"
#include "directory/ldap_client.h"

/* Finds the account that logs in as NAME, which is canonical. Call it for a login without the user's password, such as
 * one with a token. *OUT_USER is the arena's. Returns PH_ENOTFOUND if there is no such user, or if the directory
 * entry was disabled or deleted. Does not check whether the account is suspended. */
int ph_user_for_login(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                      struct ph_id *out_user, struct ph_error *err) PH_MUST_USE;

/* Reports whether the directory has the password of USER. Does not contact the directory. */
int ph_user_is_in_directory(struct ph_accounts *accounts, struct ph_id user, bool *out_is_in_directory,
                            struct ph_error *err) PH_MUST_USE;

/* Reports whether USER has a directory entry that is disabled or gone. A directory that does not answer refuses no user. */
bool ph_directory_refuses(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena);

/* Checks that the canonical ADDRESS is the address of a user now. Unlike ph_user_find, it returns PH_ENOTFOUND for an
 * account whose directory entry is gone. */
int ph_user_check_current(struct ph_accounts *accounts, struct ph_bytes address,
                          struct ph_error *err) PH_MUST_USE;

/* Reads the targets of the canonical ADDRESS, if it is an alias or a group in the directory. *OUT_ROWS has the form of
 * stored mappings: "alias:TARGET" and a NUL for each. It is empty if there are none. */
int ph_directory_targets(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                         struct ph_bytes *out_rows, struct ph_error *err) PH_MUST_USE;
/* The same. For a group, *OUT_NAMES has all its addresses and those of its nested groups, in the same form. */
int ph_directory_group(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                       struct ph_bytes *out_rows, struct ph_bytes *out_names,
                       struct ph_error *err) PH_MUST_USE;
/* Reports whether a lookup failed only because several entries claim one name. That has been logged. */
bool ph_directory_is_ambiguity(const struct ph_error *err);
/* Takes the next target from *ROWS. Returns false at the end. */
bool ph_directory_next_target(struct ph_bytes *rows, struct ph_bytes *out_target);

/* ---- Set-up and administration ---- */

/* Changes to an account that higher layers make. They must not look up users in the directory. */
struct ph_directory_hooks {
    void *ctx;
    int (*prepare_name)(void *ctx, struct ph_bytes address,
                        struct ph_error *err); /* before an account is created */
    int (*rename)(void *ctx, struct ph_bytes from, struct ph_bytes to, struct ph_error *err);
    /* BYTES is NULL if the entry has no quota, and 0 for no limit. */
    int (*set_quota)(void *ctx, struct ph_id user, const uint64_t *bytes, struct ph_error *err);
};

/* Attaches a directory to ACCOUNTS, before they are used. Does not connect. */
int ph_directory_open(struct ph_accounts *accounts, const struct ph_ldap_options *options,
                      const struct ph_directory_hooks *hooks, struct ph_error *err) PH_MUST_USE;
/* Waits for queued password checks. Call it while the hooks and the logins' ph_auth still work. */
void ph_directory_close(struct ph_accounts *accounts);
/* Returns NULL if no directory is configured. */
struct ph_ldap_client *ph_directory_client(const struct ph_accounts *accounts);

/* A user's entry. Missing attributes are empty. */
struct ph_directory_user {
    struct ph_bytes id;
    struct ph_bytes dn;
    struct ph_bytes address; /* canonical */
    struct ph_bytes display_name;
    struct ph_bytes quota;  /* as the directory has it */
    bool is_disabled;       /* also: expired or locked */
    bool has_unknown_state; /* Active Directory does not let us read it */
};

struct ph_directory_report {
    struct ph_directory_user user; /* its id is empty unless the name is a user's address or login name */
    struct ph_bytes targets;       /* as from ph_directory_targets */
    bool is_group;
    bool is_used; /* false if the domain is not served, or a local user or alias takes precedence */
};
/* Looks up an address or a login name without the cache, and changes nothing. */
int ph_directory_describe(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                          struct ph_directory_report *out_report, struct ph_error *err) PH_MUST_USE;

/* Gives the existing account USER to the entry with that address, and removes its local password. */
int ph_directory_link(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;

/* ---- Logins with a password ---- */

/* Returns NULL if no directory is configured. */
struct ph_directory *ph_accounts_directory(const struct ph_accounts *accounts);
/* Returns the queue for password checks. Needs a directory. */
struct ph_jobs *ph_directory_logins(const struct ph_accounts *accounts);

/* One lookup. All results are in its arena. */
struct ph_directory_lookup {
    struct ph_directory *directory;
    struct ph_arena *arena;
    struct ph_error *err;
    bool is_expected; /* see struct ph_ldap_search */
};

/* Finds the entry that logs in as NAME, which is canonical and may lack a domain. The id is empty if NAME is a local user
 * or unknown. Returns PH_ENOTFOUND, with the reason, if the entry is disabled or gone. */
int ph_directory_login(const struct ph_directory_lookup *lookup, struct ph_bytes name,
                       struct ph_directory_user *out_user) PH_MUST_USE;
/* Verifies PASSWORD by binding as USER. Returns PH_OK, PH_EDENIED or PH_EUNAVAILABLE. */
int ph_directory_verify(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                        struct ph_bytes password) PH_MUST_USE;

#endif
