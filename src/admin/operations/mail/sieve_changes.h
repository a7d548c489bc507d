/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The changes that `sieve apply` makes to one batch of messages. Messages with the same change share its statements.
 * Copies are made first, and a message is moved only if all its copies succeeded.
 */
#ifndef PH_ADMIN_OPERATIONS_SIEVE_CHANGES_H
#define PH_ADMIN_OPERATIONS_SIEVE_CHANGES_H

#include "admin/operations/functions.h"
#include "base/array.h"

enum { PH_OP_CHANGES_BATCH = 200 }; /* messages */

/* In the order of execution. */
enum ph_op_change_kind {
    PH_OP_CHANGE_COPY,
    PH_OP_CHANGE_FLAG,
    PH_OP_CHANGE_MOVE,
    PH_OP_CHANGE_DISCARD,
    PH_OP_CHANGE_KIND_COUNT
};

struct ph_op_change {
    enum ph_op_change_kind kind;
    struct ph_id owner;           /* of the target; not set: the user */
    struct ph_bytes mailbox;      /* the stored name of the target of a copy or move */
    struct ph_message_kept added; /* flags and keywords */
    size_t message;               /* index into ids */
    bool is_done;
};

struct ph_op_changes {
    struct ph_operation *op;
    struct ph_mailbox source;
    bool is_dry_run;
    struct ph_arena arena; /* reset after each batch */
    struct ph_uuid ids[PH_OP_CHANGES_BATCH];
    bool has_failed[PH_OP_CHANGES_BATCH];
    size_t message_count;
    PH_ARRAY(struct ph_op_change) list;
    uint64_t totals[PH_OP_CHANGE_KIND_COUNT];
    uint64_t failed; /* messages */
};

/* Lists an outcome for MESSAGE that changes nothing: ACTION is "skip" or "error". An error cancels the message's other changes. */
int ph_op_changes_note(struct ph_op_changes *changes, size_t message, const char *action,
                       const char *detail) PH_MUST_USE;
/* Executes and lists the changes, and starts a new batch. It fails only if the store or the listing does. */
int ph_op_changes_flush(struct ph_op_changes *changes) PH_MUST_USE;

#endif
