/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The client certificate of an incoming connection. A handshake fails unless it satisfies the listener's rule (net/client_ca.h),
 * so a protocol only has to refuse commands before STARTTLS.
 *
 * Threads: the connection's owner.
 */
#ifndef PH_NET_CONN_CERTIFICATE_H
#define PH_NET_CONN_CERTIFICATE_H

#include "net/conn.h"

/* Reports whether the listener requires a certificate and TLS has not started. */
bool ph_conn_must_start_tls(const struct ph_conn *conn);

/* Returns the e-mail addresses of the verified certificate, separated by spaces, in ph_conn_arena. The result is empty unless the
 * listener allows SASL EXTERNAL and the certificate is still valid. */
struct ph_bytes ph_conn_certified_addresses(struct ph_conn *conn);
/* Returns the common name of the verified certificate's subject or issuer, in ph_conn_arena. NULL: there is none. */
const char *ph_conn_certified_name(struct ph_conn *conn, bool is_of_issuer);
/* Returns the notBefore of the verified certificate in Unix seconds, or 0. */
uint64_t ph_conn_certified_since_s(const struct ph_conn *conn);

#endif
