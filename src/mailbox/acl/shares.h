/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What others share with a user: every mailbox that the user may know of or post to, with the user's rights to it.
 *
 * Read at once for a user, and kept for a while: where this process has the store alone, until something changes in any list or
 * any shared mailbox's name; where other nodes have it too, PH_SHARES_KEPT_MS at most, because James does not
 * announce its changes. If groups or deputies have rights, it also expires with the memberships (account/mapping/groups.h).
 * Rights are decided in mailbox/acl/rights.h, for which this is.
 *
 * Threads: any; what was got stays as it is. Blocking: the store and the directory, when it is read.
 */
#ifndef PH_MAILBOX_SHARES_H
#define PH_MAILBOX_SHARES_H

#include "mailbox/mailbox.h"

enum {
    PH_SHARES_KEPT_MS = 10000,
    PH_SHARES_MAX = 10000, /* with one user and their groups; more are hidden, and reported as a problem */
    PH_SHARES_ANYONE_MAX = 1000, /* and with anyone, by whoever likes to */
};

struct ph_share {
    struct ph_mailbox mailbox;
    unsigned rights;
};

struct ph_shares;
struct ph_shares_cache;

struct ph_shares_cache *ph_shares_cache_new(void);
void ph_shares_cache_free(struct ph_shares_cache **cache);
/* Behind every change that is done to lists or to names of mailboxes: nothing that was read before it counts. */
void ph_shares_forget(struct ph_mailboxes *mailboxes);

/* To be given back. USER may be nobody, with whom nothing is shared. */
int ph_shares_get(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_shares **out_shares,
                  struct ph_error *err) PH_MUST_USE;
void ph_shares_unref(struct ph_shares **shares);

/* The same for who reads something else of USER at that moment, so that it is one round: the reads of the first step, of which ph_shares_take gets
 * the rows, each with its index. NULL: there is nothing to read. */
enum { PH_SHARES_READS = 2 };
struct ph_shares_reading;
struct ph_shares_reading *ph_shares_begin(struct ph_mailboxes *mailboxes, struct ph_id user,
                                          struct ph_db_read out_reads[PH_SHARES_READS]);
int ph_shares_take(struct ph_shares_reading *reading, struct ph_rows *rows, size_t index,
                   struct ph_error *err) PH_MUST_USE;
/* RESULT is that of the reads, and returned where it is none of the best; else what is shared is known from now on. */
int ph_shares_end(struct ph_shares_reading **reading, int result, struct ph_error *err) PH_MUST_USE;
/* NULL: not shared. The pointer lives as long as SHARES. */
const struct ph_share *ph_shares_find_id(const struct ph_shares *shares, const struct ph_uuid *mailbox);
const struct ph_share *ph_shares_find_name(const struct ph_shares *shares, struct ph_id owner,
                                           struct ph_bytes name);

/* Returns PH_EUNAVAILABLE if a share may be missing because the members of a group could not be read. */
int ph_shares_check_complete(const struct ph_shares *shares, struct ph_error *err) PH_MUST_USE;

/* Calls EACH for every mailbox that others let ACCESS's user look up, by the owner's id and the name; stops with its result where that is not
 * 0. */
int ph_mailbox_list_shared(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                           int (*each)(const struct ph_mailbox *mailbox, void *ctx), void *ctx,
                           struct ph_error *err) PH_MUST_USE;

#endif
