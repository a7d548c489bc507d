/* SPDX-License-Identifier: Apache-2.0 */
/* SMTP in the working day: other servers that deliver, users who send, and the sink that takes what they send. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "day.h"

enum { SINK_PORT = 2525, SINK_THREADS = 64 };

static void transact(struct day_worker *worker, unsigned id)
{
    struct peer *peer = &worker->peer;
    struct day_message *message = &worker->day->messages[id];
    if (message->place == DAY_SINK) {
        peer_command(peer, "250", "MAIL FROM:<" DAY_USER ">\r\nRCPT TO:<" DAY_SENDER ">\r\nDATA",
                     message->account, id % DAY_SENDER_DOMAINS);
    } else {
        peer_command(peer, "250", "MAIL FROM:<" DAY_SENDER ">\r\nRCPT TO:<" DAY_USER ">\r\nDATA",
                     id % DAY_SENDER_DOMAINS, message->account);
    }
    peer_expect(peer, "250");
    peer_expect(peer, "354");
    peer_send(peer, worker->text, day_mail_make(worker, id, true));
    peer_expect(peer, "250");
    message->is_accepted = true;
}

static void begin(struct peer *peer, const struct peer_target *target, unsigned source)
{
    peer->target = target;
    peer_connect(peer, source);
    peer_expect(peer, "220");
}

static void quit(struct peer *peer)
{
    peer_command(peer, "221", "QUIT");
    peer_close(peer);
}

void day_stock(struct day_worker *worker, const struct day_task *task, unsigned count)
{
    begin(&worker->peer, &worker->day->stock, 0);
    peer_command(&worker->peer, "250", "%s stock.example", worker->day->stock_greeting);
    for (unsigned i = 0; i < count; i++) {
        transact(worker, task->message + i);
    }
    quit(&worker->peer);
}

void day_receive(struct day_worker *worker, const struct day_task *task)
{
    struct peer *peer = &worker->peer;
    unsigned domain = task->message % DAY_SENDER_DOMAINS;
    begin(peer, &worker->day->smtp, domain);
    peer_command(peer, "250", "EHLO sender%u.example", domain);
    peer_command(peer, "220", "STARTTLS");
    peer_start_tls(peer, worker->day->client_tls);
    peer_command(peer, "250", "EHLO sender%u.example", domain);
    transact(worker, task->message);
    quit(peer);
}

void day_send(struct day_worker *worker, const struct day_task *task)
{
    struct peer *peer = &worker->peer;
    char plain[96];
    int len = snprintf(plain, sizeof plain, "%c" DAY_USER "%c" DAY_PASSWORD, 0, task->account->number, 0);
    char encoded[2 * sizeof plain];
    EVP_EncodeBlock((unsigned char *)encoded, (unsigned char *)plain, len);
    begin(peer, &worker->day->submission, task->account->number);
    peer_command(peer, "250", "EHLO client.example");
    peer_command(peer, "235", "AUTH PLAIN %s", encoded);
    worker->day->unrelayed++;
    transact(worker, task->message);
    quit(peer);
}

/* ---- The sink ---- */

static void reply(struct peer *peer, const char *text)
{
    (void)peer_try_send(peer, text, strlen(text)); /* the next read notices a closed connection */
}

/* Requires a signature of the local domain with the right body hash. */
static void take_message(struct day *day, struct peer *peer)
{
    struct day_reading reading = {0};
    char signature[2048] = "";
    size_t used = 0;
    bool is_signature = false;
    for (const char *line = peer_line(peer); *line != '\0'; line = peer_line(peer)) {
        day_read_line(&reading, line);
        is_signature =
            *line == ' ' || *line == '\t' ? is_signature : strncmp(line, "DKIM-Signature:", 15) == 0;
        for (; is_signature && *line != '\0' && used + 1 < sizeof signature; line++) {
            if (*line != ' ' && *line != '\t') {
                signature[used++] = *line;
            }
        }
    }
    EVP_MD_CTX *hash = day_hash_begin();
    unsigned blanks = 0;
    for (const char *line = peer_line(peer); strcmp(line, ".") != 0; line = peer_line(peer)) {
        day_hash_line(hash, line, strlen(line), &blanks);
    }
    char body_hash[DAY_HASH_BYTES];
    day_hash_end(hash, body_hash);
    if (strstr(signature, "d=" DAY_DOMAIN ";") == NULL || strstr(signature, body_hash) == NULL) {
        fail("message %u reached the sink without the right signature: %s", reading.id, signature);
    }
    day_note_arrival(day, &reading, NULL, DAY_SINK);
    day->unrelayed--;
}

static void serve(struct day *day, struct peer *peer)
{
    reply(peer, "220 sink.example ESMTP\r\n");
    for (const char *line = peer_try_line(peer); line != NULL; line = peer_try_line(peer)) {
        if (strncasecmp(line, "EHLO", 4) == 0) {
            reply(peer, peer->ssl == NULL ? "250-sink.example\r\n250 STARTTLS\r\n"
                                          : "250-sink.example\r\n250-8BITMIME\r\n250 PIPELINING\r\n");
        } else if (strcasecmp(line, "STARTTLS") == 0) {
            reply(peer, "220 go on\r\n");
            peer_start_tls(peer, day->sink_tls);
        } else if (strcasecmp(line, "DATA") == 0) {
            reply(peer, "354 go on\r\n");
            take_message(day, peer);
            reply(peer, "250 ok\r\n");
        } else {
            reply(peer, strcasecmp(line, "QUIT") == 0 ? "221 bye\r\n" : "250 ok\r\n");
        }
    }
}

static void *run_sink(void *context)
{
    struct day *day = context;
    for (;;) {
        struct peer peer = {.fd = accept4(day->sink_fd, NULL, NULL, SOCK_CLOEXEC)};
        if (peer.fd < 0) {
            fail("the sink cannot accept a connection");
        }
        serve(day, &peer);
        peer_close(&peer);
    }
    return NULL;
}

void day_sink_start(struct day *day)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(SINK_PORT), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int on = 1;
    day->sink_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    setsockopt(day->sink_fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    setsockopt(day->sink_fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    if (bind(day->sink_fd, (struct sockaddr *)&address, sizeof address) < 0 ||
        listen(day->sink_fd, SOMAXCONN) < 0) {
        fail("the sink cannot listen on port %d", SINK_PORT);
    }
    for (int i = 0; i < SINK_THREADS; i++) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, run_sink, day) != 0) {
            fail("cannot start a thread");
        }
    }
}
