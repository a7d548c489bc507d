/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the account that a person of another store has in this one (docs/adr/0021-account-identity.md). Threads: any. Blocking. */
#ifndef PH_ADMIN_RECOVERY_PERSON_H
#define PH_ADMIN_RECOVERY_PERSON_H

#include "admin/core/operations.h"

/* How a store has an account or a record of another store. */
enum ph_verdict {
    PH_VERDICT_SAME,
    PH_VERDICT_MISSING,
    PH_VERDICT_CHANGED, /* an account has another name */
    PH_VERDICT_ANOTHERS /* it is missing, and another person has its name or its key */
};

/* An account in the other store. */
struct ph_person {
    struct ph_bytes key;
    struct ph_bytes name;  /* may be empty */
    struct ph_bytes entry; /* the id of its directory entry, or empty */
};

struct ph_person_match {
    enum ph_verdict verdict;
    struct ph_bytes user; /* empty: the person has no account here */
    bool is_removed;      /* by this store */
};

/* The directory entry decides first, and then the key. A lookup applies the directory's changes, as a delivery does. */
int ph_person_find(const struct ph_admin *admin, const struct ph_person *person, struct ph_arena *arena,
                   struct ph_person_match *out_match, struct ph_error *err) PH_MUST_USE;

/* Makes sure that no later user of ADMIN's store is taken for one that only OTHER has. */
int ph_person_skip_keys(const struct ph_admin *admin, const struct ph_admin *other,
                        struct ph_error *err) PH_MUST_USE;

struct ph_user_row;
/* Returns the id of the directory entry of ROW, or nothing. */
struct ph_bytes ph_person_entry(const struct ph_user_row *row);

/* Returns a number that two stores share only if one got the password of ROW from the other. */
int64_t ph_person_password_mark(const struct ph_user_row *row);

#endif
