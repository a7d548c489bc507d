/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What `user import` and `alias import` share. The command line parses the file and sends its entries in batches. A batch is a JSON
 * array in the request's content, so passwords appear in no argument. Each entry is answered by an item with "line", "outcome" and
 * possibly "message".
 */
#ifndef PH_ADMIN_ACCOUNT_LIST_PRIVATE_H
#define PH_ADMIN_ACCOUNT_LIST_PRIVATE_H

#include "admin/operations/functions.h"

/* The caller releases *OUT_ENTRIES. */
int ph_op_read_batch(struct ph_operation *op, size_t entries_max, json_t **out_entries) PH_MUST_USE;
/* Reports whether RESULT is the fault of one entry, so that the import continues. */
bool ph_op_is_entry_error(int result);
/* MESSAGE may be NULL. */
json_t *ph_op_outcome(const json_t *entry, const char *outcome, const char *message);

#endif
