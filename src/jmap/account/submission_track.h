/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records what happens to a queued message in its JMAP submission. The message names the submission in its ENVID.
 *
 * Threads: any. The functions that take a store block on it.
 */
#ifndef PH_JMAP_SUBMISSION_TRACK_H
#define PH_JMAP_SUBMISSION_TRACK_H

#include <jansson.h>

#include "account/accounts.h"
#include "db/db.h"
#include "queue/queue.h"

#define PH_SUBMISSION_ENVID_PREFIX "jmap-"

struct ph_submission_store {
    struct ph_db *db;
    struct ph_uuid_gen *ids;
    struct ph_accounts *accounts; /* only for ph_submission_track */
};

/* Stores EVENT, whose reference it takes. submission_log.h describes the events. OUT_EVENT_ID may be NULL. */
int ph_submission_append(const struct ph_submission_store *store, struct ph_id user, const struct ph_uuid *id,
                         json_t *event, struct ph_uuid *out_event_id, struct ph_error *err) PH_MUST_USE;

/* Returns false if MESSAGE did not come from JMAP. */
bool ph_submission_of(const struct ph_queue_message *message, struct ph_uuid *out_id);

/* The runner's hooks. CTX is a struct ph_submission_store. */
bool ph_submission_is_tracked(const struct ph_queue_message *message);
int ph_submission_track(void *ctx, const struct ph_queue_message *message,
                        const struct ph_queue_outcome *outcomes, unsigned count,
                        struct ph_error *err) PH_MUST_USE;

/* Records that an administrator deleted the COUNT recipients ADDRESSES from the queue, or with none the whole message. */
int ph_submission_track_deletion(const struct ph_submission_store *store, struct ph_id user,
                                 const struct ph_uuid *id, const char *const *addresses, unsigned count,
                                 struct ph_error *err) PH_MUST_USE;

#endif
