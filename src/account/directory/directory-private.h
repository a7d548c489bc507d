/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the directory's files share: directory_search.c reads entries, directory_group.c expands groups,
 * directory_account.c updates accounts, and directory.c decides what to look up and caches the results.
 */
#ifndef PH_AUTH_DIRECTORY_PRIVATE_H
#define PH_AUTH_DIRECTORY_PRIVATE_H

#include <pthread.h>

#include "account/accounts-private.h"
#include "account/directory/directory.h"
#include "base/jobs.h"
#include "store/account/directory_link.h"

struct ph_directory {
    struct ph_accounts *accounts;
    struct ph_ldap_options options;
    struct ph_directory_hooks hooks;
    struct ph_ldap_client *client;
    struct ph_name_cache *found;
    struct ph_name_cache *missing;
    struct ph_jobs *logins;       /* so that a slow directory does not occupy the hash threads */
    pthread_mutex_t account_lock; /* for creating and renaming accounts */
};

/* ---- directory_search.c ---- */

/* Reports whether the canonical ADDRESS is in a local domain that the directory serves: PH_OK or PH_ENOTFOUND. */
int ph_directory_check_domain(const struct ph_directory_lookup *lookup, struct ph_bytes address) PH_MUST_USE;
/* Finds the entries of KIND_FILTER that have ADDRESS as their address or an alias. */
int ph_directory_search_address(const struct ph_directory_lookup *lookup, const char *kind_filter,
                                struct ph_bytes address, struct ph_ldap_names attributes,
                                struct ph_ldap_entry **out_entries) PH_MUST_USE;
/* Returns the attributes that describe a user, followed by MORE. */
struct ph_ldap_names ph_directory_user_attributes(const struct ph_directory_lookup *lookup,
                                                  struct ph_ldap_names more);
struct ph_bytes ph_directory_first_value(const struct ph_ldap_entry *entry, const char *attribute);
/* Finds the user whose own address is ADDRESS, or else the users who have it as an alias. Both results may be empty. */
int ph_directory_find_address(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                              struct ph_directory_user *out_user, struct ph_bytes *out_targets) PH_MUST_USE;
/* Finds the user who logs in as NAME. The id is empty if there is none. */
int ph_directory_find_login(const struct ph_directory_lookup *lookup, struct ph_bytes name,
                            struct ph_directory_user *out_user) PH_MUST_USE;
/* Finds the user with this permanent ID. The id of the result is empty if there is none, or if it has no address. */
int ph_directory_find_id(const struct ph_directory_lookup *lookup, struct ph_bytes id,
                         struct ph_directory_user *out_user) PH_MUST_USE;
/* Returns PH_ENOTFOUND unless the entry at USER's DN still has USER's id. */
int ph_directory_check_dn(const struct ph_directory_lookup *lookup,
                          const struct ph_directory_user *user) PH_MUST_USE;
/* Fails as ambiguous if USER's id HAS_ACCOUNT under another name, and several entries have that id. */
int ph_directory_check_id(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                          bool has_account) PH_MUST_USE;
void ph_directory_add_target(struct ph_buf *rows, struct ph_bytes target);
/* These two add the address of a group's member or an alias's owner to ROWS. They skip an entry that is disabled or has an account,
 * if its address has passed to another one or to a local name, because the new holder must not inherit its mail and rights. */
int ph_directory_add_user(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                          struct ph_buf *rows) PH_MUST_USE;
int ph_directory_add_entry(const struct ph_directory_lookup *lookup, const struct ph_ldap_entry *entry,
                           struct ph_buf *rows) PH_MUST_USE;

/* ---- directory_group.c ---- */

/* The members of a group are followed by an empty row, and by the addresses of the group and its nested groups. Removes those from
 * *ROWS, and returns them. */
struct ph_bytes ph_directory_take_names(struct ph_bytes *rows);
/* Finds the members' addresses of the groups with ADDRESS, including those of nested groups. */
int ph_directory_find_members(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                              struct ph_bytes *out_targets) PH_MUST_USE;

/* ---- directory_account.c ---- */

enum ph_account_kind { PH_NO_ACCOUNT, PH_LOCAL_ACCOUNT, PH_DIRECTORY_ACCOUNT };
struct ph_stored_account {
    enum ph_account_kind kind;
    struct ph_bytes id; /* of the entry of a directory account */
    struct ph_id user;  /* also set for PH_NO_ACCOUNT */
};
/* Reads the account at ADDRESS from the name cache or the store. */
int ph_directory_stored(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                        struct ph_stored_account *out_account) PH_MUST_USE;
/* Creates or renames the account of USER, and copies the attributes. PH_ENOTFOUND: the entry cannot have an account. */
int ph_directory_sync(const struct ph_directory_lookup *lookup,
                      const struct ph_directory_user *user) PH_MUST_USE;
/* Reports whether any account belongs to an entry of DIRECTORY, a struct ph_directory. True if the store fails. */
bool ph_directory_has_accounts(void *directory);
/* Reports whether the canonical ADDRESS is a local user or a local alias. */
int ph_directory_is_local(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                          bool *out_is_local) PH_MUST_USE;

#endif
