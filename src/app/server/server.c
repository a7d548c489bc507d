/* SPDX-License-Identifier: Apache-2.0 */
#include "app/server/server.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "admin/client.h"
#include "admin/health/dns_watch.h"
#include "admin/problems/watch.h"
#include "app/command/check_config.h"
#include "app/config/tls_settings.h"
#include "app/server/notify.h"
#include "app/server/unclean_end.h"
#include "app/storage/cassandra.h"
#include "app/storage/route_warnings.h"
#include "auth/delegated.h"
#include "base/mem.h"
#include "base/path_error.h"
#include "base/periodic.h"
#include "base/problems.h"
#include "db/derived.h"
#include "db/trusted_date.h"
#include "delivery/filing/script_threads.h"
#include "delivery/statistics.h"
#include "mailbox/view/view.h"
#include "net/descriptors.h"

/* More than there are scrubs, which may take days: nobody is to wait for them. Two of one operation never run at once. */
enum { TASKS_MAX = 8 };
enum { LOCK_PATIENCE_MS = 10000, LOCK_PAUSE_MS = 50 };
/* For the backlog of each job after SIGTERM. systemd kills the server after a minute, and then nothing logs what was left undone. */
enum { FINISH_SECONDS = 15 };

static bool serves_mail(const struct ph_server *server)
{
    return server->standby.mode == PH_MODE_SERVE;
}

/* ---- The process ---- */

static rlim_t descriptors_per_connection(const struct ph_config_root *root)
{
    return ph_server_has_front(root) ? 2 : 1;
}

/* Returns limits.connections, or as many as the open file limit allows. Clients must not take the descriptors of the store and of the
 * admin socket. */
static unsigned connections_max(const struct ph_config_root *root)
{
    const rlim_t allowed = ph_incoming_descriptors() / descriptors_per_connection(root);
    return allowed < root->limits.connections ? (unsigned)allowed : root->limits.connections;
}

static void raise_descriptors(const struct ph_server *server)
{
    const struct ph_config_root *root = server->config->root;
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return;
    }
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
    rlim_t wanted = (descriptors_per_connection(root) * root->limits.connections) + PH_OTHER_DESCRIPTORS;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < wanted) {
        ph_log_event(
            &server->log, PH_LOG_WARNING, "few-descriptors",
            "the limit is %llu file descriptors, but limits.connections = %u needs %llu; admitting %u connections",
            (unsigned long long)limit.rlim_cur, root->limits.connections, (unsigned long long)wanted,
            connections_max(root));
    }
}

/* glibc raises both thresholds whenever a larger block is freed, up to 32 and 64 MiB. Each thread's arena then keeps that much
 * freed memory. Setting them ends that adjustment. */
static void return_large_blocks(void)
{
#ifdef __GLIBC__
    enum { MAPPED_BYTES = 1 << 20 };
    (void)mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES); /* NOLINT(concurrency-mt-unsafe): no other thread yet */
    (void)mallopt(M_TRIM_THRESHOLD, 2 * MAPPED_BYTES); /* NOLINT(concurrency-mt-unsafe): the same */
#endif
}

/* Root read them at the start; a reload comes without root. */
static void check_keys(const struct ph_server *server)
{
    unsigned count = 0;
    struct ph_tls_certificate *files = ph_config_certificates(&server->config->root->tls, &count);
    for (unsigned i = 0; server->privileges.has_user && i < count; i++) {
        if (access(files[i].key_path, R_OK) != 0) {
            ph_log_event(&server->log, PH_LOG_WARNING, "unreadable-key",
                         "%s: uid %u cannot read it, so a reload will fail", files[i].key_path,
                         (unsigned)server->privileges.uid);
        }
    }
    free(files);
}

static void log_route_warning(void *ctx, const char *problem, const char *remedy)
{
    ph_log_event(ctx, PH_LOG_WARNING, "route-unused", "%s; %s", problem, remedy);
}

/* The health check logs queued mail that cannot be sent. */
static void check_sending(struct ph_server *server)
{
    struct ph_health_finding findings[PH_HEALTH_MAX];
    (void)ph_health_look(server->health, "queue", findings);
    ph_config_warn_of_routes(server->config, &server->admin, log_route_warning, &server->log);
}

static void check_process(const struct ph_server *server)
{
    if (geteuid() == 0) {
        ph_log_event(&server->log, PH_LOG_WARNING, "running-as-root",
                     "set `user` in the configuration to drop privileges after the ports are bound");
    }
    struct stat info;
    const char *data_dir = server->config->root->data_dir;
    if (stat(data_dir, &info) == 0 && (info.st_mode & 077) != 0) {
        ph_log_event(&server->log, PH_LOG_WARNING, "open-data-dir",
                     "%s has mode %04o: other users can access it", data_dir,
                     (unsigned)info.st_mode & 07777U);
    }
}

/* ---- Listeners ---- */

static const struct {
    const struct ph_service *service;
    const char *name;
} protocols[] = {
    [PH_CONFIG_PROTOCOL_SMTP] = {&ph_smtp_service, "smtp"},
    [PH_CONFIG_PROTOCOL_SUBMISSION] = {&ph_submission_service, "submission"},
    [PH_CONFIG_PROTOCOL_LMTP] = {&ph_lmtp_service, "lmtp"},
    [PH_CONFIG_PROTOCOL_POP3] = {&ph_pop3_service, "pop3"},
    [PH_CONFIG_PROTOCOL_IMAP] = {&ph_imap_service, "imap"},
    [PH_CONFIG_PROTOCOL_ADMIN] = {NULL, "admin"}, /* not the pool's: HTTP, as the next */
    [PH_CONFIG_PROTOCOL_JMAP] = {NULL, "jmap"},
    [PH_CONFIG_PROTOCOL_MANAGESIEVE] = {&ph_managesieve_service, "managesieve"},
    [PH_CONFIG_PROTOCOL_HTTP] = {NULL, "http"},
};

static const struct {
    enum ph_listener_tls tls;
    const char *name;
} tls_ways[] = {
    [PH_CONFIG_TLS_NONE] = {PH_LISTENER_TLS_NONE, "none"},
    [PH_CONFIG_TLS_STARTTLS] = {PH_LISTENER_TLS_START, "starttls"},
    [PH_CONFIG_TLS_IMPLICIT] = {PH_LISTENER_TLS_IMPLICIT, "implicit"},
};

static void *context_of(struct ph_server *server, enum ph_config_protocol protocol)
{
    switch (protocol) {
    case PH_CONFIG_PROTOCOL_POP3: return &server->pop3;
    case PH_CONFIG_PROTOCOL_IMAP: return &server->imap;
    case PH_CONFIG_PROTOCOL_MANAGESIEVE: return &server->managesieve;
    default: return &server->smtp;
    }
}

static int listen_one(struct ph_server *server, const struct ph_config_listener *config,
                      struct ph_client_ca *client_ca, struct ph_error *err)
{
    const struct ph_listener_options options = {
        .address = config->address,
        .tls = tls_ways[config->tls].tls,
        .has_proxy_header = config->proxy_protocol,
        .unix_mode = (unsigned)strtoul(config->mode, NULL, 8),
        .client_ca = client_ca,
        .is_for_servers =
            config->protocol == PH_CONFIG_PROTOCOL_SMTP || config->protocol == PH_CONFIG_PROTOCOL_LMTP,
        .has_sasl_external = config->sasl_external,
        .front = server->front.front,
        .service = protocols[config->protocol].service,
        .context = context_of(server, config->protocol),
    };
    if (config->protocol == PH_CONFIG_PROTOCOL_IMAP) {
        /* A port where every login would be refused helps nobody. */
        int useless = ph_view_check_store(server->layers.mailboxes, err);
        if (useless != PH_OK) {
            return useless;
        }
    }
    char bound[PH_LISTENER_NAME_MAX];
    /* A port may need root; a unix socket is to be the server's own. */
    bool needs_root = strncmp(config->address, "unix:", 5) != 0;
    if (needs_root) {
        ph_privileges_raise(&server->privileges);
    }
    int result = options.service == NULL ? ph_http_services_listen(&server->http, server->config, config,
                                                                   client_ca, &server->log, bound, err)
                                         : ph_pool_listen(server->pool, &options, bound, err);
    if (needs_root) {
        ph_privileges_lower_again(&server->privileges);
    }
    if (result != PH_OK && config->optional) {
        const char *name = protocols[config->protocol].name;
        char text[sizeof err->text + 64];
        (void)snprintf(text, sizeof text, "the optional %.20s listener is not open: %s", name, err->text);
        ph_problem_raise(&server->log, &(struct ph_problem){PH_PROBLEM_LISTENER, text, config->address});
        ph_log_event(&server->log, PH_LOG_WARNING, "listener-skipped", "%s: %s", name, err->text);
        *err = (struct ph_error){0};
        return PH_OK;
    }
    if (result == PH_OK) {
        ph_http_services_note_listener(&server->http, config, bound);
        struct ph_log_line line;
        ph_log_begin(&line, &server->log, PH_LOG_INFO, "listening");
        ph_log_str(&line, "protocol", protocols[config->protocol].name);
        ph_log_str(&line, "address", bound);
        ph_log_str(&line, "tls", tls_ways[config->tls].name);
        ph_log_end(&line);
    }
    return result;
}

static int listen_admin(struct ph_server *server, struct ph_error *err)
{
    char *path = ph_layers_path(server->config, "admin.sock");
    size_t size = strlen(path) + sizeof "unix:";
    char *address = ph_alloc(size);
    snprintf(address, size, "unix:%s", path);
    const struct ph_listener_options options = {
        .address = address,
        .tls = PH_LISTENER_TLS_NONE,
        .unix_mode = 0600,
        .service = &ph_admin_service,
        .context = &server->admin_context,
    };
    int result = ph_pool_listen(server->pool, &options, NULL, err);
    free(address);
    free(path);
    return result;
}

static int open_pool(struct ph_server *server, struct ph_error *err)
{
    const struct ph_config_root *root = server->config->root;
    const struct ph_pool_options options = {
        .workers = root->workers.threads,
        .threads_max = root->workers.threads_max,
        .connections_max = connections_max(root),
        .has_front = server->front.front != NULL,
        .connections_per_address_max = root->limits.connections_per_address,
        .unauthenticated_per_address_max = root->limits.unauthenticated_per_address,
        .connections_per_user_max = root->limits.connections_per_user,
        .tls_handshake_ms = root->workers.tls_handshake_seconds * 1000U,
        .stop_grace_ms = root->workers.stop_seconds * 1000U,
        .proxy_networks = server->proxy_networks.list,
        .proxy_network_count = server->proxy_networks.count,
        .log = &server->log,
        .clock = &ph_clock_system,
    };
    int result = ph_pool_new(&options, &server->pool, err);
    if (result != PH_OK) {
        return result;
    }
    server->http.pool = server->pool;
    server->http.spool_directory = ph_strdup(server->layers.spool_directory);
    (void)ph_metrics_add_protocol(ph_pool_metrics(server->pool), "jmap", ph_jmap_method_name);
    result = ph_server_certificates_apply(server, err);
    if (result == PH_OK) {
        result = listen_admin(server, err);
    }
    for (unsigned i = 0; result == PH_OK && i < root->listeners_count; i++) {
        result = listen_one(server, &root->listeners[i], server->client_cas.list[i], err);
    }
    if (result == PH_OK && ph_app_serves_jmap(root)) {
        ph_db_want_derived(server->layers.db);
    }
    return result == PH_OK && serves_mail(server) ? ph_sendmail_listener_open(server, err) : result;
}

static int check_residency(void *ctx, struct ph_error *err)
{
    const struct ph_server *server = ctx;
    return ph_app_cassandra_residency(server->config, server->layers.db, err);
}

static int open_health(struct ph_server *server, struct ph_error *err)
{
    const struct ph_config_root *root = server->config->root;
    const struct ph_health_options options = {
        .admin = &server->admin,
        .hostname = root->hostname,
        .local_datacenter = root->cassandra.local_datacenter,
        .connections_max = connections_max(root),
        .hash_queue_max = root->auth.hash_queue,
        .client_cas = server->client_cas.list,
        .client_ca_count = server->client_cas.count,
        .check_residency = ph_app_has_residency(root) ? check_residency : NULL,
        .ctx = server,
    };
    int result = ph_health_new(&options, &server->health, err);
    server->admin.health = server->health;
    return result;
}

/* ---- Life ---- */

static void stop_by_signal(void *ctx, int number)
{
    struct ph_server *server = ctx;
    ph_log_event(&server->log, PH_LOG_INFO, "stopping", "signal %d", number);
    ph_notify_stopping();
    server->is_stopping = true;
    const bool has_store = server->layers.db != NULL; /* not between two profiles */
    if (has_store && serves_mail(server)) {
        ph_tasks_stop(server->tasks);
    }
    ph_server_inbound_stop(&server->inbound);
    pthread_mutex_lock(&server->reload_lock); /* the start or a reload may be creating what these stop */
    ph_pickup_stop(server->sendmail_spool.pickup);
    ph_server_milters_stop(&server->milters);
    ph_server_outbound_stop(&server->outbound);
    const unsigned seconds = server->root.workers.stop_seconds;
    ph_periodics_limit_finish(server->log.jobs,
                              1000U * (seconds > FINISH_SECONDS ? seconds : FINISH_SECONDS));
    pthread_mutex_unlock(&server->reload_lock);
    ph_pool_stop(server->pool);
    if (has_store) {
        ph_auth_hurry(server->layers.auth); /* sessions that wait for a login are waited for */
        ph_script_threads_hurry(server->layers.deliveries);
    }
}

static void tick(void *ctx)
{
    struct ph_server *server = ctx;
    ph_server_follow_profile(server);
    if (server->layers.mailboxes != NULL) {
        ph_mailboxes_tick(server->layers.mailboxes);
    }
}

static void reload_by_signal(void *ctx)
{
    struct ph_error err = {0};
    (void)ph_server_reload(ctx, NULL, &err); /* it is in the log */
}

static bool is_alive(void *ctx)
{
    struct ph_server *server = ctx;
    return server->layers.db == NULL || ph_layers_answer(&server->layers);
}

static int serve(struct ph_server *server, struct ph_error *err)
{
    server->signals = (struct ph_signals){
        .ctx = server,
        .stop = stop_by_signal,
        .reload = reload_by_signal,
        .is_alive = is_alive,
        .tick = server->root.store.engine == PH_CONFIG_ENGINE_CASSANDRA ? tick : NULL,
    };
    /* A profile change on the signal thread replaces the runner, but only after a reload. */
    pthread_mutex_lock(&server->reload_lock);
    int result = ph_signals_start(&server->signals, err);
    if (result == PH_OK && serves_mail(server)) {
        ph_server_outbound_start(&server->outbound);
        ph_sendmail_spool_start(server);
    }
    pthread_mutex_unlock(&server->reload_lock);
    if (result != PH_OK) {
        return result;
    }
    struct ph_log_line line;
    ph_log_begin(&line, &server->log, PH_LOG_INFO, "ready");
    ph_log_str(&line, "version", PH_VERSION);
    ph_log_str(&line, "hostname", server->config->root->hostname);
    ph_log_str(&line, "data_dir", server->config->root->data_dir);
    ph_log_u64(&line, "pid", (uint64_t)getpid());
    ph_log_end(&line);
    ph_notify_ready();
    result = ph_pool_run(server->pool, err);
    result = result == PH_OK ? ph_front_check(server->front.front, err) : result;
    ph_notify_stopping(); /* of a drain no signal tells */
    ph_signals_end(&server->signals);
    return result;
}

static bool does_a_server_answer(const struct ph_server *server)
{
    char *path = ph_layers_path(server->config, "admin.sock");
    struct ph_admin_client *client = NULL;
    bool does_answer = ph_admin_connect(path, &client, NULL) == PH_OK;
    ph_admin_disconnect(&client);
    free(path);
    return does_answer;
}

/* Where the store is elsewhere, the directory still has the spool and the socket of one server. The kernel drops the
 * lock with the process. */
static int lock_data_dir(struct ph_server *server, struct ph_error *err)
{
    if (server->config->root->store.engine != PH_CONFIG_ENGINE_CASSANDRA) {
        return PH_OK; /* the embedded store has a lock of its own */
    }
    const char *data_dir = server->config->root->data_dir;
    if (mkdir(data_dir, 0700) != 0 && errno != EEXIST) {
        return ph_fail_path(err, ph_error_class_of_errno(errno), errno, PH_PATH_WRITE, data_dir, "%.200s",
                            data_dir);
    }
    char *path = ph_layers_path(server->config, "server.lock");
    int result = PH_OK;
    server->lock_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (server->lock_fd < 0) {
        result =
            ph_fail_path(err, ph_error_class_of_errno(errno), errno, PH_PATH_WRITE, path, "%.200s", path);
    } else if (flock(server->lock_fd, LOCK_EX | LOCK_NB) != 0) {
        result =
            ph_fail(err, PH_EBUSY, "%.200s: another posthouse server is using this data directory", data_dir);
    }
    free(path);
    return result;
}

static int try_layers(struct ph_server *server, struct ph_error *err)
{
    if (serves_mail(server)) {
        return ph_layers_open_recorded(&server->layers, server->config, &server->log, false,
                                       server->store_watch.record, err);
    }
    return server->standby.mode == PH_MODE_MIRROR
               ? ph_layers_open_mirror(&server->layers, server->config, &server->log, err)
               : ph_layers_open(&server->layers, server->config, &server->log, true, err);
}

/* A command that has the store open is done soon, and so is a server that is stopping. One that serves is not. */
static int open_layers(struct ph_server *server, struct ph_error *err)
{
    int locked = lock_data_dir(server, err);
    if (locked != PH_OK) {
        return locked;
    }
    int result = try_layers(server, err);
    for (unsigned waited_ms = 0; result == PH_EBUSY && waited_ms < LOCK_PATIENCE_MS;
         waited_ms += LOCK_PAUSE_MS) {
        if (does_a_server_answer(server)) {
            break;
        }
        ph_sleep_ms(LOCK_PAUSE_MS);
        result = try_layers(server, err);
    }
    return result;
}

static int open_tasks(struct ph_server *server, struct ph_error *err)
{
    const struct ph_tasks_options options = {
        .admin = &server->admin,
        .ids = &server->layers.ids,
        .hostname = server->config->root->hostname,
        .running_max = TASKS_MAX,
    };
    int result = ph_tasks_new(&options, &server->tasks, err);
    server->admin.tasks = server->tasks;
    const struct ph_schedule_options schedule = {
        .admin = &server->admin,
        .tasks = server->tasks,
    };
    return result == PH_OK ? ph_schedule_new(&schedule, &server->schedule, err) : result;
}

static int watch_problems(struct ph_server *server, struct ph_error *err)
{
    const struct ph_config_root *root = server->config->root;
    const struct ph_problem_watch_options options = {.admin = &server->admin,
                                                     .hostname = root->hostname,
                                                     .check_seconds = root->problems.check_seconds,
                                                     .mail_to = root->problems.mail_to,
                                                     .mail_to_count = root->problems.mail_to_count,
                                                     .mails_customers = root->problems.mail_customers,
                                                     .mail_per_day = root->problems.mail_per_day};
    return ph_problem_watch_new(&options, &server->admin.problem_watch, err);
}

static int begin_standby(struct ph_server *server, struct ph_error *err)
{
    ph_server_fill_contexts(server);
    ph_live_apply(server);
    int result = ph_trusted_date_start(server->layers.db, &server->log, err);
    result = result == PH_OK ? ph_server_standby_start(server, err) : result;
    result = result == PH_OK ? ph_server_certificates_start(server, err) : result;
    server->admin.acme = NULL; /* names without a certificate are no fault here */
    result = result == PH_OK ? open_health(server, err) : result;
    result = result == PH_OK ? watch_problems(server, err) : result;
    return result == PH_OK ? ph_http_services_start(&server->http, server->config, err) : result;
}

int ph_server_begin_work(struct ph_server *server, struct ph_error *err)
{
    int result = ph_trusted_date_start(server->layers.db, &server->log, err);
    if (result == PH_OK) {
        result = ph_server_inbound_open(&server->inbound, server->config, &server->log, err);
    }
    if (result == PH_OK) {
        result = ph_server_milters_open(&server->milters, &server->layers, server->pool, err);
    }
    ph_server_fill_contexts(server);
    if (result == PH_OK) {
        result = ph_server_outbound_open(&server->outbound, &server->layers, server->pool, err);
    }
    ph_live_apply(server);
    server->admin.runner = server->outbound.runner;
    server->admin.routes = server->outbound.routes;
    server->inbound.auth.reports = server->outbound.dmarc_reports;
    if (result == PH_OK) {
        result = ph_account_watch_new(&server->admin, &server->account_watch, err);
    }
    if (result == PH_OK) {
        result = ph_session_watch_new(&server->admin, server->layers.config->root->ldap.cache_seconds,
                                      &server->session_watch, err);
    }
    if (result == PH_OK) {
        result = ph_server_certificates_start(server, err);
    }
    if (result == PH_OK) {
        result = open_health(server, err);
    }
    if (result == PH_OK) {
        result = open_tasks(server, err);
    }
    if (result == PH_OK) {
        server->admin.dns_watch = ph_dns_watch_new(&server->admin);
        result = ph_statistics_start(ph_deliveries_statistics(server->layers.deliveries), err);
    }
    result = result == PH_OK ? watch_problems(server, err) : result;
    return result == PH_OK ? ph_http_services_start(&server->http, server->config, err) : result;
}

void ph_server_end_work(struct ph_server *server)
{
    ph_follower_free(&server->standby.follower);
    ph_http_services_hold(&server->http);
    ph_pickup_free(&server->sendmail_spool.pickup);
    ph_problem_watch_free(&server->admin.problem_watch);
    ph_health_free(&server->health); /* it looks at all that follows */
    ph_dns_watch_free(&server->admin.dns_watch);
    ph_schedule_free(&server->schedule);
    ph_tasks_free(&server->tasks);
    ph_session_watch_free(&server->session_watch);
    ph_account_watch_free(&server->account_watch);
    server->admin.acme = NULL;
    ph_acme_free(&server->certificates.acme);
    ph_server_inbound_close(&server->inbound);
    ph_server_milters_close(&server->milters);
    ph_server_outbound_close(&server->outbound);
    if (server->layers.db != NULL) {
        ph_trusted_date_stop(server->layers.db);
    }
}

static int start(struct ph_server *server, struct ph_error *err)
{
    struct ph_tls_context *tls = NULL;
    int result = ph_server_standby_prepare(server, err);
    if (result == PH_OK) {
        result = ph_privileges_find(server->config, &server->privileges, err);
        ph_server_standby_choose_user(server);
    }
    if (result == PH_OK && serves_mail(server)) {
        result = ph_server_front_open(&server->front, server->config, &server->privileges, &server->log, err);
    }
    if (result == PH_OK) {
        result = ph_config_tls(server->config, &tls, err);
    }
    if (result == PH_OK) {
        result = ph_server_certificates_read(server, server->config, err);
    }
    if (result == PH_OK) {
        result = ph_client_cas_read(server->config->root, &server->config->root->tls, &server->log,
                                    &server->client_cas, err);
    }
    if (result == PH_OK && server->standby.mode != PH_MODE_MIRROR) {
        result = ph_sendmail_spool_open(server, err);
    }
    if (result == PH_OK && serves_mail(server)) {
        result = ph_sendmail_listener_prepare(server, err);
    }
    if (result == PH_OK) {
        ph_store_watch_prepare(server);
        result = ph_privileges_lower(&server->privileges, server->config, err);
    }
    if (result == PH_OK && serves_mail(server)) {
        ph_successor_ask(server);
    }
    if (result == PH_OK) {
        result = ph_sandbox_paths(server->config, ph_cli_config_path(server->call),
                                  server->sendmail_spool.path, &server->landlock_version, err);
    }
    if (result == PH_OK) {
        result = open_layers(server, err);
    }
    if (result == PH_OK && serves_mail(server)) {
        result = ph_successor_check(server, err);
    }
    if (result == PH_EBUSY && !serves_mail(server) && does_a_server_answer(server)) {
        result = ph_fail(err, PH_EINVALID, "a server or mirror is running on %.160s: stop it first",
                         server->config->root->data_dir);
    }
    if (result == PH_OK) {
        check_process(server);
        server->started_us = ph_real_us(&ph_clock_system);
        result = ph_server_prepare_contexts(server, err);
    }
    if (result == PH_OK) {
        result = open_pool(server, err);
    }
    if (result == PH_OK && tls != NULL) {
        ph_pool_set_tls(server->pool, tls);
    }
    ph_tls_context_unref(&tls);
    if (result == PH_OK) {
        result = ph_privileges_drop(&server->privileges, err);
    }
    if (result == PH_OK) {
        result = ph_sandbox_calls(server->config, err);
    }
    if (result == PH_OK) {
        result = ph_store_watch_start(server, err);
    }
    if (result == PH_OK && server->front.front != NULL) {
        result = ph_front_start(server->front.front, server->pool, err);
    }
    if (result == PH_OK) {
        result = serves_mail(server) ? ph_server_begin_work(server, err) : begin_standby(server, err);
    }
    if (result == PH_OK && serves_mail(server)) {
        check_keys(server);
        check_sending(server);
    }
    if (result == PH_OK) {
        ph_sandbox_log(server->config, server->landlock_version, &server->log);
    }
    return result;
}

static void undo(struct ph_server *server, bool has_started, bool is_clean)
{
    ph_http_services_close(&server->http);
    ph_server_end_work(server);
    ph_http_services_stop(&server->http); /* after ACME, which installs certificates there */
    ph_server_certificates_fini(&server->certificates);
    ph_server_outbound_fini(&server->outbound);
    ph_server_front_close(&server->front);
    if (server->pool != NULL) {
        ph_pool_free(&server->pool);
    }
    ph_client_cas_fini(&server->client_cas);
    if (server->login_delays != NULL) {
        ph_login_delays_free(&server->login_delays);
    }
    ph_store_watch_fini(&server->store_watch);
    if (is_clean) {
        ph_server_note_stop(server); /* the next server may start when the store is closed */
    }
    if (server->layers.config != NULL) {
        ph_layers_close(&server->layers);
    }
    if (has_started) {
        ph_server_keep_problems(server);
    }
    ph_sendmail_spool_close(&server->sendmail_spool);
    ph_sendmail_listener_fini(&server->sendmail);
    ph_server_standby_fini(&server->standby);
    ph_config_free(&server->reloaded);
    ph_live_free(&server->live);
    free(server->plaintext_networks.list);
    free(server->proxy_networks.list);
    if (server->lock_fd >= 0) {
        close(server->lock_fd);
    }
}

int ph_server_run(struct ph_server *server, const struct ph_cli_call *call, const struct ph_config *config)
{
    *server = (struct ph_server){.call = call,
                                 .config = &server->running,
                                 .running = *config,
                                 .root = *config->root,
                                 .next_profile = config->root->cassandra.profile,
                                 .lock_fd = -1};
    server->running.root = &server->root;
    pthread_mutex_init(&server->reload_lock, NULL);
    pthread_mutex_init(&server->certificates.lock, NULL);
    ph_layers_log(config, &server->log);
    server->log.jobs = ph_periodics_new();
    server->log.problems = ph_problems_new();
    ph_server_note_settings(server, config);
    ph_log_set_tracing(&server->log, config->root->log.trace_one_in);
    ph_signals_block();
    umask(077);
    raise_descriptors(server);
    return_large_blocks();
    if (config->root->listeners_count == 0) {
        ph_log_event(&server->log, PH_LOG_WARNING, "no-listeners",
                     "no listeners are configured: only the command line can reach this server");
    }
    struct ph_error err = {0};
    int result = start(server, &err);
    bool has_started = result == PH_OK;
    if (has_started) {
        ph_server_note_start(server);
        result = serve(server, &err);
    }
    if (result != PH_OK) {
        struct ph_log_line line;
        ph_log_begin(&line, &server->log, PH_LOG_ERROR, has_started ? "failed" : "start-failed");
        ph_log_error(&line, &err);
        ph_log_end(&line);
        ph_notify_failed(err.text);
    }
    undo(server, has_started, result == PH_OK);
    ph_periodics_free(&server->log.jobs);
    ph_problems_free(&server->log.problems);
    if (has_started) {
        ph_log_event(&server->log, PH_LOG_INFO, "stopped", "%s",
                     result == PH_OK ? "all data is on disk" : ph_error_name(result));
    }
    /* Nothing but the configuration and what it names is input here. */
    return result == PH_EINVALID ? EX_CONFIG : ph_cli_exit_code(result);
}

int ph_cli_serve(const struct ph_cli_call *call)
{
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    struct ph_server *server = ph_zalloc(sizeof *server);
    code = ph_server_run(server, call, config);
    free(server);
    ph_config_free(&config);
    return code;
}
