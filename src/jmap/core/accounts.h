/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The accounts that a user sees (RFC 8620 section 2): his own, and one for everybody who lets him read a mailbox (mailbox/acl/acl.h), with those
 * mailboxes alone. What he may do there the mailbox layer decides, each time.
 *
 * A request works on one account at a time: what was read of another is forgotten.
 */
#ifndef PH_JMAP_ACCOUNTS_H
#define PH_JMAP_ACCOUNTS_H

#include "jmap/jmap-private.h"

/* For whoever begins a request: USER's own, whose id is the arena's. */
void ph_jmap_begin_account(struct ph_jmap_request *request, struct ph_id user);
bool ph_jmap_is_own_account(const struct ph_jmap_request *request);
/* The request is about the account with this id from now on. PH_ENOTFOUND: he sees none. */
int ph_jmap_choose_account(struct ph_jmap_request *request, const char *id, struct ph_error *err) PH_MUST_USE;

/* Calls EACH for every other account. */
int ph_jmap_list_accounts(const struct ph_jmap *jmap, struct ph_id user,
                          void (*each)(void *ctx, struct ph_id owner, bool is_read_only), void *ctx,
                          struct ph_error *err) PH_MUST_USE;

#endif
