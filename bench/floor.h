/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The floor of the working day: a server that answers the clients of day.c with only the work that any server must do.
 * It makes TLS handshakes, encrypts, verifies and makes DKIM signatures, hashes a verified password quickly, writes each
 * message and each change once, and shares syncs. It keeps all metadata in memory, trusts its clients, and searches nothing.
 * Each connection has a blocking thread.
 */
#ifndef BENCH_FLOOR_H
#define BENCH_FLOOR_H

#include <sys/types.h>

#include "day.h"
#include "message.h"

enum { FLOOR_TEXT_BYTES = 1 << 20, FLOOR_ROOM_BYTES = 1024 };

struct floor_message {
    off_t offset;
    size_t len;
    char *listing; /* the header fields that the clients list */
    bool is_seen, is_gone;
};

struct floor_mailbox {
    struct floor_message *messages; /* the UID is the index plus one */
    unsigned count;
};

struct floor_account {
    struct floor_mailbox mailboxes[DAY_SENT + 1]; /* by enum day_place */
    int news_fd;                                  /* an eventfd while a client is connected, otherwise 0 */
};

struct floor {
    SSL_CTX *server_tls, *client_tls;
    EVP_PKEY *dkim_key;
    struct floor_account *accounts;
    int fd;
    pthread_mutex_t lock; /* of the accounts and the offsets */
    pthread_cond_t synced_more;
    off_t written, synced;
    bool is_syncing;
    pthread_mutex_t relay_lock;
    struct peer relay;
};

struct floor_session {
    struct floor *floor;
    struct floor_account *account;
    struct peer peer;
    char text[FLOOR_TEXT_BYTES];
};

/* Appends to the file, waits for a shared sync, and returns the offset. */
off_t floor_write(struct floor *floor, const char *text, size_t len);
/* Stores TEXT, which ends with a NUL at LEN, for the session's account. */
void floor_store(struct floor_session *session, enum day_place place, const char *text, size_t len);
/* Selects the account whose name "userN" is the first in LINE. */
void floor_select_account(struct floor_session *session, const char *line);
void floor_check_password(const char *line);
__attribute__((format(printf, 2, 3))) void floor_reply(struct floor_session *session, const char *format,
                                                       ...);
bool floor_starts(const char *line, const char *prefix);

void floor_serve_smtp(struct floor_session *session);
void floor_serve_imap(struct floor_session *session);
void floor_serve_pop3(struct floor_session *session);

#endif
