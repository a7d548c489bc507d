/* SPDX-License-Identifier: Apache-2.0 */
/*
 * All listeners share the SSL contexts, and SNI moves a handshake from one to another. So the rule is set on the SSL object, and
 * every context has the same verify callback, which finds the listener through the connection.
 *
 * A resumed handshake has no certificate to verify. A listener with a rule therefore issues no tickets and accepts none, not even
 * those of other listeners.
 */
#include "net/conn_certificate.h"

#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "net/client_ca.h"
#include "net/net-private.h"

enum { ADDRESSES_MAX = 16, ADDRESS_BYTES_MAX = 320 };

bool ph_conn_ask_for_certificate(struct ph_conn *conn)
{
    static const unsigned char session_context[] = "client certificate";
    struct ph_client_ca *ca = conn->listener->options.client_ca;
    if (ca == NULL) {
        return true;
    }
    const int demand = ph_client_ca_is_required(ca) ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
    SSL_set_verify(conn->ssl, SSL_VERIFY_PEER | demand, NULL);
    SSL_set_client_CA_list(conn->ssl, ph_client_ca_names(ca));
    /* In TLS 1.3 this option makes tickets refer to the session cache, which is off. */
    (void)SSL_set_options(conn->ssl, SSL_OP_NO_TICKET);
    return SSL_set_num_tickets(conn->ssl, 0) == 1 && SSL_set_app_data(conn->ssl, conn) == 1 &&
           SSL_set_session_id_context(conn->ssl, session_context, sizeof session_context) == 1;
}

static void log_certificate(struct ph_conn *conn, const X509 *leaf, const struct ph_error *failure)
{
    struct ph_log_line line;
    ph_conn_log(conn, &line, PH_LOG_INFO, "client-certificate");
    ph_client_certificate_log(&line, leaf, failure);
    ph_log_end(&line);
}

int ph_conn_verify_certificate(X509_STORE_CTX *context, void *unused)
{
    (void)unused;
    const SSL *ssl = X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct ph_conn *conn = SSL_get_app_data(ssl);
    X509 *leaf = X509_STORE_CTX_get0_cert(context);
    struct ph_error err = {0};
    const int code = ph_client_ca_verify(conn->listener->options.client_ca, leaf,
                                         X509_STORE_CTX_get0_untrusted(context), &err);
    X509_STORE_CTX_set_error(context, code); /* selects the alert */
    if (code != X509_V_OK) {
        log_certificate(conn, leaf, &err);
    }
    return code == X509_V_OK;
}

/* Returns NULL if the client has none. */
static X509 *verified_certificate(const struct ph_conn *conn)
{
    return conn->listener->options.client_ca == NULL || conn->ssl == NULL
               ? NULL
               : SSL_get0_peer_certificate(conn->ssl);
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
    return ca != NULL && conn->ssl == NULL && ph_client_ca_is_required(ca);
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
    if (leaf == NULL || ph_client_ca_verify(options->client_ca, leaf, SSL_get_peer_cert_chain(conn->ssl),
                                            NULL) != X509_V_OK) {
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
