/* SPDX-License-Identifier: Apache-2.0 */
/* Settings that are allowed and seldom meant. */
#include <string.h>
#include <sys/stat.h>

#include "app/config/client_setup.h"
#include "app/setup/doctor.h"
#include "app/storage/route_warnings.h"
#include "net/address.h"

typedef const struct ph_config_root root_t;

/* Of a machine, or of a network that is nobody else's. */
static bool is_private(const char *text)
{
    static const char *const networks[] = {"127.0.0.0/8",    "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16",
                                           "169.254.0.0/16", "::1/128",    "fc00::/7",      "fe80::/10"};
    struct ph_network network;
    if (ph_network_parse(text, &network, NULL) != PH_OK) {
        return false;
    }
    struct ph_address first = {.family = PH_ADDRESS_IP};
    memcpy(first.ip, network.ip, sizeof first.ip);
    for (size_t i = 0; i < sizeof networks / sizeof networks[0]; i++) {
        struct ph_network wide;
        if (ph_network_parse(networks[i], &wide, NULL) == PH_OK && network.prefix_bits >= wide.prefix_bits &&
            ph_network_has(&wide, &first)) {
            return true;
        }
    }
    return false;
}

static bool is_all_private(char *const *texts, unsigned count)
{
    unsigned i = 0;
    while (i < count && is_private(texts[i])) {
        i++;
    }
    return i == count;
}

static bool is_open_listener(const struct ph_config_listener *listener)
{
    return strncmp(listener->address, "unix:", 5) != 0 && strncmp(listener->address, "127.", 4) != 0 &&
           strncmp(listener->address, "[::1]", 5) != 0;
}

/* ---- What is looked for ---- */

static bool has_no_listeners(root_t *root)
{
    return root->listeners_count == 0;
}

static bool has_no_certificate(root_t *root)
{
    bool is_open = false;
    for (unsigned i = 0; i < root->listeners_count; i++) {
        is_open = is_open || is_open_listener(&root->listeners[i]);
    }
    return is_open && root->tls.certificates_count == 0 && !ph_config_has_acme(root);
}

static bool has_logins_in_clear(root_t *root)
{
    return !is_all_private(root->auth.plaintext_networks, root->auth.plaintext_networks_count);
}

static bool has_listener_without_tls(root_t *root)
{
    for (unsigned i = 0; i < root->listeners_count; i++) {
        const struct ph_config_listener *one = &root->listeners[i];
        bool has_logins = one->protocol != PH_CONFIG_PROTOCOL_SMTP &&
                          one->protocol != PH_CONFIG_PROTOCOL_LMTP &&
                          one->protocol != PH_CONFIG_PROTOCOL_HTTP;
        if (has_logins && one->tls == PH_CONFIG_TLS_NONE && is_open_listener(one)) {
            return true;
        }
    }
    return false;
}

static bool has_open_lmtp(root_t *root)
{
    for (unsigned i = 0; i < root->listeners_count; i++) {
        const char *address = root->listeners[i].address;
        if (root->listeners[i].protocol == PH_CONFIG_PROTOCOL_LMTP &&
            (strncmp(address, "0.0.0.0:", 8) == 0 || strncmp(address, "[::]:", 5) == 0)) {
            return true;
        }
    }
    return false;
}

static bool trusts_many_proxies(root_t *root)
{
    return !is_all_private(root->proxy_protocol.networks, root->proxy_protocol.networks_count);
}

static bool takes_bare_newlines(root_t *root)
{
    return root->smtp.bare_newline == PH_CONFIG_BARE_NEWLINE_ACCEPT;
}

static bool sends_as_others(root_t *root)
{
    return root->smtp.send_as_others;
}

static bool is_open_fence(root_t *root)
{
    return !root->sandbox.landlock || root->sandbox.seccomp == PH_CONFIG_SECCOMP_OFF ||
           root->sandbox.seccomp == PH_CONFIG_SECCOMP_LOG;
}

static bool logs_all(root_t *root)
{
    return root->log.level == PH_CONFIG_LOG_DEBUG;
}

static bool sends_cassandra_password(root_t *root)
{
    return root->store.engine == PH_CONFIG_ENGINE_CASSANDRA && root->cassandra.username[0] != '\0' &&
           root->cassandra.tls_ca_file[0] == '\0';
}

static const struct {
    bool (*is_so)(root_t *root);
    const char *what;
    const char *why;
    const char *remedy;
} settings[] = {
    {has_no_listeners, "listeners is empty", "Only the command line can reach the server.",
     "add addresses to listeners, or run posthouse init"},
    {has_no_certificate, "tls.certificates is empty",
     "Mail travels unencrypted, and clients outside the trusted networks cannot log in.",
     "get a certificate, and add it to tls.certificates"},
    {has_logins_in_clear, "auth.plaintext_networks includes public addresses",
     "Passwords from those addresses can be intercepted.",
     "remove them; clients that use TLS do not need this setting"},
    {has_listener_without_tls, "a login listener has tls: none and is reachable from other hosts",
     "Passwords are sent unencrypted, or logins are refused.", "set tls: starttls or implicit"},
    {has_open_lmtp, "an LMTP listener is open on all addresses",
     "Any client that reaches it bypasses the checks of the upstream MTA.",
     "listen on a unix socket or on one internal address"},
    {trusts_many_proxies, "proxy_protocol.networks includes public addresses",
     "Clients there can forge their address to evade limits or appear to be on a "
     "trusted network.",
     "list only the addresses of your load balancers"},
    {takes_bare_newlines, "smtp.bare_newline is accept",
     "A sender may smuggle a second message past the checks of another server (SMTP "
     "smuggling).",
     "set smtp.bare_newline: reject"},
    {sends_as_others, "smtp.send_as_others is true", "Any user can send mail as any other user.",
     "set smtp.send_as_others: false; give users aliases for the addresses that they need"},
    {is_open_fence, "the sandbox is partly or fully disabled",
     "An attacker who compromises the server gains more access to the machine.",
     "set sandbox.landlock: true and sandbox.seccomp: enforce"},
    {logs_all, "log.level is debug", "Every command is logged. Use this level only for short periods.",
     "set log.level: info, then run systemctl reload posthouse"},
    {sends_cassandra_password, "the Cassandra login does not use TLS",
     "The password and all mail can be intercepted.", "set cassandra.tls_ca_file"},
};

static void check_secret(struct ph_doctor *doctor, const char *key, const char *path)
{
    struct stat info;
    if (path[0] != '\0' && stat(path, &info) == 0 && (info.st_mode & 07) != 0) {
        char remedy[512];
        snprintf(remedy, sizeof remedy, "chmod o-rwx %.400s", path);
        ph_doctor_wrong(doctor, "The file contains a secret.", remedy, "%s: %.300s is world-readable", key,
                        path);
    }
}

static void report_route(void *ctx, const char *problem, const char *remedy)
{
    ph_doctor_wrong(ctx, "Mail does not go where this route says.", remedy, "%s", problem);
}

void ph_doctor_config(struct ph_doctor *doctor)
{
    root_t *root = doctor->config->root;
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        if (settings[i].is_so(root)) {
            ph_doctor_wrong(doctor, settings[i].why, settings[i].remedy, "%s", settings[i].what);
        }
    }
    ph_config_warn_of_routes(doctor->config, NULL, report_route, doctor);
    for (unsigned i = 0; i < root->tls.certificates_count; i++) {
        check_secret(doctor, "tls.certificates", root->tls.certificates[i].key);
        check_secret(doctor, "tls.certificates", root->tls.certificates[i].alt_key);
    }
    for (unsigned i = 0; i < root->outbound.routes_count; i++) {
        check_secret(doctor, "outbound.routes", root->outbound.routes[i].relay_tls_key_file);
    }
    check_secret(doctor, "outbound.relay_tls_key_file", root->outbound.relay_tls_key_file);
    check_secret(doctor, "mirror.tls_key_file", root->mirror.tls_key_file);
    check_secret(doctor, "acme.eab_hmac_key_file", root->acme.eab_hmac_key_file);
    check_secret(doctor, "cassandra.password_file", root->cassandra.password_file);
    check_secret(doctor, "s3.key_file", root->s3.key_file);
    check_secret(doctor, "data_dir", root->data_dir);
    struct ph_doctor_user user;
    ph_doctor_find_user(doctor, &user);
    if (user.uid == 0) {
        ph_doctor_wrong(
            doctor, "The server needs only its ports and its data directory.",
            "useradd --system posthouse; chown -R posthouse the data directory; set user: posthouse",
            "the server runs as root");
    }
}
