/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides what the listing rows of one message in one mailbox must be: its row of messageIdTable ("the listing") and its rows of
 * pop3metadata and pop3late ("the maildrop"). This is the only place that does. It is a pure function; reconcile.h reads the facts and
 * takes the steps, round after round.
 *
 * A write may still be running or replicating, so every step is safe next to one:
 *
 *     Missing rows are first written with the timestamp of the primary row. Any expunge therefore hides them.
 *     A primary row is removed only with a record of its deletion: the tombstones of an expunge, or the mark of a deleted mailbox.
 *     Listing rows are removed only if no datacenter has their primary row. That leaves a mark, so their tombstones are no such record.
 */
#ifndef PH_MAILBOX_CLUSTER_LISTING_RULES_H
#define PH_MAILBOX_CLUSTER_LISTING_RULES_H

#include <stdbool.h>

enum ph_listing_fault {
    PH_FAULT_STALE_LISTING = 1 << 0,
    PH_FAULT_STALE_MAILDROP = 1 << 1,
    PH_FAULT_MISSING_LISTING = 1 << 2,
    PH_FAULT_MISSING_MAILDROP = 1 << 3,
    PH_FAULT_FLAGS = 1 << 4,
    PH_FAULT_SIZE = 1 << 5,
    PH_FAULT_HIDDEN_LISTING = 1 << 6, /* by a low watermark */
    PH_FAULT_HIDDEN_MAILDROP = 1 << 7,
    PH_FAULT_UNFINISHED_DELETION = 1 << 8,
};

enum ph_listing_step {
    PH_FIX_UNLIST = 1 << 0,
    PH_FIX_UNLIST_MAILDROP = 1 << 1,
    PH_FIX_PROBE = 1 << 2,          /* write the maildrop row with the primary row's timestamp */
    PH_FIX_RESTORE = 1 << 3,        /* the same for every missing row */
    PH_FIX_FORCE_LISTING = 1 << 4,  /* write it with the time before the facts were read */
    PH_FIX_FORCE_MAILDROP = 1 << 5, /* likewise */
    PH_FIX_FLAGS = 1 << 6,
    PH_FIX_ANNOUNCE = 1 << 7,
    PH_FIX_REMOVE_TWIN = 1 << 8, /* this primary row and its listing, but not the content */
    PH_FIX_REMOVE_MESSAGE = 1 << 9,
    PH_FIX_ASK_ALL = 1 << 10, /* only the primary row of every datacenter can decide */
};

struct ph_listing_facts {
    /* Of the primary row: */
    bool exists;
    bool is_sure;       /* every datacenter was asked for it, after the other rows were read */
    bool has_content;   /* its size and content are known */
    bool has_key;       /* it needs a listing; James writes rows without a UID */
    bool has_timestamp; /* and so its listings can be dated back */
    bool has_twin;      /* the message has another primary row in the mailbox, which would stay */
    bool is_spare;      /* two servers made the same copy in profile lwt, and this one has the higher UID */
    /* Of the listing: */
    bool is_listed;
    bool is_key_taken; /* by another message */
    bool flags_differ; /* or the MODSEQ */
    bool is_newer;     /* by their MODSEQs, the primary row has the later change */
    bool is_listing_hidden;
    /* Of the maildrop: */
    bool is_in_maildrop;
    bool is_late; /* it is in pop3late */
    bool size_differs;
    bool lacks_uidl;
    bool is_below_watermark;
    /* Records: */
    bool is_expunging; /* an expunge of it was interrupted */
    bool was_unlisted; /* as stale, so its tombstones may be those of a repair */
    bool
        is_mailbox_deleted; /* it has that mark and no row, and is not the INBOX of the message's recipient */
    unsigned taken;         /* the steps of earlier rounds */
};

struct ph_listing_mode {
    bool has_consensus; /* profile lwt */
    bool is_everywhere; /* the listing rows were read from every datacenter */
    bool
        overrides; /* no write is in flight any more, so a row that was deleted or changed by hand is corrected too */
};

struct ph_listing_verdict {
    unsigned faults;
    unsigned steps; /* only PH_FIX_FLAGS is ever repeated */
};

struct ph_listing_verdict ph_listing_decide(const struct ph_listing_facts *facts,
                                            struct ph_listing_mode mode);

#endif
