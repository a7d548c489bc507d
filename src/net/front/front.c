/* SPDX-License-Identifier: Apache-2.0 */
#include "net/front/front.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/array.h"
#include "base/mem.h"
#include "base/problems.h"
#include "base/thread.h"
#include "net/front/descriptors.h"
#include "net/front/frame.h"
#include "net/tls.h"

enum {
    SILENCES_MAX = 10, /* counted, not timed: a paused machine must not look like a hanging front */
    SILENCES_UNTIL_DOWN = 3,
    STARTS_MAX = 10,
    RESTART_PAUSE_MS = 1000,
    SETTINGS_PART_BYTES = 32 * 1024,
    SETTINGS_FIRST_BYTES = 64 * 1024, /* holds the usual keys without growing, which would leave copies */
};

struct listener {
    unsigned reader;
    struct ph_client_ca *client_ca;
    bool is_for_servers;
};

struct ph_front {
    struct ph_front_options options;
    struct ph_pool *pool;
    PH_ARRAY(struct listener) listeners;
    struct ph_thread supervisor;
    uint64_t started_us;
    atomic_bool has_given_up;
    struct ph_error last_failure; /* may be read once has_given_up is set */

    pthread_mutex_t settings_lock; /* held while settings are sent; taken before `lock` */
    pthread_mutex_t lock;          /* the rest is changed under both, so either allows reading it */
    struct ph_cond wake;
    int control_fd; /* -1: there is no process */
    bool is_running;
    atomic_bool is_ending;
};

static void set_control(struct ph_front *front, int fd, bool is_running)
{
    pthread_mutex_lock(&front->lock);
    if (front->control_fd >= 0 && front->control_fd != fd) {
        close(front->control_fd);
    }
    front->control_fd = fd;
    front->is_running = is_running;
    pthread_mutex_unlock(&front->lock);
}

static void report_down(const struct ph_front *front, const char *text)
{
    ph_problem_raise(front->options.log, &(struct ph_problem){PH_PROBLEM_FRONT_DOWN, text});
}

static bool await_event(const struct ph_front *front, short event)
{
    struct pollfd wait = {.fd = front->control_fd, .events = event};
    for (unsigned silences = 0; silences < SILENCES_MAX && !front->is_ending; silences++) {
        if (poll(&wait, 1, PH_FRONT_ALIVE_MS) > 0) {
            return true;
        }
        if (silences + 1 == SILENCES_UNTIL_DOWN) {
            report_down(front, "the front process does not respond");
        }
    }
    return false;
}

/* ---- Settings ---- */

static void put_settings(const struct ph_front *front, struct ph_buf *out)
{
    struct ph_tls_context *tls = ph_pool_tls(front->pool);
    for (unsigned i = 0; tls != NULL && i < ph_tls_context_count(tls); i++) {
        const size_t start = ph_frame_begin(out, PH_FRAME_CERTIFICATE, ph_tls_context_is_alternative(tls, i));
        ph_tls_context_export(tls, i, out);
        ph_buf_byte(out, '\0');
        ph_frame_end(out, start);
    }
    if (tls != NULL) {
        const size_t start = ph_frame_begin(out, PH_FRAME_PROFILE, 0);
        ph_buf_append(out, ph_tls_context_profile(tls), sizeof(struct ph_tls_profile));
        ph_frame_end(out, start);
    }
    ph_tls_context_unref(&tls);
    for (size_t i = 0; i < front->listeners.count; i++) {
        const struct listener *listener = &front->listeners.items[i];
        const size_t start =
            ph_frame_begin(out, PH_FRAME_LISTENER, (listener->reader << 1U) | listener->is_for_servers);
        if (listener->client_ca != NULL) {
            ph_client_ca_export(listener->client_ca, out);
        }
        ph_frame_end(out, start);
    }
}

static bool send_waiting(const struct ph_front *front, struct ph_bytes packet)
{
    while (!ph_descriptors_send(front->control_fd, packet, NULL, 0)) {
        if (errno != EAGAIN || !await_event(front, POLLOUT)) {
            return false;
        }
    }
    return true;
}

/* The caller holds settings_lock. */
static bool send_settings(const struct ph_front *front)
{
    struct ph_buf settings = PH_BUF(SIZE_MAX);
    struct ph_buf packet = PH_BUF(PH_FRAME_HEADER_BYTES + SETTINGS_PART_BYTES);
    (void)ph_buf_reserve(&settings, SETTINGS_FIRST_BYTES);
    put_settings(front, &settings);
    struct ph_bytes rest = ph_buf_view(&settings);
    bool is_sent;
    do {
        const struct ph_bytes part = ph_bytes_first(rest, SETTINGS_PART_BYTES);
        rest = ph_bytes_from(rest, part.len);
        ph_frame_put(&packet, PH_FRAME_SETTINGS, rest.len == 0, part);
        is_sent = send_waiting(front, ph_buf_view(&packet));
        ph_buf_wipe(&packet);
    } while (is_sent && rest.len > 0);
    ph_buf_wipe(&settings);
    return is_sent;
}

void ph_front_update(struct ph_front *front)
{
    if (front == NULL) {
        return;
    }
    pthread_mutex_lock(&front->settings_lock);
    if (front->is_running && !send_settings(front)) {
        shutdown(front->control_fd, SHUT_RDWR); /* its successor gets them */
    }
    pthread_mutex_unlock(&front->settings_lock);
}

/* ---- The process ---- */

static int launch(struct ph_front *front, struct ph_error *err)
{
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot start the front process");
    }
    const int result = front->options.start(front->options.ctx, pair[1], err);
    close(pair[1]);
    pthread_mutex_lock(&front->settings_lock);
    set_control(front, pair[0], false);
    pthread_mutex_unlock(&front->settings_lock);
    front->started_us = ph_now_us();
    return result;
}

/* Returns NULL if the front reports that it is alive, and otherwise what is wrong: an empty text if it has ended. */
static const char *await_report(const struct ph_front *front)
{
    uint8_t packet[PH_FRAME_HEADER_BYTES + 1];
    struct ph_frame frame = {0};
    if (!await_event(front, POLLIN)) {
        return "stopped responding and ";
    }
    const ssize_t len = recv(front->control_fd, packet, sizeof packet, MSG_DONTWAIT);
    if (len <= 0) {
        return "";
    }
    if (ph_frame_take(ph_bytes_of(packet, (size_t)len), 0, &frame) != len || frame.type != PH_FRAME_ALIVE) {
        return "sent an invalid message and ";
    }
    if (frame.number != PH_FRONT_VERSION) {
        return "has another version and ";
    }
    ph_problem_clear(front->options.log, PH_PROBLEM_FRONT_DOWN, NULL);
    if (front->options.check != NULL) {
        front->options.check(front->options.ctx);
    }
    return NULL;
}

static int retire(struct ph_front *front, const char *fault, struct ph_error *err)
{
    struct ph_error how = {0};
    front->options.stop(front->options.ctx, &how); /* first, so that an update does not wait for it */
    pthread_mutex_lock(&front->settings_lock);
    set_control(front, -1, false);
    pthread_mutex_unlock(&front->settings_lock);
    return ph_fail(err, PH_EUNAVAILABLE, "the front process %s%.160s", fault, how.text);
}

/* The front reports once when its sandbox is in place, and again when it has accepted the settings. */
static int configure(struct ph_front *front, struct ph_error *err)
{
    const char *fault = await_report(front);
    pthread_mutex_lock(&front->settings_lock);
    if (fault == NULL) {
        fault = send_settings(front) ? await_report(front) : "";
    }
    set_control(front, front->control_fd, fault == NULL);
    pthread_mutex_unlock(&front->settings_lock);
    return fault == NULL ? PH_OK : retire(front, fault, err);
}

/* Returns false if the server is ending. */
static bool pause_before_start(struct ph_front *front)
{
    const uint64_t start_us = front->started_us + (RESTART_PAUSE_MS * UINT64_C(1000));
    pthread_mutex_lock(&front->lock);
    while (!front->is_ending && ph_cond_wait_until(&front->wake, &front->lock, start_us)) {
    }
    pthread_mutex_unlock(&front->lock);
    return !front->is_ending;
}

static void supervise(void *arg)
{
    struct ph_front *front = arg;
    struct ph_error *err = &front->last_failure;
    int result = PH_OK;
    for (unsigned starts = 0; starts < STARTS_MAX; starts = result == PH_OK ? 0 : starts + 1) {
        while (result == PH_OK) {
            const char *fault = await_report(front);
            result = fault == NULL ? PH_OK : retire(front, fault, err);
        }
        if (!front->is_ending) {
            ph_log_event(front->options.log, PH_LOG_ERROR, "front-failed", "%s", err->text);
        }
        if (!pause_before_start(front)) {
            return;
        }
        front->started_us = ph_now_us();
        result = launch(front, err);
        result = result == PH_OK ? configure(front, err) : result;
        if (result != PH_OK) {
            report_down(front, err->text);
        }
    }
    front->has_given_up = true;
    ph_pool_stop(front->pool);
}

int ph_front_new(const struct ph_front_options *options, struct ph_front **out_front, struct ph_error *err)
{
    struct ph_front *front = ph_zalloc(sizeof *front);
    front->options = *options;
    front->control_fd = -1;
    pthread_mutex_init(&front->settings_lock, NULL);
    pthread_mutex_init(&front->lock, NULL);
    ph_cond_init(&front->wake);
    const int result = launch(front, err);
    if (result != PH_OK) {
        ph_front_free(&front);
    }
    *out_front = front;
    return result;
}

int ph_front_start(struct ph_front *front, struct ph_pool *pool, struct ph_error *err)
{
    front->pool = pool;
    const int result = configure(front, err);
    return result == PH_OK ? ph_thread_start(&front->supervisor, "front", supervise, front, err) : result;
}

int ph_front_check(struct ph_front *front, struct ph_error *err)
{
    return front != NULL && front->has_given_up
               ? ph_fail(err, PH_EUNAVAILABLE, "%s", front->last_failure.text)
               : PH_OK;
}

void ph_front_free(struct ph_front **front)
{
    struct ph_front *self = *front;
    *front = NULL;
    if (self == NULL) {
        return;
    }
    pthread_mutex_lock(&self->lock);
    self->is_ending = true;
    ph_cond_signal(&self->wake);
    if (self->control_fd >= 0) {
        shutdown(self->control_fd, SHUT_RDWR);
    }
    pthread_mutex_unlock(&self->lock);
    ph_thread_join(&self->supervisor);
    if (self->control_fd >= 0) {
        (void)retire(self, "", NULL);
    }
    ph_array_fini(&self->listeners);
    ph_cond_fini(&self->wake);
    pthread_mutex_destroy(&self->lock);
    pthread_mutex_destroy(&self->settings_lock);
    free(self);
}

/* ---- Connections ---- */

unsigned ph_front_add_listener(struct ph_front *front, const struct ph_listener_options *options)
{
    unsigned reader = 0;
    while (front->options.readers[reader] != NULL &&
           front->options.readers[reader] != options->service->reader) {
        reader++;
    }
    ph_array_push(&front->listeners, (struct listener){reader, options->client_ca, options->is_for_servers});
    return (unsigned)front->listeners.count - 1;
}

/* A unix socket is writable while three quarters of its buffer are free, so several workers can pass a connection after one check. */
bool ph_front_is_ready(struct ph_front *front)
{
    pthread_mutex_lock(&front->lock);
    struct pollfd room = {.fd = front->control_fd, .events = POLLOUT};
    const bool is_ready = front->is_running && poll(&room, 1, 0) == 1 && room.revents == POLLOUT;
    pthread_mutex_unlock(&front->lock);
    return is_ready;
}

bool ph_front_pass(struct ph_front *front, unsigned listener, int client_fd, int stream_fd)
{
    struct ph_buf packet = PH_BUF(PH_FRAME_HEADER_BYTES);
    ph_frame_put(&packet, PH_FRAME_CONNECTION, listener, PH_BYTES(""));
    pthread_mutex_lock(&front->lock);
    const bool is_passed = front->is_running && ph_descriptors_send(front->control_fd, ph_buf_view(&packet),
                                                                    (const int[]){client_fd, stream_fd}, 2);
    pthread_mutex_unlock(&front->lock);
    ph_buf_fini(&packet);
    return is_passed;
}
