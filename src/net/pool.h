/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The worker pool: threads that run whatever session has an event.
 *
 * The worker that gets a connection owns it until it arms it again, parks it or closes it. As many threads are awake as the
 * work needs, `workers` at most (net/scheduler.h). A worker about to wait for something that is not
 * the peer brackets it with ph_pool_blocking_begin and ph_pool_blocking_end, and a spare thread takes its place;
 * so a slow store does not stop other sessions, and few threads are awake when nothing is slow.
 *
 * Threads: ph_pool_listen before ph_pool_run; that from one thread; ph_pool_stop from any thread or a signal handler's follower.
 */
#ifndef PH_NET_POOL_H
#define PH_NET_POOL_H

#include <semaphore.h>

#include "base/clock.h"
#include "base/fair_queue.h"
#include "base/log.h"
#include "net/conn.h"

struct ph_pool;
struct ph_listener;
struct ph_client_ca;
struct ph_front;

struct ph_pool_options {
    unsigned workers;     /* runnable at a time; 0: twice the processors */
    unsigned threads_max; /* with those that wait in the store; 0: 64 */
    unsigned connections_max;
    unsigned connections_per_address_max;     /* 0: no limit; unix sockets are not counted */
    unsigned unauthenticated_per_address_max; /* the same, for those that have not logged in */
    unsigned connections_per_user_max;        /* 0: no limit */
    unsigned clients_max; /* outgoing connections (net/client.h); 0: derived from the descriptor limit */
    bool has_front;       /* an incoming connection then takes two descriptors */
    unsigned tls_handshake_ms;
    unsigned stop_grace_ms; /* how long sessions may take to finish what they are at when the pool stops */
    const struct ph_network *proxy_networks; /* who may send a PROXY header; borrowed */
    size_t proxy_network_count;
    const struct ph_log *log;
    const struct ph_clock *clock;
};

enum ph_listener_tls { PH_LISTENER_TLS_NONE, PH_LISTENER_TLS_START, PH_LISTENER_TLS_IMPLICIT };

struct ph_listener_options {
    const char *address; /* "127.0.0.1:110", "[::]:110", "unix:/path" ; port 0 takes a free one */
    enum ph_listener_tls tls;
    bool has_proxy_header;          /* every connection starts with one; those from elsewhere are refused */
    unsigned unix_mode;             /* permissions of a unix socket; 0: 0660 */
    struct ph_client_ca *client_ca; /* borrowed; NULL: clients are not asked for a certificate */
    bool has_sasl_external;         /* a client certificate may log its owner in */
    bool is_for_servers;            /* see ph_tls_accept */
    struct ph_front *front;         /* borrowed; NULL: this process reads from the clients */
    const struct ph_service *service;
    void *context; /* ph_conn_context() */
};

int ph_pool_new(const struct ph_pool_options *options, struct ph_pool **out_pool,
                struct ph_error *err) PH_MUST_USE;
/* After ph_pool_run has returned, or before it was called. */
void ph_pool_free(struct ph_pool **pool);

/* Binds and listens at once; connections are served once the pool runs. OUT_BOUND (PH_LISTENER_NAME_MAX octets,
 * may be NULL) gets the address with the real port. PH_EBUSY: in use; PH_EDENIED: no permission. */
enum { PH_LISTENER_NAME_MAX = 160 };
int ph_pool_listen(struct ph_pool *pool, const struct ph_listener_options *options, char *out_bound,
                   struct ph_error *err) PH_MUST_USE;

/* The certificates for every listener with TLS. May be called again while running (SIGHUP): new handshakes use
 * the new ones. The pool takes its own reference. */
void ph_pool_set_tls(struct ph_pool *pool, struct ph_tls_context *tls);

/* A reference of the caller's to what new handshakes use; NULL: there is no certificate. */
struct ph_tls_context *ph_pool_tls(struct ph_pool *pool);

/* Exempts NETWORKS from the limits per address. They are borrowed until ph_pool_free, even if replaced. Any thread. */
void ph_pool_set_trusted(struct ph_pool *pool, const struct ph_networks *networks);
/* Reports whether PEER is in the trusted networks. Any thread. */
bool ph_pool_trusts(const struct ph_pool *pool, const struct ph_address *peer);

/* Returns the share of work for PEER and USER, which need not be set. This machine and the trusted networks act for many clients, so they
 * have no share of their own. Any thread. */
struct ph_owners ph_pool_owners_of(const struct ph_pool *pool, const struct ph_address *peer,
                                   struct ph_id user);

/* Serves until ph_pool_stop: starts the workers, then waits. Every session has had closed() when it returns. */
int ph_pool_run(struct ph_pool *pool, struct ph_error *err) PH_MUST_USE;
/* Closes the listeners, lets each session finish its command, says goodbye. Safe from any thread, repeatedly. */
void ph_pool_stop(struct ph_pool *pool);

/* Keeps each session with the account that it has logged in to. The functions run on the worker that has the connection. */
struct ph_user_watch {
    /* Precedes each turn that may start a command, also before the login. It may block briefly. */
    void (*prepare)(void *ctx);
    /* Returns a number that `begin` gets back once the connection has a user. */
    uint64_t (*mark)(void *ctx);
    /* Precedes each turn of a session with a user. Returns false to end the session. */
    bool (*begin)(void *ctx, struct ph_id user, uint64_t mark);
    void *ctx;
};

/* WATCH is borrowed until it is replaced by NULL, which requires that no session is left. */
void ph_pool_watch_users(struct ph_pool *pool, const struct ph_user_watch *watch);

/* ---- For who has to be alone for a while; any thread but a worker ---- */

/* While it is held the pool accepts nobody: who connects waits in the kernel's queue. */
void ph_pool_hold(struct ph_pool *pool, bool is_held);
/* Until all sessions have ended by themselves, or for WAIT_MS. */
void ph_pool_await_sessions(struct ph_pool *pool, unsigned wait_ms);
/* Of a pool that is held: ends them as a stop does. Every session has had closed() when it returns. */
void ph_pool_end_sessions(struct ph_pool *pool, unsigned grace_ms);

/* ---- For whoever operates the server; any thread ---- */

struct ph_connection {
    uint64_t id;          /* as the log's `session` */
    const char *protocol; /* the service's name */
    struct ph_address peer;
    bool has_tls;
    uint64_t age_s;
    int64_t idle_ms;   /* since its peer last sent something; -1: not known, of a unix socket */
    int64_t octets_in; /* on the wire; -1: not known */
    int64_t octets_out;
    char user_id[PH_ID_MAX + 1]; /* the text of an id; "": nobody is logged in */
};
/* Fills OUT with those whose id is below BEFORE, newest first; returns how many, 0 at the end. Take pages of some hundred: new connections
 * wait while one is made. Sessions are not disturbed. */
unsigned ph_pool_connections(struct ph_pool *pool, uint64_t before, struct ph_connection *out, unsigned max);
/* Closes the one with this ID, or all of USER (ID 0), once each has finished the command it is at; returns how many. A
 * peer that does not read is cut off. */
unsigned ph_pool_close_connections(struct ph_pool *pool, uint64_t id, struct ph_id user);
/* The same but for guests. Unless CREDENTIAL is NULL, only those that logged in with it. */
unsigned ph_pool_close_sessions(struct ph_pool *pool, uint64_t id, struct ph_id user, const char *credential);
/* Calls EACH with the user of every connection that has one, under the pool's lock. */
void ph_pool_users(struct ph_pool *pool, void (*each)(struct ph_id user, void *ctx), void *ctx);

/* The pool takes no new sessions after DELAY_MS, and stops when those that run have ended, after TIMEOUT_MS more at the latest.
 * A session at rest is told goodbye and closed; one that has begun something (is_engaged) may finish it. Services for operators go on until the stop. Called again it
 * sets both times anew. */
void ph_pool_drain(struct ph_pool *pool, unsigned delay_ms, unsigned timeout_ms);
bool ph_pool_is_draining(const struct ph_pool *pool);
/* Reports whether the delay of a drain is over. */
bool ph_pool_is_closing(const struct ph_pool *pool);
struct ph_drain_count {
    unsigned sessions;
    unsigned deliveries; /* outgoing connections that await the reply to a message (ph_client_protect) */
};
/* True once it is over; *OUT_LEFT is what is open now, or was left then. */
bool ph_pool_is_drained(struct ph_pool *pool, struct ph_drain_count *out_left);

struct ph_pool_stats {
    unsigned connections;
    unsigned threads;
    unsigned busy; /* of these: have a session at hand now */
    uint64_t accepted;
    uint64_t refused; /* by a limit */
    uint64_t events;  /* times that a worker had something to do: stands still when all are idle */
};
void ph_pool_get_stats(struct ph_pool *pool, struct ph_pool_stats *out_stats);
/* What its workers have counted; the pool's. */
struct ph_metrics *ph_pool_metrics(struct ph_pool *pool);

/* For the thread that runs a session; elsewhere both do nothing. They nest. */
void ph_pool_blocking_begin(void);
void ph_pool_blocking_end(void);
/* sem_wait, between those two if it has to wait. Unlike with a condition, who is woken needs no lock that the waker still has. */
void ph_pool_wait(sem_t *semaphore);
/* A sleep between those two. */
void ph_pool_pause(uint64_t us);
/* Of random length below BOUND_US: those who compete for something would meet again after the same. */
void ph_pool_pause_below(const struct ph_rand *rand, uint32_t bound_us);

#endif
