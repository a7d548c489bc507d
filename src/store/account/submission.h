/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outboundSubmissions: the events of each user's JMAP submissions. Events are only added, so writers need no coordination. Each one
 * is stored under two topics: its submission, and the user's log. Rows are kept for PH_SUBMISSION_KEPT_DAYS.
 */
#ifndef PH_STORE_SUBMISSION_H
#define PH_STORE_SUBMISSION_H

#include "base/id.h"
#include "db/db.h"

enum { PH_SUBMISSION_KEPT_DAYS = 30, PH_SUBMISSION_NEWEST_MAX = 64 };

struct ph_submission_event {
    struct ph_uuid id; /* a TimeUUID of when it happened */
    struct ph_uuid submission;
    struct ph_bytes data; /* UTF-8 */
};

/* Adds EVENT, whose data must live as long as PLAN, and removes some expired rows. */
void ph_store_submission_add(struct ph_db *db, struct ph_plan *plan, struct ph_id user,
                             const struct ph_submission_event *event);
void ph_store_submission_remove_user(struct ph_plan *plan, struct ph_id user);

/* Calls EACH for the events after AFTER, oldest first, until it returns false. SUBMISSION NULL means the whole log. EACH must
 * not use the store. */
int ph_store_submission_events(struct ph_db *db, struct ph_id user, const struct ph_uuid *submission,
                               const struct ph_uuid *after,
                               bool (*each)(const struct ph_submission_event *event, void *ctx), void *ctx,
                               struct ph_error *err) PH_MUST_USE;
/* Reads the ids of the newest events after AFTER, up to and including LAST; newest first. */
int ph_store_submission_newest(struct ph_db *db, struct ph_id user, const struct ph_uuid *after,
                               const struct ph_uuid *last, struct ph_uuid out_ids[PH_SUBMISSION_NEWEST_MAX],
                               size_t *out_count, struct ph_error *err) PH_MUST_USE;

/* Removes the expired events of all users from a local store. */
int ph_store_submission_expire(struct ph_db *db, uint64_t now_us, struct ph_error *err) PH_MUST_USE;

#endif
