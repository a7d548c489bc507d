/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one comparison of an item from a file or a backup with what the store has revoked or removed (account/withdrawn.h). `apply`, the
 * imports of users and aliases, restores and recoveries skip what it objects to. Only the item's own command adds that again.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_ACCOUNT_REMOVALS_H
#define PH_ADMIN_ACCOUNT_REMOVALS_H

#include "admin/account/rule_types.h"

/* An item that the store lacks: a user, a domain, a mapping, a rule, or the shares of an owner with a grantee. */
struct ph_offer {
    int kind; /* of account/records.def */
    const char *names
        [PH_RULE_PARTS]; /* as `dump` writes them, with the addresses of this store; unused ones are NULL */
    uint64_t
        as_of_us; /* when the source had it; an earlier removal does not count. 0: unknown, as for a file */
    /* The removed user or domain that the command names, or NULL. It returns with what ended only because it was removed. */
    const char *returning;
    bool is_stored; /* the store has this rule with another value, or this user with another password */
};

struct ph_objection {
    const char *reason; /* such as "it was removed"; NULL: the item may be added */
    const char
        *command; /* that adds it again, such as "alias add"; NULL for a file that must not get such advice */
    const char *renamed_to; /* if that is the reason: the present address of the user whom a file names */
};

/* Texts are in ARENA. */
int ph_removals_check(const struct ph_admin *admin, const struct ph_offer *offer, struct ph_arena *arena,
                      struct ph_objection *out, struct ph_error *err) PH_MUST_USE;

#endif
