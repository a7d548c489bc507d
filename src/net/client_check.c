/* SPDX-License-Identifier: Apache-2.0 */
/*
 * All listeners share the SSL contexts, and SNI moves a handshake from one to another. So the rule is set on the SSL object, and
 * every context has the same verify callback.
 *
 * A resumed handshake has no certificate to verify. A listener with a rule therefore issues no tickets and accepts none, not even
 * those of other listeners.
 */
#include "net/client_check.h"

#include <openssl/ssl.h>

bool ph_client_check_attach(SSL *ssl, struct ph_client_check *check)
{
    static const unsigned char session_context[] = "client certificate";
    if (check->ca == NULL) {
        return true;
    }
    const int demand = ph_client_ca_is_required(check->ca) ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
    SSL_set_verify(ssl, SSL_VERIFY_PEER | demand, NULL);
    SSL_set_client_CA_list(ssl, ph_client_ca_names(check->ca));
    /* In TLS 1.3 this option makes tickets refer to the session cache, which is off. */
    (void)SSL_set_options(ssl, SSL_OP_NO_TICKET);
    return SSL_set_num_tickets(ssl, 0) == 1 && SSL_set_app_data(ssl, check) == 1 &&
           SSL_set_session_id_context(ssl, session_context, sizeof session_context) == 1;
}

int ph_client_check_verify(X509_STORE_CTX *context, void *unused)
{
    (void)unused;
    const SSL *ssl = X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx());
    const struct ph_client_check *check = SSL_get_app_data(ssl);
    X509 *leaf = X509_STORE_CTX_get0_cert(context);
    struct ph_error err = {0};
    const int code = ph_client_ca_verify(check->ca, leaf, X509_STORE_CTX_get0_untrusted(context), &err);
    X509_STORE_CTX_set_error(context, code); /* selects the alert */
    if (code != X509_V_OK) {
        check->refused(check->ctx, leaf, &err);
    }
    return code == X509_V_OK;
}
