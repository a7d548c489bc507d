/* SPDX-License-Identifier: Apache-2.0 */
/* New messages in the user's mailboxes, from a spool: what he uploaded, imports, and drafts that are made here. */
#ifndef PH_JMAP_APPEND_H
#define PH_JMAP_APPEND_H

#include "base/spool.h"
#include "jmap/jmap-private.h"

struct ph_jmap_append {
    struct ph_spool *content; /* lines end in CRLF; never empty */
    struct ph_id user;        /* whose mailboxes */
    const struct ph_bytes *names;
    size_t name_count; /* at least one; a mailbox that is missing is made only where is_hidden */
    unsigned flags;
    struct ph_bytes keywords;
    bool has_received; /* false: the current time is used */
    int64_t received_ms;
    bool is_hidden;
};

/* The message is in all of them or, where PH_OK does not come back, perhaps in some. */
int ph_jmap_append(struct ph_jmap_call *call, const struct ph_jmap_append *append,
                   struct ph_uuid *out_id) PH_MUST_USE;

#endif
