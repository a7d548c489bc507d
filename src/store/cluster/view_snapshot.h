/* SPDX-License-Identifier: Apache-2.0 */
/*
 * viewsnapshot(mailboxId / part -> data): what SELECT needs of every message of a mailbox at one MODSEQ, compressed.
 *
 * Part 0 is the header. Each further part is one checksummed zstd frame with the snapshot's id and up to
 * PH_SNAPSHOT_PART_MESSAGES messages, by UID: the row's key (8 bytes, little-endian) and an entry of store/mailbox/index_entries.h.
 * A reader rejects a part of another snapshot, so writers need no coordination. Rows expire after PH_SNAPSHOT_DAYS.
 */
#ifndef PH_STORE_VIEW_SNAPSHOT_H
#define PH_STORE_VIEW_SNAPSHOT_H

#include "base/buf.h"
#include "store/message/view.h"

enum { PH_SNAPSHOT_PART_MESSAGES = 4096, PH_SNAPSHOT_DAYS = 7 };

struct ph_snapshot {
    struct ph_uuid id;
    uint64_t messages;
    uint64_t modseq;     /* it has all changes up to this one */
    uint64_t scanned_ms; /* when the rows of the mailbox were last read in full */
    uint64_t passed_ms;  /* profile deferred: all older rows have their numbers */
    bool is_deferred;    /* the profile under which it was made */
};

/* PH_ENOTFOUND: there is none in this format. */
int ph_store_snapshot_get(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_snapshot *out_snapshot,
                          struct ph_error *err) PH_MUST_USE;
/* Calls EACH for every message. MESSAGE->uid is the key of its row. PH_ECORRUPT: a part is missing, damaged or replaced. */
int ph_store_snapshot_each(struct ph_db *db, const struct ph_uuid *mailbox,
                           const struct ph_snapshot *snapshot,
                           void (*each)(const struct ph_message_viewed *message, uint32_t uid, void *ctx),
                           void *ctx, struct ph_error *err) PH_MUST_USE;

/* Adds SNAPSHOT to PLAN. NEXT is called once for each of its messages, and fills in what EACH above gets. Returns false if
 * a part is too large; the plan must then be discarded. */
bool ph_store_snapshot_put(struct ph_plan *plan, const struct ph_uuid *mailbox,
                           const struct ph_snapshot *snapshot,
                           void (*next)(struct ph_message_viewed *out_message, uint32_t *out_uid, void *ctx),
                           void *ctx) PH_MUST_USE;
void ph_store_snapshot_remove(struct ph_plan *plan, const struct ph_uuid *mailbox);

#endif
