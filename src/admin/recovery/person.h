/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the account that a person of another store has in this one. That is the one with the same id, unless a directory entry shows
 * otherwise: two stores that have diverged can give one id to two people, and two ids to one. Threads: any. Blocking.
 */
#ifndef PH_ADMIN_RECOVERY_PERSON_H
#define PH_ADMIN_RECOVERY_PERSON_H

#include "account/ids.h"
#include "admin/core/operations.h"

/* An account in the other store. */
struct ph_person {
    struct ph_id id;
    struct ph_bytes name;  /* its address there; may be empty */
    struct ph_bytes entry; /* the id of its directory entry, or empty */
};

struct ph_person_match {
    struct ph_id user; /* not set: the person has no account here, and the flags apply */
    bool is_ended;     /* the id is not current here, which this store need not have known */
    bool is_removed;   /* this store shows that it has ended the id */
};

/* The directory entry decides first, and then the id. A lookup applies the directory's changes, as a delivery does. */
int ph_person_find(const struct ph_admin *admin, const struct ph_person *person, struct ph_arena *arena,
                   struct ph_person_match *out_match, struct ph_error *err) PH_MUST_USE;

struct ph_user_row;
/* Returns the id of the directory entry of ROW, or nothing. */
struct ph_bytes ph_person_entry(const struct ph_user_row *row);

/* Returns a number that two stores share only if one got the password of ROW from the other. */
int64_t ph_person_password_mark(const struct ph_user_row *row);

#endif
