/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The feed through which the processes of a keyspace learn of changes to what they cache (docs/adr/0029-change-feed.md).
 *
 * A reader has a position, which advances only when a quorum of every datacenter has answered a read from there. Polls read the
 * local replicas from that position. So no change is skipped, however late it is replicated. A change only names what has
 * changed. One from another datacenter is applied again once the data itself has been read from every datacenter.
 *
 * Only account/account_state.c uses this, and not on SQLite. Threads: any. Blocking: the store.
 */
#ifndef PH_ACCOUNT_CHANGE_FEED_H
#define PH_ACCOUNT_CHANGE_FEED_H

#include <pthread.h>

#include "account/record_kinds.h"
#include "db/db.h"

struct ph_change_feed;

struct ph_account_change {
    enum ph_account_state state;
    struct ph_bytes name;
    struct ph_bytes text; /* the letter, "/" and the name */
    bool is_set;
    uint64_t value_hash; /* of the state's new value; 0: unknown */
};

struct ph_change_feed_reader {
    /* Both are called with LOCK held. `apply` reads a state again and sets *OUT_VALUE_HASH. If IS_NEWS, it tells the observer
     * even if the value is the same. `reload` reads all states again, from every datacenter. */
    int (*apply)(void *ctx, const struct ph_account_change *change, bool is_news, uint64_t *out_value_hash,
                 struct ph_error *err);
    int (*reload)(void *ctx, struct ph_error *err);
    void *ctx;
    pthread_mutex_t *lock;
};

/* Never returns 0. */
uint64_t ph_change_feed_hash(struct ph_bytes value);

struct ph_change_feed *ph_change_feed_new(struct ph_db *db, const struct ph_clock *clock,
                                          const struct ph_change_feed_reader *reader);
void ph_change_feed_free(struct ph_change_feed **feed);
/* Sets the position to now. Call it before the states are loaded. */
int ph_change_feed_start(struct ph_change_feed *feed, struct ph_error *err) PH_MUST_USE;

/* Adds CHANGE to PLAN: that of a state before the plan's other writes, and an announcement after them. Returns its key.
 * Readers apply the changes of states in the order in which they were added to PLAN. */
struct ph_bytes ph_change_feed_add(struct ph_change_feed *feed, const struct ph_account_change *change,
                                   struct ph_plan *plan);
/* Notes that this process has applied its own change KEY. */
void ph_change_feed_skip(struct ph_change_feed *feed, struct ph_bytes key);

/* Applies the changes that have reached this datacenter: one statement if there are none. Takes the reader's lock. */
int ph_change_feed_poll(struct ph_change_feed *feed, struct ph_error *err) PH_MUST_USE;
/* Applies all changes that any datacenter has acknowledged, and advances the position. Takes the reader's lock. */
int ph_change_feed_confirm(struct ph_change_feed *feed, struct ph_error *err) PH_MUST_USE;
/* The real time at which every datacenter last responded to it, or an earlier one. Takes the reader's lock. */
uint64_t ph_change_feed_position_us(struct ph_change_feed *feed);
/* Reports whether a confirmation is due: every ten seconds, and after a change from another datacenter. Does not block. */
bool ph_change_feed_needs_confirming(struct ph_change_feed *feed);

#endif
