/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The verified host name of an SMTP client, which spam filters expect from the MTA: the name in its PTR record, if that
 * name has the client's address. Threads: as for dns/resolver.h.
 */
#ifndef PH_MILTER_PEER_NAME_H
#define PH_MILTER_PEER_NAME_H

#include "dns/addresses.h"

struct ph_peer_name {
    struct ph_resolver *resolver;
    struct ph_address address;
    void (*done)(void *ctx);
    void *ctx;

    char name[PH_HOST_NAME_MAX]; /* empty if there is no PTR record */
    bool is_verified;
};

/* Sets name and is_verified, then calls `done` once, possibly before returning. A loopback address is localhost. */
void ph_peer_name_find(struct ph_peer_name *lookup);

#endif
