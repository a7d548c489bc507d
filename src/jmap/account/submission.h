/* SPDX-License-Identifier: Apache-2.0 */
/* Sending one message for EmailSubmission/set. */
#ifndef PH_JMAP_SUBMISSION_H
#define PH_JMAP_SUBMISSION_H

#include "jmap/email/compose.h"

struct ph_submission {
    struct ph_uuid id;
    const json_t *given; /* the object to create */
    uint64_t send_at_us; /* now, unless the envelope delays it */
    /* Set by ph_submission_send, with sending enabled: the submission's first event (submission_log.h). */
    json_t *event;
};

/* Checks and delivers the message (submission.c). If REFUSAL gets no type, the call's error has the reason. */
int ph_submission_send(struct ph_jmap_call *call, struct ph_submission *submission,
                       struct ph_jmap_refusal *refusal) PH_MUST_USE;

/* ---- SMTP parameters of the envelope (submission_envelope.c); both return the reason for a refusal, or NULL ---- */

/* Applies the parameters of mailFrom to DELIVERY, and sets the submission's time. */
const char *ph_submission_apply_sender(struct ph_jmap_call *call, struct ph_submission *submission,
                                       struct ph_delivery *delivery);
/* Applies PARAMETERS of an rcptTo address to the recipient number INDEX. */
const char *ph_submission_apply_recipient(const json_t *parameters, struct ph_delivery *delivery,
                                          unsigned index);

#endif
