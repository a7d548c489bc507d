/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The load generator of the working day. It runs in the network namespace that day.py sets up, so addresses and ports
 * are fixed. Any wrong reply or wrong message ends the program.
 */
#ifndef BENCH_DAY_H
#define BENCH_DAY_H

#include <pthread.h>
#include <stdatomic.h>

#include "mail.h"
#include "peer.h"

#define DAY_DOMAIN "bench.example"
#define DAY_PASSWORD "a-password-of-the-load"
#define DAY_USER "user%u@" DAY_DOMAIN
#define DAY_SENDER "author@sender%u.example"

enum {
    DAY_SENDER_DOMAINS = 200,
    DAY_MESSAGES_MAX = 1 << 20,
    DAY_UIDS_MAX = 256,
    DAY_HASH_BYTES = 45, /* SHA-256 in base64, with NUL */
};

/* Where a message must end up. */
enum day_place { DAY_INBOX, DAY_LISTS, DAY_SINK, DAY_SENT };

struct day_message {
    unsigned account;
    enum day_place place;
    bool is_stock; /* delivered before the day, without sender checks */
    bool is_accepted;
    char *signature; /* the DKIM-Signature field of incoming mail */
    atomic_uint arrivals;
};

struct day_account {
    pthread_mutex_t lock; /* held during an operation of the account's client */
    unsigned number;
    struct peer *imap; /* in IDLE between operations; NULL without a connected client */
    unsigned last_uid;
    unsigned uids[DAY_UIDS_MAX]; /* listed and still in INBOX */
    unsigned uid_count;
};

struct day {
    struct mail mail;
    EVP_PKEY *dkim_key;
    SSL_CTX *client_tls, *sink_tls;
    struct peer_target smtp, submission, imap, pop3, stock;
    const char *stock_greeting; /* EHLO or LHLO */
    int sink_fd;
    /* The first accounts have IMAP clients, the next ones POP3 clients. The rest only visit. */
    struct day_account *accounts;
    unsigned account_count, imap_count, pop3_count;
    struct day_message *messages;
    atomic_uint message_count, unrelayed, notifications;
};

/* One thread's connection and buffer. */
struct day_worker {
    struct day *day;
    struct peer peer;
    char *text;
};

struct day_task {
    struct day_account *account;
    unsigned message; /* for the operations that carry one */
    unsigned random;
};

/* What the lines of one message have shown so far. */
struct day_reading {
    bool has_id, has_spf, has_dkim, has_dmarc;
    unsigned id;
};

/* ---- day_mail.c ---- */

/* Writes message ID to the worker's buffer and returns its length. IS_FOR_SMTP adds dot-stuffing and the final dot. */
size_t day_mail_make(struct day_worker *worker, unsigned id, bool is_for_smtp);
/* Writes the RSA-2048 signature of TEXT in base64: 344 characters and a NUL. */
void day_sign(EVP_PKEY *key, const char *text, size_t len, char *out_encoded);
void day_mail_sign(struct day_worker *worker, unsigned id);
/* Adds a dot-stuffed line without its CRLF to a relaxed body hash. *BLANKS counts the empty lines held back. */
void day_hash_line(EVP_MD_CTX *hash, const char *line, size_t len, unsigned *blanks);
EVP_MD_CTX *day_hash_begin(void);
void day_hash_end(EVP_MD_CTX *hash, char out_text[DAY_HASH_BYTES]);
void day_read_line(struct day_reading *reading, const char *line);
/* Counts an arrival, and checks the place and the results of the sender checks. ACCOUNT is NULL at the sink. */
void day_note_arrival(struct day *day, const struct day_reading *reading, const struct day_account *account,
                      enum day_place place);

/* ---- Operations ---- */

typedef void day_operation(struct day_worker *worker, const struct day_task *task);

day_operation day_receive, day_send, day_poll;
day_operation day_connect, day_introduce, day_visit, day_list, day_read, day_flag, day_search, day_move,
    day_delete, day_save;
/* Reads what has not been listed in INBOX, and all of Lists and Sent. */
day_operation day_inspect;
/* Delivers COUNT messages from task->message on, in one session. */
void day_stock(struct day_worker *worker, const struct day_task *task, unsigned count);
void day_sink_start(struct day *day);

#endif
