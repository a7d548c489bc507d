/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The certificates of a server that uses ACME: those from the store, those of tls.certificates, and a temporary self-signed one
 * until there is any other. Every change goes to all listeners. Without acme.directory, these functions do nothing.
 */
#ifndef PH_APP_SERVER_CERTIFICATES_H
#define PH_APP_SERVER_CERTIFICATES_H

#include <pthread.h>

#include "acme/acme.h"
#include "app/config/config.h"
#include "net/tls_profile.h"

struct ph_server;

/* The lists are arrays of objects with "name", "chain" and "key", and "alternative" if it is one. */
struct ph_server_certificates {
    pthread_mutex_t lock; /* guards the next four */
    json_t *files;        /* kept in memory, because the server may lose the right to read them */
    json_t *issued;
    json_t *temporary;
    struct ph_tls_profile profile;
    const char *challenges[2];
    struct ph_acme *acme;
};

/* Reads the files of CONFIG, at the start and at a reload. The listeners get them if the pool exists. */
int ph_server_certificates_read(struct ph_server *server, const struct ph_config *config,
                                struct ph_error *err) PH_MUST_USE;
/* Gives the listeners their first certificates. */
int ph_server_certificates_apply(struct ph_server *server, struct ph_error *err) PH_MUST_USE;
/* Starts ACME on the open store. ph_acme_free(&certificates->acme) stops it. */
int ph_server_certificates_start(struct ph_server *server, struct ph_error *err) PH_MUST_USE;
void ph_server_certificates_fini(struct ph_server_certificates *certificates);

#endif
