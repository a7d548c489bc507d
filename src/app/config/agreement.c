/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What several keys must agree on, each of them right by itself.
 */
#include "app/config/check.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>

#include "delivery/notice/quota_text.h"
#include "directory/oidc.h"
#include "dns/endpoint.h"

enum { KEY_PATH_MAX = 256 };

/* ---- Listeners ---- */

/* The text of KEY in a checked mapping, or its default. */
static struct ph_bytes text_of(struct ph_config_document *document, int mapping, const char *key,
                               const char *fallback)
{
    int node = ph_config_node_get(document, mapping, key);
    return node == 0 ? ph_bytes_str(fallback) : ph_config_node_text(document, node);
}

static bool has_certificates(struct ph_config_document *document)
{
    int tls = ph_config_node_get(document, PH_CONFIG_ROOT_NODE, "tls");
    if (tls == 0 || ph_config_node_is_null(document, tls)) {
        return false;
    }
    int list = ph_config_node_get(document, tls, "certificates");
    if (list == 0 || ph_config_node_is_null(document, list)) {
        return false;
    }
    const yaml_node_t *node = ph_config_node(document, list);
    return node->data.sequence.items.top > node->data.sequence.items.start;
}

/* An address that only this machine reaches. */
static bool is_local(struct ph_bytes address)
{
    return ph_bytes_starts(address, PH_BYTES("unix:")) || ph_bytes_starts(address, PH_BYTES("127.")) ||
           ph_bytes_starts(address, PH_BYTES("[::1]:"));
}

/* Tokens and passwords cross no network in clear, and HTTP has no STARTTLS. */
static void check_http(struct ph_config_document *document, int listener, const char *path,
                       struct ph_bytes tls)
{
    struct ph_bytes address = text_of(document, listener, "address", "");
    bool may_be_plain = is_local(address);
    if (ph_bytes_eq(tls, PH_BYTES("implicit")) || (may_be_plain && ph_bytes_eq(tls, PH_BYTES("none")))) {
        return;
    }
    int node = ph_config_node_get(document, listener, "tls");
    ph_config_document_problem(
        document, node == 0 ? listener : node, path, "expected implicit%s for an HTTP listener, found %s%.*s",
        may_be_plain ? " or none" : "", node == 0 ? "the default " : "", (int)tls.len, (const char *)tls.ptr);
}

static void check_listener(struct ph_config_document *document, int listener, const char *path, bool has_tls)
{
    struct ph_bytes tls = text_of(document, listener, "tls", "starttls");
    struct ph_bytes protocol = text_of(document, listener, "protocol", "");
    if (ph_bytes_eq(protocol, PH_BYTES("admin")) || ph_bytes_eq(protocol, PH_BYTES("jmap"))) {
        check_http(document, listener, path, tls);
    }
    if (ph_bytes_eq(protocol, PH_BYTES("http")) && !ph_bytes_eq(tls, PH_BYTES("none"))) {
        int node = ph_config_node_get(document, listener, "tls");
        ph_config_document_problem(
            document, node == 0 ? listener : node, path,
            "expected none for protocol http; HTTPS is protocol jmap with tls: implicit");
        return;
    }
    if (!has_tls && !ph_bytes_eq(tls, PH_BYTES("none"))) {
        int node = ph_config_node_get(document, listener, "tls");
        ph_config_document_problem(document, node == 0 ? listener : node, path,
                                   "expected none because tls.certificates is empty, found %s%.*s",
                                   node == 0 ? "the default " : "", (int)tls.len, (const char *)tls.ptr);
    }
}

/* Reports KEY of the listener number INDEX. */
static void refuse_key(struct ph_config_document *document, int listener, size_t index, const char *key,
                       const char *problem)
{
    char path[KEY_PATH_MAX];
    snprintf(path, sizeof path, "listeners.%zu.%s", index, key);
    const int node = ph_config_node_get(document, listener, key);
    ph_config_document_problem(document, node == 0 ? listener : node, path, "%s", problem);
}

static bool is_wildcard(const struct ph_address *address)
{
    static const uint8_t zeros[sizeof address->ip];
    const size_t start = ph_address_is_ipv4(address) ? sizeof address->ip - sizeof(struct in_addr) : 0;
    return memcmp(address->ip + start, zeros, sizeof address->ip - start) == 0;
}

/* Port 0 picks a free port, and [::] does not include IPv4 (net/listen_socket.c). */
static bool addresses_overlap(struct ph_bytes one, struct ph_bytes other)
{
    struct ph_endpoint a;
    struct ph_endpoint b;
    if (ph_bytes_starts(one, PH_BYTES("unix:"))) {
        return ph_bytes_eq(one, other);
    }
    return ph_endpoint_parse(one, &a) && ph_endpoint_parse(other, &b) && a.port != 0 && a.port == b.port &&
           ph_address_is_ipv4(&a.address) == ph_address_is_ipv4(&b.address) &&
           (is_wildcard(&a.address) || is_wildcard(&b.address) ||
            memcmp(a.address.ip, b.address.ip, sizeof a.address.ip) == 0);
}

/* Compares the listener number INDEX with those before it. Optional ones count too, because the second could never be opened. */
static void check_address(struct ph_config_document *document, const yaml_node_item_t *listeners,
                          size_t index)
{
    const struct ph_bytes address = text_of(document, listeners[index], "address", "");
    for (size_t i = 0; i < index; i++) {
        const struct ph_bytes other = text_of(document, listeners[i], "address", "");
        if (addresses_overlap(address, other)) {
            char problem[KEY_PATH_MAX];
            (void)snprintf(problem, sizeof problem,
                           "expected another port or path, because listeners.%zu has %.*s", i, (int)other.len,
                           (const char *)other.ptr);
            refuse_key(document, listeners[index], index, "address", problem);
            return;
        }
    }
}

/* A key that would have no effect is an error, because the listener would be less protected than it seems. */
static void check_client_certificate(struct ph_config_document *document, int listener, size_t index)
{
    const bool is_on =
        !ph_bytes_eq(text_of(document, listener, "client_certificate", "none"), PH_BYTES("none"));
    const bool has_ca = text_of(document, listener, "client_ca_file", "").len > 0;
    const bool has_crl = text_of(document, listener, "client_crl_file", "").len > 0;
    const bool has_external = ph_bytes_eq(text_of(document, listener, "sasl_external", ""), PH_BYTES("true"));
    if (!is_on && (has_ca || has_crl || has_external)) {
        refuse_key(
            document, listener, index, "client_certificate",
            "expected optional or required because client_ca_file, client_crl_file or sasl_external is set");
    }
    const bool has_ocsp = !ph_bytes_eq(text_of(document, listener, "client_ocsp", "off"), PH_BYTES("off"));
    if (!is_on && has_ocsp) {
        refuse_key(document, listener, index, "client_certificate",
                   "expected optional or required because client_ocsp is set");
    }
    if (is_on && !has_ca) {
        refuse_key(document, listener, index, "client_ca_file",
                   "expected a file because of client_certificate: the system's CAs are never used");
    }
    if (is_on && ph_bytes_eq(text_of(document, listener, "tls", ""), PH_BYTES("none"))) {
        refuse_key(document, listener, index, "client_certificate",
                   "expected none because the listener has tls: none");
    }
    if (has_external && !ph_bytes_has_word(PH_BYTES("imap pop3 submission managesieve"),
                                           text_of(document, listener, "protocol", ""))) {
        refuse_key(document, listener, index, "sasl_external",
                   "expected false: only imap, pop3, submission and managesieve have SASL");
    }
}

/* ---- Cassandra, S3 ---- */

/* The node of KEY in SECTION of the root; 0 where either is not there. */
static int find_key(struct ph_config_document *document, const char *section, const char *key)
{
    int node = ph_config_node_get(document, PH_CONFIG_ROOT_NODE, section);
    return node == 0 || ph_config_node_is_null(document, node) ? 0 : ph_config_node_get(document, node, key);
}

static bool is_empty(struct ph_config_document *document, int node)
{
    if (node == 0) {
        return true;
    }
    const yaml_node_t *found = ph_config_node(document, node);
    return found->type == YAML_SEQUENCE_NODE
               ? found->data.sequence.items.top == found->data.sequence.items.start
               : ph_config_node_text(document, node).len == 0;
}

/* KEY of the section NAME must say something, because of WHY. */
static void need(struct ph_config_document *document, const char *name, const char *key, const char *why)
{
    int node = find_key(document, name, key);
    if (is_empty(document, node)) {
        char path[KEY_PATH_MAX];
        snprintf(path, sizeof path, "%s.%s", name, key);
        int section = ph_config_node_get(document, PH_CONFIG_ROOT_NODE, name);
        ph_config_document_problem(document,
                                   node != 0      ? node
                                   : section != 0 ? section
                                                  : PH_CONFIG_ROOT_NODE,
                                   path, "expected a value because of %s, found none", why);
    }
}

static void need_both(struct ph_config_document *document, const char *name, const char *one,
                      const char *other)
{
    bool has_one = !is_empty(document, find_key(document, name, one));
    bool has_other = !is_empty(document, find_key(document, name, other));
    if (has_one != has_other) {
        char why[KEY_PATH_MAX];
        snprintf(why, sizeof why, "%s.%s", name, has_one ? one : other);
        need(document, name, has_one ? other : one, why);
    }
}

bool ph_config_says(struct ph_config_document *document, const char *section, const char *key,
                    const char *text)
{
    int node = find_key(document, section, key);
    return node != 0 && ph_bytes_eq(ph_config_node_text(document, node), ph_bytes_str(text));
}

bool ph_config_sets(struct ph_config_document *document, const char *section, const char *key)
{
    return !is_empty(document, find_key(document, section, key));
}

static void check_content(struct ph_config_document *document)
{
    if (!ph_config_says(document, "store", "content", "s3")) {
        return;
    }
    need(document, "s3", "endpoint", "store.content: s3");
    need(document, "s3", "bucket", "store.content: s3");
    need(document, "s3", "key_file", "store.content: s3");
    if (!ph_config_says(document, "store", "engine", "cassandra")) {
        ph_config_document_problem(document, find_key(document, "store", "content"), "store.content",
                                   "expected database because store.engine is not cassandra, found s3");
    }
}

static void check_cassandra(struct ph_config_document *document)
{
    if (ph_config_says(document, "store", "engine", "cassandra")) {
        need(document, "cassandra", "contact_points", "store.engine: cassandra");
        need(document, "cassandra", "local_datacenter", "store.engine: cassandra");
    }
    const int key_file = find_key(document, "store", "encryption_key_file");
    if (ph_config_says(document, "cassandra", "shared_with_james", "true") && !is_empty(document, key_file)) {
        ph_config_document_problem(document, key_file, "store.encryption_key_file",
                                   "expected none because cassandra.shared_with_james is true: James cannot "
                                   "read an encrypted keyspace");
    }
    int vault_days = find_key(document, "vault", "days");
    if (ph_config_says(document, "cassandra", "shared_with_james", "true") &&
        !is_empty(document, vault_days) && !ph_config_says(document, "vault", "days", "0")) {
        ph_config_document_problem(
            document, vault_days, "vault.days",
            "expected 0 because cassandra.shared_with_james is true: James's tasks fail on "
            "the vault's mailbox names");
    }
    if (ph_config_says(document, "cassandra", "shared_with_james", "true") &&
        !ph_config_says(document, "cassandra", "profile", "lwt") &&
        !ph_config_says(document, "cassandra", "profile", "lwt-free")) {
        int profile = find_key(document, "cassandra", "profile");
        ph_config_document_problem(
            document, profile != 0 ? profile : find_key(document, "cassandra", "shared_with_james"),
            "cassandra.profile",
            "expected lwt or lwt-free because cassandra.shared_with_james is true: James "
            "needs UIDs that deferred does not assign at delivery");
    }
    if (ph_config_says(document, "pop3", "james_uidls", "true") &&
        !(ph_config_says(document, "store", "engine", "cassandra") &&
          ph_config_says(document, "cassandra", "shared_with_james", "true") &&
          ph_config_says(document, "cassandra", "profile", "lwt"))) {
        ph_config_document_problem(document, find_key(document, "pop3", "james_uidls"), "pop3.james_uidls",
                                   "requires store.engine: cassandra, cassandra.shared_with_james: true and "
                                   "cassandra.profile: lwt");
    }
    need_both(document, "cassandra", "username", "password_file");
    need_both(document, "cassandra", "tls_certificate_file", "tls_key_file");
    if (!is_empty(document, find_key(document, "cassandra", "tls_certificate_file"))) {
        need(document, "cassandra", "tls_ca_file", "cassandra.tls_certificate_file");
    }
}

static void check_history(struct ph_config_document *document)
{
    int servers = find_key(document, "history", "servers");
    if (is_empty(document, servers)) {
        return;
    }
    need(document, "history", "token_file", "history.servers");
    if (!ph_config_says(document, "store", "engine", "cassandra")) {
        ph_config_document_problem(
            document, servers, "history.servers",
            "expected none because store.engine is not cassandra: no other server shares this store");
    }
}

static void check_mirror(struct ph_config_document *document)
{
    const int primary = find_key(document, "mirror", "primary");
    if (is_empty(document, primary)) {
        return;
    }
    need(document, "mirror", "token_file", "mirror.primary");
    need_both(document, "mirror", "tls_certificate_file", "tls_key_file");
    if (!ph_bytes_starts(ph_config_node_text(document, primary), PH_BYTES("https://"))) {
        ph_config_document_problem(document, primary, "mirror.primary",
                                   "expected a URL that starts with https://");
    }
}

static void check_source(struct ph_config_document *document, const char *key, int family)
{
    int node = find_key(document, "outbound", key);
    if (is_empty(document, node)) {
        return;
    }
    char *text = ph_bytes_dup(ph_config_node_text(document, node));
    struct in6_addr address;
    if (inet_pton(family, text, &address) != 1) {
        char path[KEY_PATH_MAX];
        snprintf(path, sizeof path, "outbound.%s", key);
        ph_config_document_problem(document, node, path, "expected an IPv%d address, found %.60s",
                                   family == AF_INET ? 4 : 6, text);
    }
    free(text);
}

static void check_dmarc_reports(struct ph_config_document *document)
{
    const int sender = find_key(document, "dmarc_reports", "sender");
    if (!is_empty(document, sender) && !ph_config_says(document, "outbound", "mode", "direct") &&
        !ph_config_says(document, "outbound", "mode", "relay")) {
        ph_config_document_problem(document, sender, "dmarc_reports.sender",
                                   "requires outbound.mode: direct or relay");
    }
    if (!is_empty(document, sender) && ph_config_says(document, "sender_auth", "dmarc", "false")) {
        ph_config_document_problem(document, sender, "dmarc_reports.sender",
                                   "requires sender_auth.dmarc: true");
    }
}

static void check_acme(struct ph_config_document *document)
{
    const int directory = find_key(document, "acme", "directory");
    if (!is_empty(document, directory) &&
        !ph_bytes_istarts(ph_config_node_text(document, directory), PH_BYTES("https://"))) {
        ph_config_document_problem(
            document, directory, "acme.directory",
            "expected an https: URL such as https://acme-v02.api.letsencrypt.org/directory");
    }
    need_both(document, "acme", "eab_key_id", "eab_hmac_key_file");
    const int challenges = find_key(document, "acme", "challenges");
    if (challenges == 0 || ph_config_node(document, challenges)->type != YAML_SEQUENCE_NODE) {
        return;
    }
    need(document, "acme", "challenges", "acme.directory");
    const yaml_node_t *list = ph_config_node(document, challenges);
    for (const yaml_node_item_t *item = list->data.sequence.items.start; item < list->data.sequence.items.top;
         item++) {
        const struct ph_bytes type = ph_config_node_text(document, *item);
        if (!ph_bytes_eq(type, PH_BYTES("http-01")) && !ph_bytes_eq(type, PH_BYTES("tls-alpn-01"))) {
            ph_config_document_problem(document, *item, "acme.challenges",
                                       "expected http-01 or tls-alpn-01, found %.*s", (int)type.len,
                                       (const char *)type.ptr);
        }
    }
}

/* PAGE is how the URL of one of our own pages ends, or NULL. */
static void check_oidc_url(struct ph_config_document *document, const char *key, const char *page)
{
    const int node = find_key(document, "oidc", key);
    if (is_empty(document, node)) {
        return;
    }
    char *url = ph_bytes_dup(ph_config_node_text(document, node));
    const size_t len = strlen(url);
    char path[KEY_PATH_MAX];
    snprintf(path, sizeof path, "oidc.%s", key);
    if (!ph_oidc_url_is_secure(url)) {
        ph_config_document_problem(document, node, path,
                                   "expected an https URL (http only for localhost), found %.100s", url);
    } else if (page != NULL && (strpbrk(url, "?#") != NULL || len < strlen(page) ||
                                strcmp(url + len - strlen(page), page) != 0)) {
        ph_config_document_problem(document, node, path,
                                   "expected the page's URL, which ends in %s, found %.100s", page, url);
    }
    free(url);
}

static void check_oidc(struct ph_config_document *document)
{
    static const char *const needs[][2] = {
        {"audiences", "issuer"},
        {"client_id", "client_secret_file"},
        {"client_secret_file", "client_id"},
        {"introspection_url", "client_id"},
        {"sign_in_client_id", "issuer"},
        {"sign_in_secret_file", "sign_in_client_id"},
        {"console_url", "sign_in_client_id"},
        {"self_service_url", "sign_in_client_id"},
    };
    if (!is_empty(document, find_key(document, "oidc", "issuer")) &&
        is_empty(document, find_key(document, "oidc", "sign_in_client_id"))) {
        need(document, "oidc", "audiences", "oidc.issuer");
    }
    for (size_t i = 0; i < sizeof needs / sizeof needs[0]; i++) {
        if (!is_empty(document, find_key(document, "oidc", needs[i][0]))) {
            char why[KEY_PATH_MAX];
            snprintf(why, sizeof why, "oidc.%s", needs[i][0]);
            need(document, "oidc", needs[i][1], why);
        }
    }
    check_oidc_url(document, "issuer", NULL);
    check_oidc_url(document, "jwks_url", NULL);
    check_oidc_url(document, "introspection_url", NULL);
    check_oidc_url(document, "console_url", "/");
    check_oidc_url(document, "self_service_url", "/account/");
}

static void check_quota_warning(struct ph_config_document *document, const char *key,
                                int (*check)(struct ph_bytes text, struct ph_error *err))
{
    const int node = find_key(document, "quota", key);
    struct ph_error err = {0};
    if (!is_empty(document, node) && check(ph_config_node_text(document, node), &err) != PH_OK) {
        char path[KEY_PATH_MAX];
        snprintf(path, sizeof path, "quota.%s", key);
        ph_config_document_problem(document, node, path, "%s", err.text);
    }
}

void ph_config_check_agreement(struct ph_config_document *document)
{
    check_source(document, "source_ipv4", AF_INET);
    check_source(document, "source_ipv6", AF_INET6);
    if (ph_config_says(document, "outbound", "mode", "relay")) {
        need(document, "outbound", "relay_host", "outbound.mode: relay");
    }
    if (ph_config_says(document, "smtp", "strict_senders", "true") &&
        ph_config_says(document, "smtp", "send_as_others", "true")) {
        ph_config_document_problem(document, find_key(document, "smtp", "send_as_others"),
                                   "smtp.send_as_others",
                                   "expected false because smtp.strict_senders is true");
    }
    check_acme(document);
    check_history(document);
    check_mirror(document);
    check_oidc(document);
    check_dmarc_reports(document);
    check_quota_warning(document, "warning_from", ph_quota_template_check_from);
    check_quota_warning(document, "warning_subject", ph_quota_template_check_subject);
    check_quota_warning(document, "warning_text", ph_quota_template_check_text);
    check_cassandra(document);
    check_content(document);
    int listeners = ph_config_node_get(document, PH_CONFIG_ROOT_NODE, "listeners");
    if (listeners == 0 || ph_config_node_is_null(document, listeners)) {
        return;
    }
    bool has_tls = has_certificates(document) || !is_empty(document, find_key(document, "acme", "directory"));
    const yaml_node_t *list = ph_config_node(document, listeners);
    size_t index = 0;
    for (const yaml_node_item_t *item = list->data.sequence.items.start; item < list->data.sequence.items.top;
         item++) {
        char path[KEY_PATH_MAX];
        check_address(document, list->data.sequence.items.start, index);
        check_client_certificate(document, *item, index);
        snprintf(path, sizeof path, "listeners.%zu.tls", index++);
        check_listener(document, *item, path, has_tls);
    }
}
