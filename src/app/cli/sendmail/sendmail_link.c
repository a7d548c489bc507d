/* SPDX-License-Identifier: Apache-2.0 */
/* The connection of `sendmail` to the server. A timeout ensures that a hung server does not block a script forever. */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sysexits.h>
#include <unistd.h>

#include "app/cli/sendmail/sendmail.h"
#include "app/command/terminal.h"
#include "base/mem.h"
#include "mime/newline.h"

enum { TIMEOUT_SECONDS = 600, PIECE_BYTES = 16384 };

static int open_socket(const char *path, int *out_fd)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const struct timeval timeout = {.tv_sec = TIMEOUT_SECONDS};
    if (strlen(path) >= sizeof address.sun_path) {
        return ENAMETOOLONG;
    }
    memcpy(address.sun_path, path, strlen(path) + 1);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return errno;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    if (connect(fd, (const struct sockaddr *)(const void *)&address, sizeof address) != 0) {
        int errnum = errno;
        close(fd);
        return errnum;
    }
    *out_fd = fd;
    return 0;
}

int ph_sendmail_fail(struct ph_sendmail_link *link, int code, const char *text)
{
    ph_buf_printf(&link->errors, "sendmail: %s\n", text);
    return code;
}

int ph_sendmail_connect(struct ph_sendmail_link *link, const char *path)
{
    int errnum = open_socket(path, &link->fd);
    if (errnum != 0) {
        struct ph_error err = {0};
        bool is_denied = errnum == EACCES || errnum == EPERM;
        (void)ph_fail_errno(&err, PH_EUNAVAILABLE, errnum, "cannot connect to %.160s", path);
        ph_buf_printf(&link->errors, "sendmail: %s%s\n", err.text,
                      is_denied ? ""
                                : "; the server must be running, with outbound.mode or sendmail.socket set");
        return is_denied ? EX_NOPERM : EX_TEMPFAIL;
    }
    link->in = fdopen(link->fd, "r");
    if (link->in == NULL) {
        ph_out_of_memory();
    }
    return EX_OK;
}

void ph_sendmail_close(struct ph_sendmail_link *link)
{
    if (link->in != NULL) {
        (void)fclose(link->in);
        link->in = NULL;
        link->fd = -1;
    }
}

bool ph_sendmail_write(struct ph_sendmail_link *link, struct ph_bytes bytes)
{
    while (bytes.len > 0) {
        ssize_t sent = send(link->fd, bytes.ptr, bytes.len, MSG_NOSIGNAL);
        if (sent < 0 && errno != EINTR) {
            return false;
        }
        bytes = ph_bytes_from(bytes, sent < 0 ? 0 : (size_t)sent);
    }
    return true;
}

bool ph_sendmail_read(struct ph_sendmail_link *link)
{
    char *line = link->reply;
    uint64_t code = 0;
    do {
        if (fgets(line, sizeof link->reply, link->in) == NULL || strlen(line) < 4 ||
            !ph_bytes_to_u64(ph_bytes_of(line, 3), &code)) {
            link->code = 0;
            (void)snprintf(line, sizeof link->reply, "the server did not reply");
            return false;
        }
        line[strcspn(line, "\r\n")] = '\0';
        if (line[3] != '\0' && strncmp(line + 4, "XDOMAIN ", 8) == 0) {
            memcpy(link->xdomain, line + 12, strlen(line + 12) + 1);
        }
    } while (line[3] == '-');
    link->code = (unsigned)code;
    return code / 100 == 2;
}

bool ph_sendmail_ask(struct ph_sendmail_link *link, const char *command)
{
    struct ph_buf line = PH_BUF(SIZE_MAX);
    ph_buf_printf(&line, "%s\r\n", command);
    (void)ph_sendmail_write(link, ph_buf_view(&line)); /* a server that has closed may have sent the reason */
    ph_buf_fini(&line);
    return ph_sendmail_read(link);
}

int ph_sendmail_report(struct ph_sendmail_link *link, const char *what, int permanent_code)
{
    ph_buf_str(&link->errors, "sendmail: ");
    ph_terminal_escape(ph_bytes_str(what), &link->errors);
    ph_buf_printf(&link->errors, ": %s\n", link->reply);
    return link->code / 100 == 5 ? permanent_code : EX_TEMPFAIL;
}

/* ---- -bs ---- */

struct relay {
    struct ph_sendmail_link *link;
    struct ph_newline newline;
    struct ph_buf pending; /* input that the server has not taken yet */
    bool has_input;
    bool has_greeting;
};

static void read_input(struct relay *relay)
{
    uint8_t piece[PIECE_BYTES];
    ssize_t len = read(STDIN_FILENO, piece, sizeof piece);
    if (len > 0) {
        ph_newline_convert(&relay->newline, ph_bytes_of(piece, (size_t)len), &relay->pending);
    } else if (len == 0 || errno != EINTR) {
        relay->has_input = false;
        (void)shutdown(relay->link->fd, SHUT_WR);
    }
}

static void send_pending(struct relay *relay)
{
    ssize_t sent = send(relay->link->fd, relay->pending.ptr, relay->pending.len, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent >= 0) {
        ph_buf_consume(&relay->pending, (size_t)sent);
    } else if (errno != EINTR && errno != EAGAIN) {
        ph_buf_clear(&relay->pending);
        relay->has_input = false;
    }
}

/* Returns false when the server has closed the connection. */
static bool copy_replies(struct relay *relay)
{
    uint8_t piece[PIECE_BYTES];
    ssize_t len = read(relay->link->fd, piece, sizeof piece);
    if (len <= 0) {
        return len < 0 && errno == EINTR;
    }
    if (!relay->has_greeting) {
        relay->has_greeting = true;
        relay->link->code = (unsigned)(piece[0] - '0') * 100;
    }
    return fwrite(piece, 1, (size_t)len, stdout) == (size_t)len && fflush(stdout) == 0;
}

int ph_sendmail_relay(struct ph_sendmail_link *link)
{
    struct relay relay = {.link = link, .pending = PH_BUF((size_t)2 * PIECE_BYTES), .has_input = true};
    for (bool is_open = true; is_open;) {
        bool wants_input = relay.has_greeting && relay.has_input && relay.pending.len == 0;
        struct pollfd fds[] = {{.fd = link->fd, .events = relay.pending.len > 0 ? POLLIN | POLLOUT : POLLIN},
                               {.fd = wants_input ? STDIN_FILENO : -1, .events = POLLIN}};
        int ready = poll(fds, 2, TIMEOUT_SECONDS * 1000);
        is_open = ready > 0 || (ready < 0 && errno == EINTR);
        if ((fds[0].revents & POLLOUT) != 0) {
            send_pending(&relay);
        }
        if (fds[1].revents != 0) {
            read_input(&relay);
        }
        if ((fds[0].revents & ~POLLOUT) != 0) {
            is_open = copy_replies(&relay);
        }
    }
    ph_buf_fini(&relay.pending);
    if (link->code == 500) {
        return EX_NOPERM;
    }
    return link->code == 200 ? EX_OK : EX_TEMPFAIL;
}
