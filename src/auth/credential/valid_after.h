/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a lockdown does to the credentials that it cannot delete. Client certificates and OIDC tokens count only if they were issued
 * after its time. A local password needs an approval of the new epoch (account/epoch.h), and a directory entry is barred.
 *
 * Times are Unix seconds. Threads: any. Only the functions that change the time or look at the password block.
 */
#ifndef PH_AUTH_VALID_AFTER_H
#define PH_AUTH_VALID_AFTER_H

#include "account/accounts.h"
#include "store/account/user.h"

/* Returns 0 if there is none. */
uint64_t ph_valid_after_get(struct ph_accounts *accounts, struct ph_id user);
/* Invalidates all that USER has been issued or has made until now. One write sets the time, starts an epoch and bars the entry. */
int ph_valid_after_set_now(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;
/* Sets the time from a backup, unless USER has a later one. */
int ph_valid_after_restore(struct ph_accounts *accounts, struct ph_id user, uint64_t after_s,
                           struct ph_error *err) PH_MUST_USE;

/* Returns PH_EDENIED if a credential of ISSUED_S is too old. WHAT names its kind. ISSUED_S is 0 if the credential does not say. */
int ph_valid_after_check(struct ph_accounts *accounts, struct ph_id user, const char *what, uint64_t issued_s,
                         struct ph_error *err) PH_MUST_USE;
/* Reports whether ROW has a password or a directory entry that does not log in because of a lockdown. Does not block. */
bool ph_valid_after_holds(struct ph_accounts *accounts, const struct ph_user_row *row);
/* Does so for the id of a directory ENTRY. */
bool ph_valid_after_bars(struct ph_accounts *accounts, struct ph_bytes entry);
/* Lets the directory entry of USER log in again. Returns PH_EDENIED if USER needs a new local password instead. */
int ph_valid_after_lift(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;
/* Reports whether USER has had no new local password since a lockdown. */
bool ph_valid_after_has_old_password(struct ph_accounts *accounts, struct ph_id user);
/* Reports whether the stored form HASH is the one that USER had at that time. */
bool ph_valid_after_is_old_hash(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes hash);
/* A file must not undo what an administrator did about a leaver or a stolen account. Returns why it may not resume USER, or NULL. */
const char *ph_valid_after_resume_objection(struct ph_accounts *accounts, struct ph_id user);

#endif
