/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Small values that are stored under an account's key (account/identity.h), so that a rename does not touch them and a later holder of
 * the name does not see them. They are rows of the table annotation. Threads: any. Blocking: the store.
 */
#ifndef PH_AUTH_ACCOUNT_NOTES_H
#define PH_AUTH_ACCOUNT_NOTES_H

#include "db/db.h"

/* *OUT_VALUE is in ARENA, and empty if there is none. */
int ph_account_note_get(struct ph_db *db, struct ph_bytes key, const char *name, struct ph_arena *arena,
                        struct ph_bytes *out_value, struct ph_error *err) PH_MUST_USE;
/* The same for COUNT accounts, in parallel. */
int ph_account_notes_get(struct ph_db *db, const struct ph_bytes *keys, size_t count, const char *name,
                         struct ph_arena *arena, struct ph_bytes *out_values,
                         struct ph_error *err) PH_MUST_USE;
/* An empty VALUE removes the note. VALUE lives as long as PLAN. */
void ph_account_note_plan(struct ph_plan *plan, struct ph_bytes key, const char *name, struct ph_bytes value);
int ph_account_note_set(struct ph_db *db, struct ph_bytes key, const char *name, struct ph_bytes value,
                        struct ph_error *err) PH_MUST_USE;

#endif
