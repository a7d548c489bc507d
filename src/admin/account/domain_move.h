/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The steps of a domain's rename, apart from its users; admin/operations/accounts/domain_rename.c orders them. The states and rules
 * come from account/records.def, so a kind that is added there moves too, unless it has PH_STAYS_WITH_DOMAIN.
 *
 * FROM and TO are canonical domains. Every step can be repeated. Threads: any. Blocking: the store, except where noted.
 */
#ifndef PH_ADMIN_ACCOUNT_DOMAIN_MOVE_H
#define PH_ADMIN_ACCOUNT_DOMAIN_MOVE_H

#include "account/domain_tenure.h"
#include "admin/account/rule_types.h"

struct ph_domain_move {
    struct ph_rule_job job;
    struct ph_bytes from;
    struct ph_bytes to;
};

/* Returns the domain to which an unfinished rename moves FROM, or nothing. Does not block. */
struct ph_bytes ph_domain_moving_to(struct ph_accounts *accounts, struct ph_bytes from,
                                    struct ph_arena *arena);
/* Returns PH_EBUSY, with the command that completes it, if DOMAIN is either name of an unfinished rename. Does not block. */
int ph_domain_check_not_moving(struct ph_accounts *accounts, struct ph_bytes domain,
                               struct ph_error *err) PH_MUST_USE;
/* Ends the record of the rename of which DOMAIN is either name, if there is one. */
int ph_domain_move_forget(struct ph_accounts *accounts, struct ph_bytes domain,
                          struct ph_error *err) PH_MUST_USE;

/* Returns PH_ECONFLICT if an address is in both domains, and neither is only an alias of the other. *OUT_COUNT is the number of the
 * mappings of FROM that have yet to move. */
int ph_domain_move_check(const struct ph_domain_move *move, size_t *out_count) PH_MUST_USE;
/* Records the rename as unfinished. */
int ph_domain_move_begin(const struct ph_domain_move *move) PH_MUST_USE;
/* Before the users move: gives TO the rules, holds and quota of FROM, and waits until every server has them. */
int ph_domain_move_prepare(const struct ph_domain_move *move) PH_MUST_USE;
/* After the users have moved: renames the groups and aliases, and ends the rules that name the old domain.
 * It records the rename. A restore that repeats one passes the ORIGINAL record; otherwise that is NULL. */
int ph_domain_move_finish(const struct ph_domain_move *move,
                          const struct ph_domain_rename *original) PH_MUST_USE;

#endif
