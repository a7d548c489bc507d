/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The exceptional states of accounts and addresses: suspended, restricted, renamed (account/records.def). Few have one, so every process
 * holds all of them in memory, and a login or a delivery checks them without a statement.
 *
 * A change through this object applies immediately. On a store that other nodes share, ph_account_states_poll finds their changes.
 * A name is the text of an id, or a canonical address or term. Threads: any. Lookups never block on the store.
 */
#ifndef PH_AUTH_ACCOUNT_STATE_H
#define PH_AUTH_ACCOUNT_STATE_H

#include "account/accounts.h"
#include "account/record_kinds.h"

enum { PH_ACCOUNT_POLL_MS = 1000, PH_ACCOUNT_FRESH_MS = 2 * PH_ACCOUNT_POLL_MS, PH_ACCOUNT_BEAT_MS = 300 };

struct ph_account_states;

struct ph_account_states *ph_account_states_new(struct ph_db *db, const struct ph_clock *clock);
void ph_account_states_free(struct ph_account_states **states);
struct ph_account_states *ph_accounts_states(struct ph_accounts *accounts);

/* Reads all states from the store. Call it once before the first login or delivery. */
int ph_account_states_load(struct ph_account_states *states, struct ph_error *err) PH_MUST_USE;
/* Applies recent changes of other nodes: one statement if there are none. Call it every PH_ACCOUNT_POLL_MS. */
int ph_account_states_poll(struct ph_account_states *states, struct ph_error *err) PH_MUST_USE;
/* Applies every change that any datacenter has acknowledged, or fails. A server calls it whenever the next function says so. */
int ph_account_states_confirm(struct ph_account_states *states, struct ph_error *err) PH_MUST_USE;
bool ph_account_states_need_confirming(struct ph_account_states *states);
/* After a failed confirmation: a real time at which every datacenter still responded. */
uint64_t ph_account_states_confirmed_us(struct ph_account_states *states);
/* Reports whether a successful poll or load began within the last PH_ACCOUNT_FRESH_MS. */
bool ph_account_states_are_fresh(struct ph_account_states *states);
/* Call it every PH_ACCOUNT_BEAT_MS, from a thread that never waits for the store. A longer gap means that the process was frozen. */
void ph_account_states_beat(struct ph_account_states *states);
/* After a freeze, waits up to PH_ACCOUNT_FRESH_MS until the states are fresh. It does not wait for a store that has stopped responding. */
void ph_account_states_await_fresh(struct ph_account_states *states);

/* Sets the function that is called after any node has set or cleared a state. It must not change a state. NULL removes it, and
 * waits for a call in progress. */
typedef void ph_account_state_observer(void *ctx, enum ph_account_state state, struct ph_bytes user,
                                       bool is_set);
void ph_account_states_observe(struct ph_account_states *states, ph_account_state_observer *observer,
                               void *ctx);

/* Reports whether USER has STATE. With ARENA, also copies its value. */
bool ph_account_state_get(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes user,
                          struct ph_arena *arena, struct ph_bytes *out_value);
/* Returns the value of a state with the effect PH_IS_KEPT, or nothing. It stays valid until STATES is freed, as do the texts that
 * ph_account_state_each gives for such a state. */
struct ph_bytes ph_account_state_view(struct ph_account_states *states, enum ph_account_state state,
                                      struct ph_bytes name);
/* Reports whether any name has STATE. */
bool ph_account_state_is_used(struct ph_account_states *states, enum ph_account_state state);
/* Visits the names with STATE that start with SUBJECT and a tab, or all of them if it is empty. EACH runs under a lock. */
void ph_account_state_each(struct ph_account_states *states, enum ph_account_state state,
                           struct ph_bytes subject,
                           void (*each)(struct ph_bytes name, struct ph_bytes value, void *ctx), void *ctx);
/* The same for the names whose text after the first tab is KEY. */
void ph_account_state_each_with_key(struct ph_account_states *states, enum ph_account_state state,
                                    struct ph_bytes key,
                                    void (*each)(struct ph_bytes name, struct ph_bytes value, void *ctx),
                                    void *ctx);
/* Reports whether a name with STATE starts with SUBJECT and a tab, and has VALUE. An empty VALUE stands for any. */
bool ph_account_state_has_subject(struct ph_account_states *states, enum ph_account_state state,
                                  struct ph_bytes subject, struct ph_bytes value);
/* Stores STATE for USER. An empty VALUE clears it. */
int ph_account_state_set(struct ph_account_states *states, enum ph_account_state state, struct ph_bytes user,
                         struct ph_bytes value, struct ph_error *err) PH_MUST_USE;

struct ph_state_change {
    enum ph_account_state state;
    struct ph_bytes name;
    struct ph_bytes value;
};
/* Stores all CHANGES or none. Every process applies them in this order. */
int ph_account_states_set(struct ph_account_states *states, const struct ph_state_change *changes,
                          size_t count, struct ph_error *err) PH_MUST_USE;
/* Tells the observers of all running nodes of STATE, without storing it. */
int ph_account_state_announce(struct ph_account_states *states, enum ph_account_state state,
                              struct ph_bytes text, struct ph_error *err) PH_MUST_USE;

/* The same for the other nodes only, once PLAN has changed the data. The caller drops its own caches. STATES may be NULL. */
void ph_account_announce_with(struct ph_account_states *states, struct ph_plan *plan,
                              enum ph_account_state state, struct ph_bytes name);

/* Returns a number that grows whenever this process learns of a change. */
uint64_t ph_account_states_mark(struct ph_account_states *states);
/* Reports whether USER has STATE, with a value that this process learned after MARK was taken. */
bool ph_account_state_is_newer(struct ph_account_states *states, enum ph_account_state state,
                               struct ph_bytes user, uint64_t mark);
uint64_t ph_account_states_now_us(const struct ph_account_states *states);

#endif
