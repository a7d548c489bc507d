/* SPDX-License-Identifier: Apache-2.0 */
/*     posthouse-floor ACCOUNTS DKIM_KEY PEM FILE */
#include "floor.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/pem.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum { STACK_BYTES = 256 * 1024, SHORT_SESSION_THREADS = 96 };

struct listener {
    uint16_t port;
    bool is_tls;
    void (*serve)(struct floor_session *session);
    struct floor *floor;
    int fd;
};

static void *require(void *pointer)
{
    if (pointer == NULL) {
        fail("out of memory");
    }
    return pointer;
}

bool floor_starts(const char *line, const char *prefix)
{
    return strncmp(line, prefix, strlen(prefix)) == 0;
}

void floor_reply(struct floor_session *session, const char *format, ...)
{
    char text[FLOOR_ROOM_BYTES];
    va_list arguments;
    va_start(arguments, format);
    const int len = vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    (void)peer_try_send(&session->peer, text, (size_t)len); /* the next read notices a closed connection */
}

void floor_select_account(struct floor_session *session, const char *line)
{
    session->account = &session->floor->accounts[strtoul(strstr(line, "user") + 4, NULL, 10)];
}

void floor_check_password(const char *line)
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    SHA256((const unsigned char *)line, strlen(line), digest);
}

off_t floor_write(struct floor *floor, const char *text, size_t len)
{
    pthread_mutex_lock(&floor->lock);
    const off_t offset = floor->written;
    if (pwrite(floor->fd, text, len, offset) != (ssize_t)len) {
        fail("cannot write");
    }
    floor->written += (off_t)len;
    while (floor->synced <= offset) {
        if (floor->is_syncing) {
            pthread_cond_wait(&floor->synced_more, &floor->lock);
            continue;
        }
        const off_t end = floor->written;
        floor->is_syncing = true;
        pthread_mutex_unlock(&floor->lock);
        if (fdatasync(floor->fd) != 0) {
            fail("cannot sync");
        }
        pthread_mutex_lock(&floor->lock);
        floor->is_syncing = false;
        floor->synced = end;
        pthread_cond_broadcast(&floor->synced_more);
    }
    pthread_mutex_unlock(&floor->lock);
    return offset;
}

static char *make_listing(const char *text)
{
    static const char *const names[] = {
        "From:", "To:", "Cc:", "Subject:", "Date:", "Message-ID:", "Authentication-Results:"};
    char listing[8 * FLOOR_ROOM_BYTES];
    char *at = listing;
    for (const char *end; *text != '\r'; text = end) {
        end = strchr(text, '\n') + 1;
        for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
            at = floor_starts(text, names[i]) ? mempcpy(at, text, (size_t)(end - text)) : at;
        }
    }
    return require(strndup(listing, (size_t)(at - listing)));
}

void floor_store(struct floor_session *session, enum day_place place, const char *text, size_t len)
{
    struct floor *floor = session->floor;
    const struct floor_message message = {
        .offset = floor_write(floor, text, len), .len = len, .listing = make_listing(text)};
    struct floor_mailbox *mailbox = &session->account->mailboxes[place];
    pthread_mutex_lock(&floor->lock);
    mailbox->messages = require(reallocarray(mailbox->messages, mailbox->count + 1, sizeof message));
    mailbox->messages[mailbox->count++] = message;
    if (place == DAY_INBOX && session->account->news_fd != 0) {
        eventfd_write(session->account->news_fd, 1);
    }
    pthread_mutex_unlock(&floor->lock);
}

static void *accept_sessions(void *context)
{
    const struct listener *listener = context;
    struct floor_session *session = require(calloc(1, sizeof *session));
    session->floor = listener->floor;
    for (;;) {
        session->peer.start = session->peer.end = 0;
        session->peer.fd = accept4(listener->fd, NULL, NULL, SOCK_CLOEXEC);
        if (session->peer.fd < 0) {
            fail("cannot accept a connection on port %u", listener->port);
        }
        if (listener->is_tls) {
            peer_start_tls(&session->peer, session->floor->server_tls);
        }
        listener->serve(session);
        peer_close(&session->peer);
    }
    return NULL;
}

static void start_listener(struct listener *listener, size_t threads)
{
    const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(listener->port)};
    const int on = 1;
    listener->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    setsockopt(listener->fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    setsockopt(listener->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    if (bind(listener->fd, (const struct sockaddr *)&address, sizeof address) < 0 ||
        listen(listener->fd, SOMAXCONN) < 0) {
        fail("cannot listen on port %u", listener->port);
    }
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    for (size_t i = 0; i < threads; i++) {
        pthread_t thread;
        if (pthread_create(&thread, &attributes, accept_sessions, listener) != 0) {
            fail("cannot start a thread");
        }
    }
    pthread_attr_destroy(&attributes);
}

int main(int count, char **arguments)
{
    if (count != 5) {
        fail("usage: posthouse-floor ACCOUNTS DKIM_KEY PEM FILE");
    }
    signal(SIGPIPE, SIG_IGN);
    static struct floor floor = {.lock = PTHREAD_MUTEX_INITIALIZER,
                                 .synced_more = PTHREAD_COND_INITIALIZER,
                                 .relay_lock = PTHREAD_MUTEX_INITIALIZER};
    const size_t accounts = strtoul(arguments[1], NULL, 10);
    floor.accounts = require(calloc(accounts, sizeof *floor.accounts));
    floor.dkim_key = PEM_read_bio_PrivateKey(BIO_new_file(arguments[2], "r"), NULL, NULL, NULL);
    floor.server_tls = SSL_CTX_new(TLS_server_method());
    floor.client_tls = SSL_CTX_new(TLS_client_method());
    floor.fd = open(arguments[4], O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (floor.fd < 0 || floor.dkim_key == NULL ||
        SSL_CTX_use_certificate_chain_file(floor.server_tls, arguments[3]) != 1 ||
        SSL_CTX_use_PrivateKey_file(floor.server_tls, arguments[3], SSL_FILETYPE_PEM) != 1) {
        fail("cannot read %s or %s, or create %s", arguments[2], arguments[3], arguments[4]);
    }
    SSL_CTX_set_num_tickets(floor.server_tls, 0);
    SSL_CTX_set_read_ahead(floor.server_tls, 1);
    /* Port 25 is the last, so the others are ready when it answers. */
    static struct listener listeners[] = {{.port = 993, .is_tls = true, .serve = floor_serve_imap},
                                          {.port = 995, .is_tls = true, .serve = floor_serve_pop3},
                                          {.port = 465, .is_tls = true, .serve = floor_serve_smtp},
                                          {.port = 25, .serve = floor_serve_smtp}};
    for (size_t i = 0; i < sizeof listeners / sizeof *listeners; i++) {
        listeners[i].floor = &floor;
        start_listener(&listeners[i], i == 0 ? accounts : SHORT_SESSION_THREADS);
    }
    for (;;) {
        pause();
    }
}
