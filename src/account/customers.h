/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A customer owns one or more domains. A domain that was given to no customer is a customer of its own, with the domain's name.
 * The answers come from memory (account/account_state.h). Names are canonical. Threads: any.
 */
#ifndef PH_ACCOUNT_CUSTOMERS_H
#define PH_ACCOUNT_CUSTOMERS_H

#include "account/accounts.h"

/* Returns the name of the customer that owns DOMAIN. It is in ARENA, or is DOMAIN itself. */
struct ph_bytes ph_customer_of(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_arena *arena);
bool ph_domains_have_same_customer(struct ph_accounts *accounts, struct ph_bytes domain,
                                   struct ph_bytes other);

#endif
