/* SPDX-License-Identifier: Apache-2.0 */
#include "net/conn_certificate.h"

#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "net/client_ca.h"
#include "net/front/link.h"
#include "net/net-private.h"

enum { ADDRESSES_MAX = 16, ADDRESS_BYTES_MAX = 320 };

static void log_certificate(void *conn, const X509 *leaf, const struct ph_error *failure)
{
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_INFO, "client-certificate");
    ph_client_certificate_log(&line, leaf, failure);
    ph_log_end(&line);
}

struct ph_client_check ph_conn_client_check(struct ph_conn *conn)
{
    return (struct ph_client_check){conn->listener->options.client_ca, log_certificate, conn};
}

/* Returns NULL if the client has none. */
static X509 *verified_certificate(const struct ph_conn *conn)
{
    if (conn->listener->options.client_ca == NULL || !ph_conn_is_tls(conn)) {
        return NULL;
    }
    return conn->ssl != NULL ? SSL_get0_peer_certificate(conn->ssl) : sk_X509_value(conn->front->chain, 0);
}

static STACK_OF(X509) * sent_chain(const struct ph_conn *conn)
{
    return conn->ssl != NULL ? SSL_get_peer_cert_chain(conn->ssl) : conn->front->chain;
}

void ph_conn_log_certificate(struct ph_conn *conn)
{
    const X509 *leaf = verified_certificate(conn);
    if (leaf != NULL) {
        log_certificate(conn, leaf, NULL);
    }
}

bool ph_conn_must_start_tls(const struct ph_conn *conn)
{
    const struct ph_client_ca *ca = conn->listener->options.client_ca;
    return ca != NULL && !ph_conn_is_tls(conn) && ph_client_ca_is_required(ca);
}

/* A name without a domain must not stand for a user of the default domain, and a space must not split a name into two. */
static bool is_address(struct ph_bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] <= ' ' || name.ptr[i] > '~') {
            return false;
        }
    }
    return name.len <= ADDRESS_BYTES_MAX && ph_bytes_find(name, '@') < name.len;
}

struct ph_bytes ph_conn_certified_addresses(struct ph_conn *conn)
{
    const struct ph_listener_options *options = &conn->listener->options;
    X509 *leaf = options->has_sasl_external ? verified_certificate(conn) : NULL;
    /* The certificate may have been revoked since the handshake. */
    if (leaf == NULL || ph_client_ca_verify(options->client_ca, leaf, sent_chain(conn), NULL) != X509_V_OK) {
        return PH_BYTES("");
    }
    GENERAL_NAMES *names = X509_get_ext_d2i(leaf, NID_subject_alt_name, NULL, NULL);
    const char *list = "";
    for (int i = 0, count = 0; i < sk_GENERAL_NAME_num(names) && count < ADDRESSES_MAX; i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type != GEN_EMAIL) {
            continue;
        }
        const unsigned char *text = ASN1_STRING_get0_data(name->d.rfc822Name);
        const int len = ASN1_STRING_length(name->d.rfc822Name);
        if (is_address(ph_bytes_of(text, (size_t)len))) {
            list = ph_arena_printf(ph_conn_arena(conn), "%s%s%.*s", list, count > 0 ? " " : "", len,
                                   (const char *)text);
            count++;
        }
    }
    GENERAL_NAMES_free(names);
    return ph_bytes_str(list);
}

uint64_t ph_conn_certified_since_s(const struct ph_conn *conn)
{
    const X509 *leaf = verified_certificate(conn);
    struct tm parts = {0};
    const time_t since =
        leaf != NULL && ASN1_TIME_to_tm(X509_get0_notBefore(leaf), &parts) == 1 ? timegm(&parts) : 0;
    return since > 0 ? (uint64_t)since : 0;
}

const char *ph_conn_certified_name(struct ph_conn *conn, bool is_of_issuer)
{
    const X509 *leaf = verified_certificate(conn);
    if (leaf == NULL) {
        return NULL;
    }
    const X509_NAME *name = is_of_issuer ? X509_get_issuer_name(leaf) : X509_get_subject_name(leaf);
    const int at = X509_NAME_get_index_by_NID(name, NID_commonName, -1);
    unsigned char *text = NULL;
    const int len =
        at < 0 ? 0 : ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)));
    bool is_usable = len > 0 && len <= ADDRESS_BYTES_MAX;
    for (int i = 0; is_usable && i < len; i++) {
        is_usable = text[i] >= ' '; /* a NUL would cut it to another name */
    }
    const char *copy =
        is_usable ? ph_arena_strdup(ph_conn_arena(conn), ph_bytes_of(text, (size_t)len)) : NULL;
    OPENSSL_free(text);
    return copy;
}
