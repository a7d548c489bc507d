/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Certificates and protocol versions for TLS servers (OpenSSL). One context holds all certificates; the one that
 * names the host of the SNI extension is used, the first where none does.
 *
 * A context is immutable and reference-counted: a reload makes a new one.
 */
#ifndef PH_NET_TLS_H
#define PH_NET_TLS_H

#include <stdbool.h>
#include <stdint.h>

#include <openssl/types.h>

#include "base/buf.h"
#include "base/error.h"
#include "net/tls_profile.h"

struct ph_client_check;
struct ph_tls_context;

struct ph_tls_certificate {
    const char *certificate_path; /* PEM, the chain behind the leaf */
    const char *key_path;         /* PEM */
    /* If set, these texts are used instead of the files, and the paths only name them in errors. */
    const char *certificate_pem;
    const char *key_pem;
    bool is_alternative; /* to the one before it: for the same names, with another type of key */
};

struct ph_tls_options {
    const struct ph_tls_certificate *certificates;
    unsigned certificate_count; /* at least 1 */
    struct ph_tls_profile profile;
};

/* PH_EINVALID with file and reason where a certificate or key cannot be used or do not belong together. */
int ph_tls_context_new(const struct ph_tls_options *options, struct ph_tls_context **out_tls,
                       struct ph_error *err) PH_MUST_USE;
struct ph_tls_context *ph_tls_context_ref(struct ph_tls_context *tls);
void ph_tls_context_unref(struct ph_tls_context **tls);

/* Makes CONTEXT, which may be a client's, present this certificate. Errors as above. */
int ph_tls_use_certificate(SSL_CTX *context, const struct ph_tls_certificate *files,
                           struct ph_error *err) PH_MUST_USE;

/* Unix time at which the first of the certificates expires, and the host that it names (cut where it is longer). */
enum { PH_TLS_NAME_MAX = 128 };
int64_t ph_tls_context_expires(const struct ph_tls_context *tls, char out_name[PH_TLS_NAME_MAX]);
/* The same among the certificates whose renewal is overdue at NOW_S. Returns INT64_MAX if there is none. */
int64_t ph_tls_context_overdue(const struct ph_tls_context *tls, int64_t now_s,
                               char out_name[PH_TLS_NAME_MAX]);
/* Reports whether CERTIFICATE is in the last sixth of its lifetime, and in its last 14 days. ACME clients renew at a third or earlier. */
bool ph_certificate_is_overdue(const X509 *certificate, int64_t now_s);

unsigned ph_tls_context_count(const struct ph_tls_context *tls);
const struct ph_tls_profile *ph_tls_context_profile(const struct ph_tls_context *tls);
bool ph_tls_context_is_alternative(const struct ph_tls_context *tls, unsigned index);
/* Appends a certificate's key and chain as one text in PEM, or nothing if that fails. */
void ph_tls_context_export(const struct ph_tls_context *tls, unsigned index, struct ph_buf *out);

/* Makes the session for an accepted socket. Returns NULL, or why it cannot. TLS may be NULL. The caller frees *OUT_SSL in any case.
 * IS_FOR_SERVERS: the peers are mail servers, which would send in clear if they found no suite. */
const char *ph_tls_accept(struct ph_tls_context *tls, int fd, bool is_for_servers,
                          struct ph_client_check *check, SSL **out_ssl);
/* Returns the reason of this thread's last OpenSSL error, or OTHERWISE, and clears the errors. */
const char *ph_tls_failure(const char *otherwise);

/* A server-side SSL with nothing attached; NULL when out of memory. The caller frees it. */
SSL *ph_tls_session_new(struct ph_tls_context *tls);
/* Behind the handshake: frees the two ephemeral keys, which OpenSSL would keep as long as the session. They are of no more use, but to who
 * can read memory, and take 4 KiB where they are of a NIST curve. */
void ph_tls_session_forget_exchange(SSL *ssl);

#endif
