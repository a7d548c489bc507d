/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The time before which an account's credentials are invalid. A lockdown sets it. It covers the credentials that are issued elsewhere
 * and so cannot be deleted: client certificates and OIDC tokens.
 *
 * Times are Unix seconds. Threads: any. Only the functions that change the time or look at the password block.
 */
#ifndef PH_AUTH_VALID_AFTER_H
#define PH_AUTH_VALID_AFTER_H

#include "account/accounts.h"

/* Returns 0 if there is none. */
uint64_t ph_valid_after_get(struct ph_accounts *accounts, struct ph_id user);
/* Invalidates all that USER has been issued until now. */
int ph_valid_after_set_now(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;
/* Sets the time from a backup, unless USER has a later one. */
int ph_valid_after_restore(struct ph_accounts *accounts, struct ph_id user, uint64_t after_s,
                           struct ph_error *err) PH_MUST_USE;

/* Returns PH_EDENIED if a credential of ISSUED_S is too old. WHAT names its kind. ISSUED_S is 0 if the credential does not say. */
int ph_valid_after_check(struct ph_accounts *accounts, struct ph_id user, const char *what, uint64_t issued_s,
                         struct ph_error *err) PH_MUST_USE;
/* Reports whether USER still has the local password of that time. */
bool ph_valid_after_has_old_password(struct ph_accounts *accounts, struct ph_id user);
/* The same for the stored form HASH, which USER is about to get. */
bool ph_valid_after_is_old_hash(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes hash);
/* A file must not undo what an administrator did about a leaver or a stolen account. Returns why it may not resume USER, or NULL. */
const char *ph_valid_after_resume_objection(struct ph_accounts *accounts, struct ph_id user);

#endif
