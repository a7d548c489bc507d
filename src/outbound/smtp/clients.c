/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What all SMTP clients share, and the TLS set-up for each security level. OpenSSL does all certificate checks, DANE
 * (RFC 7672) included, and fails the handshake if they fail.
 */
#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/path_error.h"
#include "outbound/route/tls_files.h"
#include "outbound/smtp/client-private.h"

enum { CONNECT_MS = 30000, COMMAND_MS = 300000, CONTENT_MS = 180000, FINAL_MS = 600000 };
enum { DANE_TA = 2, DANE_EE = 3, TLSA_HEADER_BYTES = 3 };

/* ---- Life ---- */

static int set_source(struct ph_smtp_sources *sources, const char *text, bool is_ipv4, struct ph_error *err)
{
    if (text[0] == '\0') {
        return PH_OK;
    }
    struct ph_address *source = &sources->addresses[is_ipv4];
    struct ph_network network = {0};
    const bool is_address = strchr(text, '/') == NULL && ph_network_parse(text, &network, NULL) == PH_OK;
    memcpy(source->ip, network.ip, sizeof source->ip);
    if (!is_address || ph_address_is_ipv4(source) != is_ipv4) {
        const int version = is_ipv4 ? 4 : 6;
        return ph_fail(err, PH_EINVALID, "outbound.source_ipv%d: \"%.80s\" is not an IPv%d address", version,
                       text, version);
    }
    sources->is_set[is_ipv4] = true;
    return PH_OK;
}

int ph_smtp_sources_parse(const char *ipv4, const char *ipv6, struct ph_smtp_sources *out_sources,
                          struct ph_error *err)
{
    *out_sources = (struct ph_smtp_sources){0};
    PH_TRY(set_source(out_sources, ipv4, true, err));
    return set_source(out_sources, ipv6, false, err);
}

void ph_smtp_clients_set_sources(struct ph_smtp_clients *clients, const struct ph_smtp_sources *sources)
{
    clients->sources = sources;
}

static int set_up_tls(struct ph_smtp_clients *clients, const char *ca_file, struct ph_error *err)
{
    clients->tls = ph_client_tls_context_new();
    clients->authorities = X509_STORE_new();
    int result = PH_OK;
    if (clients->tls == NULL || clients->authorities == NULL || SSL_CTX_dane_enable(clients->tls) <= 0) {
        result = ph_fail(err, PH_EUNAVAILABLE, "cannot set up TLS for outgoing mail");
    } else if (ca_file != NULL && ca_file[0] != '\0' &&
               X509_STORE_load_file(clients->authorities, ca_file) != 1) {
        result = ph_path_check_readable("outbound.ca_file", ca_file, err) == PH_OK
                     ? ph_fail(err, PH_EINVALID, "outbound.ca_file: %.160s has no PEM certificate", ca_file)
                     : ph_fail(err, PH_EINVALID, "%s", err == NULL ? "" : err->text);
    }
    ERR_clear_error();
    return result;
}

static unsigned or_default(unsigned value, unsigned fallback)
{
    return value != 0 ? value : fallback;
}

int ph_smtp_clients_new(const struct ph_smtp_clients_options *options, struct ph_smtp_clients **out_clients,
                        struct ph_error *err)
{
    struct ph_smtp_clients *clients = ph_zalloc(sizeof *clients);
    clients->pool = options->pool;
    clients->queue = options->queue;
    clients->signer = options->signer;
    clients->spool_directory = ph_strdup(options->spool_directory);
    clients->hostname = ph_strdup(options->hostname);
    clients->tokens = ph_tokens_new(options->ca_file);
    clients->timeouts = (struct ph_smtp_timeouts){
        .connect_ms = or_default(options->timeouts.connect_ms, CONNECT_MS),
        .command_ms = or_default(options->timeouts.command_ms, COMMAND_MS),
        .content_ms = or_default(options->timeouts.content_ms, CONTENT_MS),
        .final_ms = or_default(options->timeouts.final_ms, FINAL_MS),
    };
    pthread_mutex_init(&clients->authorities_lock, NULL);
    const int result = set_up_tls(clients, options->ca_file, err);
    if (result != PH_OK) {
        ph_smtp_clients_free(&clients);
    }
    *out_clients = clients;
    return result;
}

void ph_smtp_clients_free(struct ph_smtp_clients **clients_ptr)
{
    struct ph_smtp_clients *clients = *clients_ptr;
    *clients_ptr = NULL;
    if (clients == NULL) {
        return;
    }
    ph_tokens_free(&clients->tokens);
    SSL_CTX_free(clients->tls);
    X509_STORE_free(clients->authorities);
    pthread_mutex_destroy(&clients->authorities_lock);
    free(clients->hostname);
    free(clients->spool_directory);
    free(clients);
}

/* ---- TLS ---- */

static bool is_ip_address(const char *name)
{
    struct in6_addr ignored;
    return inet_pton(AF_INET, name, &ignored) == 1 || inet_pton(AF_INET6, name, &ignored) == 1;
}

static const char *first_name(const struct ph_route_host *host)
{
    return host->tls_name_count > 0 ? host->tls_names[0] : host->name;
}

static bool send_server_name(SSL *ssl, const char *name)
{
    if (name[0] == '\0' || name[0] == '[' || is_ip_address(name)) {
        return true; /* RFC 6066 section 3 allows only host names */
    }
    PH_LOCAL_HEAP char *copy = ph_strdup(name); /* OpenSSL's macro takes no const */
    return SSL_set_tlsext_host_name(ssl, copy) == 1;
}

static bool require_names(SSL *ssl, const struct ph_route_host *host)
{
    SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    /* An empty name would turn the check off. */
    bool is_set = first_name(host)[0] != '\0' && SSL_set1_host(ssl, first_name(host)) == 1;
    for (unsigned i = 1; is_set && i < host->tls_name_count; i++) {
        is_set = SSL_add1_host(ssl, host->tls_names[i]) == 1;
    }
    return is_set;
}

/* The system's CAs are loaded at first use, because that takes tens of milliseconds and many servers never verify. */
static bool require_authority(struct ph_smtp_clients *clients, SSL *ssl)
{
    pthread_mutex_lock(&clients->authorities_lock);
    if (!clients->has_system_authorities) {
        clients->has_system_authorities = X509_STORE_set_default_paths(clients->authorities) == 1;
    }
    pthread_mutex_unlock(&clients->authorities_lock);
    return SSL_set1_verify_cert_store(ssl, clients->authorities) == 1;
}

/* Returns false if no record is usable. RFC 7672 section 3.1 excludes the PKIX usages, and name checks for DANE-EE. */
static bool require_tlsa(SSL *ssl, const struct ph_route_host *host)
{
    if (SSL_dane_enable(ssl, first_name(host)) <= 0) {
        return false;
    }
    (void)SSL_dane_set_flags(ssl, DANE_FLAG_NO_DANE_EE_NAMECHECKS);
    bool has_record = false;
    for (unsigned i = 0; i < host->tlsa_count; i++) {
        const uint8_t *record = host->tlsa[i].ptr;
        const size_t len = host->tlsa[i].len;
        if (len > TLSA_HEADER_BYTES && (record[0] == DANE_TA || record[0] == DANE_EE) &&
            SSL_dane_tlsa_add(ssl, record[0], record[1], record[2], record + TLSA_HEADER_BYTES,
                              len - TLSA_HEADER_BYTES) > 0) {
            has_record = true;
        }
    }
    return has_record;
}

/* The alternative is clear text, so old versions, small keys and SHA-1 are acceptable (RFC 7435 section 3). */
static bool allow_old_servers(SSL *ssl)
{
    SSL_set_security_level(ssl, 0);
    (void)SSL_set_options(ssl, SSL_OP_LEGACY_SERVER_CONNECT);
    return SSL_set_min_proto_version(ssl, TLS1_VERSION) == 1;
}

SSL *ph_smtp_clients_new_tls(struct ph_smtp_clients *clients, const struct ph_route_host *host,
                             enum ph_tls_level level, struct ph_error *err)
{
    SSL *ssl = SSL_new(host->tls != NULL ? host->tls->context : clients->tls);
    const bool has_own_authorities = host->tls != NULL && host->tls->has_authorities;
    const char *problem = NULL;
    if (ssl == NULL ||
        (level == PH_TLS_LEVEL_VERIFY && !has_own_authorities && !require_authority(clients, ssl))) {
        problem = "out of memory";
    } else if (level == PH_TLS_LEVEL_MAY && !allow_old_servers(ssl)) {
        problem = "the TLS library refuses the settings for opportunistic TLS";
    } else if (level == PH_TLS_LEVEL_DANE && !require_tlsa(ssl, host)) {
        problem = "the host's TLSA records are malformed";
    } else if (!send_server_name(ssl, first_name(host)) ||
               (level >= PH_TLS_LEVEL_VERIFY && !require_names(ssl, host))) {
        problem = "the host name is invalid";
    }
    ERR_clear_error();
    if (problem != NULL) {
        (void)ph_fail(err, PH_EUNAVAILABLE, "%s", problem);
        SSL_free(ssl);
        return NULL;
    }
    return ssl;
}
