/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the expunge log of a deleted mailbox for PH_EXPUNGED_DAYS, so that JMAP can still report its messages as removed. A log that
 * has expired is removed by the daily purge, or when its user deletes a mailbox. Does nothing where logs expire by themselves.
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_DELETED_LOGS_H
#define PH_MAILBOX_DELETED_LOGS_H

#include "mailbox/mailbox.h"

/* Adds to PLAN, which deletes ROW, the record of its log and the removal of expired logs. */
struct ph_mailbox_row;
int ph_deleted_logs_add(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                        struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;
/* Adds to PLAN the removal of the expired logs of USER. */
int ph_deleted_logs_expire(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                           struct ph_error *err) PH_MUST_USE;
/* Adds to PLAN the removal of the logs of all deleted mailboxes of USER. */
int ph_deleted_logs_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                                struct ph_error *err) PH_MUST_USE;

/* Finds the deleted mailbox of USER that MATCHES selects. PH_ENOTFOUND: there is none, or it has no log. The caller checks rights. */
int ph_deleted_logs_find(struct ph_mailboxes *mailboxes, struct ph_id user,
                         bool (*matches)(const struct ph_uuid *mailbox, const void *ctx), const void *ctx,
                         struct ph_uuid *out_mailbox, struct ph_error *err) PH_MUST_USE;

#endif
