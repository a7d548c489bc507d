/* SPDX-License-Identifier: Apache-2.0 */
/* The server that runs: what it says of itself, and what answers at its ports. */
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include "admin/health/backup_state.h"
#include "admin/health/disk_holders.h"
#include "admin/health/health.h"
#include "app/config/client_setup.h"
#include "app/config/tls_settings.h"
#include "app/setup/doctor.h"
#include "app/storage/ask.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/problems.h"
#include "base/rfc3339.h"
#include "net/descriptors.h"
#include "net/x509_file.h"

enum { PATIENCE_SECONDS = 5 };

/* ---- What it says ---- */

static int ignore_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)ctx;
    (void)item;
    (void)err;
    return PH_OK;
}

static int take_health(void *ctx, json_t *item, struct ph_error *err)
{
    struct ph_doctor *doctor = ctx;
    const char *status = json_string_value(json_object_get(item, "status"));
    const char *cause = json_string_value(json_object_get(item, "cause"));
    (void)err;
    if (status != NULL && strcmp(status, "healthy") != 0) {
        ph_doctor_wrong(
            doctor,
            strcmp(status, "unhealthy") == 0 ? "Mail is temporarily refused." : "The server still works.",
            "see the health checks in docs/tasks/monitoring.md, and the log: journalctl -u posthouse",
            "%s is %s: %s", json_string_value(json_object_get(item, "componentName")), status,
            cause == NULL ? "" : cause);
    }
    return PH_OK;
}

static void check_descriptors(struct ph_doctor *doctor, long pid)
{
    char path[64];
    char line[256];
    unsigned long soft = 0;
    snprintf(path, sizeof path, "/proc/%ld/limits", pid);
    FILE *limits = fopen(path, "re");
    while (limits != NULL && fgets(line, sizeof line, limits) != NULL) {
        if (strncmp(line, "Max open files", 14) == 0) {
            soft = strtoul(line + 14, NULL, 10); /* "unlimited" is 0 */
        }
    }
    if (limits != NULL) {
        fclose(limits);
    }
    unsigned long wanted = doctor->config->root->limits.connections + (unsigned long)PH_OTHER_DESCRIPTORS;
    if (soft != 0 && soft < wanted) {
        ph_doctor_wrong(doctor, "The server admits only as many connections as its open file limit allows.",
                        "raise LimitNOFILE in the unit, or lower limits.connections",
                        "the server may open %lu files, but limits.connections needs %lu", soft, wanted);
    }
}

void ph_doctor_server(struct ph_doctor *doctor)
{
    json_t *arguments = json_object();
    json_t *status = NULL;
    json_t *health = NULL;
    struct ph_error err = {0};
    struct ph_admin_request request = {.operation = "status", .arguments = arguments};
    struct ph_admin_sink sink = {.ctx = doctor, .item = ignore_item};
    int result = ph_ask(doctor->config, &request, &sink, PH_ASK_NO_STORE, &status, &err);
    doctor->is_served = result == PH_OK && json_is_true(json_object_get(status, "running"));
    if (result != PH_OK) {
        ph_doctor_note(doctor, "cannot query the server: %s", err.text);
    } else if (!doctor->is_served) {
        ph_doctor_wrong(
            doctor, "No mail is received or served.",
            "run systemctl start posthouse; to see why it stopped, run journalctl -u posthouse -n 50",
            "no server is running with this configuration");
    } else {
        const json_t *process = json_object_get(json_object_get(status, "server"), "pid");
        check_descriptors(doctor, (long)json_integer_value(process));
        request.operation = "health";
        sink.item = take_health;
        if (ph_ask(doctor->config, &request, &sink, PH_ASK_NO_STORE, &health, &err) != PH_OK) {
            ph_doctor_note(doctor, "cannot get the server's health: %s", err.text);
        }
    }
    json_decref(health);
    json_decref(status);
    json_decref(arguments);
}

static int take_mapping(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    ph_doctor_wrong(
        ctx, "That mail is refused or goes to a catch-all, and a new user with the address would get it.",
        json_string_value(json_object_get(item, "repair")), "%s",
        json_string_value(json_object_get(item, "text")));
    return PH_OK;
}

/* Passes the items of OPERATION to TAKE, and returns its result, or NULL. It needs a server. */
static json_t *ask_server(struct ph_doctor *doctor, const char *operation, const char *subject,
                          int (*take)(void *ctx, json_t *item, struct ph_error *err))
{
    json_t *arguments =
        strcmp(operation, "attention") == 0 ? json_pack("{s:b}", "without_dns", true) : json_object();
    json_t *answer = NULL;
    struct ph_error err = {0};
    const struct ph_admin_request request = {.operation = operation, .arguments = arguments};
    const struct ph_admin_sink sink = {.ctx = doctor, .item = take};
    doctor->is_irrelevant = !doctor->is_served;
    if (doctor->is_served &&
        ph_ask(doctor->config, &request, &sink, PH_ASK_EXISTING_STORE, &answer, &err) != PH_OK) {
        ph_doctor_note(doctor, "cannot check %s: %s", subject, err.text);
    }
    json_decref(arguments);
    return answer;
}

void ph_doctor_mappings(struct ph_doctor *doctor)
{
    json_decref(ask_server(doctor, "alias check", "the aliases, groups and forwards", take_mapping));
}

/* Returns NULL for a kind that another of doctor's checks reports. */
static const struct ph_problem_kind *unreported_kind(const char *name)
{
    for (unsigned id = 0; id < PH_PROBLEM_COUNT; id++) {
        if (strcmp(ph_problem_kinds[id].name, name) == 0) {
            return id <= PH_PROBLEM_CRL || id == PH_PROBLEM_BACKUP || id == PH_PROBLEM_DNS
                       ? NULL
                       : &ph_problem_kinds[id];
        }
    }
    return &ph_problem_kinds[PH_PROBLEM_INTERNAL];
}

/* Only a failure of the server changes the exit code. Held mail, for example, is part of normal operation. */
void ph_doctor_problems(struct ph_doctor *doctor)
{
    json_t *answer = ask_server(doctor, "attention", "the server's problems", ignore_item);
    const json_t *items = json_object_get(answer, "items");
    doctor->is_irrelevant = true;
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        const struct ph_problem_kind *kind = unreported_kind(ph_json_text_or_empty(item, "kind"));
        const char *remedy = ph_json_text_or_empty(item, "remedy");
        const char *command = ph_json_text_or_empty(item, "command");
        if (kind == NULL) {
            continue;
        }
        if (kind->source == PH_SOURCE_SITE_CHECK || kind->severity == PH_SEVERITY_NOTICE ||
            json_is_string(json_object_get(item, "domain"))) {
            ph_doctor_advise(doctor, remedy, command, ph_json_text_or_empty(item, "text"));
        } else {
            ph_doctor_wrong(doctor, remedy, command, "%s", ph_json_text_or_empty(item, "text"));
        }
    }
    json_decref(answer);
}

/* ---- Its ports ---- */

/* Of a listener on all addresses, the loopback one. */
static int connect_tcp(const char *address)
{
    char host[64] = "";
    const char *colon = strrchr(address, ':');
    struct addrinfo *found = NULL;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    bool is_v6 = address[0] == '[';
    snprintf(host, sizeof host, "%.*s", (int)(colon - address) - (is_v6 ? 2 : 0), address + (is_v6 ? 1 : 0));
    const char *reached = strcmp(host, "0.0.0.0") == 0 ? "127.0.0.1" : strcmp(host, "::") == 0 ? "::1" : host;
    if (getaddrinfo(reached, colon + 1, &hints, &found) != 0) {
        errno = EINVAL;
        return -1;
    }
    const struct timeval patience = {.tv_sec = PATIENCE_SECONDS};
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
        if (connect(fd, found->ai_addr, found->ai_addrlen) != 0) {
            int errnum = errno;
            close(fd);
            errno = errnum;
            fd = -1;
        }
    }
    freeaddrinfo(found);
    return fd;
}

static int connect_unix(const char *path)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    snprintf(name.sun_path, sizeof name.sun_path, "%s", path);
    const struct timeval patience = {.tv_sec = PATIENCE_SECONDS};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    if (fd >= 0 && connect(fd, (const struct sockaddr *)(const void *)&name, sizeof name) != 0) {
        int errnum = errno;
        close(fd);
        errno = errnum;
        return -1;
    }
    return fd;
}

/* Whether what the server shows is one of the files as they are now. */
static bool is_on_disk(const struct ph_config_root *root, const X509 *shown)
{
    bool is_there = false;
    unsigned count = 0;
    struct ph_tls_certificate *files = ph_config_certificates(&root->tls, &count);
    for (unsigned i = 0; i < count && !is_there; i++) {
        BIO *file = ph_x509_file_open(files[i].certificate_path, NULL);
        X509 *leaf = file == NULL ? NULL : PEM_read_bio_X509_AUX(file, NULL, NULL, NULL);
        is_there = leaf == NULL || X509_cmp(leaf, shown) == 0; /* one that cannot be read is told elsewhere */
        X509_free(leaf);
        BIO_free(file);
    }
    free(files);
    return is_there;
}

/* What it says first, or in answer to QUESTION (""), behind a handshake or without one. False: TLS failed. */
static bool read_greeting(struct ph_doctor *doctor, int fd, bool has_tls, const char *question, char *out,
                          size_t size)
{
    if (!has_tls) {
        (void)send(fd, question, strlen(question), 0); /* one that has hung up says nothing */
        ssize_t got = recv(fd, out, size - 1, 0);
        out[got > 0 ? got : 0] = '\0';
        return true;
    }
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    struct ph_tls_profile profile;
    if (context != NULL && ph_config_tls_profile(&doctor->config->root->tls, &profile, NULL) == PH_OK) {
        (void)ph_tls_profile_apply(&profile, context);
    }
    SSL *ssl = context == NULL ? NULL : SSL_new(context);
    if (ssl == NULL || SSL_set_fd(ssl, fd) != 1) {
        ph_out_of_memory();
    }
    SSL_set_tlsext_host_name(ssl, doctor->config->root->hostname);
    bool is_secure = SSL_connect(ssl) == 1;
    if (is_secure) {
        if (question[0] != '\0') {
            (void)SSL_write(ssl, question, (int)strlen(question));
        }
        int got = SSL_read(ssl, out, (int)size - 1);
        out[got > 0 ? got : 0] = '\0';
        X509 *shown = SSL_get1_peer_certificate(ssl);
        /* With ACME, the host name's certificate is in the store. The health check covers it. */
        if (shown != NULL && !ph_config_has_acme(doctor->config->root) &&
            !is_on_disk(doctor->config->root, shown)) {
            ph_doctor_wrong(doctor, "The server keeps using the old certificate, even after it expires.",
                            "run systemctl reload posthouse, then check the log for reload-failed",
                            "the server presents a certificate that is no longer in tls.certificates");
        }
        X509_free(shown);
    }
    SSL_free(ssl);
    SSL_CTX_free(context);
    ERR_clear_error();
    return is_secure;
}

static void check_port(struct ph_doctor *doctor, const struct ph_config_listener *listener)
{
    static const char *const greetings[] = {
        [PH_CONFIG_PROTOCOL_SMTP] = "220 ",     [PH_CONFIG_PROTOCOL_SUBMISSION] = "220 ",
        [PH_CONFIG_PROTOCOL_LMTP] = "220 ",     [PH_CONFIG_PROTOCOL_POP3] = "+OK",
        [PH_CONFIG_PROTOCOL_IMAP] = "* OK",     [PH_CONFIG_PROTOCOL_JMAP] = "HTTP/1.",
        [PH_CONFIG_PROTOCOL_ADMIN] = "HTTP/1.", [PH_CONFIG_PROTOCOL_MANAGESIEVE] = "\"IMPLEMENTATION\"",
        [PH_CONFIG_PROTOCOL_HTTP] = "HTTP/1."};
    const char *address = listener->address;
    const char *wanted = greetings[listener->protocol];
    const char *question = strncmp(wanted, "HTTP", 4) == 0 ? "GET / HTTP/1.0\r\n\r\n" : "";
    bool is_unix = strncmp(address, "unix:", 5) == 0;
    char greeting[512] = "";
    int fd = is_unix ? connect_unix(address + 5) : connect_tcp(address);
    if (fd < 0) {
        ph_doctor_wrong(doctor, "Clients cannot connect to this address.",
                        "restart the server if the configuration has changed, and check the local "
                        "firewall: nft list ruleset",
                        "%s: %s", address, strerrordesc_np(errno));
        return;
    }
    if (listener->tls == PH_CONFIG_TLS_IMPLICIT &&
        listener->client_certificate == PH_CONFIG_CLIENT_CERTIFICATE_REQUIRED) {
        ph_doctor_note(doctor, "%s accepts connections; its greeting needs a client certificate", address);
    } else if (!read_greeting(doctor, fd, listener->tls == PH_CONFIG_TLS_IMPLICIT, question, greeting,
                              sizeof greeting)) {
        ph_doctor_wrong(doctor, "Mail clients that expect TLS on this port fail.",
                        "check the log for tls-failed, and check which process owns the port: ss -ltnp",
                        "%s: no TLS", address);
    } else if (strncmp(greeting, wanted, strlen(wanted)) != 0) {
        greeting[strcspn(greeting, "\r\n")] = '\0';
        ph_doctor_wrong(doctor, "Clients that connect to this address are not served.",
                        "check the log for refused, and check which process owns the port: ss -ltnp",
                        "%s: expected %s, found \"%.100s\"", address, wanted, greeting);
    }
    close(fd);
}

void ph_doctor_ports(struct ph_doctor *doctor)
{
    const struct ph_config_root *root = doctor->config->root;
    if (!doctor->is_served) {
        ph_doctor_note(doctor, "skipped because no server is responding");
        return;
    }
    json_t *status = ask_server(doctor, "mirror status", "whether this is a mirror", ignore_item);
    const char *role = json_string_value(json_object_get(status, "role"));
    const bool serves_mail = role == NULL || strcmp(role, "primary") == 0;
    json_decref(status);
    if (!serves_mail) {
        ph_doctor_note(doctor, "a mirror or a handover opens only admin listeners, so no others are checked");
    }
    for (unsigned i = 0; i < root->listeners_count; i++) {
        const char *address = root->listeners[i].address;
        size_t len = strlen(address);
        bool is_chosen = len > 2 && strcmp(address + len - 2, ":0") == 0; /* by the system: the log has it */
        const bool is_open = serves_mail || root->listeners[i].protocol == PH_CONFIG_PROTOCOL_ADMIN;
        if (is_open && !is_chosen && !root->listeners[i].proxy_protocol) {
            check_port(doctor, &root->listeners[i]);
        }
    }
}

static void check_reach(struct ph_doctor *doctor, const char *directory)
{
    struct ph_doctor_user user;
    ph_doctor_find_user(doctor, &user);
    const struct ph_backup_owner owner = {user.uid, user.gid};
    if (directory[0] == '/' && access(directory, F_OK) == 0 &&
        (ph_backup_owner_can_write(owner, directory) || ph_backup_owner_can_replace(owner, directory))) {
        char what[512];
        snprintf(what, sizeof what, "the server's user can change or delete the backups in %.400s",
                 directory);
        ph_doctor_advise(
            doctor, "An intruder in the server could destroy the mail and its backups together.",
            "run the server as a user of its own, and posthouse backup as root, into a directory "
            "that only root can write to; or copy the backups off-site",
            what);
    }
}

static void check_disk_holders(struct ph_doctor *doctor, const json_t *state)
{
    const struct ph_config_root *root = doctor->config->root;
    struct ph_health_finding disk = {0};
    ph_health_disk(root->data_dir, root->limits.message_bytes, &disk);
    json_t *holders = disk.status == PH_HEALTHY ? NULL : ph_disk_holders(root->data_dir, state);
    for (size_t i = 0; i < json_array_size(holders); i++) {
        const json_t *holder = json_array_get(holders, i);
        doctor->is_irrelevant = false;
        ph_doctor_wrong(doctor, "The disk is nearly full, and deleting mail does not free this space.",
                        ph_json_text_or_empty(holder, "command"), "%s",
                        ph_json_text_or_empty(holder, "text"));
    }
    json_decref(holders);
}

/* A site that has never made a backup may use another method, so that is no finding. */
void ph_doctor_backup(struct ph_doctor *doctor)
{
    json_t *state = ask_server(doctor, "backup state", "the backups", ignore_item);
    const char *gone = ph_json_text(json_object_get(state, "lastSuccess"), "gone");
    struct ph_error problem = {0};
    const int result =
        ph_backup_state_check(state, (int64_t)(ph_real_us(&ph_clock_system) / 1000U), &problem);
    if (result == PH_ENOTFOUND) {
        doctor->is_irrelevant = state != NULL || !doctor->is_served;
    } else if (result != PH_OK) {
        ph_doctor_wrong(doctor, "A restore would lose the mail since the last successful backup.",
                        "see journalctl -u posthouse-backup, and run posthouse backup again", "%s",
                        problem.text);
    } else if (gone != NULL) {
        ph_doctor_wrong(doctor, "The backups may be going to the wrong disk.",
                        "mount the backup disk, and run posthouse backup again", PH_BACKUP_GONE, gone);
    }
    check_reach(doctor, ph_json_text_or_empty(json_object_get(state, "lastSuccess"), "directory"));
    check_disk_holders(doctor, state);
    json_decref(state);
}
