/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An event loop: one thread that drives one libmicrohttpd daemon in external epoll mode. Only this thread changes the
 * daemon's state. Other threads queue new and resumed connections for it.
 */
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/thread.h"
#include "http/http-private.h"
#include "http/poller.h"

enum { WAIT_MS = 1000, HANGUP_MS = 100 };

struct arrival {
    STAILQ_ENTRY(arrival) link;
    struct ph_http_accepted accepted;
};
STAILQ_HEAD(arrivals, arrival);
STAILQ_HEAD(resumed, ph_http_connection);

struct ph_http_loop {
    struct ph_http_server *server;
    struct ph_http_poller poller;
    struct MHD_Daemon *daemon;
    const struct ph_http_accepted *adding; /* until the connection has started */
    LIST_HEAD(, ph_http_connection) suspended;
    LIST_HEAD(, ph_http_connection) hung_up;
    uint64_t hangups_due_ms;
    bool is_closing;
    pthread_mutex_t lock; /* for the rest */
    struct arrivals arrivals;
    struct resumed resumed;
    bool is_stopping;
};

/* ---- Connections ---- */

struct ph_http_connection *ph_http_connection_of(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    return info == NULL ? NULL : info->socket_context;
}

static struct ph_http_connection *begin_connection(struct ph_http_loop *loop, struct MHD_Connection *handle)
{
    struct ph_http_server *server = loop->server;
    const struct ph_http_accepted *accepted = loop->adding;
    struct ph_http_connection *connection = ph_alloc(sizeof *connection);
    *connection = (struct ph_http_connection){
        .server = server,
        .loop = loop,
        .handle = handle,
        .fd = accepted->fd,
        .peer = accepted->peer,
        .dawdler = ph_http_dawdlers_add(server->dawdlers, accepted->fd),
        .guest = {.protocol = server->options.protocol,
                  .peer = accepted->peer,
                  .fd = accepted->fd,
                  .has_tls = server->options.certificates != NULL,
                  .is_for_operators = server->options.is_for_operators},
    };
    loop->adding = NULL;
    ph_http_prepare_tls(connection);
    ph_guest_enter(server->options.pool, &connection->guest);
    (void)ph_http_poller_control(&loop->poller, EPOLL_CTL_ADD, connection->fd, EPOLLRDHUP | EPOLLONESHOT,
                                 connection);
    return connection;
}

static void end_connection(struct ph_http_loop *loop, struct ph_http_connection *connection)
{
    struct ph_http_server *server = loop->server;
    (void)ph_http_poller_control(&loop->poller, EPOLL_CTL_DEL, connection->fd, 0, NULL);
    if (connection->is_hung_up) {
        LIST_REMOVE(connection, hung_up_link);
    }
    bool is_late = ph_http_dawdlers_remove(server->dawdlers, connection->dawdler);
    ph_http_release(server, &connection->peer);
    ph_guest_leave(server->options.pool, &connection->guest,
                   is_late                           ? PH_CLOSE_TIMEOUT
                   : atomic_load(&server->is_ending) ? PH_CLOSE_SHUTDOWN
                                                     : PH_CLOSE_SERVICE);
    ph_http_certificates_free(&connection->challenge);
    free(connection);
}

void ph_http_loop_notify(void *ctx, struct MHD_Connection *connection, void **socket_context,
                         enum MHD_ConnectionNotificationCode what)
{
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        *socket_context = begin_connection(ctx, connection);
    } else if (*socket_context != NULL) {
        end_connection(ctx, *socket_context);
        *socket_context = NULL;
    }
}

void ph_http_loop_add(struct ph_http_loop *loop, const struct ph_http_accepted *accepted)
{
    struct arrival *arrival = ph_alloc(sizeof *arrival);
    arrival->accepted = *accepted;
    pthread_mutex_lock(&loop->lock);
    STAILQ_INSERT_TAIL(&loop->arrivals, arrival, link);
    ph_http_poller_interrupt(&loop->poller);
    pthread_mutex_unlock(&loop->lock);
}

bool ph_http_offload(struct ph_http_connection *connection, void (*run)(void *ctx), void *ctx)
{
    if (connection->loop->is_closing) {
        return false;
    }
    MHD_suspend_connection(connection->handle);
    LIST_INSERT_HEAD(&connection->loop->suspended, connection, suspended_link);
    connection->job.run = run;
    connection->job.ctx = ctx;
    ph_http_workers_submit(connection->server->workers, &connection->job);
    return true;
}

void ph_http_resume(struct ph_http_connection *connection)
{
    struct ph_http_loop *loop = connection->loop;
    pthread_mutex_lock(&loop->lock);
    STAILQ_INSERT_TAIL(&loop->resumed, connection, resumed_link);
    ph_http_poller_interrupt(&loop->poller);
    pthread_mutex_unlock(&loop->lock);
}

/* ---- The thread ---- */

static void add_connection(struct ph_http_loop *loop, const struct ph_http_accepted *accepted)
{
    loop->adding = accepted;
    /* It closes the socket on failure. */
    const enum MHD_Result result =
        MHD_add_connection(loop->daemon, accepted->fd, &accepted->name.any, accepted->name_len);
    if (result == MHD_YES && loop->adding != NULL) {
        (void)MHD_run(loop->daemon); /* libmicrohttpd 1.0 has only queued the connection */
    }
    if (loop->adding != NULL) {
        ph_http_release(loop->server, &accepted->peer);
        loop->adding = NULL;
    }
}

/* Makes the handlers and channels that still own a connection give it up. */
static void begin_closing(struct ph_http_loop *loop)
{
    const struct ph_http_connection *connection = NULL;
    loop->is_closing = true;
    LIST_FOREACH(connection, &loop->suspended, suspended_link)
    {
        (void)shutdown(connection->fd, SHUT_RDWR);
    }
}

static void read_queues(struct ph_http_loop *loop)
{
    struct arrivals arrivals = STAILQ_HEAD_INITIALIZER(arrivals);
    struct resumed resumed = STAILQ_HEAD_INITIALIZER(resumed);
    struct ph_http_connection *connection = NULL;
    pthread_mutex_lock(&loop->lock);
    STAILQ_CONCAT(&arrivals, &loop->arrivals);
    STAILQ_CONCAT(&resumed, &loop->resumed);
    const bool is_stopping = loop->is_stopping;
    pthread_mutex_unlock(&loop->lock);
    for (struct arrival *arrival = STAILQ_FIRST(&arrivals); arrival != NULL;) {
        struct arrival *next = STAILQ_NEXT(arrival, link);
        add_connection(loop, &arrival->accepted);
        free(arrival);
        arrival = next;
    }
    STAILQ_FOREACH(connection, &resumed, resumed_link)
    {
        LIST_REMOVE(connection, suspended_link);
        MHD_resume_connection(connection->handle);
    }
    if (is_stopping && !loop->is_closing) {
        begin_closing(loop);
    }
}

/* libmicrohttpd polls edge-triggered and stops reading after a short read, so it misses an end of file that arrives
 * together with the last data. Shutting down the finished direction again gives it another edge. */
static void repeat_hangups(struct ph_http_loop *loop)
{
    const struct ph_http_connection *connection = NULL;
    uint64_t now_ms = ph_mono_ms(loop->server->options.clock);
    if (now_ms < loop->hangups_due_ms) {
        return;
    }
    loop->hangups_due_ms = now_ms + HANGUP_MS;
    LIST_FOREACH(connection, &loop->hung_up, hung_up_link)
    {
        (void)shutdown(connection->fd, SHUT_RD);
    }
}

static void wait_for_events(struct ph_http_loop *loop)
{
    void *items[PH_HTTP_POLLER_BATCH];
    MHD_UNSIGNED_LONG_LONG wanted_ms = 0;
    int timeout_ms = LIST_EMPTY(&loop->hung_up) ? WAIT_MS : HANGUP_MS;
    if (MHD_get_timeout(loop->daemon, &wanted_ms) == MHD_YES && wanted_ms < (unsigned)timeout_ms) {
        timeout_ms = (int)wanted_ms;
    }
    unsigned count = ph_http_poller_wait(&loop->poller, timeout_ms, items);
    for (unsigned i = 0; i < count; i++) {
        struct ph_http_connection *connection = items[i];
        connection->is_hung_up = true;
        LIST_INSERT_HEAD(&loop->hung_up, connection, hung_up_link);
        loop->hangups_due_ms = 0;
    }
}

static void run(void *ctx)
{
    struct ph_http_loop *loop = ctx;
    /* A daemon must not be stopped while it has suspended connections. */
    while (!loop->is_closing || !LIST_EMPTY(&loop->suspended)) {
        wait_for_events(loop);
        read_queues(loop);
        (void)MHD_run(loop->daemon);
        repeat_hangups(loop);
    }
    MHD_stop_daemon(loop->daemon);
    loop->daemon = NULL;
}

/* ---- Life cycle ---- */

static int start(struct ph_http_loop *loop, struct ph_error *err)
{
    loop->daemon = ph_http_daemon_new(loop->server, loop);
    const union MHD_DaemonInfo *info =
        loop->daemon == NULL ? NULL : MHD_get_daemon_info(loop->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    if (info == NULL ||
        !ph_http_poller_control(&loop->poller, EPOLL_CTL_ADD, info->epoll_fd, EPOLLIN, NULL)) {
        return ph_fail(err, PH_EUNAVAILABLE, "%.120s: cannot start the HTTP server",
                       loop->server->options.address);
    }
    return ph_thread_start(&loop->poller.thread, "ph-http-loop", run, loop, err);
}

int ph_http_loop_new(struct ph_http_server *server, struct ph_http_loop **out_loop, struct ph_error *err)
{
    struct ph_http_loop *loop = ph_zalloc(sizeof *loop);
    loop->server = server;
    pthread_mutex_init(&loop->lock, NULL);
    STAILQ_INIT(&loop->arrivals);
    STAILQ_INIT(&loop->resumed);
    int result = ph_http_poller_init(&loop->poller, err);
    result = result == PH_OK ? start(loop, err) : result;
    if (result != PH_OK) {
        ph_http_loop_free(&loop);
    }
    *out_loop = loop;
    return result;
}

void ph_http_loop_stop(struct ph_http_loop *loop)
{
    pthread_mutex_lock(&loop->lock);
    loop->is_stopping = true;
    ph_http_poller_interrupt(&loop->poller);
    pthread_mutex_unlock(&loop->lock);
}

void ph_http_loop_free(struct ph_http_loop **loop_ptr)
{
    struct ph_http_loop *loop = *loop_ptr;
    *loop_ptr = NULL;
    if (loop == NULL) {
        return;
    }
    ph_http_poller_fini(&loop->poller);
    if (loop->daemon != NULL) {
        MHD_stop_daemon(loop->daemon); /* its thread never started */
    }
    pthread_mutex_destroy(&loop->lock);
    free(loop);
}
