/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A domain that was removed and added again may belong to another customer. Its tenure is the time since then, and a caller with
 * limited domains sees no record from before it. The start is the permanent state PH_ACCOUNT_REMOVED of "@domain".
 *
 * Domains are canonical. Threads: any. Only the functions that take ERR block.
 */
#ifndef PH_AUTH_DOMAIN_TENURE_H
#define PH_AUTH_DOMAIN_TENURE_H

#include "account/accounts.h"

/* Returns the Unix time at which DOMAIN was last removed or added again, or 0 if it was never removed. */
uint64_t ph_domain_tenure_start_us(struct ph_accounts *accounts, struct ph_bytes domain);
/* Returns DOMAIN if it was never removed, and otherwise "START@DOMAIN" in ARENA. */
struct ph_bytes ph_domain_tenure_key(struct ph_accounts *accounts, struct ph_bytes domain,
                                     struct ph_arena *arena);

int ph_domain_tenure_note_removal(struct ph_accounts *accounts, struct ph_bytes domain,
                                  struct ph_error *err) PH_MUST_USE;
/* Writes nothing unless DOMAIN was removed earlier. */
int ph_domain_tenure_note_addition(struct ph_accounts *accounts, struct ph_bytes domain,
                                   struct ph_error *err) PH_MUST_USE;

#endif
