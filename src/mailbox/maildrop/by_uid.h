/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The maildrop of Apache James's ordinary POP3 server (caps.lists_by_uid): the rows of messageIdTable in UID order, each with
 * its UID in decimal as the UIDL. That server does not maintain pop3metadata.
 *
 * After a COPY within a mailbox, James has one message id under two UIDs. Each is listed and deleted separately.
 */
#ifndef PH_MAILBOX_BY_UID_H
#define PH_MAILBOX_BY_UID_H

#include "mailbox/maildrop/maildrop.h"

/* Adds the rows of ph_store_message_view_read to LISTING. Call ph_by_uid_complete afterwards. */
int ph_by_uid_take(struct ph_pop3_listing *listing, struct ph_rows *rows, struct ph_error *err) PH_MUST_USE;

/* Reads the sizes that old rows lack from messageV3. Blocking. */
int ph_by_uid_complete(struct ph_db *db, struct ph_pop3_listing *listing, struct ph_error *err) PH_MUST_USE;

/* Adds to PLAN the removal of the marked entries from FIRST up to, but not including, END. Blocking. */
int ph_by_uid_expunge(const struct ph_maildrop *drop, const bool *is_deleted, size_t first, size_t end,
                      struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;

#endif
