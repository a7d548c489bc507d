/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The exceptional states of accounts and addresses: suspended, restricted, renamed, removed. Few have one, so every process holds all
 * of them in memory, and a login or a delivery checks them without a statement.
 *
 * A change through this object applies immediately. On a store that other nodes share, ph_account_states_poll finds their changes.
 * Names are canonical. Threads: any. Lookups never block on the store.
 */
#ifndef PH_AUTH_ACCOUNT_STATE_H
#define PH_AUTH_ACCOUNT_STATE_H

#include "account/accounts.h"

/* The values are stored. */
enum ph_account_state {
    PH_ACCOUNT_SUSPENDED = 's',
    PH_ACCOUNT_MOVING_TO = 'm',   /* a rename of this user is in progress; the value is the new name */
    PH_ACCOUNT_MOVING_FROM = 'n', /* a rename to this name is in progress; the value is the old name */
    PH_ACCOUNT_RENAMED =
        'r', /* the user was renamed, and the name is not in use; the value is the new name */
    PH_ACCOUNT_ID_SALT =
        'g', /* permanent: keeps a later user of this name from deriving the renamed user's mailbox ids */
    PH_ACCOUNT_HOLDERS = 'i', /* permanent: the accounts that had the name, and when (account/identity.h) */
    PH_ACCOUNT_NAME = 'o',    /* of an account key instead of a name: the name that the account got last */
    PH_ACCOUNT_REMOVED = 'v', /* permanent: when a user of this name was last removed, in Unix microseconds */
    PH_ACCOUNT_LIMITS = 'p',  /* the protocols and networks of logins (auth/access.h) */
    PH_ACCOUNT_CLOSED = 'c',  /* the mailbox receives no mail; forwards still apply */
    PH_ACCOUNT_SHARED = 'h',  /* the account is a shared mailbox */
    PH_ACCOUNT_GRANTED_GROUP = 'u',    /* of a group: it may have ACL entries (mailbox/acl/group_rights.h) */
    PH_ACCOUNT_MAPPINGS_CHANGED = 'w', /* only announced, and only if groups have rights */
    PH_ACCOUNT_END_SESSIONS = 'e',     /* only announced, never stored (auth/access.h) */
    PH_ACCOUNT_HOLD_ENDED = 'l',       /* permanent, of the subject of a hold: its vault may need a purge */
    PH_ACCOUNT_SECOND_FACTOR = 'f',    /* of an account key: its password does not work in mail programs */
    PH_DOMAIN_SUSPENDED = 'd',         /* of a domain: none of its users can log in */
    PH_RULE_ADMINISTRATOR = 'M',       /* of an account: its role and domains (auth/roles.h) */
    PH_RULE_SUPPORT = 'G',             /* of an account: who may log in as it, and until when */
    PH_RULE_HOLD = 'H', /* a legal hold (account/holds.h); a change needs a quorum in every datacenter */
    /* The mail policy (delivery/policy/rules.h). Such a name is a subject, a tab and a key. */
    PH_RULE_SEND_AS = 'A',
    PH_RULE_RETENTION = 'E',
    PH_RULE_FORWARD_TO = 'F',
    PH_RULE_POSTER = 'P',
    PH_RULE_RELAY = 'R',
    PH_RULE_SENDER = 'S',
    PH_RULE_ROUTE = 'T',
    PH_RULE_SETTING = 'V',
};

static inline bool ph_account_state_is_rule(enum ph_account_state state)
{
    return state >= 'A' && state <= 'Z';
}

enum { PH_ACCOUNT_POLL_MS = 1000, PH_ACCOUNT_FRESH_MS = 2 * PH_ACCOUNT_POLL_MS };

struct ph_account_states;

struct ph_account_states *ph_account_states_new(struct ph_db *db, const struct ph_clock *clock);
void ph_account_states_free(struct ph_account_states **states);
struct ph_account_states *ph_accounts_states(struct ph_accounts *accounts);

/* Reads all states from the store. Call it once before the first login or delivery. */
int ph_account_states_load(struct ph_account_states *states, struct ph_error *err) PH_MUST_USE;
/* Applies recent changes of other nodes: one statement if there are none. Call it every PH_ACCOUNT_POLL_MS. */
int ph_account_states_poll(struct ph_account_states *states, struct ph_error *err) PH_MUST_USE;
/* Reports whether a successful poll or load began within the last PH_ACCOUNT_FRESH_MS. */
bool ph_account_states_are_fresh(struct ph_account_states *states);

/* Sets the function that is called after any node has set or cleared a state. It must not change a state. NULL removes it, and
 * waits for a call in progress. */
typedef void ph_account_state_observer(void *ctx, enum ph_account_state state, struct ph_bytes user,
                                       bool is_set);
void ph_account_states_observe(struct ph_account_states *states, ph_account_state_observer *observer,
                               void *ctx);

/* Reports whether USER has STATE. With ARENA, also copies its value. */
bool ph_account_state_get(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes user,
                          struct ph_arena *arena, struct ph_bytes *out_value);
/* Reports whether any name has STATE. */
bool ph_account_state_is_used(struct ph_account_states *states, enum ph_account_state state);
/* Visits the names with STATE whose text up to the first tab is SUBJECT, or all of them if it is empty. EACH runs under a lock. */
void ph_account_state_each(struct ph_account_states *states, enum ph_account_state state,
                           struct ph_bytes subject,
                           void (*each)(struct ph_bytes name, struct ph_bytes value, void *ctx), void *ctx);
/* Stores STATE for USER. An empty VALUE clears it. */
int ph_account_state_set(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes user,
                         struct ph_bytes value, struct ph_error *err) PH_MUST_USE;

/* Tells the observers of all running nodes of STATE, without storing it. */
int ph_account_state_announce(struct ph_account_states *states, enum ph_account_state state,
                              struct ph_bytes text, struct ph_error *err) PH_MUST_USE;

/* Returns a number that grows whenever this process learns of a change. */
uint64_t ph_account_states_mark(struct ph_account_states *states);
/* Reports whether USER has STATE, with a value that this process learned after MARK was taken. */
bool ph_account_state_is_newer(struct ph_account_states *states, enum ph_account_state state,
                               struct ph_bytes user, uint64_t mark);
uint64_t ph_account_states_now_us(const struct ph_account_states *states);

/* Returns PH_EBUSY, with the command that completes it, if USER is the old or the new name of a rename in progress. */
int ph_account_check_not_moving(struct ph_account_states *states, struct ph_bytes user,
                                struct ph_error *err) PH_MUST_USE;

/* Must precede the insertion of a user. PH_EBUSY as above. Costs no statement unless a rename gave up the name. */
int ph_account_claim_name(struct ph_accounts *accounts, struct ph_bytes user,
                          struct ph_error *err) PH_MUST_USE;

#endif
