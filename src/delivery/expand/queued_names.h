/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The names in a queued message mean the accounts that had them when it was queued (account/identity.h).
 *
 * Threads: any.
 */
#ifndef PH_DELIVERY_QUEUED_NAMES_H
#define PH_DELIVERY_QUEUED_NAMES_H

#include "delivery/delivery.h"
#include "queue/message.h"

/* Finds the present name of the account that submitted MESSAGE. Returns false, and the name it had, if it was removed. */
bool ph_queued_user(struct ph_accounts *accounts, const struct ph_queue_message *message,
                    struct ph_arena *arena, struct ph_bytes *out_user);

/* The same for the account that owns MESSAGE. The name is empty if a domain or the site owns it. */
bool ph_queued_owner(struct ph_accounts *accounts, const struct ph_queue_message *message,
                     struct ph_arena *arena, struct ph_bytes *out_user);

/* Returns PH_EDENIED, with the reason, if the account that submitted MESSAGE has lost its access. May block on the directory. */
int ph_queued_check_user(struct ph_accounts *accounts, const struct ph_queue_message *message,
                         struct ph_error *err) PH_MUST_USE;

/* Replaces the local *ADDRESS with the present name of the account that had it at AT_US, if that differs; it then loses its subaddress.
 * PH_ENOTFOUND: that account was removed. */
int ph_delivery_follow_address(struct ph_delivery *delivery, uint64_t at_us,
                               struct ph_bytes *address) PH_MUST_USE;
/* Finds when ADDRESS was removed as the alias of a user, if another user has had it since. Otherwise *OUT_US is 0. */
int ph_delivery_find_alias_removal(struct ph_delivery *delivery, struct ph_bytes address, uint64_t *out_us,
                                   struct ph_error *err) PH_MUST_USE;

/* Reports whether USER and the canonical ADDRESS have different customers, and one of them has changed hands since AT_US. */
bool ph_delivery_has_parted(struct ph_delivery *delivery, struct ph_bytes user, struct ph_bytes address,
                            uint64_t at_us);

/* Like ph_delivery_add_recipient, for a local recipient of MESSAGE. PH_ENOTFOUND also if that account was removed, and
 * for any other address whose domain has changed hands. */
int ph_delivery_add_queued_recipient(struct ph_delivery *delivery, const struct ph_queue_message *message,
                                     const char *address, unsigned *out_index,
                                     struct ph_error *err) PH_MUST_USE;
/* The same for its sender, who gets a DSN. That of a removed user reaches no local address, not even an alias that they sent as. */
int ph_delivery_add_queued_sender(struct ph_delivery *delivery, const struct ph_queue_message *message,
                                  unsigned *out_index, struct ph_error *err) PH_MUST_USE;

#endif
