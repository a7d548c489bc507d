/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One outgoing SMTP or LMTP connection, on the worker pool. It holds no thread while it waits for the peer.
 *
 * After ph_smtp_client_open, events arrive one at a time on workers: `ready`, then any number of `result`, then `closed`.
 * After `ready` and after each `result` the client waits until its owner calls ph_smtp_client_send or ph_smtp_client_quit.
 * The owner may do that at any later time and on any thread, while holding its own lock: neither function blocks or calls an
 * event. The peer may close a waiting connection; the client stays valid until `closed` returns.
 *
 * A client may replace its connection without an event, for example when MAIL is refused on a reused one.
 */
#ifndef PH_OUTBOUND_SMTP_CLIENT_H
#define PH_OUTBOUND_SMTP_CLIENT_H

#include "net/pool.h"
#include "outbound/route.h"
#include "queue/queue.h"

struct ph_signer;
struct ph_smtp_client;
struct ph_smtp_clients; /* what all clients share: the pool, TLS set-up, timeouts and the EHLO name */

/* Each is the time for one whole reply or step, however slowly the peer sends (RFC 5321 section 4.5.3.2). */
struct ph_smtp_timeouts {
    unsigned connect_ms;
    unsigned command_ms; /* the greeting, the TLS handshake, and the reply to each command */
    unsigned content_ms; /* for the peer to read the next block of content */
    unsigned final_ms;   /* the reply to the final dot */
};

/* Texts are copied. */
struct ph_smtp_clients_options {
    struct ph_pool *pool;
    struct ph_queue *queue;
    struct ph_signer *signer; /* this and the directory are for mail that is converted to 7 bits */
    const char *spool_directory;
    const char *hostname;             /* for EHLO */
    const char *ca_file;              /* trusted in addition to the system's CAs; NULL or empty for none */
    struct ph_smtp_timeouts timeouts; /* 0 selects the default */
};

/* PH_EINVALID: the CA file is unusable. */
int ph_smtp_clients_new(const struct ph_smtp_clients_options *options, struct ph_smtp_clients **out_clients,
                        struct ph_error *err) PH_MUST_USE;

/* The addresses to connect from. Both arrays are indexed by ph_address_is_ipv4. */
struct ph_smtp_sources {
    struct ph_address addresses[2];
    bool is_set[2];
};
/* An empty text leaves the choice to the system. */
int ph_smtp_sources_parse(const char *ipv4, const char *ipv6, struct ph_smtp_sources *out_sources,
                          struct ph_error *err) PH_MUST_USE;
/* Applies SOURCES to new connections. They are borrowed until ph_smtp_clients_free, even if replaced. Any thread. */
void ph_smtp_clients_set_sources(struct ph_smtp_clients *clients, const struct ph_smtp_sources *sources);

/* Call when every client has had `closed`, which is so after ph_pool_run or ph_pool_end_sessions. */
void ph_smtp_clients_free(struct ph_smtp_clients **clients);

/* The owner's memory, borrowed until `result` or `closed`. */
struct ph_smtp_transaction {
    struct ph_queue_item *item;
    const unsigned *recipients; /* indexes in the message */
    unsigned recipient_count;
    bool has_waited; /* it may go in clear text after opportunistic TLS has failed */
};

/* Valid during the event. */
struct ph_smtp_result {
    const struct ph_queue_outcome *outcomes; /* one for each recipient of the transaction, in its order */
    bool has_dsn; /* the remote server got the DSN parameters, so it reports success itself */
    bool
        is_host_fault; /* the connection broke or timed out, or the reply was 421: another host may do better */
    bool is_sender_refused; /* the outcomes are from the reply to MAIL */
    bool is_reusable;       /* if false, `closed` follows and the owner calls nothing */
    const char *tls;        /* "TLSv1.3 dane"; empty for clear text */
};

struct ph_smtp_client_events {
    /* The greeting, EHLO, TLS and AUTH are done. */
    void (*ready)(void *ctx, struct ph_smtp_client *client);
    void (*result)(void *ctx, struct ph_smtp_client *client, const struct ph_smtp_result *result);
    /* The last event. FAILURE says why `ready` never came, and is NULL otherwise. A transaction that has had no `result`
     * was not started, so it can be sent elsewhere. */
    void (*closed)(void *ctx, const struct ph_queue_result *failure);
};

/* Connects to ROUTE's host number HOST. On an error there are no events. If the handshake fails at PH_TLS_LEVEL_MAY, the
 * client connects again in clear text, and defers each transaction that has not waited with 4.7.5.
 * The client takes its own reference to ROUTE. Any thread may call this;
 * it does not block or call an event. A refused connection is reported by `closed`. PH_EBUSY is no fault of the host: the
 * pool is stopping or held, or file descriptors are short. */
int ph_smtp_client_open(struct ph_smtp_clients *clients, struct ph_route *route, unsigned host,
                        const struct ph_smtp_client_events *events, void *ctx,
                        struct ph_error *err) PH_MUST_USE;
void ph_smtp_client_send(struct ph_smtp_client *client, const struct ph_smtp_transaction *transaction);
void ph_smtp_client_quit(struct ph_smtp_client *client);

#endif
