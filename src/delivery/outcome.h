/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What became of each recipient, for the message history and `route test`. Stored copies are recorded by the mailbox layer.
 */
#ifndef PH_DELIVERY_OUTCOME_H
#define PH_DELIVERY_OUTCOME_H

#include "delivery/delivery.h"

/* Texts may be empty or NULL. */
struct ph_outcome {
    const char
        *event; /* "refused", "discarded", "redirected", "queued", "forwarded", "held", "withheld", ... */
    struct ph_bytes to; /* the envelope recipient */
    struct ph_id user;  /* whose mailbox, forward or submission it concerns */
    struct ph_bytes mailbox;
    const char *recipient; /* where it is sent */
    const char *reason;
    const struct ph_uuid *id; /* of the queued message */
    const char *route_sender; /* of the queued message: see ph_queue_route_sender */
    bool is_final;            /* it holds even if the delivery fails */
    struct ph_outcome *next;
    struct ph_id owner; /* the user or "@domain" that chose RECIPIENT, or PH_RULE_SITE for a journal */
};

struct ph_outcomes {
    struct ph_outcome *first;
    struct ph_outcome *last;
    unsigned count;
    bool has_refusal; /* of the content; one of a recipient does not count */
};

/* Makes a new delivery decide everything, but store, send and record nothing. */
void ph_delivery_set_dry_run(struct ph_delivery *delivery);
/* After a dry run: the outcomes, in order. They include the event "stored". */
const struct ph_outcome *ph_delivery_outcomes(const struct ph_delivery *delivery);

/* ---- For the files of this layer ---- */

/* Notes OUTCOME, whose texts must live as long as the delivery. */
void ph_outcome_add(struct ph_delivery *delivery, struct ph_outcome outcome);
/* Notes that TO or USER did not get the message. The texts are copied. */
void ph_outcome_refuse(struct ph_delivery *delivery, struct ph_bytes to, struct ph_id user,
                       const char *reason);
/* The same for an address of a local domain that does not exist. */
void ph_outcome_refuse_unknown(struct ph_delivery *delivery, struct ph_bytes to, const char *reason);
/* Writes what was noted to the history. Unless IS_STORED, only the final outcomes count. */
void ph_outcomes_write(struct ph_delivery *delivery, bool is_stored);

#endif
