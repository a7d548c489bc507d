/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Vacation settings in Apache James's tables: `vacation`, and `vacation_notification_registry` for the senders who got
 * a reply. Only for a keyspace that has PH_JAMES_VACATION. Reads block.
 */
#ifndef PH_MAILBOX_JAMES_VACATION_H
#define PH_MAILBOX_JAMES_VACATION_H

#include "db/james_tables.h"
#include "mailbox/user/vacation.h"

/* Reads USER's settings into ARENA. *OUT_WRITTEN_US is the time of their last change, or 0 if there are none. */
int ph_james_vacation_get(struct ph_db *db, struct ph_id user, struct ph_arena *arena,
                          struct ph_vacation *out_vacation, int64_t *out_written_us,
                          struct ph_error *err) PH_MUST_USE;
/* Calls EACH for every enabled vacation, with its dates but without its texts. */
int ph_james_vacation_list(struct ph_db *db,
                           void (*each)(struct ph_id user, const struct ph_vacation *vacation, void *ctx),
                           void *ctx, struct ph_error *err) PH_MUST_USE;
void ph_james_vacation_put(struct ph_plan *plan, struct ph_id user, const struct ph_vacation *vacation);
void ph_james_vacation_remove(struct ph_plan *plan, struct ph_id user);

void ph_james_vacation_clear_replies(struct ph_plan *plan, struct ph_id user);
int ph_james_vacation_has_replied(struct ph_db *db, struct ph_id user, struct ph_bytes sender,
                                  bool *out_has_replied, struct ph_error *err) PH_MUST_USE;
/* Records a reply to SENDER, for SECONDS. */
void ph_james_vacation_record_reply(struct ph_plan *plan, struct ph_id user, struct ph_bytes sender,
                                    int64_t seconds);

#endif
