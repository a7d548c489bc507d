/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The front process, as the core sees it (docs/adr/0032-front-process.md). The core accepts a connection, and passes the socket on without
 * reading from it. The front reads the PROXY header, ends TLS and runs the protocol's reader (net/reader.h). Sessions stay in the core.
 *
 * This object gives the front its settings, and replaces a front that has ended or hangs. Meanwhile new clients wait in the listeners' queues.
 *
 * Threads: ph_front_update, ph_front_is_ready and ph_front_pass from any; the others from the thread that starts the server.
 */
#ifndef PH_NET_FRONT_FRONT_H
#define PH_NET_FRONT_FRONT_H

#include "net/pool.h"

struct ph_front;

struct ph_front_options {
    const struct ph_reader *const *readers; /* ends with NULL; ph_front_serve gets the same list */
    /* Starts a process that calls ph_front_serve (net/front/process.h) with its own copy of CONTROL_FD. */
    int (*start)(void *ctx, int control_fd, struct ph_error *err);
    /* Ends that process, and says in OUT_HOW how it has ended. */
    void (*stop)(void *ctx, struct ph_error *out_how);
    void *ctx;
    const struct ph_log *log;
    void (*check)(void *ctx); /* called every few seconds while the process runs; may be NULL */
};

/* Starts the first process, and does not wait for it. */
int ph_front_new(const struct ph_front_options *options, struct ph_front **out_front,
                 struct ph_error *err) PH_MUST_USE;
/* Call it once POOL has its listeners and certificates. Returns when the front is ready. If the front later fails to start ten times in
 * a row, POOL is stopped. */
int ph_front_start(struct ph_front *front, struct ph_pool *pool, struct ph_error *err) PH_MUST_USE;
/* Fails if the pool was stopped for that reason. FRONT may be NULL. */
int ph_front_check(struct ph_front *front, struct ph_error *err) PH_MUST_USE;
/* Sends the pool's certificates and the listeners' rules for client certificates again. FRONT may be NULL. */
void ph_front_update(struct ph_front *front);
/* Call it after the last session and the last update, and before the pool is freed. */
void ph_front_free(struct ph_front **front);

/* ---- For listeners ---- */

/* Returns the listener's number. */
unsigned ph_front_add_listener(struct ph_front *front, const struct ph_listener_options *options);
/* Reports whether a connection can be passed now. */
bool ph_front_is_ready(struct ph_front *front);
/* Gives the front copies of a client's socket and of its end of the connection's stream. Never blocks. */
bool ph_front_pass(struct ph_front *front, unsigned listener, int client_fd, int stream_fd);

#endif
