/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Follows the ids in a queued message: its user, its owner, and the holders (delivery/expand/holders.h) of its addresses.
 *
 * Threads: any.
 */
#ifndef PH_DELIVERY_QUEUED_NAMES_H
#define PH_DELIVERY_QUEUED_NAMES_H

#include "delivery/delivery.h"
#include "queue/message.h"

/* Finds the account that submitted MESSAGE, if any. Returns false if it was removed. *OUT_USER is borrowed from MESSAGE. */
bool ph_queued_user(struct ph_accounts *accounts, const struct ph_queue_message *message,
                    struct ph_id *out_user);
/* The same for the account that owns MESSAGE. It is not set if a domain or the site owns it. */
bool ph_queued_owner(struct ph_accounts *accounts, const struct ph_queue_message *message,
                     struct ph_id *out_user);
/* Returns the owner's epoch if they were locked down after MESSAGE was queued or released, and otherwise 0. Does not block. */
uint64_t ph_queued_missed_epoch(struct ph_accounts *accounts, const struct ph_queue_message *message);

/* Returns PH_EDENIED, with the reason, if the account that submitted MESSAGE has lost its access. May block on the directory. */
int ph_queued_check_user(struct ph_accounts *accounts, const struct ph_queue_message *message,
                         struct ph_error *err) PH_MUST_USE;

/* Like ph_delivery_add_recipient, for a RECIPIENT of MESSAGE. PH_ENOTFOUND also if it is local and its holder was removed, or it is
 * no user and its domain has changed hands. */
int ph_delivery_add_queued_recipient(struct ph_delivery *delivery, const struct ph_queue_message *message,
                                     const struct ph_queue_recipient *recipient, unsigned *out_index,
                                     struct ph_error *err) PH_MUST_USE;
/* The same for its sender, who gets a DSN. That of a removed user reaches no local address, not even an alias that they sent as. */
int ph_delivery_add_queued_sender(struct ph_delivery *delivery, const struct ph_queue_message *message,
                                  unsigned *out_index, struct ph_error *err) PH_MUST_USE;

#endif
