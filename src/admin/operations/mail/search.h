/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The store's side of `posthouse search`. The command runs these operations in a loop. Each is short and concerns one
 * account, so the command can show progress and resume, and the audit log names every account that was searched.
 *
 *     search {CRITERIA, user or domain or neither}   an item {user} for each account to search. The result has "since" and
 *                                                    "until" as fixed times, if they were given. With "delete" it fails where
 *                                                    `search delete` would be refused.
 *     search account {CRITERIA, user, after}         items for matches and for what cannot be read. The result has "searched",
 *                                                    and "next" unless the account is complete: the next call's "after".
 *     search show {MESSAGES}                         the same items, for those of the messages that still exist
 *     search export {MESSAGES}                       for each message an item {id, begin}, its bytes, and then {id, end} or {id, error}
 *     search delete {MESSAGES}                       for each message an item {id, outcome}: "deleted", "held" or "missing"
 *
 * CRITERIA are message-id, from, to, subject, text, since, until, larger, smaller and mailbox.
 * MESSAGES are user, mailbox, vault and the list id.
 * Every call has "search", an id that links the audit records of one search.
 *
 * A match is {user, mailbox, vault, id, date, bytes, message_id, from, to, subject}, with "journal" for a journal copy. What cannot
 * be read is {user, mailbox, vault, id, error}, without id for a whole mailbox.
 */
#ifndef PH_ADMIN_OPERATIONS_SEARCH_H
#define PH_ADMIN_OPERATIONS_SEARCH_H

enum {
    PH_SEARCH_SHOW_MAX = 256, /* ids in one call */
    PH_SEARCH_BATCH_MAX = 20, /* for export and delete: as many as an audit record lists */
};

struct ph_operation;
int ph_op_search(struct ph_operation *op);
int ph_op_search_account(struct ph_operation *op);
int ph_op_search_show(struct ph_operation *op);
int ph_op_search_export(struct ph_operation *op);
int ph_op_search_delete(struct ph_operation *op);

#endif
