/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A domain's tenure is the time since it last changed hands: since it was removed, added again, or given to another customer. A caller
 * with limited domains sees no record from before it, and an address from before it means only an account that existed then.
 * The start is the permanent state PH_DOMAIN_TENURE of "@domain".
 *
 * Each finished `domain rename` is the permanent state PH_DOMAIN_RENAMED of "@old\tTIME TENURE_START", with the value "@new".
 *
 * Domains are canonical. Threads: any. Only the functions that take ERR block.
 */
#ifndef PH_AUTH_DOMAIN_TENURE_H
#define PH_AUTH_DOMAIN_TENURE_H

#include "account/account_state.h"

/* Returns the Unix time at which DOMAIN last changed hands, or 0 if it never did. */
uint64_t ph_domain_tenure_start_us(struct ph_accounts *accounts, struct ph_bytes domain);
/* Returns DOMAIN if it never changed hands, and otherwise "START@DOMAIN" in ARENA. */
struct ph_bytes ph_domain_tenure_key(struct ph_accounts *accounts, struct ph_bytes domain,
                                     struct ph_arena *arena);

/* The id of a domain is "START@DOMAIN", so it ends with the tenure. Roles and tokens store ids. Lists are separated by spaces. */
struct ph_bytes ph_domain_ids(struct ph_accounts *accounts, struct ph_bytes domains, struct ph_arena *arena);
/* Returns the domains of those IDS that have not ended. If all have, it returns PH_NO_DOMAINS, because an empty list means all domains. */
struct ph_bytes ph_domain_names(struct ph_accounts *accounts, struct ph_bytes ids, struct ph_arena *arena);
#define PH_NO_DOMAINS PH_BYTES("(none)")

/* Reports whether the domain of the canonical ADDRESS has changed hands since AT_US, and its present user did not have ADDRESS then. Such an
 * address may belong to another customer now. An ADDRESS that is no user must not be given as IS_USER. */
bool ph_domain_tenure_excludes(struct ph_accounts *accounts, struct ph_bytes address, bool is_user,
                               uint64_t at_us);
/* Returns the Unix time since which NAME, an address or "@domain", has been free of its earlier holders, or 0 if it had none. */
uint64_t ph_name_held_since_us(struct ph_accounts *accounts, struct ph_bytes name);

/* Returns the Unix time at which the canonical ADDRESS last changed hands, or 0: with its domain, or as an account in an earlier one. */
uint64_t ph_address_changed_hands_us(struct ph_accounts *accounts, struct ph_bytes address);
/* The same for the present or last address of USER. */
uint64_t ph_user_changed_hands_us(struct ph_accounts *accounts, struct ph_id user);
/* Lets USER keep that time. Call it before USER is renamed to the address TO. */
int ph_domain_tenure_note_rename(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes to,
                                 struct ph_error *err) PH_MUST_USE;

/* Starts a new tenure. */
int ph_domain_tenure_begin(struct ph_accounts *accounts, struct ph_bytes domain,
                           struct ph_error *err) PH_MUST_USE;
/* Writes nothing unless DOMAIN has changed hands before. */
int ph_domain_tenure_note_addition(struct ph_accounts *accounts, struct ph_bytes domain,
                                   struct ph_error *err) PH_MUST_USE;

struct ph_domain_rename {
    struct ph_bytes from;
    struct ph_bytes to;
    uint64_t at_us;           /* when it finished */
    uint64_t tenure_start_us; /* of FROM, at that time */
    struct ph_domain_rename *next;
};

/* Lists the finished renames of all domains in ARENA, oldest first. */
const struct ph_domain_rename *ph_domain_renames(struct ph_account_states *states, struct ph_arena *arena);
/* Returns the last rename from or to DOMAIN in its present tenure, or NULL. */
const struct ph_domain_rename *ph_domain_last_rename(struct ph_account_states *states, struct ph_bytes domain,
                                                     struct ph_arena *arena);
/* Returns the domain that now has the addresses which DOMAIN had at AT_US. It is empty if that domain has changed hands since. */
struct ph_bytes ph_domain_follow(struct ph_account_states *states, struct ph_bytes domain, uint64_t at_us,
                                 struct ph_arena *arena);
int ph_domain_note_rename(struct ph_account_states *states, const struct ph_domain_rename *rename,
                          struct ph_error *err) PH_MUST_USE;

#endif
