/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of net share: the pool, its workers, and the connection behind net/conn.h.
 *
 * Ownership of a connection is a hand-over, never a lock: whoever arms it, or parks it, has lost it with
 * that very call. The housekeeper (the thread in ph_pool_run) looks at deadlines under the list lock and only
 * ever calls shutdown(2) and sets close_request; the owner sees either and closes. A connection has a deadline
 * only while it is armed: neither a slow store nor a park is the peer's fault.
 */
#ifndef PH_NET_NET_PRIVATE_H
#define PH_NET_NET_PRIVATE_H

#include <openssl/types.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>

#include "base/map.h"
#include "base/span.h"
#include "net/client_check.h"
#include "net/listen_socket.h"
#include "net/pool.h"
#include "net/scheduler.h"

enum {
    PH_CONN_INPUT_MAX = 64 * 1024,    /* what a service may leave unconsumed */
    PH_CONN_READ_BYTES = 32 * 1024,   /* read at a time, behind what was left */
    PH_CONN_HIGH_WATER = 64 * 1024,   /* ph_conn_out_is_full */
    PH_CONN_BURST_BYTES = 256 * 1024, /* the mark once the socket has taken this much without blocking */
    PH_CONN_OUTPUT_MAX = PH_CONN_BURST_BYTES + (1 << 20), /* one answer that is not a step function */
    PH_CONN_OUTPUT_KEPT = 3 * PH_CONN_BURST_BYTES,        /* a worker frees a larger buffer after the event */
    PH_CONN_DRAIN_MS = 2000,                              /* for a peer after our last line */
    PH_CONN_TURNS_MAX = 256,                              /* before others get the worker */
    PH_CONN_STINT_BYTES = 2 << 20,                        /* the same for much data, in and out */
    PH_CONN_STINT_MS = 20,                                /* and for steps that take long */
};

struct ph_client;
struct ph_compress;
struct ph_compress_tools;
struct ph_front_link;
struct ph_proxy_header;
struct ph_tls_batch;

struct ph_worker {
    struct ph_pool *pool;
    struct ph_buf out;
    struct ph_buf frames; /* the output, as the front process gets it */
    size_t sent;          /* bytes of output during this event */
    uint8_t *in;          /* PH_CONN_INPUT_MAX + PH_CONN_READ_BYTES */
    size_t in_at;
    size_t in_len; /* end of the data, from the start of `in` */
    bool is_dry;   /* a read would find nothing now, as far as we know without asking */
    struct ph_arena arena;
    ph_metrics_slot *shard;
    struct ph_compress_tools *compress_tools; /* NULL until it meets a connection that is compressed */
    struct ph_tls_batch *tls_batch;           /* NULL until it first sends more than one TLS record */
};

struct ph_listener {
    struct ph_pollable pollable;
    struct ph_listener *next;
    struct ph_pool *pool;
    struct ph_listener_options options;
    size_t metrics_at;       /* where the protocol's slots begin, in every shard */
    char *address;           /* the options' */
    struct ph_address local; /* what it is bound to */
    unsigned front_number;   /* with options.front */
    bool is_wildcard;        /* and each connection has an address of its own */
    struct ph_listen_socket socket;
    atomic_bool is_paused; /* out of descriptors, or the pool is held: the housekeeper arms it again */
    atomic_bool is_closed;
    _Atomic uint64_t complained_ms;
    struct ph_client *client; /* not NULL: this is the private listener of an outgoing connection */
};

/* The state that only an outgoing connection has (net/client.h). */
struct ph_client {
    struct ph_listener listener;
    SSL *(*new_tls)(struct ph_conn *conn, struct ph_error *err);
    int (*check_tls)(struct ph_conn *conn, const struct ph_log *log, const SSL *ssl, struct ph_error *err);
    unsigned handshake_ms;
    uint64_t deadline_ms; /* monotonic; 0: none */
    bool is_interruptible;
    bool has_lost_output;
    struct ph_error failure;
};

enum ph_conn_next {
    PH_NEXT_CONNECT,
    PH_NEXT_PROXY,
    PH_NEXT_HANDSHAKE,
    PH_NEXT_OPEN,
    PH_NEXT_INPUT,
    PH_NEXT_PRODUCE,
    PH_NEXT_RESUME,
    PH_NEXT_START_TLS,
    PH_NEXT_START_COMPRESS,
    PH_NEXT_TAKE_BACK, /* the socket, from the front process */
    PH_NEXT_CLOSE,
    PH_NEXT_DRAIN,
};

/* The close_request of a connection that waits for its peer between two commands, with nothing begun: whoever swaps it for a
 * reason ends it there, before the owner-to-be has looked at another octet. */
enum { PH_CLOSE_AT_REST = 255 };
/* The close_request of an outgoing connection that only a timeout or the end of the grace period may close. */
enum { PH_CLOSE_PROTECTED = 254 };

struct ph_conn {
    struct ph_pollable pollable;
    struct ph_listener *listener;
    struct ph_worker *worker; /* while owned */
    struct ph_conn *next;     /* the pool's list, under its lock */
    struct ph_conn **previous;
    SSL *ssl;
    struct ph_tls_context *tls;
    struct ph_client_check client_check;
    struct ph_front_link *front;  /* NULL: no front process has had it; set under the list lock */
    struct ph_compress *compress; /* NULL: it is not compressed */
    struct ph_span *span;         /* of the command at hand; NULL: it is not recorded */
    uint8_t *in_left;             /* input that was not consumed, while not owned */
    uint8_t *out_left;            /* output that the socket did not take */
    uint32_t in_left_len;
    uint32_t out_left_at;
    uint32_t out_left_len;
    uint32_t out_left_encrypted; /* this many bytes at the start of out_left are finished TLS records */
    unsigned timeout_ms;
    uint64_t phase_end_ms;        /* of a PROXY header, handshake or drain as a whole; 0: not begun */
    _Atomic uint64_t deadline_ms; /* monotonic; 0: none */
    atomic_uchar close_request;   /* 0, one of the two values above, or 1 + enum ph_close_reason */
    atomic_bool has_tls;          /* for others than the owner, who looks at ssl */
    /* Here, so that the bits below, which are read as a word, share none with the atomics above. */
    unsigned tick_ms;
    uint8_t next_action; /* enum ph_conn_next */
    uint8_t close_reason;
    bool is_drained : 1;         /* the socket gave less than it was asked for, and no event has come since */
    bool has_mark : 1;           /* in its input, at which a read stops short: the end, or urgent data */
    bool is_counted : 1;         /* in the addresses table */
    bool is_admitted : 1;        /* by ph_conn_admit_user */
    bool is_open : 1;            /* the service's open() was called */
    bool needs_input : 1;        /* what is left of the input was offered and is not enough */
    bool wants_output_event : 1; /* what the last TLS call or write waits for */
    bool is_read_blocked_on_output : 1;
    bool is_at_end : 1; /* the peer sends no more */
    bool expects_wakes : 1;
    bool is_peer_final : 1; /* a login proxy has named its client, or a user has logged in */
    bool has_login_proxy : 1;
    bool was_woken : 1;          /* since it was taken over */
    uint32_t since_s;            /* monotonic */
    _Atomic uint64_t tick_at_ms; /* when to wake it, while it is idle; 0: never */
    struct ph_waker *waker;      /* not set: nobody wakes it */
    uint64_t deadline_before_ms; /* the deadline that it had when it was taken over */
    uint64_t bytes_before;       /* the octets in and out, then */
    uint64_t id;
    uint64_t bytes_in;
    uint64_t bytes_out;
    struct ph_address peer;
    struct ph_address local;
    struct ph_address login_proxy; /* with has_login_proxy */
    char *peer_text;
    struct ph_id user;  /* the session's text, set under the list lock; not set: nobody */
    uint64_t user_mark; /* one more than the watch's mark before the login; 0: not taken yet */
    char *credential;   /* of the last login, set under the list lock; NULL: the password, or none */
    struct ph_user_count *user_count; /* under the list lock; NULL: not counted for a user */
    _Alignas(max_align_t) uint8_t session[];
};

static inline bool ph_conn_is_outgoing(const struct ph_conn *conn)
{
    return conn->listener->client != NULL;
}

/* Where the worker that has CONN counts what its protocol does. */
static inline ph_metrics_slot *ph_conn_slots(const struct ph_conn *conn)
{
    return conn->worker->shard + conn->listener->metrics_at;
}

struct ph_pool {
    struct ph_pool_options options;
    const struct ph_networks *_Atomic trusted_networks; /* may be NULL */
    const struct ph_networks *_Atomic login_proxies;    /* may be NULL */
    const struct ph_user_watch *_Atomic user_watch;     /* may be NULL */
    struct ph_metrics *metrics;
    struct ph_scheduler *scheduler;
    int wake_fd; /* eventfd: wakes the housekeeper */
    struct ph_listener *listeners;

    /* Connections. */
    pthread_mutex_t list_lock;
    struct ph_conn *connections;
    struct ph_guest *guests;   /* both the newest first */
    unsigned connection_count; /* incoming */
    unsigned client_count;     /* outgoing */
    unsigned guest_descriptors;
    unsigned descriptors_max; /* of incoming connections and guests together */
    struct ph_map addresses;  /* connection counts: registry.c */
    struct ph_map users;      /* the same by user: user_counts.c */
    struct ph_hash_key address_hash_key;
    uint64_t next_id;
    _Atomic uint64_t sweep_at_ms; /* no deadline or interval of a connection ends earlier */
    uint64_t accepted;
    uint64_t refused;
    struct ph_tls_context *tls;

    /* The drain: connections.c. */
    atomic_bool is_draining;
    _Atomic uint64_t drain_close_ms; /* when the listeners close */
    _Atomic uint64_t drain_end_ms;   /* when who is left has to go */
    atomic_bool refuses_protection;  /* ph_client_protect fails: the drain is about to end */
    atomic_uint drain_deliveries_left;
    atomic_uint drain_left;           /* how many that were */
    atomic_bool has_closed_listeners; /* and each session ends as soon as it is at rest */

    atomic_bool is_held;
    atomic_bool is_stopping;
    atomic_uint accepting; /* workers that may still add a connection, though is_stopping was set meanwhile */
    atomic_uint busy;
    _Atomic uint64_t rounds; /* of the housekeeper */
    _Atomic uint64_t next_client_warning_ms;
};

static inline bool ph_pool_refuses_clients(const struct ph_pool *pool)
{
    return atomic_load(&pool->is_stopping) || atomic_load(&pool->is_held);
}

/* What became of a handshake, in the order of base/metrics.def. VERSION as TLS writes it. */
enum ph_tls_outcome { PH_TLS_12, PH_TLS_13, PH_TLS_OTHER, PH_TLS_FAILED };
enum ph_tls_outcome ph_tls_outcome_of(int version);

/* conn.c */
struct ph_conn *ph_conn_new(struct ph_listener *listener, int fd, const struct ph_address *peer,
                            const struct ph_address *local);
/* The ready() of a connection; for a fresh one, EVENTS is 0. */
void ph_conn_run(struct ph_conn *conn, struct ph_worker *worker, uint32_t events);
void ph_conn_ask_close(struct ph_conn *conn, enum ph_close_reason reason);
/* Makes the owner look at close_request, or with IS_FINAL breaks the connection. For the owner, or under the list lock. */
void ph_conn_interrupt(struct ph_conn *conn, bool is_final);

/* wake.c */
/* It is about to wait for its peer and for news: its interval begins. */
void ph_wake_idle(struct ph_conn *conn);
/* Whether woken() is owed; it is no longer, then. */
bool ph_wake_take(struct ph_conn *conn);
/* The housekeeper's, under the list lock: its interval may have passed. */
void ph_wake_tick(struct ph_conn *conn, uint64_t now_ms);
/* The connection's end. */
void ph_wake_forget(struct ph_conn *conn);

/* turn.c: one step of a connection; none waits */
enum ph_turn {
    PH_TURN_GO_ON,
    PH_TURN_WAIT_INPUT,
    PH_TURN_WAIT_OUTPUT,
    PH_TURN_WAIT_HANG_UP, /* of the front process */
    PH_TURN_YIELD,        /* there is more to do, but others have waited long enough */
    PH_TURN_PARK,
    PH_TURN_FINISH,
};
enum ph_turn ph_conn_turn(struct ph_conn *conn);
/* Writes what was left and the worker's output. */
enum ph_turn ph_conn_flush(struct ph_conn *conn);
/* Write what there is, then close. */
enum ph_turn ph_conn_close_for(struct ph_conn *conn, enum ph_close_reason reason);
enum ph_turn ph_conn_go_to(struct ph_conn *conn, enum ph_conn_next next);
/* Ends the connection without a last write. */
enum ph_turn ph_conn_break(struct ph_conn *conn, enum ph_close_reason reason);
/* What follows a PROXY header (NULL: it is invalid) and a handshake (VERSION 0: it has failed), whichever process has done the work. */
enum ph_turn ph_conn_after_proxy(struct ph_conn *conn, const struct ph_proxy_header *header);
enum ph_turn ph_conn_after_handshake(struct ph_conn *conn, int version);
/* Gives the service a request of the front process. */
enum ph_turn ph_conn_run_request(struct ph_conn *conn, const void *request);
/* Logs a connection that is not served, and why. */
void ph_conn_log_refused(struct ph_conn *conn, const char *why);

/* registry.c: the list of connections and the count per address */
/* NULL, or why this one is too many. Puts CONN into the list in any case. */
const char *ph_registry_add(struct ph_pool *pool, struct ph_conn *conn);
/* Adds an outgoing connection, unless there are too many (PH_ELIMIT) or the pool is stopping or held (PH_EBUSY). */
int ph_registry_add_client(struct ph_pool *pool, struct ph_conn *conn);
/* Counts the address that a PROXY header gave; NULL, or why it is too many. */
const char *ph_registry_count_address(struct ph_pool *pool, struct ph_conn *conn);
/* Makes PEER the connection's address, and counts it there instead. Returns as ph_registry_count_address does. */
const char *ph_registry_change_address(struct ph_pool *pool, struct ph_conn *conn,
                                       const struct ph_address *peer);
void ph_registry_remove(struct ph_pool *pool, struct ph_conn *conn);
/* Makes sure that a sweep runs at AT_MS, unless that is 0. Call it after storing deadline_ms or tick_at_ms. */
void ph_registry_schedule(struct ph_pool *pool, uint64_t at_ms);
/* Deadlines that have passed; with SHUTDOWN true, every connection. */
void ph_registry_sweep(struct ph_pool *pool, uint64_t now_ms, bool is_shutdown);
/* connections.c: a round of the housekeeper's while the pool drains. True: nobody is left, or the time is over. */
bool ph_drain_round(struct ph_pool *pool, uint64_t now_ms);

/* Breaks what is left. */
void ph_registry_break(struct ph_pool *pool);
void ph_registry_init(struct ph_pool *pool);
void ph_registry_fini(struct ph_pool *pool);

/* io.c: bytes in and out of one connection, TLS or not */
enum ph_io {
    PH_IO_OK,
    PH_IO_AGAIN,
    PH_IO_END,
    PH_IO_NOTHING, /* of a read: octets came, and are no input yet */
};
enum ph_io ph_io_handshake(struct ph_conn *conn);
/* Reads once into the worker's buffer and sets its is_dry. */
enum ph_io ph_io_read(struct ph_conn *conn);
/* Writes what was left and the worker's output. AGAIN: the rest is left with the connection. */
enum ph_io ph_io_flush(struct ph_conn *conn);
void ph_io_log_tls_failure(struct ph_conn *conn, struct ph_bytes reason);
int ph_io_start_tls(struct ph_conn *conn);
void ph_io_stop_tls(struct ph_conn *conn);

/* conn_certificate.c */
/* Returns the listener's rule for client certificates, with a refusal going to the log. */
struct ph_client_check ph_conn_client_check(struct ph_conn *conn);
/* Logs the client's certificate, if it has one. Call it after the handshake, which proves that the client has the key. */
void ph_conn_log_certificate(struct ph_conn *conn);

/* client.c */
/* Returns the number of descriptors that incoming connections leave free, but at least a quarter of all. */
unsigned ph_clients_default_max(unsigned connections_max);
enum ph_io ph_client_finish_connect(struct ph_conn *conn);
int ph_client_start_tls(struct ph_conn *conn);
bool ph_client_accept_tls(struct ph_conn *conn);
void ph_client_note_tls_failure(struct ph_conn *conn);
/* Discards all unwritten output, and continues with input. */
void ph_client_drop_output(struct ph_conn *conn);
/* Does that if the connection is interruptible and the peer has sent something. */
void ph_client_check_interruption(struct ph_conn *conn);

/* listener.c */
void ph_listener_close(struct ph_listener *listener);
void ph_listener_free(struct ph_listener *listener);
/* False, with errno, the first time alone: see ph_scheduler_watch. */
bool ph_listener_arm(struct ph_listener *listener);

/* registry.c: counts CONN as not logged in again. The caller holds the list lock. */
void ph_registry_release_user(struct ph_pool *pool, struct ph_conn *conn);

/* user_counts.c. The caller holds the list lock. *COUNT is a connection's reference to its user's count, or NULL. */
/* Moves the connection to USER. Returns false, with the connection uncounted, if USER is at the limit. */
bool ph_user_count_take(struct ph_pool *pool, struct ph_id user, struct ph_user_count **count);
void ph_user_count_drop(struct ph_pool *pool, struct ph_user_count **count);

#endif
