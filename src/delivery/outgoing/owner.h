/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The owner of a copy that leaves the site: an account, or else a domain ("@example.org"). It is empty for the site's own mail.
 * Sending limits and suspension apply to the owner, and a rewritten sender is in its domain.
 *
 *     a recipient that the origin names    the origin's account; for a report, the domain that caused it
 *     a forward or a redirect              the user who has it
 *     an alias or a group                  the user who writes to it, if they have the same customer; else its domain
 *
 * A queued message has one owner. For the files of this layer. Errors are in the delivery's error.
 */
#ifndef PH_DELIVERY_OUTGOING_OWNER_H
#define PH_DELIVERY_OUTGOING_OWNER_H

#include "delivery/delivery-private.h"

/* Returns the owner of a copy for an outside target. FORWARDER and SOURCE are as in struct ph_outside_target. SENDER is the account
 * that named the address, or empty. The result points into the arguments. */
struct ph_id ph_owner_of_target(const struct ph_delivery *delivery, struct ph_id sender,
                                struct ph_id forwarder, struct ph_bytes source);
/* Reports whether OWNER or its domain is suspended. A lockdown suspends too. */
bool ph_owner_is_suspended(const struct ph_delivery *delivery, struct ph_id owner);
/* Reports whether OWNER has as much mail in the queue as it may, and raises that as a problem. Never for mail that was in the queue before. */
bool ph_owner_has_used_share(const struct ph_delivery *delivery, struct ph_id owner);
/* Reports whether so much undeliverable mail is held that a new copy of OWNER must not be queued. Anyone can cause such mail with a
 * forged sender. Never for mail of a user, a local program or the server, so that a stranger cannot stop that. */
bool ph_owner_is_hold_full(const struct ph_delivery *delivery, struct ph_id owner);
/* Refuses ADDRESS temporarily, with PH_EOVERQUOTA, if one of those two limits applies to one of its outside copies. */
int ph_owner_check_share(struct ph_delivery *delivery, struct ph_bytes address,
                         const struct ph_resolved *resolved, struct ph_error *err) PH_MUST_USE;
/* Returns PH_EDENIED for automatic mail of a suspended owner. Only a report for a local user passes. Also refuses a journal
 * copy that would be discarded, so that it is held. */
int ph_owner_check_recipient(const struct ph_delivery *delivery, const struct ph_resolved *resolved,
                             struct ph_error *err) PH_MUST_USE;

/* One outside recipient. */
struct ph_owned_copy {
    struct ph_queue_recipient recipient;
    struct ph_outcome about;
    struct ph_id owner;
    bool is_counted; /* by ph_owner_count_forward */
};

/* The outside recipients of one content. */
struct ph_owned_copies {
    struct ph_queue_message envelope; /* without id, sender and recipients */
    const struct ph_blob_content *content;
    struct ph_owned_copy *list;
    unsigned count;
    struct ph_id
        owner; /* the caller has counted its copies; the envelope's hold and SENDER_USE are for them */
    enum ph_sender_use sender_use;
    bool may_take_id; /* the first message gets the id that the client is told */
};

/* Counts COUNT recipients toward the limits of OWNER, or sets the hold of MESSAGE. */
int ph_owner_admit(struct ph_delivery *delivery, struct ph_id owner, unsigned count,
                   struct ph_queue_message *message) PH_MUST_USE;
/* Counts one recipient of a forward toward the limits of USER, before the local copies are chosen. If it would exceed one, it is not
 * counted. The copy is then admitted like any other, and USER must keep the message, so that a held copy is not the only one. */
int ph_owner_count_forward(struct ph_delivery *delivery, struct ph_id user, bool *out_is_counted) PH_MUST_USE;
/* Admits the copies of the other owners, and adds a queue message for each owner to the delivery's plan. */
int ph_owner_enqueue(struct ph_delivery *delivery, const struct ph_owned_copies *copies) PH_MUST_USE;

/* Repeats the check of the sender's own share when the message is complete, and counts it, so that parallel messages cannot pass the limit together. */
int ph_owner_reserve_share(struct ph_delivery *delivery) PH_MUST_USE;

#endif
