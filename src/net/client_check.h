/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a listener's rule for client certificates to one handshake. Threads: the connection's owner. */
#ifndef PH_NET_CLIENT_CHECK_H
#define PH_NET_CLIENT_CHECK_H

#include "net/client_ca.h"

struct ph_client_check {
    struct ph_client_ca *ca; /* NULL: the client is not asked for a certificate */
    void (*refused)(void *ctx, const X509 *leaf, const struct ph_error *failure);
    void *ctx;
};

/* CHECK must live until the handshake has ended. False: out of memory. */
bool ph_client_check_attach(SSL *ssl, struct ph_client_check *check);
/* The callback for SSL_CTX_set_cert_verify_callback. */
int ph_client_check_verify(X509_STORE_CTX *context, void *unused);

#endif
