/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Filters of incoming mail: sender authentication and milters. They see a message in the stages of an SMTP session, whether it
 * comes from one (smtp/filter.c) or not (run.h).
 *
 * At each stage the chain (chain.h) runs its filters in order, and stops at the first verdict other than PH_SMTP_CONTINUE. A
 * stage is reached only by a command that the server itself has accepted. No timeout runs while a filter works, so a filter
 * needs its own, and must complete its pending calls when the server stops.
 *
 * Threads: the functions for one client are called one at a time, possibly on workers, and must not block. During `run` and
 * until it completes, the filter may use the call and its delivery from any one thread. Functions of the delivery that may
 * block belong in `finish`.
 */
#ifndef PH_DELIVERY_FILTER_FILTER_H
#define PH_DELIVERY_FILTER_FILTER_H

#include "delivery/filter/edit.h"
#include "delivery/outgoing/sending.h"

struct ph_conn;

/* Who hands in the mail. Its texts are static. */
struct ph_filter_client {
    const struct ph_log *log;
    uint64_t session;     /* for the log */
    const char *protocol; /* for the log */
    enum ph_entry entry;
    struct ph_address peer;
    struct ph_address local;
    void (*resume)(void *ctx); /* continues the chain after a filter has completed; any thread */
    void *ctx;
};

enum ph_smtp_stage {
    PH_SMTP_STAGE_CONNECT, /* before the greeting; a refusal replaces it and closes the connection */
    PH_SMTP_STAGE_HELO,    /* again after STARTTLS; skipped by a client that starts with MAIL */
    PH_SMTP_STAGE_MAIL,
    PH_SMTP_STAGE_RCPT,
    PH_SMTP_STAGE_DATA,    /* before 354; with BDAT, right before PH_SMTP_STAGE_MESSAGE */
    PH_SMTP_STAGE_MESSAGE, /* the content is complete, and may be read and changed (delivery/filter/edit.h) */
    PH_SMTP_STAGE_UNKNOWN, /* an unknown command, whose line is in `parameters`; it is refused in any case */
};

enum ph_smtp_verdict {
    PH_SMTP_CONTINUE,
    PH_SMTP_REJECT,   /* this command: by default 550 5.7.1, or 554 at CONNECT */
    PH_SMTP_TEMPFAIL, /* this command: by default 451 4.7.1, or 421 at CONNECT */
    PH_SMTP_DISCARD,  /* from MAIL on: accept the message and store nothing; no filter sees the rest of it */
};

/* One stage of one filter. Texts stay valid until `finish` returns. */
struct ph_smtp_filter_call {
    enum ph_smtp_stage stage;
    const struct ph_filter_client *client;
    struct ph_conn *conn;    /* of an SMTP session, for the filters of that layer; only on a worker */
    const char *tls_version; /* NULL: no TLS */
    const char *tls_cipher;
    const char *certificate_subject; /* the common names in a verified client certificate; NULL: none */
    const char *certificate_issuer;
    const char *helo;      /* empty if there was none */
    const char *user;      /* NULL: not logged in */
    const char *mechanism; /* of the login */
    bool may_relay;
    struct ph_delivery *delivery; /* from MAIL on; otherwise NULL */
    const char *sender;           /* from MAIL on, without <> */
    const char *recipient;        /* at RCPT, without <> */
    unsigned recipient_index;     /* at RCPT, in the delivery */
    const char *parameters;       /* at MAIL and RCPT: the ESMTP parameters, separated by spaces */

    /* Set by the filter, in `run` or `finish`. */
    enum ph_smtp_verdict verdict;
    /* NULL for the default. Otherwise a 4xx or 5xx reply with its code, such as "554 5.7.1 Spam", and CRLF between lines.
     * It must stay valid until the filter's next function after `finish`. 421 and 521 close the connection. */
    const char *reply;
};

struct ph_smtp_filter {
    const char *name; /* for the log */
    /* Returns the state for a new client, or NULL if the filter does not apply to it. CLIENT is valid during the call. */
    void *(*open)(const struct ph_smtp_filter *filter, const struct ph_filter_client *client);
    /* Returns true if the stage is complete. Otherwise the filter calls ph_smtp_filter_done once, possibly before it returns. */
    bool (*run)(void *state, struct ph_smtp_filter_call *call);
    /* Called after each completed `run`. It may block on the store, change the delivery and set the verdict.
     * May be NULL. */
    void (*finish)(void *state, struct ph_smtp_filter_call *call);
    /* The content as it arrives, without dot-stuffing. May be NULL. */
    void (*content)(void *state, struct ph_bytes bytes);
    /* The transaction has ended, for any reason. The filter may not have seen all of its stages, or any. */
    void (*reset)(void *state);
    /* The last call; never while a `run` is pending. */
    void (*close)(void *state);
};

/* Completes a `run` that returned false. Any thread; it must be the filter's last use of CALL and its state. */
static inline void ph_smtp_filter_done(struct ph_smtp_filter_call *call)
{
    call->client->resume(call->client->ctx);
}

/* Begins a log line about CLIENT, with the fields of ph_conn_log. */
void ph_filter_log_begin(const struct ph_filter_client *client, struct ph_log_line *line,
                         enum ph_log_level level, const char *event);

#endif
