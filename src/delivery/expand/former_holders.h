/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps what was meant for an address's former holder from the next one (account/identity.h). No function reads anything unless
 * an address or a domain has been given up, or a user has left. Errors are in the delivery's error. For the files of this layer.
 */
#ifndef PH_DELIVERY_FORMER_HOLDERS_H
#define PH_DELIVERY_FORMER_HOLDERS_H

#include "delivery/delivery-private.h"
#include "sieve/run.h"

/* An address in a script of USER means the account that had it when the script was stored. Replaces the addresses in ACTION, a redirect
 * or a notification, with the present ones. PH_EDENIED: such an account was removed or closed, or the domain may have another customer. */
int ph_former_follow_action(struct ph_delivery *delivery, struct ph_bytes user,
                            struct ph_sieve_action *action) PH_MUST_USE;

/* The same for the OWNER of the mailbox that ACTION files into. PH_EDENIED also if the account that had this name was renamed. */
int ph_former_check_owner(struct ph_delivery *delivery, struct ph_bytes user,
                          const struct ph_sieve_action *action, struct ph_bytes owner) PH_MUST_USE;

/* Rejects another server's bounce, with PH_EDENIED, if the mail that it returns was sent while another account had the address. */
int ph_former_check_bounce(struct ph_delivery *delivery) PH_MUST_USE;

#endif
