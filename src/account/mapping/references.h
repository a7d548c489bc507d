/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mappings that lead to a user: aliases, groups, catch-alls and other users' forwards.
 *
 * USER may also be the id of a group or an alias. Results are in ARENA. Threads: any. Blocking: the store.
 */
#ifndef PH_AUTH_REFERENCES_H
#define PH_AUTH_REFERENCES_H

#include "account/ids.h"

struct ph_reference {
    struct ph_mapping mapping;
    struct ph_reference *next;
};

/* Finds those whose target is USER or a subaddress of USER. In a keyspace shared with James, it reads all mappings. */
int ph_references_find(struct ph_accounts *accounts, struct ph_id user, char subaddress_separator,
                       struct ph_arena *arena, struct ph_reference **out_first,
                       struct ph_error *err) PH_MUST_USE;
/* Finds only those whose target is USER, with one round trip. */
int ph_references_find_exact(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                             struct ph_reference **out_first, struct ph_error *err) PH_MUST_USE;
/* Extends the list at FIRST by the mappings that lead to USER through an alias with no other target. */
int ph_references_add_indirect(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                               struct ph_reference *first, struct ph_error *err) PH_MUST_USE;
/* Finds those that lead to USER, or to an address that leads only to USER through aliases and domain aliases, also with a subaddress. */
int ph_references_find_all(struct ph_accounts *accounts, struct ph_id user, char subaddress_separator,
                           struct ph_arena *arena, struct ph_reference **out_first,
                           struct ph_error *err) PH_MUST_USE;
/* Finds the name of ADDRESS in each domain that is an alias of only its domain, as the sources of aliases that are not stored.
 * A user or an alias may have such a name, and then hides it. */
int ph_references_find_domain_aliases(struct ph_accounts *accounts, struct ph_bytes address,
                                      struct ph_arena *arena, struct ph_reference **out_first,
                                      struct ph_error *err) PH_MUST_USE;
/* Lists the forwards of USER that a lockdown holds, each with its item (account/epoch.h). */
int ph_forwards_list_held(struct ph_accounts *accounts, struct ph_id user,
                          int (*each)(const struct ph_mapping *forward, struct ph_bytes item, void *ctx),
                          void *ctx, struct ph_error *err) PH_MUST_USE;
/* Removes MAPPING unless it is gone, and notes that (account/withdrawn.h). A forward that is left with only its user's own copy goes too. */
int ph_reference_remove(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                        struct ph_error *err) PH_MUST_USE;
/* Removes the forward of the source of MAPPING to itself, if it has no other. */
int ph_forward_remove_lone_copy(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                                struct ph_error *err) PH_MUST_USE;

#endif
