/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Legal holds (docs/tasks/legal-hold.md). A hold is an account state (account/account_state.h) whose subject is "u:" and the id of an
 * account, or "@" and a domain. A user is held for as long as any hold has the account or its domain as its subject.
 * mailbox/message/removal.h enforces them.
 *
 * Names are canonical. Results are in ARENA. Threads: any. Functions that take ERR block.
 */
#ifndef PH_AUTH_HOLDS_H
#define PH_AUTH_HOLDS_H

#include "account/account_state.h"
#include "db/cluster.h"

/* The texts have no control characters. */
struct ph_legal_hold {
    struct ph_bytes subject;
    struct ph_bytes id;
    uint64_t since_ms; /* Unix time */
    struct ph_bytes author;
    struct ph_bytes origin; /* the held domain that the account was renamed out of, or empty */
    struct ph_bytes reason;
    bool is_delegated; /* a caller with limited domains placed it */
    struct ph_legal_hold *next;
};

struct ph_bytes ph_hold_subject(struct ph_id user, struct ph_arena *arena);
struct ph_bytes ph_hold_domain_subject(struct ph_bytes domain, struct ph_arena *arena);
/* Returns the account of SUBJECT, or PH_NO_ID if it is a domain. */
struct ph_id ph_hold_user(struct ph_bytes subject);
/* Returns the domain of SUBJECT, or the last name of its account. */
struct ph_bytes ph_hold_name(struct ph_account_states *states, struct ph_bytes subject);

/* Lists the holds that apply to USER, or all holds for PH_NO_ID, from the cache and oldest first. */
struct ph_legal_hold *ph_holds_of(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena);
struct ph_legal_hold *ph_holds_of_domain(struct ph_accounts *accounts, struct ph_bytes domain,
                                         struct ph_arena *arena);

/* Reports whether DOMAIN has the hold ID, from the cache. */
bool ph_holds_has_domain(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_bytes id);
/* Returns false if nobody is held. Never blocks. */
bool ph_holds_may_exist(struct ph_accounts *accounts);
/* Finds out whether USER is held. With PH_DB_THIS_DATACENTER it costs no statement, unless the cache is out of date. */
int ph_holds_apply(struct ph_accounts *accounts, struct ph_id user, enum ph_db_reach reach, bool *out_is_held,
                   struct ph_error *err) PH_MUST_USE;
/* Call it before a purge or a removal. PH_EDENIED: USER is held. Once the store has had a hold, PH_EUNAVAILABLE also if a
 * datacenter does not respond. */
int ph_holds_check_free(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err) PH_MUST_USE;
/* The same, but always asks every datacenter. For the removal of a user, which needs them all anyway. */
int ph_holds_check_free_everywhere(struct ph_accounts *accounts, struct ph_id user,
                                   struct ph_error *err) PH_MUST_USE;

/* Both for the holds of DOMAIN itself. REACH is PH_DB_EVERY_DATACENTER_IF_USED or PH_DB_EVERY_DATACENTER. */
int ph_holds_check_domain_free(struct ph_accounts *accounts, struct ph_bytes domain, enum ph_db_reach reach,
                               struct ph_error *err) PH_MUST_USE;

/* Calls ph_db_admit_holds if DB has a hold. A copy must do so, because it writes rows without ph_hold_add. */
int ph_holds_admit_copied(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

/* These write to every datacenter. Each server applies the change within PH_ACCOUNT_FRESH_MS. */

/* The errors include those of ph_db_admit_holds. */
int ph_hold_add(struct ph_accounts *accounts, const struct ph_legal_hold *hold,
                struct ph_error *err) PH_MUST_USE;
/* Leaves the copies of a domain's hold, which accounts got when they were renamed out of it. */
int ph_hold_remove(struct ph_accounts *accounts, const struct ph_legal_hold *hold,
                   struct ph_error *err) PH_MUST_USE;
/* Gives USER, who is about to get the address TO, the holds of the domain that it leaves. It can be repeated. */
int ph_holds_follow_rename(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes to,
                           struct ph_error *err) PH_MUST_USE;

#endif
