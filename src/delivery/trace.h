/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The fields that final delivery puts in front of a message: RFC 5321 section 4.4, RFC 3848, RFC 6531 section 3.7.3.
 * What comes from a peer was parsed before and holds nothing that would end a line or a comment.
 */
#ifndef PH_DELIVERY_TRACE_H
#define PH_DELIVERY_TRACE_H

#include "base/buf.h"
#include "delivery/delivery.h"

enum {
    PH_TRACE_BYTES_MAX = 4096, /* of all of them together, without X-Original-To */
    PH_ORIGINAL_TO_MAX = 100,  /* fields of one copy */
    PH_COPY_TRACE_BYTES_MAX = PH_TRACE_BYTES_MAX + (PH_ORIGINAL_TO_MAX * 1024),
};

void ph_trace_put_return_path(struct ph_buf *out, struct ph_bytes sender);
/* Delivered-To: by it a message that comes back is known (see delivery.h). */
void ph_trace_put_delivered_to(struct ph_buf *out, struct ph_bytes address);
/* X-Original-To: an envelope recipient that led to the mailbox, as in Postfix. */
void ph_trace_put_original_to(struct ph_buf *out, struct ph_bytes address);
/* The user in its VALUE, of any octets, without the blanks and line ends around him: relays fold fields anew. */
struct ph_bytes ph_trace_read_delivered_to(struct ph_bytes value);
/* ONLY_RECIPIENT: what the client named, if it named but one; empty otherwise, so that none learns of others. */
void ph_trace_put_received(struct ph_buf *out, const struct ph_trace *trace, const char *hostname,
                           const char *id, struct ph_bytes only_recipient, uint64_t unix_us);

/* Returns TRACE with its texts in ARENA. */
struct ph_trace ph_trace_copy(const struct ph_trace *trace, struct ph_arena *arena);

#endif
