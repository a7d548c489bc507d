/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who may use a sender address: the user whose name it is, with or without a subaddress; the only user to whom it leads as an alias
 * or through the catch-all of its own domain; and users who were granted it. Forwards change nothing, and a group is nobody's. No
 * setting opens an address of a domain that is isolated from the user's (account/domain_settings.h).
 */
#ifndef PH_DELIVERY_SENDER_H
#define PH_DELIVERY_SENDER_H

#include "delivery/delivery.h"

/* PH_OK; PH_EDENIED: the address is not USER's. Blocks in the store. */
int ph_sender_check(struct ph_accounts *accounts, char subaddress_separator, struct ph_id user,
                    struct ph_bytes sender, struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;
/* The same, unless the configuration lets users send as anyone, or only under their own name. */
int ph_deliveries_check_sender(struct ph_deliveries *deliveries, struct ph_id user, struct ph_bytes sender,
                               struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

struct ph_author {
    struct ph_deliveries *deliveries;
    struct ph_id user;
    struct ph_arena *arena;
    struct ph_error *err;
    bool ignores_names; /* addresses in display names and comments are not checked */
    bool
        checks_only_isolation; /* any author passes who is not in a domain that is isolated from the user's */
};
/* Applies that check to the From and Sender fields of HEADER, as ph_from_check describes. */
int ph_sender_check_header(const struct ph_author *author, struct ph_bytes header) PH_MUST_USE;

#endif
