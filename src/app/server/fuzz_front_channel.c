/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A whole server, with the fuzzer as its front process. The first byte selects a listener. The rest is frames, separated by FE FE: a type,
 * a number and a payload. Type 0 sends the payload without a frame, as the front does after a login with TLS.
 *
 * This file replaces app/server/front.c, so no process is started. The user is a@example.org, with the password "secret".
 */
#include <assert.h>
#include <ftw.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "acme/x509.h"
#include "app/cli/cli.h"
#include "app/server/server.h"
#include "base/thread.h"
#include "net/front/descriptors.h"
#include "net/front/frame.h"
#include "net/reader.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const listeners[] = {
    "smtp, tls: starttls", "submission, tls: starttls",
    "lmtp, tls: none",     "pop3, tls: starttls",
    "imap, tls: starttls", "managesieve, tls: starttls",
    "imap, tls: implicit", "smtp, tls: none, proxy_protocol: true",
};
enum { LISTENERS = sizeof listeners / sizeof listeners[0] };

static char directory[] = "/tmp/posthouse-fuzz-XXXXXX";
static char config_path[sizeof directory + 16];
static struct ph_thread server;
static struct ph_server *_Atomic running;
static _Atomic int control_fd = -1;

static void report_alive(void)
{
    struct ph_buf packet = PH_BUF(PH_FRAME_HEADER_BYTES);
    ph_frame_put(&packet, PH_FRAME_ALIVE, PH_FRONT_VERSION, PH_BYTES(""));
    (void)ph_descriptors_send(control_fd, ph_buf_view(&packet), NULL, 0);
    ph_buf_fini(&packet);
}

static int start_front(void *ctx, int fd, struct ph_error *err)
{
    (void)ctx;
    (void)err;
    control_fd = dup(fd);
    report_alive();
    report_alive();
    return PH_OK;
}

static void stop_front(void *ctx, struct ph_error *out_how)
{
    (void)ctx;
    (void)out_how;
}

int ph_server_front_open(struct ph_server_front *front, const struct ph_config *config,
                         const struct ph_privileges *privileges, const struct ph_log *log,
                         struct ph_error *err)
{
    (void)config;
    (void)privileges;
    running = (struct ph_server *)(void *)((char *)front - offsetof(struct ph_server, front));
    return ph_front_new(&(struct ph_front_options){ph_front_readers, start_front, stop_front, NULL, log},
                        &front->front, err);
}

void ph_server_front_close(struct ph_server_front *front)
{
    ph_front_free(&front->front);
}

bool ph_server_has_front(const struct ph_config_root *root)
{
    (void)root;
    return true;
}

/* ---- The server ---- */

static void run_command(int (*run)(const struct ph_cli_call *call), const char *const *words, int count)
{
    const char *argv[8] = {"posthouse", "--config", config_path};
    struct ph_cli_call call;
    memcpy((void *)&argv[3], (const void *)words, (size_t)count * sizeof *words);
    assert(ph_cli_parse(3 + count, (char **)argv, &call, NULL) == PH_OK);
    assert(run(&call) == 0);
}

static void serve(void *unused)
{
    (void)unused;
    run_command(ph_cli_serve, (const char *[]){"serve"}, 1);
}

/* The certificate is for the listeners' settings only: no handshake takes place. */
static void write_config(void)
{
    char *key = ph_x509_key_new(PH_KEY_ECDSA);
    char *chain = ph_x509_self_signed(key, "mx.example.org", NULL);
    (void)snprintf(config_path, sizeof config_path, "%s/tls.pem", directory);
    FILE *file = fopen(config_path, "w");
    fprintf(file, "%s%s", key, chain);
    fclose(file);
    free(key);
    free(chain);
    (void)snprintf(config_path, sizeof config_path, "%s/config", directory);
    file = fopen(config_path, "w");
    fprintf(
        file,
        "hostname: mx.example.org\ndata_dir: %s/data\nlog: {level: error}\nsandbox: {landlock: false, seccomp: 'off'}\n"
        "sender_auth: {spf: false, dkim: false, dmarc: false}\nproblems: {mail_to: [], mail_customers: false}\n", /* no DNS */
        directory);
    fprintf(file, "tls: {certificates: [{certificate: %s/tls.pem, key: %s/tls.pem}]}\n", directory,
            directory);
    fprintf(
        file,
        "auth: {argon2_memory_kib: 64, argon2_passes: 1, failure_delay_ms: 0, failures: 1000000, failure_window_seconds: 1}\n"
        "proxy_protocol: {networks: [127.0.0.1]}\nquota: {messages: 200}\nlisteners:\n");
    for (unsigned i = 0; i < LISTENERS; i++) {
        fprintf(file, "- {address: 'unix:%s/%u', protocol: %s}\n", directory, i, listeners[i]);
    }
    fclose(file);
}

static int remove_file(const char *path, const struct stat *status, int type, struct FTW *place)
{
    (void)status;
    (void)type;
    (void)place;
    return remove(path);
}

static void stop_server(void)
{
    ph_pool_stop(running->pool);
    ph_thread_join(&server);
    (void)nftw(directory, remove_file, 8, FTW_DEPTH | FTW_PHYS);
}

static void start_server(void)
{
    int password[2];
    assert(mkdtemp(directory) != NULL && pipe(password) == 0 && write(password[1], "secret\n", 7) == 7);
    close(password[1]);
    dup2(password[0], STDIN_FILENO);
    write_config();
    run_command(ph_cli_operation, (const char *[]){"domain", "add", "example.org"}, 3);
    run_command(ph_cli_operation, (const char *[]){"user", "add", "a@example.org", "--password-stdin"}, 4);
    assert(ph_thread_start(&server, "server", serve, NULL, NULL) == PH_OK);
    atexit(stop_server);
}

/* ---- One connection ---- */

/* Returns the stream, once the core has passed the connection. */
static int connect_to(unsigned listener, int client_fd)
{
    static uint8_t packet[PH_FRAME_HEADER_BYTES + PH_FRAME_PAYLOAD_MAX];
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    int fds[PH_DESCRIPTORS_MAX] = {-1, -1};
    (void)snprintf(name.sun_path, sizeof name.sun_path, "%s/%u", directory, listener);
    while (connect(client_fd, (const struct sockaddr *)&name, sizeof name) != 0) {
        ph_sleep_ms(10);
    }
    while (fds[1] < 0) {
        assert(ph_descriptors_receive(control_fd, packet, sizeof packet, fds) > 0);
    }
    report_alive();
    close(fds[0]);
    return fds[1];
}

/* Discards what the core has sent, and keeps only an incomplete frame in UNREAD. Returns false once the core is done. */
static bool discard(int fd, struct ph_buf *unread, int timeout_ms)
{
    enum { READ_BYTES = 64 * 1024 };
    if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms) == 0) {
        return true;
    }
    const ssize_t got = recv(fd, ph_buf_reserve(unread, READ_BYTES), READ_BYTES, 0);
    unread->len += got > 0 ? (size_t)got : 0;
    struct ph_frame frame = {0};
    for (int len; (len = ph_frame_take(ph_buf_view(unread), SIZE_MAX, &frame)) > 0;) {
        ph_buf_consume(unread, (size_t)len);
    }
    return got > 0 && frame.type != PH_FRAME_END;
}

/* Like an honest front, it waits for the core's reply after a frame that pauses, but not for long. */
static bool send_piece(int stream_fd, struct ph_bytes piece, struct ph_buf *unread)
{
    enum { REPLY_MS = 20 };
    struct ph_buf frame = PH_BUF(SIZE_MAX);
    if (piece.ptr[0] == PH_FRAME_NONE) {
        ph_buf_bytes(&frame, ph_bytes_from(piece, 2));
    } else {
        ph_frame_put(&frame, piece.ptr[0], piece.ptr[1], ph_bytes_from(piece, 2));
    }
    (void)send(stream_fd, frame.ptr, frame.len, MSG_NOSIGNAL);
    ph_buf_fini(&frame);
    return discard(stream_fd, unread,
                   piece.ptr[0] != PH_FRAME_NONE && piece.ptr[1] == PH_READING_PAUSES ? REPLY_MS : 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (!server.is_started) {
        start_server();
    }
    if (size == 0) {
        return 0;
    }
    const int client_fd = socket(AF_UNIX, SOCK_STREAM, 0);
    const int stream_fd = connect_to(data[0] % LISTENERS, client_fd);
    shutdown(client_fd, SHUT_WR);
    struct ph_buf unread = PH_BUF(SIZE_MAX);
    bool is_open = discard(stream_fd, &unread, -1);
    for (struct ph_bytes rest = ph_bytes_of(data + 1, size - 1); is_open && rest.len > 0;) {
        const uint8_t *end = memmem(rest.ptr, rest.len, "\xfe\xfe", 2);
        const struct ph_bytes piece = ph_bytes_first(rest, end == NULL ? rest.len : (size_t)(end - rest.ptr));
        is_open = piece.len < 2 || send_piece(stream_fd, piece, &unread);
        rest = ph_bytes_from(rest, piece.len + 2);
    }
    shutdown(stream_fd, SHUT_WR);
    while (is_open) {
        is_open = discard(stream_fd, &unread, -1);
    }
    close(stream_fd);
    for (uint8_t ignored[4096]; recv(client_fd, ignored, sizeof ignored, 0) > 0;) {
    }
    close(client_fd);
    ph_buf_fini(&unread);
    return 0;
}
