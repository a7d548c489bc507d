/* SPDX-License-Identifier: Apache-2.0 */
#include "net/remote_link.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "base/clock.h"
#include "base/mem.h"

enum { INPUT_BYTES = 65536 };

struct ph_remote_link {
    char *host;
    char *authorities;
    unsigned timeout_ms;
    int fd;
    SSL_CTX *context;
    SSL *ssl; /* NULL: in clear */
    uint8_t input[INPUT_BYTES];
    size_t from; /* of input: what was not taken yet */
    size_t to;
    uint64_t waited_us; /* since begin, less what octets have made good */
};

/* ---- Waiting ---- */

void ph_remote_link_begin(struct ph_remote_link *link)
{
    link->waited_us = 0;
}

/* A kilobyte makes a second good. */
static void note_moved(struct ph_remote_link *link, size_t octets)
{
    uint64_t earned_us = (uint64_t)octets * 1000;
    link->waited_us -= earned_us < link->waited_us ? earned_us : link->waited_us;
}

static int wait_for(struct ph_remote_link *link, int fd, short events, struct ph_error *err)
{
    uint64_t allowed_us = (uint64_t)link->timeout_ms * 1000;
    if (link->waited_us >= allowed_us) {
        return ph_fail(err, PH_EUNAVAILABLE, "%.160s: timed out waiting for the server", link->host);
    }
    uint64_t left_ms = (allowed_us - link->waited_us + 999) / 1000;
    struct pollfd poller = {.fd = fd, .events = events};
    uint64_t began_us = ph_mono_us(&ph_clock_system);
    int ready = poll(&poller, 1, (int)left_ms);
    int errnum = errno;
    link->waited_us += ph_mono_us(&ph_clock_system) - began_us;
    return ready < 0 && errnum != EINTR ? ph_fail_errno(err, PH_EUNAVAILABLE, errnum, "%.160s", link->host)
                                        : PH_OK;
}

/* ---- Connecting ---- */

static int connect_to(struct ph_remote_link *link, const struct addrinfo *address, struct ph_error *err)
{
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot create a socket");
    }
    int errnum = connect(fd, address->ai_addr, address->ai_addrlen) == 0 ? 0 : errno;
    int result = PH_OK;
    while (result == PH_OK && errnum == EINPROGRESS) {
        struct pollfd poller = {.fd = fd, .events = POLLOUT};
        result = wait_for(link, fd, POLLOUT, err);
        if (result == PH_OK && poll(&poller, 1, 0) == 1) {
            socklen_t size = sizeof errnum;
            if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &errnum, &size) != 0) {
                errnum = errno;
            }
        }
    }
    if (result == PH_OK && errnum != 0) {
        result = ph_fail_errno(err, PH_EUNAVAILABLE, errnum, "%.160s", link->host);
    }
    if (result != PH_OK) {
        close(fd);
        return result;
    }
    int yes = 1;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
    link->fd = fd;
    return PH_OK;
}

int ph_remote_link_open(const struct ph_remote_link_options *options, struct ph_remote_link **out_link,
                        struct ph_error *err)
{
    *out_link = NULL;
    char port[12];
    snprintf(port, sizeof port, "%u", options->port);
    const struct addrinfo hints = {
        .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *addresses = NULL;
    int found = getaddrinfo(options->host, port, &hints, &addresses);
    if (found != 0) {
        return ph_fail(err, PH_EUNAVAILABLE, "%.160s: %s", options->host, gai_strerror(found));
    }
    struct ph_remote_link *link = ph_zalloc(sizeof *link);
    link->host = ph_strdup(options->host);
    link->authorities = options->authorities == NULL ? NULL : ph_strdup(options->authorities);
    link->timeout_ms = options->timeout_ms;
    link->fd = -1;
    int result = PH_EUNAVAILABLE;
    for (const struct addrinfo *one = addresses; one != NULL && result != PH_OK; one = one->ai_next) {
        ph_remote_link_begin(link);
        result = connect_to(link, one, err);
    }
    freeaddrinfo(addresses);
    if (result != PH_OK) {
        ph_remote_link_close(&link);
        return result;
    }
    if (err != NULL) {
        *err = (struct ph_error){0}; /* of an address that did not answer */
    }
    *out_link = link;
    return PH_OK;
}

void ph_remote_link_close(struct ph_remote_link **link_ptr)
{
    struct ph_remote_link *link = *link_ptr;
    *link_ptr = NULL;
    if (link == NULL) {
        return;
    }
    if (link->ssl != NULL) {
        ERR_clear_error();
        (void)SSL_shutdown(link->ssl); /* says that it is over; nobody waits for the answer */
        SSL_free(link->ssl);
    }
    SSL_CTX_free(link->context);
    if (link->fd >= 0) {
        close(link->fd);
    }
    free(link->host);
    free(link->authorities);
    free(link);
}

/* ---- TLS ---- */

static int fail_tls(const struct ph_remote_link *link, const char *what, struct ph_error *err)
{
    unsigned long code = ERR_get_error();
    const char *reason = ERR_reason_error_string(code);
    long verified = link->ssl == NULL ? X509_V_OK : SSL_get_verify_result(link->ssl);
    ERR_clear_error();
    if (verified != X509_V_OK) {
        return ph_fail(err, PH_EDENIED, "%.120s: certificate verification failed: %s", link->host,
                       X509_verify_cert_error_string(verified));
    }
    return ph_fail(err, PH_EUNAVAILABLE, "%.120s: %s: %s", link->host, what,
                   reason == NULL ? "the connection was closed" : reason);
}

/* After a call of OpenSSL that returned GOT: PH_OK to call again. */
static int wait_for_tls(struct ph_remote_link *link, int got, const char *what, struct ph_error *err)
{
    switch (SSL_get_error(link->ssl, got)) {
    case SSL_ERROR_WANT_READ: return wait_for(link, link->fd, POLLIN, err);
    case SSL_ERROR_WANT_WRITE: return wait_for(link, link->fd, POLLOUT, err);
    default: return fail_tls(link, what, err);
    }
}

/* The certificate is to be of this host: its name, or its address. */
static bool expect_host(SSL *ssl, const char *host)
{
    uint8_t octets[16];
    bool is_address = inet_pton(AF_INET, host, octets) == 1 || inet_pton(AF_INET6, host, octets) == 1;
    return is_address ? X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1
                      : SSL_set1_host(ssl, host) == 1 && SSL_set_tlsext_host_name(ssl, host) == 1;
}

int ph_remote_link_start_tls(struct ph_remote_link *link, struct ph_error *err)
{
    if (link->from < link->to) {
        return ph_fail(err, PH_EDENIED, "%.160s: received unencrypted data before the TLS handshake",
                       link->host);
    }
    ERR_clear_error();
    link->context = SSL_CTX_new(TLS_client_method());
    if (link->context == NULL) {
        return fail_tls(link, "TLS setup failed", err);
    }
    SSL_CTX_set_min_proto_version(link->context, TLS1_2_VERSION);
    SSL_CTX_set_options(link->context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_mode(link->context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_verify(link->context, SSL_VERIFY_PEER, NULL);
    int has_authorities = link->authorities == NULL
                              ? SSL_CTX_set_default_verify_paths(link->context)
                              : SSL_CTX_load_verify_locations(link->context, link->authorities, NULL);
    if (has_authorities != 1) {
        ERR_clear_error();
        return ph_fail(err, PH_EINVALID, "%.160s: no usable CA certificates",
                       link->authorities == NULL ? "system trust store" : link->authorities);
    }
    link->ssl = SSL_new(link->context);
    if (link->ssl == NULL || !expect_host(link->ssl, link->host) || SSL_set_fd(link->ssl, link->fd) != 1) {
        return fail_tls(link, "TLS setup failed", err);
    }
    int result = PH_OK;
    int got = 0;
    while (result == PH_OK && (got = SSL_connect(link->ssl)) != 1) {
        result = wait_for_tls(link, got, "TLS", err);
    }
    return result;
}

bool ph_remote_link_has_tls(const struct ph_remote_link *link)
{
    return link->ssl != NULL;
}

/* ---- Octets ---- */

int ph_remote_link_write(struct ph_remote_link *link, struct ph_bytes octets, struct ph_error *err)
{
    int result = PH_OK;
    while (result == PH_OK && octets.len > 0) {
        ERR_clear_error();
        size_t size = octets.len < INPUT_BYTES ? octets.len : INPUT_BYTES;
        ssize_t sent = link->ssl != NULL ? SSL_write(link->ssl, octets.ptr, (int)size)
                                         : send(link->fd, octets.ptr, size, MSG_NOSIGNAL);
        if (sent > 0) {
            octets = ph_bytes_from(octets, (size_t)sent);
            note_moved(link, (size_t)sent);
        } else if (link->ssl != NULL) {
            result = wait_for_tls(link, (int)sent, "writing", err);
        } else if (errno == EAGAIN || errno == EINTR) {
            result = wait_for(link, link->fd, POLLOUT, err);
        } else {
            result = ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.160s", link->host);
        }
    }
    return result;
}

/* At least one octet of input. */
static int fill(struct ph_remote_link *link, struct ph_error *err)
{
    int result = PH_OK;
    while (result == PH_OK && link->from == link->to) {
        ERR_clear_error();
        ssize_t got = link->ssl != NULL ? SSL_read(link->ssl, link->input, INPUT_BYTES)
                                        : recv(link->fd, link->input, INPUT_BYTES, 0);
        if (got > 0) {
            link->from = 0;
            link->to = (size_t)got;
            note_moved(link, (size_t)got);
        } else if (link->ssl != NULL) {
            result = wait_for_tls(link, (int)got, "reading", err);
        } else if (got == 0) {
            result = ph_fail(err, PH_EUNAVAILABLE, "%.160s: the server closed the connection", link->host);
        } else if (errno == EAGAIN || errno == EINTR) {
            result = wait_for(link, link->fd, POLLIN, err);
        } else {
            result = ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.160s", link->host);
        }
    }
    return result;
}

int ph_remote_link_octets(struct ph_remote_link *link, uint64_t max, struct ph_bytes *out_octets,
                          struct ph_error *err)
{
    int result = fill(link, err);
    if (result == PH_OK) {
        size_t there = link->to - link->from;
        size_t len = max < there ? (size_t)max : there;
        *out_octets = ph_bytes_of(link->input + link->from, len);
        link->from += len;
    }
    return result;
}

int ph_remote_link_line(struct ph_remote_link *link, struct ph_buf *out, struct ph_error *err)
{
    for (;;) {
        int result = fill(link, err);
        if (result != PH_OK) {
            return result;
        }
        struct ph_bytes there = ph_bytes_of(link->input + link->from, link->to - link->from);
        size_t end = ph_bytes_find(there, '\n');
        ph_buf_bytes(out, ph_bytes_first(there, end));
        link->from += end < there.len ? end + 1 : end;
        if (out->has_overflowed) {
            return ph_fail(err, PH_ELIMIT, "%.160s: the response is larger than %zu bytes", link->host,
                           out->max);
        }
        if (end < there.len) {
            out->len -= out->len > 0 && out->ptr[out->len - 1] == '\r' ? 1 : 0;
            return PH_OK;
        }
    }
}
