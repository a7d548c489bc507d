/* SPDX-License-Identifier: Apache-2.0 */
/*
 * messageV3: a message by id, whatever mailboxes hold it. Written only for Apache James; on SQLite, a message that is not denormalized
 * has a row, with which its content goes. Read only where the metadata tables are incomplete.
 */
#ifndef PH_STORE_MESSAGE_H
#define PH_STORE_MESSAGE_H

#include "store/message/row.h"

void ph_store_message_add(struct ph_plan *plan, const struct ph_message_row *row);
/* Takes the row away once no row of imapUidTable has the message id any more. */
void ph_store_message_remove_unreferenced(struct ph_plan *plan, const struct ph_uuid *message_id);
/* Fills what *ROW lacks, by its message id. PH_ENOTFOUND. */
int ph_store_message_complete(struct ph_db *db, struct ph_message_row *row, struct ph_error *err) PH_MUST_USE;
/* The same of several, side by side; a row whose message is not found stays as it is. */
int ph_store_message_complete_all(struct ph_db *db, struct ph_message_row *const *rows, size_t count,
                                  struct ph_error *err) PH_MUST_USE;

#endif
