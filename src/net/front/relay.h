/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One connection in the front process, between a client's socket and a stream to the core (net/front/frame.h). It has no timer and no
 * limit of its own: the core has those, and ends the connection.
 *
 * Threads: ph_relay_start from any; the rest from the one that waits on the tools' epoll descriptor.
 */
#ifndef PH_NET_FRONT_RELAY_H
#define PH_NET_FRONT_RELAY_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/epoll.h>

#include "net/client_ca.h"
#include "net/reader.h"
#include "net/tls.h"

struct ph_relay_certificates {
    pthread_mutex_t lock;
    struct ph_tls_context *tls; /* for new handshakes; may be NULL */
};

struct ph_relay_listener {
    const struct ph_reader *reader;
    struct ph_client_ca *client_ca; /* may be NULL */
    bool is_for_servers;
};

/* What the connections of one thread share. */
struct ph_relay_tools {
    int epoll_fd;
    struct ph_relay_certificates *certificates;
    struct ph_tls_batch *batch;
    struct ph_arena arena;
    uint8_t *scratch;
    atomic_uint started; /* connections */
};

int ph_relay_tools_init(struct ph_relay_tools *tools, struct ph_relay_certificates *certificates,
                        struct ph_error *err) PH_MUST_USE;
/* Takes both descriptors, which are non-blocking. */
void ph_relay_start(struct ph_relay_tools *tools, const struct ph_relay_listener *listener, int client_fd,
                    int core_fd);
/* Handles the result of one epoll_wait. */
void ph_relay_handle(struct ph_relay_tools *tools, const struct epoll_event *events, size_t count);

#endif
