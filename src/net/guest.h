/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connections that another loop than the pool's serves, such as HTTP's: they are listed among the pool's own (ph_pool_connections), closed
 * with them, and counted as sessions of their protocol. Any thread.
 *
 * Octets are the kernel's figures, as the list has them: with those of TLS, and none for a unix socket.
 */
#ifndef PH_NET_GUEST_H
#define PH_NET_GUEST_H

#include "net/pool.h"

struct ph_guest {
    const char *protocol; /* static; one that the pool's metrics have */
    struct ph_address peer;
    int fd; /* its owner's, who keeps it open until ph_guest_leave; shut down for reading where it is to be closed */
    bool has_tls;
    bool is_for_operators; /* counted, but neither listed nor closed */
    /* The pool's: */
    uint64_t id;
    uint64_t since_s;
    char user_id[PH_ID_MAX + 1];
    struct ph_user_count *user_count;
    bool is_session;
    bool is_unwanted; /* an operator closed it */
    uint64_t counted_in;
    uint64_t counted_out;
    struct ph_guest *next;
    struct ph_guest **previous;
};

/* Counts an accepted socket, and reports whether it is within net/descriptors.h. Return it in either case. */
bool ph_guest_take_descriptor(struct ph_pool *pool, bool is_for_operators);
void ph_guest_return_descriptor(struct ph_pool *pool);

/* It is a session from now on; with TLS, from ph_guest_secured. */
void ph_guest_enter(struct ph_pool *pool, struct ph_guest *guest);
/* Its handshake is done; VERSION as TLS writes it: 0x0304 is TLS 1.3. */
void ph_guest_secured(struct ph_pool *pool, struct ph_guest *guest, int version);
/* REASON: PH_CLOSE_SERVICE where its owner knows none; whether the peer hung up is seen here. */
void ph_guest_leave(struct ph_pool *pool, struct ph_guest *guest, enum ph_close_reason reason);
/* Whose the last request was, and from where: a web server in front brings those of many over one connection. */
void ph_guest_name(struct ph_pool *pool, struct ph_guest *guest, struct ph_id user,
                   const struct ph_address *peer);

/* Like ph_conn_admit_user. The connection counts for USER until it closes or is admitted for another user. */
bool ph_guest_admit_user(struct ph_pool *pool, struct ph_guest *guest, struct ph_id user);

/* Logs that the listener at ADDRESS lacks descriptors or memory. That is a problem until it accepts a connection. */
void ph_log_accept_failure(const struct ph_log *log, const char *address, int errnum);

/* Counts a refused connection, and logs it unless WHY is NULL. */
void ph_guest_refused(struct ph_pool *pool, const char *protocol, const struct ph_address *peer,
                      const char *why);

/* Octets are counted when a guest leaves, and here, for whoever reads the metrics. */
void ph_guests_count(struct ph_pool *pool);

#endif
