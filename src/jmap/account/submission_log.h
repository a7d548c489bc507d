/* SPDX-License-Identifier: Apache-2.0 */
/*
 * EmailSubmission objects, built from their events (store/account/submission.h). An event is a JSON object with some of:
 *
 *     created     the immutable properties
 *     recipients  {envelope address: the address in the queue, or its final DeliveryStatus}
 *     queueId     of the queued message
 *     status      {address in the queue: {smtpReply, delivered}}
 *     canceled, deleted, destroyed: true
 *
 * A record is the union of a submission's events. Their order matters only among deferrals, so servers need no common clock.
 * With sending off there are no records, and the state is constant.
 */
#ifndef PH_JMAP_SUBMISSION_LOG_H
#define PH_JMAP_SUBMISSION_LOG_H

#include "base/array.h"
#include "jmap/jmap-private.h"

enum {
    PH_SUBMISSION_VISIBLE_DAYS = 14,
    PH_SUBMISSION_DELAY_SECONDS_MAX = 7 * 86400, /* leaves time for the retries */
};

/* The events that one call has stored. */
struct ph_submission_writes {
    struct ph_uuid last;
    size_t count;
};

/* Stores an event of the caller's submission ID. Takes the reference to EVENT. */
int ph_submission_write(struct ph_jmap_call *call, struct ph_submission_writes *writes,
                        const struct ph_uuid *id, json_t *event) PH_MUST_USE;
/* Sets newState of a /set call to the state after WRITES. Sets oldState to null if there were other events in between. */
void ph_submission_answer_state(struct ph_jmap_call *call, const struct ph_submission_writes *writes,
                                const char *old_state);

/* Reads one record as a new reference. *OUT_RECORD is NULL if the submission does not exist. */
int ph_submission_read(struct ph_jmap_call *call, const struct ph_uuid *id, json_t **out_record) PH_MUST_USE;
/* Reads the EmailSubmission objects of all records, as a new array. */
int ph_submission_read_all(struct ph_jmap_call *call, json_t **out_objects) PH_MUST_USE;
/* Returns the EmailSubmission object of RECORD as a new reference. */
json_t *ph_submission_object(const char *id, const json_t *record);
/* Returns a DeliveryStatus object as a new reference. */
json_t *ph_submission_status(const char *reply, const char *delivered);

/* Reads the current state, into the call's arena. */
int ph_submission_state(struct ph_jmap_call *call, const char **out_state) PH_MUST_USE;

struct ph_submission_change {
    struct ph_uuid id;
    bool is_created;
    bool is_destroyed; /* by the client, or by age */
};

struct ph_submission_changes {
    PH_ARRAY(struct ph_submission_change) list; /* the caller frees it */
    const char *state;                          /* after these changes */
    bool has_more;
};

/* Finds up to MAX submissions that may have changed since the state SINCE. Refuses the call if that is impossible. */
int ph_submission_find_changes(struct ph_jmap_call *call, const char *since, size_t max,
                               struct ph_submission_changes *out_changes) PH_MUST_USE;

#endif
