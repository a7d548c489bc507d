/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Outgoing connections on the worker pool. Each runs an ordinary struct ph_service and holds no thread while it waits.
 *
 * The differences from an accepted connection:
 * - open() is called once the connection is established (with implicit TLS, after the handshake). closed() is always
 *   called, even if open() was not. PH_STEP_TLS starts a client handshake, and tls_started() may write output.
 * - It is not a session: the session metrics, the connection list and the limits for incoming connections ignore it.
 * - A drain waits for it, and a stop gives it the grace period, only while it is protected (ph_client_protect).
 * - After a failed write, output is discarded and input() still gets what the peer sent before it closed.
 *
 * Threads: any for ph_client_connect; the other functions are for the connection's owner.
 */
#ifndef PH_NET_CLIENT_H
#define PH_NET_CLIENT_H

#include <openssl/types.h>

#include "net/pool.h"

struct ph_client_options {
    struct ph_address address;
    const char *unix_path;           /* if not NULL, used instead of the address */
    const struct ph_address *source; /* the address to connect from; NULL for any */
    unsigned connect_ms;             /* 0 for no limit */
    unsigned handshake_ms;           /* 0 for the pool's limit */
    bool is_implicit_tls;
    /* Returns a configured SSL from a context of ph_client_tls_context_new, or NULL and the reason. The connection
     * frees it. Required for TLS. */
    SSL *(*new_tls)(struct ph_conn *conn, struct ph_error *err);
    /* Called after the handshake, before anything is sent. An error ends the connection. May be NULL, and may block. */
    int (*check_tls)(struct ph_conn *conn, const struct ph_log *log, const SSL *ssl, struct ph_error *err);
    const struct ph_service *service;
    void *context; /* ph_conn_context() */
};

/* Starts to connect, without blocking and without calling the service. After an error the service is never called.
 * PH_EBUSY: the pool is stopping or held, or file descriptors are short. PH_EUNAVAILABLE: this machine cannot use the
 * address family. PH_EINVALID: the path is too long. */
int ph_client_connect(struct ph_pool *pool, const struct ph_client_options *options,
                      struct ph_error *err) PH_MUST_USE;

/* Returns why connecting or the TLS handshake failed, or an empty text. */
const char *ph_client_failure(const struct ph_conn *conn);

/* Closes with PH_CLOSE_TIMEOUT after MS from now, whatever is transferred until then. With 0, the idle timeout applies. */
void ph_client_set_deadline(struct ph_conn *conn, unsigned ms);

/* Reports whether the pool is stopping or held. It then cuts connections off, which looks like a close by the peer. */
bool ph_client_is_pool_ending(const struct ph_conn *conn);

/* Makes a drain or a stop wait for the connection, until ph_client_unprotect. False: it is too late for that. */
bool ph_client_protect(struct ph_conn *conn) PH_MUST_USE;
void ph_client_unprotect(struct ph_conn *conn);

/* While set, input that arrives before all output is written discards the rest of the output, and goes to input(). */
void ph_client_set_interruptible(struct ph_conn *conn, bool is_interruptible);
/* Whether output was discarded, after an interruption or a failed write. Nothing more can be sent then. */
bool ph_client_has_lost_output(const struct ph_conn *conn);

/* Creates a context for TLS 1.2 and later, set up for the pool's I/O. It trusts no CA. NULL: out of memory. */
SSL_CTX *ph_client_tls_context_new(void);

#endif
