/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes the listings of a mailbox on Cassandra agree with the primary rows of some messages. Writers, readers, imports and the scrub
 * only name the suspects. listing_rules.h decides what is wrong, and what is safe to do.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_MAILBOX_CLUSTER_RECONCILE_H
#define PH_MAILBOX_CLUSTER_RECONCILE_H

#include "mailbox/cluster/listing_rules.h"
#include "mailbox/news.h"

enum { PH_RECONCILE_BATCH = 250 }; /* a good number of suspects for one call */

struct ph_suspect {
    struct ph_uuid id;
    uint64_t key;         /* of its listing row; 0: not known */
    bool is_hidden;       /* the caller has found that row below the mailbox's low watermark */
    struct ph_bytes uidl; /* that it was imported with, if the caller knows it */
    /* Results: */
    bool exists;
    unsigned found; /* of enum ph_listing_fault */
    unsigned left;  /* the faults of the last read, which follows all writes */
};

enum ph_reconcile_flags {
    PH_RECONCILE_MAY_WAIT = 1 << 0,   /* it may ask other datacenters, and fail if one is down */
    PH_RECONCILE_EVERYWHERE = 1 << 1, /* it reads every row from all of them */
    PH_RECONCILE_OVERRIDE = 1 << 2,   /* see struct ph_listing_mode */
    PH_RECONCILE_SEARCH =
        1 << 3, /* it scans the listing for a suspect that has neither a key nor a primary row */
    PH_RECONCILE_DRY_RUN = 1 << 4,
};

struct ph_suspects {
    struct ph_uuid mailbox;
    struct ph_suspect *list;
    size_t count;
    unsigned flags;
    uint64_t expunged_us;       /* real time: when an interrupted expunge of them began; otherwise 0 */
    bool needs_all_datacenters; /* result: repeat the call with the first two flags */
};

int ph_reconcile(struct ph_mailboxes *mailboxes, struct ph_suspects *suspects,
                 struct ph_error *err) PH_MUST_USE;

/* Adds to PLAN the record that MAILBOX was deleted. With it, the scrub removes a message that an interrupted delivery never listed there. */
void ph_reconcile_mark_deleted(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                               struct ph_plan *plan);

#endif
