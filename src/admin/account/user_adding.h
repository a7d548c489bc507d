/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What surrounds the insertion of users: the claim on their names, and the wait until all servers know that they are free.
 * Threads: one thread begins and ends. Blocking: the store.
 */
#ifndef PH_ADMIN_ACCOUNT_USER_ADDING_H
#define PH_ADMIN_ACCOUNT_USER_ADDING_H

#include "admin/account/account_data.h"
#include "admin/account/name_claim.h"

struct ph_user_adding {
    struct ph_account_job job; /* its user is ignored */
    const struct ph_bytes *names;
    size_t count;
    bool allows_unclaimed; /* continue if a datacenter does not respond (account/unclaimed.h) */

    struct ph_name_claim *claim;
    bool *is_new;
    bool is_unclaimed; /* after the end: the caller warns the operator */
};

/* A name that already has a user is left alone. The others may get new ids, so call ph_user_id afterwards.
 * ph_user_adding_end must follow, also after a failure. */
int ph_user_adding_begin(struct ph_user_adding *adding) PH_MUST_USE;
/* Returns RESULT, that of the insertion, or else its own error. */
int ph_user_adding_end(struct ph_user_adding *adding, int result) PH_MUST_USE;

#define PH_UNCLAIMED_WARNING                                                                                     \
    "a datacenter did not respond, so the user works only in this one for now; if the name is given there too, " \
    "both accounts will be suspended"

#endif
