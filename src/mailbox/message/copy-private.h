/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The copy loop that the local and cluster backends share, and the steps in which they differ.
 */
#ifndef PH_MAILBOX_MESSAGE_COPY_PRIVATE_H
#define PH_MAILBOX_MESSAGE_COPY_PRIVATE_H

#include "mailbox/message/transfer.h"
#include "mailbox/user/quota.h"

/* The messages that are copied by one plan. */
struct ph_copying {
    struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *from;
    const struct ph_mailbox *to;
    const struct ph_uuid *ids;
    const uint64_t *keys;     /* as in struct ph_transfer */
    struct ph_uuid *copy_ids; /* the same */
    size_t count;
    struct ph_arena arena;
    struct ph_message_state *sources;
    struct ph_message_state *targets;
    bool *makes_row;      /* for each id: write a row even if the target has one */
    struct ph_uuid *done; /* those that are in the target, in the order of ids */
    size_t done_count;
    struct ph_numbers *numbers; /* UID and MODSEQ of each id in the target */
    struct ph_usage added;
    unsigned to_rights;
    const struct ph_copy_steps *steps;
};

struct ph_copy_steps {
    /* With copy_ids, the caller has already found every id to be free in the target. */
    bool has_claims;
    /* Optional. Set makes_row, which is all false before. */
    int (*choose_own_rows)(struct ph_copying *c, bool is_move, struct ph_error *err);
    /* Optional. Make PLAN fail if the row THERE is removed concurrently. */
    void (*require)(struct ph_copying *c, const struct ph_message_state *there, struct ph_plan *plan);
    /* PLAN contains the copies. Protect them against concurrent removal of their sources or of the target mailbox. */
    int (*secure_copies)(struct ph_copying *c, bool is_move, struct ph_plan *plan, struct ph_error *err);
    /* Add to PLAN the removal of the sources of a move. */
    int (*expunge_sources)(struct ph_copying *c, struct ph_plan *plan, struct ph_error *err);
};

/* Copy or move up to PH_EXPUNGE_CHUNK messages, and retry after a conflict. Blocking. */
int ph_copying_run(struct ph_transfer *some, const struct ph_copy_steps *steps,
                   struct ph_error *err) PH_MUST_USE;

/* Apply PLAN, then empty it for the next step. It keeps its timestamp. */
int ph_copying_apply(struct ph_copying *c, struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;

#endif
