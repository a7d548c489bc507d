/* SPDX-License-Identifier: Apache-2.0 */
/* What the operations on the outbound queue share: the selection of messages. */
#ifndef PH_ADMIN_QUEUE_PRIVATE_H
#define PH_ADMIN_QUEUE_PRIVATE_H

#include "admin/core/subject.h"
#include "admin/operations/functions.h"
#include "queue/queue.h"

enum { PH_OP_QUEUE_PAGE = 500 }; /* messages read from the queue at a time */

/* A message matches if it meets every condition that is not empty. */
struct ph_op_queue_filter {
    struct ph_bytes user;         /* as it was named */
    struct ph_op_subject subject; /* the account that USER means */
    struct ph_bytes sender;       /* "<>" for the null sender */
    struct ph_bytes recipient;    /* a pending recipient */
    struct ph_bytes domain;       /* of a pending recipient */
    struct ph_bytes state;
    bool has_conditions;
    uint64_t now_us;
    const struct ph_grant *grant; /* of the caller, who sees only the mail of its domains */
    struct ph_accounts *accounts;
};

/* Fails if the store has no queue. */
int ph_op_queue_check(struct ph_operation *op) PH_MUST_USE;
/* Reads the filter from the arguments. An empty value is an error, so that an unset shell variable selects nothing. */
int ph_op_queue_filter(struct ph_operation *op, struct ph_op_queue_filter *out_filter) PH_MUST_USE;
bool ph_op_queue_matches(const struct ph_op_queue_filter *filter, const struct ph_queue_message *message);
/* Returns why the caller may neither read nor change the visible MESSAGE, or NULL. */
const char *ph_op_queue_closure(const struct ph_operation *op, const struct ph_queue_message *message);
/* Returns why else the caller may not apply ACTION to the visible MESSAGE, or NULL. */
const char *ph_op_queue_refusal(struct ph_operation *op, const struct ph_op_queue_filter *filter,
                                const struct ph_queue_message *message, enum ph_queue_action action);
/* Returns "held", "scheduled", "deferred" or "new". */
const char *ph_op_queue_state(const struct ph_queue_message *message, uint64_t now_us);

/* Holds the mail of USER that is in STATE, or all of it for a lockdown, which is "". What a locked-down user was passing on goes to
 * them instead. A dry run only counts it. */
int ph_op_queue_hold_user(struct ph_operation *op, struct ph_id user, const char *state, bool is_dry_run,
                          uint64_t *out_count) PH_MUST_USE;

/* Deletes the quarantined mail for the addresses that end with DOMAIN, whose users are gone and whose tenure has ended. Adds the number
 * of copies to *OUT_COUNT. */
int ph_op_queue_delete_quarantined(struct ph_operation *op, struct ph_bytes domain,
                                   uint64_t *out_count) PH_MUST_USE;

/* Delivers the quarantined message ID, and deletes it from the queue. PH_ECONFLICT: no recipient accepts it. */
int ph_op_queue_release_quarantined(struct ph_operation *op, const struct ph_uuid *id,
                                    struct ph_error *err) PH_MUST_USE;

/* A position in the queue. Zeroed, it is before the oldest message. */
struct ph_op_queue_cursor {
    struct ph_uuid after;
    bool has_after;
    bool is_at_end;
};

/* Calls EACH for the matching messages of the next page, and advances CURSOR. */
int ph_op_queue_next_page(struct ph_operation *op, const struct ph_op_queue_filter *filter,
                          struct ph_op_queue_cursor *cursor, ph_queue_each *each, void *ctx) PH_MUST_USE;

#endif
