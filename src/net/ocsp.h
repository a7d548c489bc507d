/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Revocation by OCSP (RFC 6960), for the certificates of one listener's clients or of one route's servers. Only the peer's own
 * certificate is asked about. The answer must be signed by its issuer, or by a responder to which the issuer has delegated that.
 *
 * Answers are cached until their next update, and for an hour at most. A responder that has failed is left alone for half a minute,
 * and is a problem (base/problems.h) until it answers again.
 *
 * Threads: any. Blocking: ph_ocsp_check, for up to PH_OCSP_TIMEOUT_MS.
 */
#ifndef PH_NET_OCSP_H
#define PH_NET_OCSP_H

#include <openssl/x509.h>

#include "base/buf.h"
#include "base/log.h"

enum { PH_OCSP_TIMEOUT_MS = 5000 };

/* What happens to a certificate about which no valid answer can be had. */
enum ph_ocsp_mode { PH_OCSP_OFF, PH_OCSP_SOFT_FAIL, PH_OCSP_HARD_FAIL };

struct ph_ocsp;

struct ph_ocsp_options {
    enum ph_ocsp_mode mode;
    const char *url; /* copied; empty: the one that each certificate names */
    /* As ph_http_post, which belongs to a later layer. */
    int (*post)(const char *url, const char *type, struct ph_bytes content, unsigned timeout_ms,
                struct ph_buf *response, struct ph_error *err);
};

/* Returns NULL for PH_OCSP_OFF. The other functions accept that. */
struct ph_ocsp *ph_ocsp_new(const struct ph_ocsp_options *options);
void ph_ocsp_free(struct ph_ocsp **ocsp);
/* Drops the cached answers and failures. */
void ph_ocsp_forget(struct ph_ocsp *ocsp);

/* Checks the first certificate of the verified CHAIN. PH_EDENIED: it is revoked, or its CA does not know it. PH_EUNAVAILABLE: there is
 * no answer, and the mode is PH_OCSP_HARD_FAIL. */
int ph_ocsp_check(struct ph_ocsp *ocsp, const struct ph_log *log, const STACK_OF(X509) * chain,
                  struct ph_error *err) PH_MUST_USE;

#endif
