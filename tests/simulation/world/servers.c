/* SPDX-License-Identifier: Apache-2.0 */
/* Runs `posthouse serve` in a simulated process, and starts it again whenever it has ended. */
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/cli/cli.h"
#include "app/config/config.h"
#include "app/server/server.h"
#include "base/work/turnstile.h"
#include "dns/test_resolver.h"
#include "simulation/kernel/kernel-private.h"
#include "simulation/world/faults.h"
#include "simulation/world/history.h"

#define RESTART_DELAY (5 * SIM_SECOND)
#define AFTERMATH (2 * SIM_MINUTE)

static struct server {
    const char *directory;
    const char *config;
    struct sim_process *process;
    bool is_ready;
    bool is_asked_to_stop;
    int64_t downtime;
    struct sim_waiters ended;
} servers[SIM_SERVERS_MAX];

/* No name resolves. The relay has an address. */
WRAP(int, ph_resolver_new, const struct ph_resolver_options *options, struct ph_resolver **out_resolver,
     struct ph_error *err)
{
    (void)options;
    (void)err;
    *out_resolver = ph_test_resolver_new(false);
    return PH_OK;
}

/* The program's turnstiles are static. Each process uses its own copy, so that servers do not wait for each other, and a turn ends
 * when its process is killed. The original stays in its initial state. */
static struct ph_turnstile *own_turnstile(const struct ph_turnstile *original)
{
    static struct copy {
        const struct ph_turnstile *original;
        const struct sim_process *process;
        struct ph_turnstile turnstile;
        struct copy *next;
    } * copies;
    for (struct copy *copy = copies; copy != NULL; copy = copy->next) {
        if (copy->original == original && copy->process == sim_current_process()) {
            return &copy->turnstile;
        }
    }
    const struct copy copy = {original, sim_current_process(), PH_TURNSTILE(original->free_places), copies};
    copies = ph_arena_copy(sim_arena(), &copy, sizeof copy);
    return &copies->turnstile;
}

WRAP(void, ph_turnstile_enter, struct ph_turnstile *turnstile, const struct ph_owners *owners)
{
    REAL(ph_turnstile_enter)(own_turnstile(turnstile), owners);
}

WRAP(void, ph_turnstile_leave, struct ph_turnstile *turnstile, const struct ph_owners *owners)
{
    REAL(ph_turnstile_leave)(own_turnstile(turnstile), owners);
}

static const char *address_of(unsigned number)
{
    return sim_printf("192.0.2.%u", number + 1);
}

/* All is at its default, except what needs the real machine, slows the run, or would lock out the one client address. */
static void write_config(unsigned number)
{
    const struct server *server = &servers[number];
    const char *address = address_of(number);
    FILE *file = fopen(server->config, "w");
    if (file == NULL) {
        sim_abort("cannot write %s", server->config);
    }
    fprintf(file, "hostname: %c." SIM_DOMAIN "\ndata_dir: %s\n", 'a' + number, server->directory);
    fprintf(file,
            "%ssandbox: {landlock: false, seccomp: 'off'}\n"
            "limits: {connections: 1000}\n"
            "history: {days: 0}\n",
            sim_store_config());
    fprintf(file, "cassandra: {contact_points: [192.0.2.100], local_datacenter: dc%u, profile: %s}\n",
            number % 2 + 1, sim_settings.profile);
    fprintf(file, "cluster: {notifications: %s, address: %s}\n",
            sim_settings.notifications != 0 ? "true" : "false", address);
    fprintf(file, "sendmail: {socket: %s/sendmail.sock}\n", server->directory);
    if (sim_settings.digests != 0) {
        fprintf(file, "problems: {mail_to: [watch@" SIM_OUTSIDE_DOMAIN "]}\n");
    }
    /* The model names mailboxes with '.', and the simulated network has no DNS. */
    fprintf(file, "mailboxes: {separator: '.', defaults: [%s]}\n",
            sim_settings.default_folders != 0 ? "Trash" : "");
    fprintf(file, "sender_auth: {spf: false, dkim: false, dmarc: false}\n");
    fprintf(file, "vault: {days: %u}\n", (unsigned)sim_settings.vault_days);
    fprintf(file, "outbound: {mode: relay, relay_host: '203.0.113.25:25', relay_tls: none}\n");
    fprintf(
        file,
        "auth: {plaintext_networks: [203.0.113.0/24], trusted_networks: [203.0.113.0/24], argon2_memory_kib: 64,\n"
        "  argon2_passes: 1, pbkdf2_iterations: 1000, failures_before_delay: 10000, failures: 1000000}\n");
    fprintf(file, "listeners:\n  - {protocol: jmap, address: '127.0.0.1:80', tls: none}\n");
    fprintf(file, "  - {protocol: admin, address: '" SIM_ADMIN_ADDRESS "', tls: none}\n");
    const char *const listeners[] = {"smtp:25", "submission:587", "pop3:110", "managesieve:4190",
                                     sim_has_imap() ? "imap:143" : NULL};
    for (size_t i = 0; i < sizeof listeners / sizeof listeners[0] && listeners[i] != NULL; i++) {
        const char *port = strchr(listeners[i], ':');
        fprintf(file, "  - {protocol: %.*s, address: '%s%s', tls: none}\n", (int)(port - listeners[i]),
                listeners[i], address, port);
    }
    if (fclose(file) != 0) {
        sim_abort("cannot write %s", server->config);
    }
}

void sim_servers_configure(void)
{
    for (unsigned i = 0; i < sim_settings.servers; i++) {
        write_config(i);
    }
}

static int run_command(int (*run)(const struct ph_cli_call *call), const char *const *words, int count)
{
    struct ph_cli_call call;
    struct ph_error err = {0};
    if (ph_cli_parse(count, (char **)(uintptr_t)words, &call, &err) != PH_OK) {
        sim_abort("%s: %s", words[1], err.text);
    }
    return run(&call);
}

/* Long after the last fault, a warning needs a cause in the site or in a change of names. */
static bool is_needless_warning(const char *line)
{
    static const char *const causes[] = {
        "event=running-as-root",
        "event=start-failed",
        "event=check-found",
        "event=problems-not-mailed",
        " is being re",
        "has just been removed or renamed",
        "event=sieve-error",
        "transfer has account exports",        /* the files of an import */
        "error=unavailable reason=\"mailbox ", /* renamed during a delivery */
        "during the command",
        "the user who sent the message was removed",
        "before it was sent to Cassandra",
        "timed out assigning a UID",
        "event=needs-restart key=store.encryption_key_file", /* a reload after `key rotate` */
        "event=queue-message-gone", /* a server withdrew what it had refused with 451 */
        "event=peer-unreachable"};
    bool is_needless = (sim_starts(line, "level=warning") || sim_starts(line, "level=error")) &&
                       sim_is_calm_since(sim_now() - AFTERMATH) &&
                       sim_cassandra_incomplete_until() <= sim_now() - AFTERMATH;
    for (size_t i = 0; is_needless && i < sizeof causes / sizeof causes[0]; i++) {
        is_needless = strstr(line, causes[i]) == NULL;
    }
    return is_needless;
}

static void take_log_line(const struct sim_process *process, struct ph_bytes bytes)
{
    const char *line = ph_arena_strdup(sim_arena(), ph_bytes_first(bytes, bytes.len - 1));
    const char *rest = strstr(line, "level=");
    servers[process->host[0] - 'a'].is_ready |= strstr(line, "event=ready") != NULL;
    sim_history.has_abandoned_write |=
        strstr(line, "event=cleanup-abandoned") != NULL && strstr(line, "interrupted change") != NULL;
    if (strstr(line, "event=erasure-left") != NULL) {
        sim_history.erasure_left_at = sim_now();
    }
    sim_count_log_line(line);
    sim_show(SIM_SHOW_LOG, "%s %s", process->host, rest != NULL ? rest : line);
    if (strstr(line, " error=bug") != NULL || strstr(line, " error=corrupt") != NULL ||
        is_needless_warning(rest)) {
        sim_violation("error-logged", 0, "server %s logs: %s", process->host, rest != NULL ? rest : line);
    }
}

static void serve(void *ctx)
{
    struct server *server = ctx;
    const int code =
        run_command(ph_cli_serve, (const char *[]){"posthouse", "serve", "--config", server->config}, 4);
    if (server->is_ready && (code != 0 || !server->is_asked_to_stop)) {
        sim_violation("server-exits", 0, "server %s exits with %d", server->process->host, code);
    }
    sim_kill(server->process);
    sim_wake_all(&server->ended);
}

static void supervise(void *ctx)
{
    static int last_id = 1000;
    struct server *server = ctx;
    const unsigned number = (unsigned)(server - servers);
    for (;;) {
        const struct sim_process process = {
            .host = sim_printf("%c", 'a' + number),
            .address = 0xC0000201 + number,
            .datacenter = number % 2,
            .id = ++last_id,
            .clock_offset = server->process != NULL ? server->process->clock_offset : 0,
            .log = take_log_line,
        };
        server->process = ph_arena_copy(sim_arena(), &process, sizeof process);
        server->downtime = RESTART_DELAY;
        server->is_asked_to_stop = false;
        (void)sim_spawn(server->process, serve, server);
        (void)sim_wait(&server->ended, SIM_NEVER);
        server->is_ready = false;
        sim_sleep(server->downtime);
    }
}

/* Servers derive ids from the path of their directory, so each run calls it by the same one. */
void sim_servers_start(const char *directory)
{
    if (chdir(directory) != 0) {
        sim_abort("cannot enter %s", directory);
    }
    for (unsigned i = 0; i < sim_settings.servers; i++) {
        servers[i].directory = sim_printf("/proc/self/cwd/%c", 'a' + i);
        servers[i].config = sim_printf("%s/posthouse.yaml", servers[i].directory);
        (void)mkdir(servers[i].directory, 0700);
    }
    sim_servers_configure();
    const char *replication = sim_first_replication();
    const char *const create[] = {"posthouse", "schema",   "create",         "--replication",
                                  replication, "--config", servers[0].config};
    if (run_command(ph_cli_schema, create, sizeof create / sizeof create[0]) != 0) {
        sim_abort("cannot create the keyspace");
    }
    for (unsigned i = 0; i < sim_settings.servers; i++) {
        (void)sim_spawn(sim_current_process(), supervise, &servers[i]);
    }
    const int64_t deadline = sim_now() + SIM_MINUTE;
    for (unsigned i = 0; i < sim_settings.servers; i++) {
        while (!servers[i].is_ready && sim_has_datacenter(i)) {
            sim_sleep(100 * SIM_MS);
            if (sim_now() > deadline) {
                sim_abort("server %c does not start; --show log says why", 'a' + i);
            }
        }
    }
}

bool sim_server_schema(unsigned server, const char *command)
{
    const char *const words[] = {"posthouse", "schema", command, "--config", servers[server].config};
    const int code = run_command(ph_cli_schema, words, sizeof words / sizeof words[0]);
    sim_show(SIM_SHOW_STEPS, "  %c: schema %s exits with %d", 'a' + server, command, code);
    return code == 0;
}

struct sim_process *sim_server(unsigned server)
{
    return servers[server].process;
}

bool sim_server_is_ready(unsigned server)
{
    return servers[server].is_ready && !servers[server].is_asked_to_stop;
}

void sim_server_stop(unsigned number, int signal, int64_t downtime)
{
    struct server *server = &servers[number];
    if (server->process->is_dead) {
        return;
    }
    server->downtime = downtime;
    server->is_asked_to_stop = true;
    if (signal == SIGKILL) {
        sim_kill(server->process);
        sim_wake_all(&server->ended);
    } else {
        sim_signal(server->process, signal);
    }
}

const char *sim_server_socket(unsigned server)
{
    return sim_printf("%s/admin.sock", servers[server].directory);
}

/* The simulated kernel has one process, so the workers read the sockets themselves. */
WRAP(int, ph_server_front_open, struct ph_server_front *front, const struct ph_config *config,
     const struct ph_privileges *privileges, const struct ph_log *log, struct ph_error *err)
{
    (void)front;
    (void)config;
    (void)privileges;
    (void)log;
    (void)err;
    return PH_OK;
}
