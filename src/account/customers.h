/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A customer owns one or more domains (docs/tasks/hosting.md). A domain that was given to no customer is a customer of its own.
 * Only its domains record a customer, so nothing is left of one that has none, and its name can be used again.
 *
 * The rename of a lone domain ties its two names together by an implied customer. That is like any other, but does not isolate them.
 *
 * Domains are canonical, and a list of them is separated by spaces. Results are in ARENA, or borrowed from the arguments.
 * Threads: any. Only the functions that take ERR block; the others answer from memory (account/account_state.h).
 */
#ifndef PH_ACCOUNT_CUSTOMERS_H
#define PH_ACCOUNT_CUSTOMERS_H

#include "account/accounts.h"

/* Returns a key for the customer that owns DOMAIN: "#" and its name, or DOMAIN itself. So a name never equals a lone domain. */
struct ph_bytes ph_customer_of(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_arena *arena);
/* Returns the name of that customer, which is empty for a lone domain. */
struct ph_bytes ph_customer_name(struct ph_accounts *accounts, struct ph_bytes domain,
                                 struct ph_arena *arena);
/* Reports whether DOMAIN has a customer that is not implied. An empty DOMAIN stands for any domain. */
bool ph_domain_has_customer(struct ph_accounts *accounts, struct ph_bytes domain);
bool ph_domains_have_same_customer(struct ph_accounts *accounts, struct ph_bytes domain,
                                   struct ph_bytes other);

/* Lists the domains of the customer NAME, sorted. */
struct ph_bytes ph_customer_members(struct ph_accounts *accounts, struct ph_bytes name,
                                    struct ph_arena *arena);
/* Lists all domains of the customers that own DOMAINS, sorted. If these are all lone, it returns DOMAINS. */
struct ph_bytes ph_customer_domains(struct ph_accounts *accounts, struct ph_bytes domains,
                                    struct ph_arena *arena);
/* Returns another domain of the customer that owns DOMAIN, or nothing. */
struct ph_bytes ph_customer_other_domain(struct ph_accounts *accounts, struct ph_bytes domain,
                                         struct ph_arena *arena);
/* Returns a number that grows whenever a domain joins or leaves a customer. */
uint64_t ph_customers_mark(struct ph_accounts *accounts);

/* Records that the customer NAME owns DOMAIN, or no customer if NAME is empty. It changes no setting and no role. */
int ph_customer_set(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes name,
                    struct ph_error *err) PH_MUST_USE;
/* The same for an implied customer. */
int ph_customer_imply(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes name,
                      struct ph_error *err) PH_MUST_USE;
/* The value of the state PH_DOMAIN_CUSTOMER for such a customer. */
#define PH_CUSTOMER_IMPLIED "implied"

#endif
