/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The address of a milter, in the spellings of Postfix and Sendmail. Pure.
 */
#ifndef PH_MILTER_ADDRESS_H
#define PH_MILTER_ADDRESS_H

#include "dns/endpoint.h"

enum { PH_MILTER_PATH_MAX = 108 }; /* with the NUL, as in struct sockaddr_un */

struct ph_milter_address {
    char path[PH_MILTER_PATH_MAX]; /* of a unix socket; empty for TCP */
    struct ph_endpoint endpoint;   /* of TCP, always with a port */
};

/* Parses HOST:PORT, inet:HOST:PORT, inet:PORT@HOST, inet6:..., unix:/PATH, local:/PATH or /PATH. localhost is 127.0.0.1. */
bool ph_milter_address_parse(struct ph_bytes text, struct ph_milter_address *out_address);

#endif
