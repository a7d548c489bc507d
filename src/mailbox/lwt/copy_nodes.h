/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies and moves where several nodes have the store and count UIDs (profile lwt).
 *
 * A row comes on condition that the row it is copied from is there, and the source of a move goes on condition that its copy is:
 * each by one conditional statement, a message at a time. So no two who copy, move and expunge a message at the same moment
 * can lose it, whatever they do in which order; and one that breaks in between has left it in both.
 */
#ifndef PH_MAILBOX_COPY_NODES_H
#define PH_MAILBOX_COPY_NODES_H

#include "mailbox/mailbox-private.h"
#include "store/message/state.h"

struct ph_transfer {
    struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *from;
    const struct ph_mailbox *to;
    unsigned to_rights; /* of who does it */
    bool is_move;
    const struct ph_uuid *ids;
    const uint64_t *keys; /* the exact source row of each id; NULL: any row */
    size_t count;
    /* Of each of IDS in TO; 0 and 0: it is not there. */
    struct ph_numbers *numbers;
    /* NULL: TO holds an id once (mailbox/message/copy.h). Else every message is added (mailbox/message/copy_imap.h), and this is the id of each copy. */
    struct ph_uuid *copy_ids;
    size_t done_count; /* of those that are */
};

/* Return the part of ALL that begins at AT and has up to MAX messages. */
struct ph_transfer ph_transfer_slice(const struct ph_transfer *all, size_t at, size_t max);

/* Copy or move any number of messages. On Cassandra with copy_ids the caller holds a claim on every id (mailbox/cluster/copy_claim.h). Blocking. */
int ph_transfer_run(struct ph_transfer *transfer, struct ph_error *err) PH_MUST_USE;

/* What is in the target already and has \Deleted there, as its copy would not, loses the flag. SOURCES and TARGETS: of the ids, as
 * they were read; to be read again where *OUT_HAS_REVIVED. */
int ph_transfer_revive(const struct ph_transfer *transfer, const struct ph_message_state *sources,
                       const struct ph_message_state *targets, bool *out_has_revived,
                       struct ph_error *err) PH_MUST_USE;

/* Behind the copies, before their sources go: TO is there again if it was deleted meanwhile; renamed, it stays so. Who deletes takes the
 * name away and then looks for mail, so one of the two sees the other. PH_EBUSY: another mailbox has its name by now. */
int ph_transfer_keep_target(struct ph_mailboxes *mailboxes, const struct ph_mailbox *to,
                            struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

/* Up to PH_EXPUNGE_CHUNK messages. PH_EBUSY: others move the same messages all the time. Blocking. */
int ph_transfer_between_nodes(struct ph_transfer *transfer, struct ph_error *err) PH_MUST_USE;

#endif
