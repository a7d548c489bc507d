/* SPDX-License-Identifier: Apache-2.0 */
/* One round of a reconciliation: reconcile_read.c finds the facts, reconcile.c asks listing_rules.h, and reconcile_write.c takes the steps. */
#ifndef PH_MAILBOX_CLUSTER_RECONCILE_PRIVATE_H
#define PH_MAILBOX_CLUSTER_RECONCILE_PRIVATE_H

#include "base/array.h"
#include "mailbox/cluster/reconcile.h"
#include "store/message/state.h"
#include "store/message/view.h"

/* A primary row of a suspect, or a key or a maildrop row without one. */
struct ph_reconcile_row {
    struct ph_uuid id;
    uint64_t key;
    struct ph_message_state state;
    struct ph_message_viewed listed;
    uint64_t maildrop_size;
    struct ph_bytes uidl;         /* the suspect's */
    struct ph_plan stale_removal; /* of the maildrop rows as they were read */
    struct ph_listing_facts facts;
    struct ph_listing_verdict verdict;
};

struct ph_reconcile_taken {
    struct ph_uuid id;
    uint64_t key;
    unsigned steps;
};

struct ph_reconcile_round {
    struct ph_mailboxes *mailboxes;
    struct ph_suspects *suspects;
    struct ph_listing_mode mode;
    unsigned number;
    bool is_last;                 /* that writes */
    PH_ARRAY(struct ph_uuid) ids; /* of the suspects that are not settled yet; sorted, and distinct */
    PH_ARRAY(struct ph_reconcile_taken) taken; /* in earlier rounds */
    uint64_t begun_us;                         /* Cassandra's time before the reads */
    struct ph_arena arena;                     /* of this round */
    PH_ARRAY(struct ph_reconcile_row) rows;
};

int ph_reconcile_read(struct ph_reconcile_round *round, struct ph_error *err) PH_MUST_USE;
int ph_reconcile_write(struct ph_reconcile_round *round, struct ph_error *err) PH_MUST_USE;

/* The key of the mark of a deleted MAILBOX, or with ID that of a message whose rows were removed as stale (PH_RECORD_UNLISTED). */
struct ph_bytes ph_reconcile_mark_key(const struct ph_uuid *mailbox, const struct ph_uuid *id,
                                      struct ph_arena *arena);
/* What makes the listed flags of ROW those of its primary row. */
struct ph_flag_change ph_reconcile_flag_change(const struct ph_reconcile_row *row, struct ph_arena *arena);

#endif
