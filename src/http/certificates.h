/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The server's certificates for HTTP: the same files as for mail, chosen by the name that a client asks for (SNI), the first where it
 * asks for none of them. They may be replaced while connections are being made.
 *
 * Mail's TLS is OpenSSL's; libmicrohttpd has GnuTLS inside, so the files are read once more here. GnuTLS has no brainpool
 * curves, so of a pair of certificates only one needs to be usable.
 * Threads: any.
 */
#ifndef PH_HTTP_CERTIFICATES_H
#define PH_HTTP_CERTIFICATES_H

#include <stddef.h>

#include "base/error.h"

struct ph_http_certificates;
struct ph_tls_options; /* net/tls.h */

/* PH_EINVALID, PH_EDENIED or PH_EUNAVAILABLE: ERR names the file. */
int ph_http_certificates_new(const struct ph_tls_options *options,
                             struct ph_http_certificates **out_certificates,
                             struct ph_error *err) PH_MUST_USE;
/* After a failure the old ones are still in use. */
int ph_http_certificates_replace(struct ph_http_certificates *certificates,
                                 const struct ph_tls_options *options, struct ph_error *err) PH_MUST_USE;
/* When no server uses them any more. */
void ph_http_certificates_free(struct ph_http_certificates **certificates);

#endif
