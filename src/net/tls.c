/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each certificate has an SSL_CTX of its own; the SNI callback moves a handshake to the one whose certificate
 * names the host. X509_check_host does the matching (RFC 6125), wildcards included, so that no list of names has
 * to be kept in the configuration.
 */
#include "net/tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/mem.h"
#include "base/path_error.h"
#include "net/client_check.h"
#include "net/x509_file.h"

struct ph_tls_context {
    atomic_uint references;
    struct ph_tls_profile profile;
    int (*usual_security)(const SSL *ssl, const SSL_CTX *context, int operation, int bits, int nid,
                          void *other, void *tls);
    bool *is_alternative;
    unsigned count;
    SSL_CTX *contexts[];
};

/* Of the data that marks a session as one with a mail server. OpenSSL hands out such numbers for the whole process. */
static int servers_index;

static void reserve_index(void)
{
    servers_index = SSL_get_ex_new_index(0, NULL, NULL, NULL, NULL);
}

static int fail_openssl(struct ph_error *err, const char *path, const char *what)
{
    unsigned long code = ERR_get_error();
    const char *reason = ERR_reason_error_string(code);
    ERR_clear_error();
    if (ERR_SYSTEM_ERROR(code)) {
        return ph_fail_path(err, PH_EINVALID, ERR_GET_REASON(code), PH_PATH_READ, path, "%.120s: %s", path,
                            what);
    }
    return ph_fail(err, PH_EINVALID, "%.120s: %s: %s", path, what,
                   reason == NULL ? "unknown reason" : reason);
}

/* Or OpenSSL would ask on the terminal, and the start would hang there. */
static int no_passphrase(char *out, int size, int is_for_writing, void *arg)
{
    (void)out;
    (void)size;
    (void)is_for_writing;
    (void)arg;
    return -1;
}

static int choose_certificate(SSL *ssl, int *alert, void *arg)
{
    (void)alert;
    struct ph_tls_context *tls = arg;
    const char *host = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
    if (host == NULL) {
        return SSL_TLSEXT_ERR_NOACK;
    }
    for (unsigned i = 0; i < tls->count; i++) {
        X509 *certificate = SSL_CTX_get0_certificate(tls->contexts[i]);
        if (!tls->is_alternative[i] && X509_check_host(certificate, host, 0, 0, NULL) == 1) {
            SSL_set_SSL_CTX(ssl, tls->contexts[i]);
            return SSL_TLSEXT_ERR_OK;
        }
    }
    return SSL_TLSEXT_ERR_NOACK;
}

static bool use_chain(SSL_CTX *context, BIO *bio)
{
    unsigned count = 0;
    bool is_used = true;
    for (X509 *next; is_used && (next = PEM_read_bio_X509_AUX(bio, NULL, no_passphrase, NULL)) != NULL;
         count++) {
        is_used = (count == 0 ? SSL_CTX_use_certificate(context, next)
                              : SSL_CTX_add1_chain_cert(context, next)) == 1;
        X509_free(next);
    }
    BIO_free(bio);
    if (!is_used || count == 0 || ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
        return false;
    }
    ERR_clear_error(); /* of reading past the last certificate */
    return true;
}

static bool use_key(SSL_CTX *context, BIO *bio)
{
    EVP_PKEY *key = PEM_read_bio_PrivateKey(bio, NULL, no_passphrase, NULL);
    const bool is_used = key != NULL && SSL_CTX_use_PrivateKey(context, key) == 1;
    EVP_PKEY_free(key);
    BIO_free(bio);
    return is_used;
}

static BIO *open_pem(const char *pem, const char *path, struct ph_error *err)
{
    return pem != NULL ? BIO_new_mem_buf(pem, -1) : ph_x509_file_open(path, err);
}

int ph_tls_use_certificate(SSL_CTX *context, const struct ph_tls_certificate *files, struct ph_error *err)
{
    SSL_CTX_set_default_passwd_cb(context, no_passphrase);
    ERR_clear_error();
    BIO *bio = open_pem(files->certificate_pem, files->certificate_path, err);
    if (bio == NULL || !use_chain(context, bio)) {
        return bio == NULL ? PH_EINVALID
                           : fail_openssl(err, files->certificate_path, "not a usable certificate");
    }
    bio = open_pem(files->key_pem, files->key_path, err);
    if (bio == NULL || !use_key(context, bio)) {
        return bio == NULL ? PH_EINVALID
                           : fail_openssl(err, files->key_path, "not a usable key for this certificate");
    }
    if (SSL_CTX_check_private_key(context) != 1) {
        return fail_openssl(err, files->key_path, "the key does not match the certificate");
    }
    return PH_OK;
}

/* All listeners share the contexts, and a list of suites for each session would be parsed each time. */
static int refuse_client_cbc(const SSL *ssl, const SSL_CTX *context, int operation, int bits, int nid,
                             void *other, void *arg)
{
    const struct ph_tls_context *tls = arg;
    const bool is_refused = operation == SSL_SECOP_CIPHER_SHARED && SSL_CIPHER_is_aead(other) == 0 &&
                            SSL_get_ex_data(ssl, servers_index) == NULL;
    return is_refused ? 0 : tls->usual_security(ssl, context, operation, bits, nid, other, NULL);
}

static int add_alternative(SSL_CTX *context, SSL_CTX *alternative, const char *path, struct ph_error *err)
{
    X509 *first = SSL_CTX_get0_certificate(context);
    X509 *second = SSL_CTX_get0_certificate(alternative);
    STACK_OF(X509) *chain = NULL;
    if (EVP_PKEY_get_base_id(X509_get0_pubkey(first)) == EVP_PKEY_get_base_id(X509_get0_pubkey(second))) {
        return ph_fail(
            err, PH_EINVALID,
            "%.160s: an alt_certificate needs another type of key than its certificate, such as RSA and ECDSA",
            path);
    }
    return SSL_CTX_get0_chain_certs(alternative, (void *)&chain) == 1 &&
                   SSL_CTX_use_cert_and_key(context, second, SSL_CTX_get0_privatekey(alternative), chain,
                                            0) == 1 &&
                   SSL_CTX_select_current_cert(context, first) == 1
               ? PH_OK
               : fail_openssl(err, path, "not a usable certificate");
}

/* Only TLS 1.2 ties a suite to a type of key. */
static bool has_suite_for(const struct ph_tls_context *tls, unsigned index)
{
    const STACK_OF(SSL_CIPHER) *suites = SSL_CTX_get_ciphers(tls->contexts[index]);
    const int type = EVP_PKEY_get_base_id(SSL_CTX_get0_privatekey(tls->contexts[index]));
    const int wanted = type == EVP_PKEY_RSA || type == EVP_PKEY_RSA_PSS ? NID_auth_rsa : NID_auth_ecdsa;
    bool has_suite = !tls->profile.lacks_tls13;
    for (int i = 0; !has_suite && i < sk_SSL_CIPHER_num(suites); i++) {
        has_suite = SSL_CIPHER_get_auth_nid(sk_SSL_CIPHER_value(suites, i)) == wanted;
    }
    return has_suite;
}

static int context_new(struct ph_tls_context *tls, const struct ph_tls_certificate *files,
                       SSL_CTX **out_context, struct ph_error *err)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    if (context == NULL) {
        return fail_openssl(err, files->certificate_path, "TLS setup failed");
    }
    *out_context = context;
    if (!ph_tls_profile_apply(&tls->profile, context)) {
        return fail_openssl(err, "tls", "OpenSSL refuses the versions, cipher suites or curves");
    }
    if (tls->profile.lacks_client_cbc) {
        tls->usual_security = SSL_CTX_get_security_callback(context);
        SSL_CTX_set_security_callback(context, refuse_client_cbc);
        SSL_CTX_set0_security_ex_data(context, tls);
    }
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                     SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA |
                                     SSL_OP_IGNORE_UNEXPECTED_EOF);
    /* An idle session gives its record buffers back; a partly taken write may be repeated from another buffer. */
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE |
                                  SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    /* Or a peer that sends nothing but key updates would keep a worker inside SSL_read for as long as it likes. */
    SSL_CTX_clear_mode(context, SSL_MODE_AUTO_RETRY);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, 1);
    SSL_CTX_set_tlsext_servername_callback(context, choose_certificate);
    SSL_CTX_set_tlsext_servername_arg(context, tls);
    SSL_CTX_set_cert_verify_callback(context, ph_client_check_verify, NULL);
    return ph_tls_use_certificate(context, files, err);
}

int ph_tls_context_new(const struct ph_tls_options *options, struct ph_tls_context **out_tls,
                       struct ph_error *err)
{
    if (options->certificate_count == 0) {
        return ph_fail(err, PH_EINVALID, "TLS needs at least one certificate");
    }
    struct ph_tls_context *tls = ph_zalloc(sizeof *tls + options->certificate_count * sizeof(SSL_CTX *));
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, reserve_index);
    atomic_init(&tls->references, 1);
    tls->count = options->certificate_count;
    tls->profile = options->profile;
    tls->is_alternative = ph_zalloc(tls->count * sizeof *tls->is_alternative);
    for (unsigned i = 0; i < tls->count; i++) {
        const struct ph_tls_certificate *files = &options->certificates[i];
        int result = context_new(tls, files, &tls->contexts[i], err);
        tls->is_alternative[i] = i > 0 && files->is_alternative;
        if (result == PH_OK && tls->is_alternative[i]) {
            result = add_alternative(tls->contexts[i - 1], tls->contexts[i], files->certificate_path, err);
        }
        const bool ends_pair = i + 1 == tls->count || !options->certificates[i + 1].is_alternative;
        if (result == PH_OK && ends_pair && !has_suite_for(tls, i) &&
            !(tls->is_alternative[i] && has_suite_for(tls, i - 1))) {
            result = ph_fail(err, PH_EINVALID, "tls.cipher_suites: none suits the certificate %.160s",
                             files->certificate_path);
        }
        if (result != PH_OK) {
            ph_tls_context_unref(&tls);
            return result;
        }
    }
    *out_tls = tls;
    return PH_OK;
}

struct ph_tls_context *ph_tls_context_ref(struct ph_tls_context *tls)
{
    atomic_fetch_add_explicit(&tls->references, 1, memory_order_relaxed);
    return tls;
}

void ph_tls_context_unref(struct ph_tls_context **tls_ptr)
{
    struct ph_tls_context *tls = *tls_ptr;
    *tls_ptr = NULL;
    if (tls == NULL || atomic_fetch_sub_explicit(&tls->references, 1, memory_order_acq_rel) != 1) {
        return;
    }
    for (unsigned i = 0; i < tls->count; i++) {
        SSL_CTX_free(tls->contexts[i]);
    }
    free(tls->is_alternative);
    free(tls);
}

static int64_t unix_time_of(const ASN1_TIME *time)
{
    struct tm parts;
    return ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : INT64_MAX;
}

bool ph_certificate_is_overdue(const X509 *certificate, int64_t now_s)
{
    enum { WARNING_MAX_S = 14 * 86400 };
    const int64_t start_s = unix_time_of(X509_get0_notBefore(certificate));
    const int64_t end_s = unix_time_of(X509_get0_notAfter(certificate));
    if (end_s == INT64_MAX || now_s >= end_s) {
        return end_s != INT64_MAX;
    }
    return end_s - now_s < WARNING_MAX_S && (start_s == INT64_MAX || end_s - now_s < (end_s - start_s) / 6);
}

/* Writes the common name, or else the first DNS name. */
static void name_certificate(const X509 *certificate, unsigned number, char out_name[PH_TLS_NAME_MAX])
{
    if (X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, out_name,
                                  PH_TLS_NAME_MAX) > 0) {
        return;
    }
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    (void)snprintf(out_name, PH_TLS_NAME_MAX, "number %u", number);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type == GEN_DNS) {
            (void)snprintf(out_name, PH_TLS_NAME_MAX, "%.*s", ASN1_STRING_length(name->d.dNSName),
                           (const char *)ASN1_STRING_get0_data(name->d.dNSName));
            break;
        }
    }
    GENERAL_NAMES_free(names);
}

int64_t ph_tls_context_overdue(const struct ph_tls_context *tls, int64_t now_s,
                               char out_name[PH_TLS_NAME_MAX])
{
    int64_t first = INT64_MAX;
    out_name[0] = '\0';
    for (unsigned i = 0; i < tls->count; i++) {
        const X509 *certificate = SSL_CTX_get0_certificate(tls->contexts[i]);
        const int64_t end_s = unix_time_of(X509_get0_notAfter(certificate));
        if (end_s < first && ph_certificate_is_overdue(certificate, now_s)) {
            first = end_s;
            name_certificate(certificate, i + 1, out_name);
        }
    }
    return first;
}

int64_t ph_tls_context_expires(const struct ph_tls_context *tls, char out_name[PH_TLS_NAME_MAX])
{
    return ph_tls_context_overdue(tls, INT64_MAX, out_name);
}

/* OpenSSL has no call that takes a key from a session, but to give a key a type empties it. */
static void empty_key(EVP_PKEY *key)
{
    (void)EVP_PKEY_set_type(key, EVP_PKEY_RSA);
    EVP_PKEY_free(key);
}

void ph_tls_session_forget_exchange(SSL *ssl)
{
    EVP_PKEY *key = NULL;
    if (SSL_get_tmp_key(ssl, &key) == 1) {
        empty_key(key);
    }
    if (SSL_get_peer_tmp_key(ssl, &key) == 1) {
        empty_key(key);
    }
}

SSL *ph_tls_session_new(struct ph_tls_context *tls)
{
    return SSL_new(tls->contexts[0]);
}

const char *ph_tls_failure(const char *otherwise)
{
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());
    ERR_clear_error();
    return reason == NULL ? otherwise : reason;
}

const char *ph_tls_accept(struct ph_tls_context *tls, int fd, bool is_for_servers,
                          struct ph_client_check *check, SSL **out_ssl)
{
    if (tls == NULL) {
        return "no certificate is configured";
    }
    ERR_clear_error();
    *out_ssl = ph_tls_session_new(tls);
    if (*out_ssl == NULL || SSL_set_fd(*out_ssl, fd) != 1 || !ph_client_check_attach(*out_ssl, check) ||
        (is_for_servers && SSL_set_ex_data(*out_ssl, servers_index, tls) != 1)) {
        return ph_tls_failure("out of memory");
    }
    SSL_set_accept_state(*out_ssl);
    return NULL;
}

unsigned ph_tls_context_count(const struct ph_tls_context *tls)
{
    return tls->count;
}

const struct ph_tls_profile *ph_tls_context_profile(const struct ph_tls_context *tls)
{
    return &tls->profile;
}

bool ph_tls_context_is_alternative(const struct ph_tls_context *tls, unsigned index)
{
    return tls->is_alternative[index];
}

void ph_tls_context_export(const struct ph_tls_context *tls, unsigned index, struct ph_buf *out)
{
    SSL_CTX *context = tls->contexts[index];
    STACK_OF(X509) *chain = NULL;
    BIO *text = BIO_new(BIO_s_secmem());
    bool is_written =
        text != NULL && SSL_CTX_get0_chain_certs(context, &chain) == 1 &&
        PEM_write_bio_PrivateKey(text, SSL_CTX_get0_privatekey(context), NULL, NULL, 0, NULL, NULL) == 1 &&
        PEM_write_bio_X509(text, SSL_CTX_get0_certificate(context)) == 1;
    for (int i = 0; is_written && i < sk_X509_num(chain); i++) {
        is_written = PEM_write_bio_X509(text, sk_X509_value(chain, i)) == 1;
    }
    char *bytes = NULL;
    const long len = is_written ? BIO_get_mem_data(text, &bytes) : 0;
    ph_buf_append(out, bytes, (size_t)len);
    BIO_free(text);
}
