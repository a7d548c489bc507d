/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The other servers of a store that several have, asked by their admin API for what each alone knows.
 *
 * Threads: any. Blocking: for half a minute at most with each.
 */
#ifndef PH_ADMIN_PEERS_H
#define PH_ADMIN_PEERS_H

#include <jansson.h>

#include "base/error.h"

struct ph_peers {
    const char *const *urls; /* of their admin listeners; this server's own may be among them */
    size_t count;
    const char *token_file; /* read each time, so that a new token needs no restart */
    const char *ca_file;    /* PEM; "": those that the system trusts */
};

/* A header of answers: which process gave it. */
#define PH_PEER_PROCESS "Posthouse-Process"

/* Asks URL, one of PEERS', for the array at PATH, which begins with "/". *OUT_LIST is the caller's to release; NULL where PROCESS
 * answered, which is who asks. */
int ph_peer_ask(const struct ph_peers *peers, const char *url, const char *path, const char *process,
                json_t **out_list, struct ph_error *err) PH_MUST_USE;

#endif
