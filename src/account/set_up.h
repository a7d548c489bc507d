/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a store belongs to a site that has been set up: it has a domain, a route or a relay recipient. A store without any may have
 * been created in place of the real one, so it is no evidence that an address is unknown or remote (base/evidence.h).
 *
 * Threads: any. Blocking: one read of the store for each call, until the first positive finding.
 */
#ifndef PH_ACCOUNT_SET_UP_H
#define PH_ACCOUNT_SET_UP_H

#include "account/accounts.h"

/* Turns the check on. Backups and mirrors answer no clients, and do not need it. */
void ph_accounts_require_set_up(struct ph_accounts *accounts);

/* Returns PH_EUNAVAILABLE, and records a doubt about the store, while it has not been set up. */
int ph_accounts_check_set_up(struct ph_accounts *accounts, struct ph_error *err) PH_MUST_USE;

/* Returns RESULT, the outcome of resolving an address or checking a credential. A refusal becomes PH_EUNAVAILABLE while the store
 * may lack something (ph_evidence_lookup). */
int ph_accounts_doubt_refusal(struct ph_accounts *accounts, int result, struct ph_error *err) PH_MUST_USE;

#endif
