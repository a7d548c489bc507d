/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Users who were added while another datacenter could not be asked, and may have given the name to someone else.
 *
 * Such an account has an id that no rival can have. It works only in its own datacenter, and only as long as nothing of
 * a rival has arrived there. admin/account/interrupted.h settles the name once every datacenter responds.
 *
 * Threads: any. Blocking: the functions that add and remove.
 */
#ifndef PH_ACCOUNT_UNCLAIMED_H
#define PH_ACCOUNT_UNCLAIMED_H

#include "account/account_state.h"

enum { PH_UNCLAIMED_MAX = 16 };

struct ph_unclaimed {
    struct ph_id user;
    uint64_t datacenter;
};

/* Returns how many accounts have been given NAME in that way. OUT may be NULL. */
size_t ph_unclaimed_list(struct ph_account_states *states, struct ph_bytes name, struct ph_arena *arena,
                         struct ph_unclaimed out[PH_UNCLAIMED_MAX]);
/* Records the account USER of NAME. Blocks. */
int ph_unclaimed_add(struct ph_accounts *accounts, struct ph_bytes name, struct ph_id user,
                     struct ph_error *err) PH_MUST_USE;
int ph_unclaimed_remove(struct ph_accounts *accounts, struct ph_bytes name, struct ph_id user,
                        struct ph_error *err) PH_MUST_USE;
/* Reports whether the name of USER is unclaimed. STATES may be NULL. */
bool ph_user_is_unclaimed(struct ph_account_states *states, struct ph_id user);
/* PH_EBUSY: the name of USER is unclaimed, and this server must not use the account. */
int ph_unclaimed_check(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;

/* PH_EBUSY: USER is being removed, or ph_unclaimed_check fails. The text has the remedy. */
int ph_account_check_settled(struct ph_accounts *accounts, struct ph_id user,
                             struct ph_error *err) PH_MUST_USE;

#endif
