/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An HTTP/1.1 listener over libmicrohttpd. Event loops serve the connections and handlers run on worker threads, so a
 * handler may block and an idle connection uses no thread. It knows no routes and no users.
 *
 * A request goes two steps. `admit` sees its header, and says how much content may follow or answers at once, so that
 * nobody unknown sends us much (a body of up to 32 KiB is read first). `answer` has the content. Either may be called on several threads at once, for several
 * requests. What they fill is sent as the peer takes it.
 *
 * Paths and parameters are as the client wrote them, with their %XX: who takes them apart decodes the parts (http/uri.h).
 */
#ifndef PH_HTTP_HTTP_H
#define PH_HTTP_HTTP_H

#include <stdatomic.h>
#include <sys/types.h>

#include "base/buf.h"
#include "base/id.h"
#include "base/spool.h"
#include "http/certificates.h"
#include "net/address.h"

struct ph_http_exchange;

struct ph_http_request {
    const char *method;       /* "GET"; HEAD is told apart, its content is not sent */
    const char *path;         /* begins with "/" */
    struct ph_spool *content; /* NULL in admit; empty where there is none */
    struct ph_address peer;
    bool has_tls;
    void *connection;
    struct ph_http_exchange *exchange;
};

/* The value of a header field, or NULL. */
const char *ph_http_header(const struct ph_http_request *request, const char *name);
/* Every parameter behind the "?", as written; VALUE is "" where there is no "=". EACH's false ends it. */
void ph_http_parameters(const struct ph_http_request *request,
                        bool (*each)(void *ctx, const char *name, const char *value), void *ctx);

/* Whether the peer has closed the connection: nobody is left to hear the answer. REQUEST lives until that has been sent. */
bool ph_http_is_gone(const struct ph_http_request *request);

/* Whose the request is, for the list of connections. */
void ph_http_is_of(const struct ph_http_request *request, struct ph_id user);
/* Counts the request's connection for USER. Returns false if USER has too many connections. */
bool ph_http_admit_user(const struct ph_http_request *request, struct ph_id user);

enum { PH_HTTP_FIELDS_MAX = 8 };

/* Content that lies somewhere, and is read as the peer takes it. */
struct ph_http_source {
    uint64_t size; /* PH_HTTP_SIZE_UNKNOWN: as much as comes */
    /* Returns how many octets it put into OUT, behind those before; 0 at the end, -1 where it cannot go on: then the connection ends, so that
     * nobody takes a part for the whole. */
    ssize_t (*read)(void *ctx, char *out, size_t max);
    void (*end)(void *ctx); /* once, whatever happened to the connection */
    void *ctx;
};
#define PH_HTTP_SIZE_UNKNOWN UINT64_MAX

/* The bytes of a channel's connection, after TLS decryption. */
struct ph_http_wire {
    int fd;
    void *tls;
    bool is_chunked; /* the handler must frame the response body as chunks (RFC 9112 section 7.1) */
};
/* As recv and send that do not block: -1 and errno EAGAIN. */
ssize_t ph_http_wire_recv(struct ph_http_wire *wire, void *out, size_t max);
ssize_t ph_http_wire_send(struct ph_http_wire *wire, const void *octets, size_t len);
bool ph_http_wire_has_more(const struct ph_http_wire *wire);

/* What a channel waits for before it runs again, besides ph_http_wake and its timers. */
enum ph_http_wait {
    PH_HTTP_WAIT_READABLE,
    PH_HTTP_WAIT_WRITABLE,
    PH_HTTP_WAIT_HANGUP,
    PH_HTTP_WAIT_NOTHING, /* it has more work now */
    PH_HTTP_WAIT_DONE,    /* close the connection */
};
/* Sends OUT from *SENT on. Returns NOTHING once all is sent, and then clears both; otherwise WRITABLE or DONE. */
enum ph_http_wait ph_http_wire_flush(struct ph_http_wire *wire, struct ph_buf *out, size_t *sent);

/* Takes over the connection after the response header: an event stream, or another protocol (RFC 9110 section 7.8).
 * The functions are called one at a time, on any thread. The request stays valid until END has returned. */
struct ph_http_channel_handler {
    const char *upgrade; /* static: the other protocol; NULL for a response body */
    /* Does the pending work. May block on the store, but not on the client. Must finish soon once IS_ENDING. */
    enum ph_http_wait (*run)(void *ctx, struct ph_http_wire *wire, bool is_ending);
    /* Reports whether a timer has expired and RUN is needed. Called once a second; must not block. */
    bool (*is_due)(void *ctx);
    void (*end)(void *ctx); /* once, whether or not it ran */
    void *ctx;
};
/* Makes the channel of REQUEST run soon. Any thread, from the start of `answer` until the handler's END returns. */
void ph_http_wake(const struct ph_http_request *request);

struct ph_http_response {
    unsigned status;
    const char *type; /* of the content: static; NULL: none */
    struct ph_spool content;
    struct ph_http_source source;           /* in place of content; read NULL: none */
    struct ph_http_channel_handler channel; /* the same; run NULL: none */
    struct {
        const char *name; /* static */
        char *value;      /* owned */
    } fields[PH_HTTP_FIELDS_MAX];
    size_t field_count;
    char by[64]; /* who asked, for the log; "": nobody known */
    char customer
        [256];       /* the first domain of the customer who asked, for its share of the listener; "": none */
    bool is_routine; /* the request is logged only at level debug */
    /* NULL, or called once, when all has been sent or the peer is gone. */
    void (*sent)(void *ctx);
    void *sent_ctx;
};
/* VALUE is copied. */
void ph_http_response_add(struct ph_http_response *response, const char *name, const char *value);

struct ph_client_ca;
struct ph_pool;
struct ph_http_options {
    const char *address; /* as net/listen_socket.h says */
    unsigned unix_mode;
    struct ph_http_certificates *certificates; /* NULL: no TLS; borrowed */
    struct ph_client_ca *client_ca;            /* NULL: clients are not asked for a certificate; borrowed */
    /* NULL, or returns the PEM certificate and key that answer TLS-ALPN-01 for HOST (RFC 8737). The caller frees both. */
    bool (*acme_challenge)(void *ctx, const char *host, char **out_certificate, char **out_key);
    const char *spool_directory; /* borrowed */
    unsigned connections_max;
    const char *limit_name; /* static: what sets connections_max, for the log */
    atomic_uint
        *connection_count; /* borrowed, and shared by the listeners that share the limit; NULL: its own */
    unsigned connections_per_address_max; /* see http/peers.h; 0: no limit */
    unsigned timeout_seconds;             /* how long a client may be silent */
    /* Where this machine is the peer, who asks is what X-Forwarded-For ends with, if it is there. */
    bool is_behind_proxy;
    /* Returns true with *OUT_CONTENT_MAX, or false with a response. */
    bool (*admit)(void *ctx, const struct ph_http_request *request, uint64_t *out_content_max,
                  struct ph_http_response *response);
    void (*answer)(void *ctx, const struct ph_http_request *request, struct ph_http_response *response);
    void *ctx;
    struct ph_pool *pool;  /* lists, closes and counts its connections too (net/guest.h). Borrowed */
    const char *protocol;  /* the name that they have there */
    bool is_for_operators; /* they are counted only */
    const struct ph_log *log;
    const struct ph_clock *clock;
};

struct ph_http_server;

/* OUT_BOUND (PH_LISTENER_NAME_MAX octets, or NULL) gets the address with its real port. Errors as of the socket. Nothing is
 * answered before ph_http_server_start. */
int ph_http_server_new(const struct ph_http_options *options, struct ph_http_server **out_server,
                       char *out_bound, struct ph_error *err) PH_MUST_USE;
int ph_http_server_start(struct ph_http_server *server, struct ph_error *err) PH_MUST_USE;
/* Takes no more connections, and waits for those who are being answered, some seconds at most. The socket stays, and it
 * may be started again. */
void ph_http_server_stop(struct ph_http_server *server);
/* Stops it first. */
void ph_http_server_free(struct ph_http_server **server);

#endif
