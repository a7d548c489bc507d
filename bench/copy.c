/* SPDX-License-Identifier: Apache-2.0 */
/*
 * posthouse-copy: a server that only copies and syncs messages. Its CPU time is the limit for a mail server under the
 * same load.
 *
 *   posthouse-copy FILE CERTIFICATE KEY
 *
 * It appends what LMTP and APPEND bring to FILE, and acknowledges it after fdatasync. All connections share a sync. RETR
 * and FETCH read the bytes back. It does not parse, scan, checksum or log a message, and checks no password. The
 * locations of messages are in memory only.
 *
 * It understands only posthouse-load, which waits for each reply. One thread serves one whole command at a time.
 * It prints the ports of LMTP, POP3 and IMAP on 127.0.0.1, each in clear and with TLS, and runs until it is killed.
 */
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <search.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

enum { BLOCK_BYTES = 256 * 1024, LINE_BYTES = 128, EVENTS_MAX = 64, LISTENERS = 6 };
enum protocol { LMTP, POP3, IMAP };

struct location {
    off_t offset;
    size_t len;
};

struct mailbox {
    char user[LINE_BYTES];
    struct location *messages;
    size_t count;
};

struct endpoint {
    int fd;
    enum protocol protocol;
    bool is_listener;
    bool is_tls;
    bool is_in_data;
    SSL *ssl;
    struct mailbox *mailbox;
    struct endpoint *next_waiting;
};

static int epoll_fd;
static int store_fd;
static off_t store_len;
static SSL_CTX *tls;
static void *mailboxes;          /* a tsearch tree */
static struct endpoint *waiting; /* for the next sync */
static size_t busy;              /* connections that do not wait for it */
static char block[BLOCK_BYTES + 2 * LINE_BYTES];

static void require(bool is_true, const char *what)
{
    if (!is_true) {
        perror(what);
        exit(1);
    }
}

/* ---- Mailboxes ---- */

static int compare_users(const void *left, const void *right)
{
    return strcmp(((const struct mailbox *)left)->user, ((const struct mailbox *)right)->user);
}

/* Finds or creates the mailbox of the address that ADDRESS starts with. */
static struct mailbox *mailbox_of(const char *address)
{
    struct mailbox *wanted = calloc(1, sizeof *wanted);
    require(wanted != NULL, "calloc");
    memcpy(wanted->user, address, strcspn(address, "@") % LINE_BYTES);
    struct mailbox **found = (struct mailbox **)tsearch(wanted, &mailboxes, compare_users);
    require(found != NULL, "tsearch");
    if (*found != wanted) {
        free(wanted);
    }
    return *found;
}

/* ---- Sockets ---- */

static size_t receive(const struct endpoint *endpoint, char *out, size_t capacity)
{
    ssize_t got =
        endpoint->is_tls ? SSL_read(endpoint->ssl, out, (int)capacity) : recv(endpoint->fd, out, capacity, 0);
    return got > 0 ? (size_t)got : 0;
}

static void transmit(const struct endpoint *endpoint, const char *bytes, size_t len)
{
    if (endpoint->is_tls) {
        require(SSL_write(endpoint->ssl, bytes, (int)len) > 0 && BIO_flush(SSL_get_wbio(endpoint->ssl)) > 0,
                "SSL_write");
    } else {
        require(send(endpoint->fd, bytes, len, 0) == (ssize_t)len, "send");
    }
}

__attribute__((format(printf, 2, 3))) static void reply(const struct endpoint *endpoint, const char *fmt, ...)
{
    char line[LINE_BYTES];
    va_list args;
    va_start(args, fmt);
    int len = vsnprintf(line, sizeof line, fmt, args);
    va_end(args);
    transmit(endpoint, line, (size_t)len);
}

/* ---- Messages ---- */

static void append(const char *bytes, size_t len)
{
    require(write(store_fd, bytes, len) == (ssize_t)len, "write");
    store_len += (off_t)len;
}

/* Stores a message whose first bytes are block[START..END). LITERAL is its length in IMAP; in LMTP it ends with a dot. */
static void store_message(struct endpoint *endpoint, size_t start, size_t end, size_t literal)
{
    enum { TAIL = 5 }; /* bytes that stay in the block, to find the end */
    bool is_lmtp = endpoint->protocol == LMTP;
    off_t offset = store_len;
    while (is_lmtp ? end < TAIL || memcmp(block + end - TAIL, "\r\n.\r\n", TAIL) != 0
                   : (size_t)(store_len - offset) + end - start < literal + 2) {
        if (end == BLOCK_BYTES) {
            append(block + start, end - start - TAIL);
            memmove(block, block + end - TAIL, TAIL);
            start = 0;
            end = TAIL;
        }
        size_t got = receive(endpoint, block + end, BLOCK_BYTES - end);
        require(got > 0, "the client closed the connection inside a message");
        end += got;
    }
    append(block + start, end - start - (is_lmtp ? 3 : 2));

    struct mailbox *mailbox = endpoint->mailbox;
    if ((mailbox->count & (mailbox->count - 1)) == 0) {
        mailbox->messages = reallocarray(mailbox->messages, mailbox->count * 2 + 1, sizeof(struct location));
        require(mailbox->messages != NULL, "reallocarray");
    }
    mailbox->messages[mailbox->count++] = (struct location){offset, (size_t)(store_len - offset)};
    endpoint->next_waiting = waiting;
    waiting = endpoint;
    busy--;
}

static void acknowledge_all(void)
{
    require(fdatasync(store_fd) == 0, "fdatasync");
    for (; waiting != NULL; waiting = waiting->next_waiting) {
        reply(waiting, "%s", waiting->protocol == LMTP ? "250 OK\r\n" : "x OK\r\n");
        busy++;
    }
}

/* Sends the first LEN bytes of the block if the next NEEDED bytes might not fit behind them. Returns the length that is left. */
static size_t make_room(const struct endpoint *endpoint, size_t len, size_t needed)
{
    if (len + needed <= BLOCK_BYTES + LINE_BYTES) {
        return len;
    }
    transmit(endpoint, block, len);
    return 0;
}

/* Appends a response to the LEN bytes in the block. Returns the length that has not been sent yet. */
static size_t put_message(const struct endpoint *endpoint, size_t number, size_t len)
{
    require(number >= 1 && number <= endpoint->mailbox->count, "no such message");
    struct location rest = endpoint->mailbox->messages[number - 1];
    bool is_imap = endpoint->protocol == IMAP;
    len = make_room(endpoint, len, LINE_BYTES);
    len += (size_t)(is_imap
                        ? snprintf(block + len, LINE_BYTES, "* %zu FETCH (BODY[] {%zu}\r\n", number, rest.len)
                        : snprintf(block + len, LINE_BYTES, "+OK\r\n"));
    while (rest.len > 0) {
        size_t step = rest.len < BLOCK_BYTES ? rest.len : BLOCK_BYTES;
        len = make_room(endpoint, len, step);
        require(pread(store_fd, block + len, step, rest.offset) == (ssize_t)step, "pread");
        rest.offset += (off_t)step;
        rest.len -= step;
        len += step;
    }
    return len + (size_t)snprintf(block + len, LINE_BYTES / 2, "%s\r\n", is_imap ? ")" : ".");
}

/* SET is a number or "1:*". */
static void send_messages(const struct endpoint *endpoint, const char *set)
{
    char *end;
    size_t first = strtoul(set, &end, 10);
    size_t last = *end == ':' ? endpoint->mailbox->count : first;
    size_t len = 0;
    for (size_t number = first; number <= last; number++) {
        len = put_message(endpoint, number, len);
    }
    len += (size_t)snprintf(block + len, LINE_BYTES / 2, "%s", endpoint->protocol == IMAP ? "x OK\r\n" : "");
    transmit(endpoint, block, len);
}

/* ---- Commands, which are in the block ---- */

/* Returns the rest of the command if it starts with PREFIX, or NULL. */
static const char *after(const char *prefix)
{
    return strncmp(block, prefix, strlen(prefix)) == 0 ? block + strlen(prefix) : NULL;
}

static void answer_lmtp(struct endpoint *endpoint, size_t len)
{
    if (endpoint->is_in_data) {
        endpoint->is_in_data = false;
        store_message(endpoint, 0, len, 0);
        return;
    }
    if (after("RCPT TO:<") != NULL) {
        endpoint->mailbox = mailbox_of(after("RCPT TO:<"));
    }
    endpoint->is_in_data = after("DATA") != NULL;
    reply(endpoint, "%d OK\r\n", endpoint->is_in_data ? 354 : 250);
}

static void answer_pop3(struct endpoint *endpoint)
{
    if (after("USER ") != NULL) {
        endpoint->mailbox = mailbox_of(after("USER "));
    }
    if (after("RETR ") != NULL) {
        send_messages(endpoint, after("RETR "));
    } else if (after("LIST") != NULL || after("UIDL") != NULL) {
        reply(endpoint, "+OK\r\n.\r\n");
    } else {
        reply(endpoint, "+OK %zu\r\n", endpoint->mailbox->count);
    }
}

static void answer_imap(struct endpoint *endpoint, size_t len)
{
    if (after("x LOGIN ") != NULL) {
        endpoint->mailbox = mailbox_of(after("x LOGIN "));
    }
    if (after("x FETCH ") != NULL) {
        send_messages(endpoint, after("x FETCH "));
    } else if (after("x APPEND INBOX {") != NULL) {
        store_message(endpoint, strcspn(block, "\n") + 1, len, strtoul(after("x APPEND INBOX {"), NULL, 10));
    } else {
        reply(endpoint, "* %zu EXISTS\r\nx OK\r\n", endpoint->mailbox->count);
    }
}

static void serve(struct endpoint *endpoint)
{
    size_t len = receive(endpoint, block, BLOCK_BYTES);
    block[len] = '\0';
    if (len == 0) {
        SSL_free(endpoint->ssl);
        close(endpoint->fd);
        free(endpoint);
        busy--;
    } else if (endpoint->protocol == LMTP) {
        answer_lmtp(endpoint, len);
    } else if (endpoint->protocol == POP3) {
        answer_pop3(endpoint);
    } else {
        answer_imap(endpoint, len);
    }
}

/* ---- Connections ---- */

static void watch(struct endpoint *endpoint)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = endpoint};
    require(epoll_ctl(epoll_fd, EPOLL_CTL_ADD, endpoint->fd, &event) == 0, "epoll_ctl");
}

/* Buffers the output, so that the records of a block leave in one system call. */
static void start_tls(struct endpoint *endpoint)
{
    endpoint->ssl = SSL_new(tls);
    BIO *buffer = BIO_new(BIO_f_buffer());
    require(endpoint->ssl != NULL && buffer != NULL && BIO_set_write_buffer_size(buffer, 2 * BLOCK_BYTES) > 0,
            "SSL_new");
    SSL_set_bio(endpoint->ssl, BIO_new_socket(endpoint->fd, BIO_NOCLOSE),
                BIO_push(buffer, BIO_new_socket(endpoint->fd, BIO_NOCLOSE)));
    require(SSL_accept(endpoint->ssl) == 1, "SSL_accept");
}

static void accept_connection(const struct endpoint *listener)
{
    static const char *const greetings[] = {[LMTP] = "220", [POP3] = "+OK", [IMAP] = "* OK"};
    struct endpoint *endpoint = malloc(sizeof *endpoint);
    require(endpoint != NULL, "malloc");
    *endpoint = (struct endpoint){
        .fd = accept4(listener->fd, NULL, NULL, SOCK_CLOEXEC),
        .protocol = listener->protocol,
        .is_tls = listener->is_tls,
        .mailbox = mailbox_of(""),
    };
    require(endpoint->fd >= 0, "accept");
    int one = 1;
    setsockopt(endpoint->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    if (endpoint->is_tls) {
        start_tls(endpoint);
    }
    reply(endpoint, "%s ready\r\n", greetings[endpoint->protocol]);
    busy++;
    watch(endpoint);
} /* NOLINT(clang-analyzer-unix.Malloc): epoll holds the endpoint, and serve frees it */

static int listen_on(struct endpoint *listener)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    listener->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    require(listener->fd >= 0 && bind(listener->fd, (struct sockaddr *)&address, len) == 0 &&
                listen(listener->fd, SOMAXCONN) == 0 &&
                getsockname(listener->fd, (struct sockaddr *)&address, &len) == 0,
            "listen");
    watch(listener);
    return ntohs(address.sin_port);
}

/* Syncs when every connection waits for it, or when nothing arrived for a millisecond. */
static void run(void)
{
    for (;;) {
        struct epoll_event events[EVENTS_MAX];
        int count = epoll_wait(epoll_fd, events, EVENTS_MAX, waiting != NULL ? 1 : -1);
        for (int i = 0; i < count; i++) {
            struct endpoint *endpoint = events[i].data.ptr;
            if (endpoint->is_listener) {
                accept_connection(endpoint);
            } else {
                serve(endpoint);
            }
        }
        if (waiting != NULL && (count == 0 || busy == 0)) {
            acknowledge_all();
        }
    }
}

int main(int argc, char **argv)
{
    static struct endpoint listeners[LISTENERS];
    if (argc != 4) {
        (void)fputs("usage: posthouse-copy FILE CERTIFICATE KEY\n", stderr);
        return EX_USAGE;
    }
    (void)signal(SIGPIPE, SIG_IGN);
    store_fd = open(argv[1], O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    require(store_fd >= 0, argv[1]);
    tls = SSL_CTX_new(TLS_server_method());
    require(tls != NULL && SSL_CTX_use_certificate_chain_file(tls, argv[2]) == 1 &&
                SSL_CTX_use_PrivateKey_file(tls, argv[3], SSL_FILETYPE_PEM) == 1,
            "cannot load the certificate and its key");
    SSL_CTX_set_num_tickets(tls, 0);
    SSL_CTX_set_read_ahead(tls, 1);
    SSL_CTX_set_default_read_buffer_len(tls, BLOCK_BYTES);
    epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    for (int i = 0; i < LISTENERS; i++) {
        listeners[i] =
            (struct endpoint){.protocol = (enum protocol)(i / 2), .is_listener = true, .is_tls = i % 2 == 1};
        printf("%d%c", listen_on(&listeners[i]), i == LISTENERS - 1 ? '\n' : ' ');
    }
    (void)fflush(stdout);
    run();
    return 0;
}
