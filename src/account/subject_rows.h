/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stored form of OIDC bindings, for account/subject.c: a note of the account, and an index from a subject to account ids.
 *
 * The note is the source of truth. An index row only says that the account may be bound to the subject, so it is written before the
 * note and never removed. A partial backup has notes without index rows.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_AUTH_SUBJECT_ROWS_H
#define PH_AUTH_SUBJECT_ROWS_H

#include "account/subject.h"

/* Reads the binding of USER, through the name cache. */
int ph_subject_row_get(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                       struct ph_subject *out_subject, struct ph_error *err) PH_MUST_USE;
/* Replaces the binding of USER. An empty subject removes it. */
int ph_subject_row_put(struct ph_accounts *accounts, struct ph_id user, const struct ph_subject *subject,
                       struct ph_error *err) PH_MUST_USE;

struct ph_subject_candidate {
    struct ph_id user;
    uint64_t bound_us; /* the Unix time of its last binding to the subject, or an earlier one */
    struct ph_subject_candidate *next;
};
/* Lists the accounts that are or were bound to SUBJECT, in ARENA. */
int ph_subject_index_get(struct ph_accounts *accounts, struct ph_bytes subject, struct ph_arena *arena,
                         struct ph_subject_candidate **out_first, struct ph_error *err) PH_MUST_USE;

#endif
