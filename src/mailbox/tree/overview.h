/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A user's own mailboxes with all that programs show of them beside their messages: what they are for, their order, what is subscribed. One round of reads
 * where the engine can.
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_OVERVIEW_H
#define PH_MAILBOX_OVERVIEW_H

#include "base/id.h"
#include "mailbox/tree/uses.h"

/* Each is called as often as there is something; views live during the call. */
struct ph_overview_reader {
    /* Where somebody said where a mailbox stands among the others. */
    void (*order)(void *ctx, const struct ph_uuid *mailbox, uint32_t order);
    int (*mailbox)(const struct ph_mailbox *mailbox,
                   void *ctx); /* INBOX first, and after the other callbacks */
    int (*subscription)(struct ph_bytes name, void *ctx);
    void *ctx;
    bool is_for_write; /* the caller decides a change by the result: profile lwt uses a SERIAL read */
    bool *
        out_is_stored; /* set if the result follows from the rows alone: INBOX has one, and no default mailbox was due */
};

/* Returns a number that changes before any write that ph_overview_read would see is acknowledged. Take it before the read. Only for a
 * store with `sees_all_changes`. Does not block. */
uint64_t ph_overview_version(struct ph_mailboxes *mailboxes, struct ph_id user);

/* OUT_USES: as ph_uses_read. Creates the default mailboxes first if that is due (mailbox/tree/defaults.h). */
int ph_overview_read(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                     const struct ph_overview_reader *reader, struct ph_uses *out_uses,
                     struct ph_error *err) PH_MUST_USE;

#endif
