/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The protocol between two servers, without I/O: ordering, retransmission (go-back-N) and replay protection.
 *
 * A server numbers its batches of changes from 1 and keeps the latest in a backlog that all its links share. Each datagram states
 * the `oldest` batch that can still be resent, the `last` one sent, and the one `expected` from the other side. A receiver that
 * sees a gap asks for a retransmission. If the backlog no longer has the batch, or the gap lasts for seconds, it reports a loss.
 *
 * A datagram is accepted once: its `counter` must exceed all earlier ones. Its `echo`, the highest counter that its sender has
 * received, must be one that was issued after this link was created. A recording is therefore useless for a new link too.
 *
 * Threads: one at a time.
 */
#ifndef PH_MAILBOX_NOTIFY_LINK_H
#define PH_MAILBOX_NOTIFY_LINK_H

#include "mailbox/notify/datagram.h"

enum {
    PH_BACKLOG_BATCHES = 1024,
    PH_LINK_HEARTBEAT_US = 1000000,
    PH_LINK_SILENCE_US = 3500000,
    PH_LINK_RESEND_US = 200000, /* between two requests for a retransmission */
};

/* Zeroed at first. */
struct ph_backlog {
    uint64_t counter; /* of the last datagram to any peer */
    uint64_t last;    /* batch */
    struct ph_hint_batch batches[PH_BACKLOG_BATCHES];
};

/* Sorts CHANGES, merges those with one id, and appends them in batches. Returns how many remain after merging. */
size_t ph_backlog_add(struct ph_backlog *backlog, struct ph_hint *changes, size_t count);

struct ph_link {
    uint64_t first;      /* batch that is meant for this peer */
    uint64_t next;       /* batch to send */
    uint64_t expected;   /* batch to receive; 0 before the first valid datagram */
    uint64_t echo_min;   /* the first counter issued after the link was created */
    uint64_t counter;    /* the highest received */
    uint64_t sent_us;    /* the times are monotonic */
    uint64_t asked_us;   /* for a retransmission */
    uint64_t heard_us;   /* 0: never */
    uint64_t current_us; /* when all that the peer had sent had arrived; 0: never */
    bool owes_reply;
    uint64_t gap_us; /* when the present gap was first seen; 0: none */
    bool has_gap;
};

enum ph_link_outcome { /* a bit set */
                       PH_LINK_REPLAYED = 1,
                       PH_LINK_DELIVER = 2,   /* the batch is the next one: apply it */
                       PH_LINK_CONNECTED = 4, /* the peer's earlier changes are unknown */
                       PH_LINK_LOST = 8,
};

void ph_link_init(struct ph_link *link, const struct ph_backlog *backlog);
/* Takes an authenticated datagram of the peer. */
unsigned ph_link_receive(struct ph_link *link, const struct ph_datagram *datagram, uint64_t now_us);
/* Fills OUT, except for its ids, if a datagram is due. */
bool ph_link_send(struct ph_link *link, struct ph_backlog *backlog, uint64_t now_us, struct ph_datagram *out);
/* Reports whether the peer recently confirmed that nothing is missing. */
bool ph_link_is_current(const struct ph_link *link, uint64_t now_us);

#endif
