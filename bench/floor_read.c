/* SPDX-License-Identifier: Apache-2.0 */
/* The floor's IMAP and POP3. Each reply is one write. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "floor.h"

enum { REPLY_BYTES = 64 };

static unsigned number_after(const char *line, const char *prefix)
{
    return (unsigned)strtoul(line + strlen(prefix), NULL, 10);
}

/* Marks a message of INBOX as seen, and as gone if IS_GONE. Returns it as it was. */
static struct floor_message touch(struct floor_session *session, unsigned uid, bool is_gone)
{
    pthread_mutex_lock(&session->floor->lock);
    struct floor_message *message = &session->account->mailboxes[DAY_INBOX].messages[uid - 1];
    const struct floor_message before = *message;
    message->is_seen = true;
    message->is_gone = is_gone;
    pthread_mutex_unlock(&session->floor->lock);
    return before;
}

/* Sends the START bytes of the session's buffer, the message and ENDING. */
static void send_message(struct floor_session *session, const struct floor_message *message, int start,
                         const char *ending)
{
    char *at = session->text + start;
    if (pread(session->floor->fd, at, message->len, message->offset) != (ssize_t)message->len) {
        fail("cannot read");
    }
    peer_send(&session->peer, session->text, (size_t)(put(at + message->len, ending) - session->text));
}

static void list(struct floor_session *session, enum day_place place, unsigned first)
{
    const struct floor_mailbox *mailbox = &session->account->mailboxes[place];
    char *at = session->text;
    pthread_mutex_lock(&session->floor->lock);
    for (unsigned uid = first; uid <= mailbox->count; uid++) {
        const struct floor_message *message = &mailbox->messages[uid - 1];
        at += snprintf(at, REPLY_BYTES + REPLY_BYTES,
                       "* %u FETCH (UID %u RFC822.SIZE %zu BODY[HEADER] {%zu}\r\n", uid, uid, message->len,
                       strlen(message->listing) + 2);
        at = put(put(at, message->listing), "\r\n)\r\n");
    }
    pthread_mutex_unlock(&session->floor->lock);
    peer_send(&session->peer, session->text, (size_t)(put(at, "a OK\r\n") - session->text));
}

static void fetch(struct floor_session *session, const char *line)
{
    const struct floor_message message = touch(session, number_after(line, "a UID FETCH "), false);
    if (!message.is_seen) {
        floor_write(session->floor, line, strlen(line));
    }
    const int start = snprintf(session->text, REPLY_BYTES, "* 1 FETCH (BODY[] {%zu}\r\n", message.len);
    send_message(session, &message, start, ")\r\na OK\r\n");
}

static void append(struct floor_session *session, size_t len)
{
    for (char *at = session->text; at < session->text + len;) {
        at = put(put(at, peer_line(&session->peer)), "\r\n");
    }
    peer_line(&session->peer);
    floor_store(session, DAY_SENT, session->text, len);
}

static void idle(struct floor_session *session)
{
    struct floor_account *account = session->account;
    if (account->news_fd == 0) {
        pthread_mutex_lock(&session->floor->lock);
        account->news_fd = eventfd(0, EFD_CLOEXEC);
        pthread_mutex_unlock(&session->floor->lock);
    }
    floor_reply(session, "+ idling\r\n");
    struct pollfd fds[] = {{.fd = session->peer.fd, .events = POLLIN},
                           {.fd = account->news_fd, .events = POLLIN}};
    eventfd_t count = 0;
    while (poll(fds, 2, -1) > 0 && fds[0].revents == 0 && eventfd_read(account->news_fd, &count) == 0) {
        floor_reply(session, "* 1 EXISTS\r\n");
    }
    (void)peer_try_line(&session->peer); /* DONE */
}

/* Runs a command whose whole reply is OK. */
static void obey(struct floor_session *session, const char *line, enum day_place *place)
{
    if (floor_starts(line, "a IDLE")) {
        idle(session);
    } else if (floor_starts(line, "a LOGIN")) {
        floor_select_account(session, line);
        floor_check_password(line);
    } else if (floor_starts(line, "a EXAMINE")) {
        *place = strstr(line, "Lists") != NULL ? DAY_LISTS : DAY_SENT;
    } else if (floor_starts(line, "a APPEND")) {
        append(session, number_after(strchr(line, '{'), "{"));
    } else if (floor_starts(line, "a UID") && !floor_starts(line, "a UID SEARCH")) {
        floor_write(session->floor, line, strlen(line)); /* STORE, MOVE or EXPUNGE */
    }
}

void floor_serve_imap(struct floor_session *session)
{
    enum day_place place = DAY_INBOX;
    floor_reply(session, "* OK floor\r\n");
    for (const char *line; (line = peer_try_line(&session->peer)) != NULL;) {
        if (!floor_starts(line, "a UID FETCH")) {
            obey(session, line, &place);
            floor_reply(session, "a OK\r\n");
        } else if (strstr(line, ":*") != NULL) {
            list(session, place, number_after(line, "a UID FETCH "));
        } else {
            fetch(session, line);
        }
    }
}

/* The clients delete all that they list, so the remaining messages are the last ones. Returns the UID before them. */
static unsigned list_maildrop(struct floor_session *session)
{
    const struct floor_mailbox *mailbox = &session->account->mailboxes[DAY_INBOX];
    char *at = put(session->text, "+OK\r\n");
    pthread_mutex_lock(&session->floor->lock);
    unsigned base = mailbox->count;
    while (base > 0 && !mailbox->messages[base - 1].is_gone) {
        base--;
    }
    for (unsigned uid = base + 1; uid <= mailbox->count; uid++) {
        at += snprintf(at, REPLY_BYTES, "%u %u\r\n", uid - base, uid);
    }
    pthread_mutex_unlock(&session->floor->lock);
    peer_send(&session->peer, session->text, (size_t)(put(at, ".\r\n") - session->text));
    return base;
}

void floor_serve_pop3(struct floor_session *session)
{
    unsigned base = 0;
    bool has_deleted = false;
    floor_reply(session, "+OK floor\r\n");
    for (const char *line; (line = peer_try_line(&session->peer)) != NULL;) {
        if (floor_starts(line, "UIDL")) {
            base = list_maildrop(session);
            continue;
        }
        if (floor_starts(line, "RETR")) {
            const struct floor_message message = touch(session, base + number_after(line, "RETR "), false);
            send_message(session, &message, snprintf(session->text, REPLY_BYTES, "+OK\r\n"), ".\r\n");
            continue;
        }
        if (floor_starts(line, "USER")) {
            floor_select_account(session, line);
        } else if (floor_starts(line, "PASS")) {
            floor_check_password(line);
        } else if (floor_starts(line, "DELE")) {
            touch(session, base + number_after(line, "DELE "), true);
            has_deleted = true;
        } else if (has_deleted) {
            floor_write(session->floor, line, strlen(line)); /* QUIT */
        }
        floor_reply(session, "+OK\r\n");
    }
}
