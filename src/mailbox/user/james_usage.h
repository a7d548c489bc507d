/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps Apache James's quota usage counters current. Posthouse itself never relies on them. In a store without those
 * counters, these functions do nothing.
 *
 * An update joins a round trip that the plan has anyway, and is not awaited. It is not idempotent, so a timeout or a
 * repeated plan can leave a counter wrong: task/repair/james_quotas.h corrects that.
 * Threads: any.
 */
#ifndef PH_MAILBOX_JAMES_USAGE_H
#define PH_MAILBOX_JAMES_USAGE_H

#include "mailbox/mailbox.h"
#include "store/account/james_usage.h"
#include "store/account/usage.h"
#include "store/message/row.h"

bool ph_james_usage_is_kept(const struct ph_mailboxes *mailboxes);

/* Counts the messages that PLAN adds to USER's mailboxes. */
void ph_james_usage_add(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *added,
                        struct ph_plan *plan);
/* Subtracts the messages whose listing rows PLAN removes from USER's mailboxes. */
void ph_james_usage_remove(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *removed,
                           struct ph_plan *plan);

/* Adds ROW to *REMOVED. Blocks if the row lacks its size. */
int ph_james_usage_tally(struct ph_mailboxes *mailboxes, const struct ph_message_row *row,
                         struct ph_usage *removed, struct ph_error *err) PH_MUST_USE;
/* Like ph_james_usage_remove, for the owner of MAILBOX. Blocks to read the owner. */
int ph_james_usage_remove_from(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                               const struct ph_usage *removed, struct ph_plan *plan,
                               struct ph_error *err) PH_MUST_USE;

/* ---- Repair. These block. ---- */

enum { PH_JAMES_USAGE_TABLES = 2 };

struct ph_james_usage_drift {
    struct ph_usage actual;
    struct ph_james_usage missing[PH_JAMES_USAGE_TABLES]; /* the actual usage minus each table's counters */
    bool is_busy; /* the counters changed during every read, so `missing` is unknown and zero */
};

int ph_james_usage_compare(struct ph_mailboxes *mailboxes, struct ph_id user,
                           struct ph_james_usage_drift *out_drift, struct ph_error *err) PH_MUST_USE;
bool ph_james_usage_has_drift(const struct ph_james_usage_drift *drift);
/* Sends the updates that remove DRIFT. Read the counters again to learn whether they arrived. */
int ph_james_usage_correct(struct ph_mailboxes *mailboxes, struct ph_id user,
                           const struct ph_james_usage_drift *drift, struct ph_error *err) PH_MUST_USE;

#endif
