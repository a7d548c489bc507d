/* SPDX-License-Identifier: Apache-2.0 */
/* The criteria of `search`, and the items that describe what it finds. */
#ifndef PH_ADMIN_OPERATIONS_SEARCH_MATCH_H
#define PH_ADMIN_OPERATIONS_SEARCH_MATCH_H

#include "admin/core/time_range.h"
#include "mailbox/email/scan.h"

/* A message must meet every criterion that is not empty. */
struct ph_search_criteria {
    struct ph_bytes message_id;
    struct ph_bytes from; /* address_pattern.h */
    struct ph_bytes to;
    struct ph_bytes subject; /* folded */
    struct ph_bytes text;    /* folded */
    struct ph_time_range range;
    uint64_t min_bytes;
    uint64_t smaller_bytes;  /* 0: no limit */
    struct ph_bytes mailbox; /* as it is stored */
};

/* An empty value is an error, so that an unset shell variable does not widen a search. */
int ph_search_criteria_read(struct ph_operation *op, struct ph_search_criteria *out_criteria) PH_MUST_USE;
enum ph_mail_scan_depth ph_search_depth(const struct ph_search_criteria *criteria);
bool ph_search_is_in_range(const struct ph_search_criteria *criteria, int64_t date_ms);

/* Reads the filter "mailbox" as a stored name. It is empty if it is not given, and then selects all mailboxes. */
int ph_search_read_mailbox(struct ph_operation *op, struct ph_bytes *out_name) PH_MUST_USE;
bool ph_search_is_in_mailbox(struct ph_bytes wanted, struct ph_bytes name);

/* A mailbox of a user, or of that user's vault. */
struct ph_search_place {
    struct ph_id user;
    struct ph_mailbox mailbox;
    bool is_vault;
};

/* Evaluates the message ID, at INDEX of the page of SCAN. Returns a new item if it matches or cannot be read, else NULL. */
json_t *ph_search_evaluate(const struct ph_operation *op, const struct ph_search_criteria *criteria,
                           const struct ph_search_place *place, struct ph_mail_scan *scan, size_t index,
                           const struct ph_uuid *id);
/* Returns a new item that names the message ID, or with NULL the mailbox. FAILURE, unless it is NULL, becomes "error". */
json_t *ph_search_item(const struct ph_operation *op, const struct ph_search_place *place,
                       const struct ph_uuid *id, const struct ph_error *failure);

#endif
