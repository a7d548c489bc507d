/* SPDX-License-Identifier: Apache-2.0 */
/* The floor's SMTP: incoming mail, whose signature it verifies, and submissions, which it signs and relays. */
#include <ctype.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "floor.h"

enum { SIGNATURE_BYTES = 256, ENCODED_SIGNATURE_BYTES = 344 };

#define SIGNATURE_FIELD "DKIM-Signature: "
#define PASSED "Authentication-Results: floor; spf=pass; dkim=pass; dmarc=pass\r\n"

/* A message in the session's buffer, with room for one more field before it. */
struct incoming {
    char *text;
    size_t len;
    char body_hash[DAY_HASH_BYTES];
};

static void read_message(struct floor_session *session, struct incoming *message)
{
    char *at = message->text = session->text + FLOOR_ROOM_BYTES;
    EVP_MD_CTX *hash = day_hash_begin();
    unsigned blanks = 0;
    bool is_body = false;
    for (const char *line = peer_line(&session->peer); strcmp(line, ".") != 0;
         line = peer_line(&session->peer)) {
        const size_t len = strlen(line);
        if (is_body) {
            day_hash_line(hash, line, len, &blanks);
        }
        is_body = is_body || len == 0;
        at = put(mempcpy(at, line, len), "\r\n");
    }
    day_hash_end(hash, message->body_hash);
    message->len = (size_t)(at - message->text);
}

static void prepend(struct incoming *message, const char *field)
{
    const size_t len = strlen(field);
    message->text = memcpy(message->text - len, field, len);
    message->len += len;
}

/* Writes what a signature with TAGS covers: the three fields at FIELDS, as day_mail.c writes them, in relaxed form. */
static size_t write_covered(const char *fields, const char *tags, size_t tags_len, char *out)
{
    char *at = out;
    for (int i = 0; i < 3; i++) {
        while (*fields != ' ') {
            *at++ = (char)tolower((unsigned char)*fields++);
        }
        const char *end = strchr(++fields, '\n') + 1;
        at = mempcpy(at, fields, (size_t)(end - fields));
        fields = end;
    }
    return (size_t)((char *)mempcpy(put(at, "dkim-signature:"), tags, tags_len) - out);
}

static void verify(const struct floor *floor, const struct incoming *message)
{
    const char *tags = message->text + strlen(SIGNATURE_FIELD);
    const char *encoded = strstr(tags, "; b=") + 4;
    char covered[FLOOR_ROOM_BYTES];
    const size_t len = write_covered(strchr(tags, '\n') + 1, tags, (size_t)(encoded - tags), covered);
    unsigned char signature[ENCODED_SIGNATURE_BYTES];
    EVP_DecodeBlock(signature, (const unsigned char *)encoded, ENCODED_SIGNATURE_BYTES);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    if (!floor_starts(strstr(tags, "bh=") + 3, message->body_hash) ||
        EVP_DigestVerifyInit(context, NULL, EVP_sha256(), NULL, floor->dkim_key) != 1 ||
        EVP_DigestVerify(context, signature, SIGNATURE_BYTES, (unsigned char *)covered, len) != 1) {
        fail("a DKIM signature is wrong");
    }
    EVP_MD_CTX_free(context);
}

static void sign(const struct floor *floor, struct incoming *message)
{
    char field[FLOOR_ROOM_BYTES] = SIGNATURE_FIELD;
    char *tags = field + strlen(field);
    const int tags_len = snprintf(tags, sizeof field / 2,
                                  "v=1; a=rsa-sha256; c=relaxed/relaxed; d=" DAY_DOMAIN
                                  "; s=day; h=from:to:message-id; bh=%s; b=",
                                  message->body_hash);
    char covered[FLOOR_ROOM_BYTES];
    const size_t covered_len = write_covered(message->text, tags, (size_t)tags_len, covered);
    char encoded[ENCODED_SIGNATURE_BYTES + 1];
    day_sign(floor->dkim_key, covered, covered_len, encoded);
    put(put(tags + tags_len, encoded), "\r\n");
    prepend(message, field);
}

static void relay(struct floor *floor, struct incoming *message)
{
    static struct peer_target sink;
    struct peer *peer = &floor->relay;
    pthread_mutex_lock(&floor->relay_lock);
    if (peer->target == NULL) {
        const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
        if (getaddrinfo("127.0.0.1", "2525", &hints, &sink.server) != 0) {
            fail("no address for the sink");
        }
        peer->target = &sink;
        peer_connect(peer, 0);
        peer_expect(peer, "220");
        peer_command(peer, "220", "STARTTLS");
        peer_start_tls(peer, floor->client_tls);
    }
    peer_command(peer, "250", "MAIL FROM:<>\r\nRCPT TO:<postmaster>\r\nDATA");
    peer_expect(peer, "250");
    peer_expect(peer, "354");
    put(message->text + message->len, ".\r\n");
    peer_send(peer, message->text, message->len + 3);
    peer_expect(peer, "250");
    pthread_mutex_unlock(&floor->relay_lock);
    floor_write(floor, "relayed\n", 8);
}

static void deliver(struct floor_session *session, struct incoming *message)
{
    if (floor_starts(message->text, SIGNATURE_FIELD)) {
        verify(session->floor, message);
        prepend(message, PASSED);
    }
    const size_t header_len = (size_t)(strstr(message->text, "\r\n\r\n") - message->text);
    const bool is_from_list = memmem(message->text, header_len, "\nList-Id:", 9) != NULL;
    floor_store(session, is_from_list ? DAY_LISTS : DAY_INBOX, message->text, message->len);
}

void floor_serve_smtp(struct floor_session *session)
{
    bool is_submission = false;
    struct incoming message = {0};
    floor_reply(session, "220 floor\r\n");
    for (const char *line; (line = peer_try_line(&session->peer)) != NULL;) {
        if (floor_starts(line, "EHLO")) {
            floor_reply(session, "250 floor\r\n");
        } else if (floor_starts(line, "STARTTLS")) {
            floor_reply(session, "220 go on\r\n");
            peer_start_tls(&session->peer, session->floor->server_tls);
        } else if (floor_starts(line, "AUTH")) {
            floor_check_password(line);
            is_submission = true;
            floor_reply(session, "235 ok\r\n");
        } else if (floor_starts(line, "RCPT") && !is_submission) {
            floor_select_account(session, line);
        } else if (floor_starts(line, "DATA")) {
            floor_reply(session, "250 ok\r\n250 ok\r\n354 go on\r\n"); /* MAIL and RCPT are pipelined */
            read_message(session, &message);
            if (is_submission) {
                sign(session->floor, &message);
                floor_write(session->floor, message.text, message.len);
            } else {
                deliver(session, &message);
            }
            floor_reply(session, "250 ok\r\n");
        } else if (floor_starts(line, "QUIT")) {
            floor_reply(session, "221 bye\r\n");
            break;
        }
    }
    if (is_submission && message.text != NULL) {
        relay(session->floor, &message);
    }
}
