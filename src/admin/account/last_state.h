/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a removal remembers of an account's access, so that a restore from an earlier backup can tell what was revoked in between.
 * A state is a JSON object without any name or secret:
 *
 *     time                            Unix microseconds
 *     suspended, closed               flags
 *     epoch, valid_after              of the last lockdown (account/epoch.h, auth/credential/valid_after.h)
 *     password, login_limits,         a digest of each, or 0 if the account has none
 *     second_factor, oidc_subject
 *     scripts                         for each ph_last_state_script, whether that script is active
 *
 * Results are new objects, also after an error. Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_ACCOUNT_LAST_STATE_H
#define PH_ADMIN_ACCOUNT_LAST_STATE_H

#include "admin/account/account_data.h"

/* Reads the present state, without "scripts". PH_ENOTFOUND: the user; *OUT_STATE then has all but "password". */
int ph_last_state_read(const struct ph_account_job *job, json_t **out_state) PH_MUST_USE;
/* Stores the present state. Does nothing if the user is gone. */
int ph_last_state_note(const struct ph_account_job *job) PH_MUST_USE;
/* *OUT_STATE is NULL if none is stored. */
int ph_last_state_get(const struct ph_account_job *job, json_t **out_state) PH_MUST_USE;
const char *ph_last_state_script(struct ph_bytes name, struct ph_bytes content, struct ph_arena *arena);

#endif
