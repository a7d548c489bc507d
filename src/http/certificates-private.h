/* SPDX-License-Identifier: Apache-2.0 */
/* What the HTTP server asks of its certificates in a handshake. */
#ifndef PH_HTTP_CERTIFICATES_PRIVATE_H
#define PH_HTTP_CERTIFICATES_PRIVATE_H

#include <gnutls/abstract.h>

#include "http/certificates.h"

/* Gives SESSION the certificates for the name that its client asks for. Returns a code of GnuTLS. */
int ph_http_certificates_choose(struct ph_http_certificates *certificates, gnutls_session_t session);
/* Gives SESSION the versions, suites and curves of the profile. */
bool ph_http_certificates_prepare(struct ph_http_certificates *certificates, gnutls_session_t session);

/* ---- priorities.c ---- */

struct ph_tls_profile;
/* PH_EINVALID: GnuTLS has none of the profile's suites, or none of its curves. */
int ph_http_priorities_new(const struct ph_tls_profile *profile, gnutls_priority_t *out_priorities,
                           struct ph_error *err) PH_MUST_USE;

#endif
