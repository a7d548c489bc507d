/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Binds an account to one subject of the OIDC provider. An address can pass to another person, and only `iss` and `sub` identify
 * one (OpenID Connect Core section 5.7). The first token that opens an account binds it. A binding outlives the account, so that its
 * subject cannot bind the next holder of the address.
 *
 * USER is canonical. Threads: any. Blocking: the store, unless the binding is cached.
 */
#ifndef PH_AUTH_SUBJECT_H
#define PH_AUTH_SUBJECT_H

#include "auth/accounts.h"
#include "directory/oidc.h"

/* Returns PH_EDENIED, with the reason, if TOKEN is another person's. */
int ph_subject_check(struct ph_accounts *accounts, struct ph_bytes user, const struct ph_oidc_verdict *token,
                     struct ph_error *err) PH_MUST_USE;

/* An empty subject: the account is not bound. An empty issuer: an administrator has bound it, whatever the provider. */
struct ph_subject {
    struct ph_bytes issuer;
    struct ph_bytes subject;
};
int ph_subject_get(struct ph_accounts *accounts, struct ph_bytes user, struct ph_arena *arena,
                   struct ph_subject *out_subject, struct ph_error *err) PH_MUST_USE;
/* Other servers keep the old binding until they clear their name cache. */
int ph_subject_set(struct ph_accounts *accounts, struct ph_bytes user, const struct ph_subject *subject,
                   struct ph_error *err) PH_MUST_USE;

#endif
