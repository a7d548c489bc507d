/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the SMTP client share. Except where noted, a client belongs to the worker that owns its connection. */
#ifndef PH_OUTBOUND_SMTP_CLIENT_PRIVATE_H
#define PH_OUTBOUND_SMTP_CLIENT_PRIVATE_H

#include <pthread.h>

#include "net/client.h"
#include "outbound/route/tokens.h"
#include "outbound/smtp/client.h"
#include "outbound/smtp/content.h"
#include "outbound/smtp/reply.h"
#include "outbound/smtp/stuffing.h"

struct ph_smtp_clients {
    struct ph_pool *pool;
    struct ph_queue *queue;
    struct ph_signer *signer;
    char *spool_directory;
    char *hostname;
    struct ph_smtp_timeouts timeouts;
    const struct ph_smtp_sources *_Atomic sources; /* may be NULL */
    struct ph_tokens *tokens;
    SSL_CTX *tls;
    X509_STORE *authorities;
    pthread_mutex_t authorities_lock;
    bool has_system_authorities; /* loaded at first use; under the lock */
};

/* What the client is waiting for. */
enum ph_smtp_stage {
    PH_CLIENT_CONNECT,
    PH_CLIENT_GREETING,
    PH_CLIENT_EHLO, /* or LHLO */
    PH_CLIENT_HELO,
    PH_CLIENT_STARTTLS,
    PH_CLIENT_HANDSHAKE,
    PH_CLIENT_AUTH,
    PH_CLIENT_IDLE, /* this and the later stages follow the event `ready` */
    PH_CLIENT_RSET,
    PH_CLIENT_MAIL,
    PH_CLIENT_RCPT,
    PH_CLIENT_DATA,
    PH_CLIENT_CONTENT,
    PH_CLIENT_FINAL,
    PH_CLIENT_CLOSING,
};

struct ph_smtp_login {
    unsigned step; /* responses sent */
    char *token;   /* for XOAUTH2 */
    bool awaits_token;
    bool has_retried;
};

/* The running transaction. Its arrays and texts are in the client's arena. */
struct ph_smtp_sending {
    struct ph_smtp_transaction transaction;
    const struct ph_queue_message *message;
    struct ph_queue_outcome *outcomes; /* an empty status means undecided */
    const char *sender;
    const char **addresses; /* for each RCPT command */
    unsigned *positions;    /* for each RCPT command: the index of its outcome */
    unsigned rcpt_count;
    unsigned commands_sent; /* RSET is number 0, MAIL 1; then each RCPT, and DATA */
    unsigned replies_read;
    unsigned accepted;
    unsigned answered;  /* LMTP: how many of those have had their reply to the final dot */
    unsigned next_rcpt; /* LMTP: where to look for the next of them */
    bool uses_utf8;
    bool is_sender_refused;
    bool has_skipped_lines; /* of replies; one of them may have been meant as a whole reply */
    struct ph_smtp_content content;
    struct ph_stuffing stuffing;
};

struct ph_smtp_client {
    struct ph_smtp_clients *clients;
    struct ph_route *route;
    const struct ph_route_host *host;
    struct ph_smtp_client_events events;
    void *ctx;

    /* The owner's requests, from any thread. */
    pthread_mutex_t lock;
    struct ph_waker *waker;
    struct ph_smtp_transaction request; /* none if its item is NULL */
    bool wants_quit;
    bool is_waiting; /* a request must wake the connection */

    struct ph_conn *conn;
    enum ph_smtp_stage stage;
    enum ph_tls_level tls_level;
    char tls[32];
    char fallback[PH_QUEUE_REPLY_MAX]; /* why the session is weaker than the server's normal one; or empty */
    bool has_tls_failed;               /* this connection replaces one whose handshake failed */
    struct ph_remote_reply reply;
    bool has_more_input; /* the peer has sent more than this reply */
    struct ph_remote_features features;
    struct ph_smtp_login login;
    bool needs_reset;
    bool is_reused;
    bool has_sent_quit;  /* while it waits for the reply to the final dot */
    bool must_reconnect; /* once this connection is closed */
    bool has_been_ready;
    struct ph_queue_result failure; /* why `ready` will not come; none if its status is empty */
    struct ph_arena arena;
    struct ph_smtp_sending sending;
};

static inline bool ph_smtp_client_has(const struct ph_smtp_client *client, enum ph_remote_extension extension)
{
    return (client->features.extensions & extension) != 0;
}

/* As in Postfix, only mail that has waited goes in clear text after a failed handshake. */
static inline bool ph_smtp_must_wait_for_tls(const struct ph_smtp_client *client,
                                             const struct ph_smtp_transaction *transaction)
{
    return client->has_tls_failed && !transaction->has_waited;
}

/* clients.c */
/* Creates the SSL that enforces LEVEL for HOST. */
SSL *ph_smtp_clients_new_tls(struct ph_smtp_clients *clients, const struct ph_route_host *host,
                             enum ph_tls_level level, struct ph_error *err);

/* result.c; the texts of results are in the client's arena */
/* The class of STATUS decides the state. */
struct ph_queue_result ph_smtp_local_result(struct ph_smtp_client *client, const char *status,
                                            const char *format, ...) PH_PRINTF(3, 4);
/* Converts the current reply. */
struct ph_queue_result ph_smtp_reply_result(struct ph_smtp_client *client);
/* The same, but a permanent refusal is treated as temporary. */
struct ph_queue_result ph_smtp_deferring_result(struct ph_smtp_client *client);
/* Records why the session is weaker than the server's normal one, unless there is a reason already. */
void ph_smtp_note_fallback(struct ph_smtp_client *client, const char *reason);
/* After a fallback, makes a permanent failure temporary and adds the reason. */
void ph_smtp_apply_fallback(struct ph_smtp_client *client, struct ph_queue_result *result);
/* Describes a reply that the protocol does not allow at this stage. */
struct ph_queue_result ph_smtp_protocol_result(struct ph_smtp_client *client, const char *problem);
/* Describes the loss of the connection at this stage. */
struct ph_queue_result ph_smtp_closed_result(struct ph_smtp_client *client, enum ph_close_reason reason);

/* client.c */
/* Waits for a reply at STAGE. */
enum ph_step ph_smtp_client_expect(struct ph_smtp_client *client, enum ph_smtp_stage stage);
/* Sends QUIT and closes. */
enum ph_step ph_smtp_client_leave(struct ph_smtp_client *client);
/* The same before `ready`, with the reason for the owner. */
enum ph_step ph_smtp_client_give_up(struct ph_smtp_client *client, struct ph_queue_result failure);
/* Leaves, and starts TRANSACTION on a new connection. If that cannot be opened, the transaction counts as not started. */
enum ph_step ph_smtp_client_reconnect(struct ph_smtp_client *client,
                                      const struct ph_smtp_transaction *transaction);
/* Reports `ready`, and continues with the owner's request. */
enum ph_step ph_smtp_client_become_ready(struct ph_smtp_client *client);

/* hello.c: from the greeting to `ready` */
enum ph_step ph_smtp_hello_reply(struct ph_smtp_client *client);
void ph_smtp_hello_secured(struct ph_smtp_client *client);

/* login.c */
enum ph_step ph_smtp_login_begin(struct ph_smtp_client *client);
enum ph_step ph_smtp_login_woken(struct ph_smtp_client *client);
enum ph_step ph_smtp_login_reply(struct ph_smtp_client *client);

/* prepare.c */
/* Fills in `sending`. Recipients that this server cannot take get their outcome, and no RCPT command. */
void ph_smtp_sending_prepare(struct ph_smtp_client *client, const struct ph_smtp_transaction *transaction);
/* Gives RESULT to all recipients that have no outcome yet. */
void ph_smtp_sending_decide(struct ph_smtp_sending *sending, struct ph_queue_result result);

/* transaction.c; after a transaction that leaves the connection usable, the stage is PH_CLIENT_IDLE */
enum ph_step ph_smtp_sending_begin(struct ph_smtp_client *client,
                                   const struct ph_smtp_transaction *transaction);
enum ph_step ph_smtp_sending_reply(struct ph_smtp_client *client);
enum ph_step ph_smtp_sending_produce(struct ph_smtp_client *client);
/* Ends the transaction because the connection is unusable. */
enum ph_step ph_smtp_sending_abort(struct ph_smtp_client *client, struct ph_queue_result result,
                                   bool is_host_fault);

#endif
