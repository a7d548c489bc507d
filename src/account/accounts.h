/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Domains, users and address mappings: who exists here and where mail for an address goes.
 *
 * Names are canonical inside: an address is local-part@domain; the domain lower case, U-labels for internationalized ones (IDNA 2008, so that
 * A-labels and U-labels are one); the local part of a user is NFC, with lower-case ASCII. ph_address_respell ignores the case of other letters.
 * Threads: any. Blocking: the store. Recently looked-up names are cached for a short time and dropped by changes made through this object.
 */
#ifndef PH_AUTH_ACCOUNTS_H
#define PH_AUTH_ACCOUNTS_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/id.h"
#include "db/db.h"

struct ph_accounts;

struct ph_accounts_options {
    struct ph_db *db;
    const struct ph_clock *clock;
    const struct ph_rand *rand;
    unsigned argon2_memory_kib;
    unsigned argon2_passes;
    unsigned pbkdf2_iterations; /* with is_shared_with_james; 0: the default */
    const char *default_domain; /* of login names without one; NULL or empty: none */
    bool is_shared_with_james;  /* passwords are set in a form that James verifies, and never renewed */
    bool can_send;              /* mappings may have outside targets */
    char subaddress_separator;  /* NUL: none */
};

int ph_accounts_new(const struct ph_accounts_options *options, struct ph_accounts **out_accounts,
                    struct ph_error *err) PH_MUST_USE;
void ph_accounts_free(struct ph_accounts **accounts);
/* Returns the options, with the default domain in canonical form, or NULL in its place. */
const struct ph_accounts_options *ph_accounts_options(const struct ph_accounts *accounts);
struct ph_db *ph_accounts_db(const struct ph_accounts *accounts);
/* Reports whether sending is configured, also in a process that runs no server. */
bool ph_accounts_can_send(const struct ph_accounts *accounts);

/* The canonical form of an address or user name; PH_EINVALID with the rule it breaks (RFC 5321 sizes: local part 64, domain 255 octets). */
int ph_address_canonical(struct ph_bytes address, struct ph_arena *arena, struct ph_bytes *out_address,
                         struct ph_error *err) PH_MUST_USE;
/* Splits at the last @. */
bool ph_address_split(struct ph_bytes address, struct ph_bytes *out_local, struct ph_bytes *out_domain);

int ph_domain_add(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err) PH_MUST_USE;
/* PH_EBUSY while it has users. */
int ph_domain_remove(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err) PH_MUST_USE;
/* PH_OK or PH_ENOTFOUND. */
int ph_domain_check(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err) PH_MUST_USE;
int ph_domain_list(struct ph_accounts *accounts, int (*each)(struct ph_bytes domain, void *ctx), void *ctx,
                   struct ph_error *err) PH_MUST_USE;

/* Adds a user with the password hashes of ROW, whose id is the one that its address stands for (account/ids.h). */
struct ph_user_row;
int ph_user_add_row(struct ph_accounts *accounts, const struct ph_user_row *row,
                    struct ph_error *err) PH_MUST_USE;
/* Runs the checks of ph_user_add_row for a canonical ADDRESS, and changes nothing. */
int ph_user_check_new(struct ph_accounts *accounts, struct ph_bytes address,
                      struct ph_error *err) PH_MUST_USE;
/* Adds a checked user to PLAN. Call ph_user_added after the plan has run. */
int ph_user_plan_add(struct ph_accounts *accounts, const struct ph_user_row *row, struct ph_plan *plan,
                     struct ph_error *err) PH_MUST_USE;
void ph_user_added(struct ph_accounts *accounts, struct ph_id user);
/* Adds a checked user. */
int ph_user_insert(struct ph_accounts *accounts, const struct ph_user_row *row,
                   struct ph_error *err) PH_MUST_USE;
/* Removes the row, forwards and directory link of USER, who need not be current. admin/account/account_data.h removes the whole account. */
int ph_user_remove(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;
/* Finds the user who has ADDRESS, in any spelling, also in the directory. *OUT_USER is in ARENA. PH_ENOTFOUND. */
int ph_user_find(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                 struct ph_id *out_user, struct ph_error *err) PH_MUST_USE;
/* Returns PH_ENOTFOUND unless USER is current and exists. Does not contact the directory. */
int ph_user_check(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;
/* Lists the current users by their present address. An id lives during its call. */
int ph_user_list(struct ph_accounts *accounts, struct ph_bytes domain_or_empty,
                 int (*each)(struct ph_id user, void *ctx), void *ctx, struct ph_error *err) PH_MUST_USE;

/* Attributes. USER need not have a row in the store. */
enum { PH_DISPLAY_NAME_MAX = 256 };
/* Reads the display name into ARENA; it is empty if there is none. */
int ph_user_display_name(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                         struct ph_bytes *out_name, struct ph_error *err) PH_MUST_USE;
/* Returns PH_EINVALID unless NAME is UTF-8 without control characters, of at most PH_DISPLAY_NAME_MAX bytes. */
int ph_display_name_check(struct ph_bytes name, struct ph_error *err) PH_MUST_USE;
/* Checks and stores NAME. An empty one removes the display name. */
int ph_user_set_display_name(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes name,
                             struct ph_error *err) PH_MUST_USE;
/* Adds the same to PLAN, for a NAME that is checked. */
void ph_user_plan_display_name(struct ph_plan *plan, struct ph_id user, struct ph_bytes name);
/* Suspending also ends the user's sessions on every running server. */
int ph_user_set_suspended(struct ph_accounts *accounts, struct ph_id user, bool is_suspended,
                          struct ph_error *err) PH_MUST_USE;
/* The same with the VALUE of the state, which tells who has set it. An empty one resumes. */
int ph_user_set_suspension(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes value,
                           struct ph_error *err) PH_MUST_USE;
/* These two answer from memory. */
bool ph_user_is_suspended(struct ph_accounts *accounts, struct ph_id user);
/* Checks that USER may log in or use a token. PH_EDENIED: suspended. PH_EUNAVAILABLE: unclaimed. Every ph_login does this. */
int ph_user_check_active(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;

/* ALIAS: mail for the address goes to the target instead. GROUP: to all targets. FORWARD: the user's own copy goes to the targets instead (to
 * keep a copy, the user is a target too). A catch-all is an ALIAS of "@domain", asked only where nothing else matches; where its target is "@domain" too, the same name there gets
 * the mail. */
/* The target of an alias whose mail is accepted and discarded. */
#define PH_MAPPING_DISCARD "/dev/null"

enum ph_mapping_type { PH_MAPPING_ALIAS, PH_MAPPING_GROUP, PH_MAPPING_FORWARD };
struct ph_mapping {
    struct ph_bytes source;
    struct ph_bytes target;
    enum ph_mapping_type type;
    /* Reading fills in both ids. On writing, one that is set takes the place of its address. */
    struct ph_id source_id;
    struct ph_id target_id;
    bool is_copy; /* on writing: it comes from a restore, so a forward is not approved (account/epoch.h) */
};
enum { PH_MAPPING_TARGETS_MAX = 10000 }; /* of one source */
/* An outside target needs can_send, and cannot be a whole domain: PH_EDENIED otherwise. A mapping onto itself alone is PH_EINVALID.
 * Returns PH_ELIMIT if the source already has PH_MAPPING_TARGETS_MAX other targets. It does not check that a local target exists
 * (admin/operations/accounts/missing_target.h). */
int ph_mapping_add(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                   struct ph_error *err) PH_MUST_USE;
/* Stores MAPPING without any check, unless it is there. It is for restores and renames. */
int ph_mapping_store(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                     struct ph_error *err) PH_MUST_USE;
/* Runs the checks of ph_mapping_add, and changes nothing. */
int ph_mapping_check(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                     struct ph_error *err) PH_MUST_USE;
/* An alias or a group ends with its last target, and so do its rules, its rights and the mappings that lead to it. */
int ph_mapping_remove(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                      struct ph_error *err) PH_MUST_USE;
/* Of one source address, or of all with an empty SOURCE. No list has the forwards that a lockdown holds (account/mapping/references.h). */
int ph_mapping_list(struct ph_accounts *accounts, struct ph_bytes source_or_empty,
                    int (*each)(const struct ph_mapping *mapping, void *ctx), void *ctx,
                    struct ph_error *err) PH_MUST_USE;

/* Runs the checks for giving USER the canonical address TO, except those of the mappings that TO has. Reads only the store. */
int ph_user_check_rename(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes to,
                         struct ph_error *err) PH_MUST_USE;
/* Serializes the renames and the removals of domains in this process. */
void ph_accounts_lock_renames(struct ph_accounts *accounts);
void ph_accounts_unlock_renames(struct ph_accounts *accounts);

/* Drops all cached users and mappings. */
void ph_accounts_clear_cache(struct ph_accounts *accounts);

enum { PH_ACCOUNTS_PREFETCH_MAX = 128 };
/* Loads the user and the mappings of up to PH_ACCOUNTS_PREFETCH_MAX canonical addresses into the cache, in one round
 * trip. Does nothing on a local store. Errors are left for the lookups that follow to report. */
void ph_accounts_prefetch(struct ph_accounts *accounts, const struct ph_bytes *addresses, unsigned count);

#endif
