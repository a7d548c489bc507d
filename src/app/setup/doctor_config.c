/* SPDX-License-Identifier: Apache-2.0 */
/* Settings that are allowed and seldom meant. */
#include <string.h>
#include <sys/stat.h>

#include "app/setup/doctor.h"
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
    return is_open && root->tls.certificates_count == 0;
}

static bool has_logins_in_clear(root_t *root)
{
    return !is_all_private(root->auth.plaintext_networks, root->auth.plaintext_networks_count);
}

static bool has_listener_without_tls(root_t *root)
{
    for (unsigned i = 0; i < root->listeners_count; i++) {
        const struct ph_config_listener *one = &root->listeners[i];
        bool has_logins =
            one->protocol != PH_CONFIG_PROTOCOL_SMTP && one->protocol != PH_CONFIG_PROTOCOL_LMTP;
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
    {has_no_listeners, "listeners is empty", "Nobody can reach the server but the command line.",
     "name addresses to listen on, or begin with posthouse init"},
    {has_no_certificate, "tls.certificates is empty",
     "Mail travels in clear, and who is not on a trusted network cannot log in.",
     "get a certificate, and name its files in tls.certificates"},
    {has_logins_in_clear, "auth.plaintext_networks has addresses of the open network",
     "Passwords from there can be read by everybody on the way.",
     "take them out: programs that speak TLS do not need them"},
    {has_listener_without_tls, "a listener for logins has tls: none and is open to others",
     "Passwords travel in clear there, or are refused.", "set tls: starttls or implicit"},
    {has_open_lmtp, "a listener for LMTP is open on all addresses",
     "LMTP is for a mail server in front; who else reaches it passes that by.",
     "listen on a unix socket or on one address of the inner network"},
    {trusts_many_proxies, "proxy_protocol.networks has addresses of the open network",
     "Who connects from there can claim to be anybody, limits and trusted networks included.",
     "name the addresses of your load balancers alone"},
    {takes_bare_newlines, "smtp.bare_newline is accept",
     "A sender may smuggle a second message, which another server has not checked, past it.",
     "set smtp.bare_newline: reject"},
    {sends_as_others, "smtp.send_as_others is true", "Each user can send mail in the name of each other.",
     "set smtp.send_as_others: false; give users aliases for the addresses that they need"},
    {is_open_fence, "the sandbox is off, in part or all", "Who gets hold of the server gets more with it.",
     "set sandbox.landlock: true and sandbox.seccomp: enforce"},
    {logs_all, "log.level is debug", "Each command is a line: that is for minutes, not for days.",
     "set log.level: info, then systemctl reload posthouse"},
    {sends_cassandra_password, "Cassandra is logged in to without TLS",
     "Password and mail can be read by everybody on the way.", "name cassandra.tls_ca_file"},
};

static void check_secret(struct ph_doctor *doctor, const char *key, const char *path)
{
    struct stat info;
    if (path[0] != '\0' && stat(path, &info) == 0 && (info.st_mode & 07) != 0) {
        char remedy[512];
        snprintf(remedy, sizeof remedy, "chmod o-rwx %.400s", path);
        ph_doctor_wrong(doctor, "It holds a secret.", remedy,
                        "%s: every user of this machine may read %.300s", key, path);
    }
}

void ph_doctor_config(struct ph_doctor *doctor)
{
    root_t *root = doctor->config->root;
    if (root->compatibility_level < PH_CONFIG_LEVEL_NEWEST) {
        ph_doctor_note(doctor,
                       "compatibility_level is %u, so the defaults of an earlier release apply; "
                       "review the levels in docs/configuration.md, then set compatibility_level: %d",
                       root->compatibility_level, PH_CONFIG_LEVEL_NEWEST);
    }
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        if (settings[i].is_so(root)) {
            ph_doctor_wrong(doctor, settings[i].why, settings[i].remedy, "%s", settings[i].what);
        }
    }
    for (unsigned i = 0; i < root->tls.certificates_count; i++) {
        check_secret(doctor, "tls.certificates", root->tls.certificates[i].key);
    }
    check_secret(doctor, "cassandra.password_file", root->cassandra.password_file);
    check_secret(doctor, "s3.key_file", root->s3.key_file);
    check_secret(doctor, "data_dir", root->data_dir);
    struct ph_doctor_user user;
    ph_doctor_find_user(doctor, &user);
    if (user.uid == 0) {
        ph_doctor_wrong(
            doctor, "It needs no more than its ports and its data directory.",
            "useradd --system posthouse; chown -R posthouse the data directory; set user: posthouse",
            "the server runs as root");
    }
}
