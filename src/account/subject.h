/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Binds an account to one subject of the OIDC provider. An address can pass to another person, and only `iss` and `sub` identify
 * one (OpenID Connect Core section 5.7).
 *
 * - The first token that opens an account binds it, unless the account has a role or a second factor. An operator binds those.
 * - A subject that is bound to one account opens no other.
 * - A binding outlives the account, so that its subject cannot bind the next holder of the address. It can bind other addresses.
 *
 * There is no consensus. If two servers bind one subject to two accounts at the same time, it opens neither once they see both.
 *
 * Threads: any. Blocking: the store, unless the binding is cached.
 */
#ifndef PH_AUTH_SUBJECT_H
#define PH_AUTH_SUBJECT_H

#include <stdatomic.h>

#include "account/accounts.h"
#include "account/authors.h"
#include "directory/oidc.h"

/* Returns PH_EDENIED, with the reason, if TOKEN may not open the account. */
int ph_subject_check(struct ph_accounts *accounts, struct ph_id user, const struct ph_oidc_verdict *token,
                     struct ph_error *err) PH_MUST_USE;

/* An empty subject: the account is not bound. An empty issuer: an administrator has bound it, whatever the provider. */
struct ph_subject {
    struct ph_bytes issuer;
    struct ph_bytes subject;
};
int ph_subject_get(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                   struct ph_subject *out_subject, struct ph_error *err) PH_MUST_USE;
/* Returns PH_ECONFLICT if another account has the subject. Other servers keep the old binding until they clear their name cache. */
int ph_subject_set(struct ph_accounts *accounts, struct ph_id user, const struct ph_subject *subject,
                   struct ph_error *err) PH_MUST_USE;

/* Indexes the bindings that lack an index row, as those of a partial backup do. It reads every user, and is for a store that no server uses. */
int ph_subjects_index(struct ph_accounts *accounts, struct ph_error *err) PH_MUST_USE;

/* Drops the cached binding of USER. Does not block. */
void ph_subject_uncache(struct ph_accounts *accounts, struct ph_id user);

/* Records that AUTHOR binds USER to SUBJECT. Call it before ph_subject_set. */
int ph_subject_note_author(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes subject,
                           enum ph_rule_author author, struct ph_error *err) PH_MUST_USE;

#endif
