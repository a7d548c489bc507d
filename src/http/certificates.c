/* SPDX-License-Identifier: Apache-2.0 */
/*
 * GnuTLS borrows a chain and a key for as long as a handshake lasts and never says when it is done, so replaced
 * certificates are kept for much longer than a handshake may take.
 */
#include <gnutls/abstract.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "http/certificates-private.h"
#include "net/tls.h"

enum { CHAIN_MAX = 8, HOST_MAX = 256, KEY_ID_MAX = 64, RETIRED_MS = 10 * 60 * 1000 };

/* A certificate and its alternative. GnuTLS selects the one that suits the client. */
struct certificate {
    gnutls_certificate_credentials_t credentials;
    gnutls_x509_crt_t first; /* to compare names with */
};

struct generation {
    struct generation *older;
    uint64_t since_ms; /* monotonic */
    gnutls_priority_t priorities;
    size_t count;
    struct certificate list[];
};

struct ph_http_certificates {
    pthread_mutex_t lock;
    struct generation *newest;
};

/* ---- Reading files ---- */

static int fail_gnutls(struct ph_error *err, const char *path, const char *what, int code)
{
    int class = code == GNUTLS_E_FILE_ERROR ? PH_EUNAVAILABLE : PH_EINVALID;
    return ph_fail(err, class, "%.120s: %s: %s", path, what, gnutls_strerror(code));
}

/* Returns a copy of PEM, or without one the content of the file. The caller frees it with gnutls_free. */
static int load_text(const char *path, const char *pem, gnutls_datum_t *out_text)
{
    if (pem == NULL) {
        return gnutls_load_file(path, out_text);
    }
    out_text->data = (unsigned char *)gnutls_strdup(pem);
    if (out_text->data == NULL) {
        return GNUTLS_E_MEMORY_ERROR;
    }
    out_text->size = (unsigned)strlen(pem);
    return GNUTLS_E_SUCCESS;
}

static int read_key(const char *path, const char *pem, gnutls_privkey_t *out_key, struct ph_error *err)
{
    gnutls_datum_t text = {NULL, 0};
    int code = load_text(path, pem, &text);
    if (code == GNUTLS_E_SUCCESS) {
        code = gnutls_privkey_init(out_key);
    }
    if (code == GNUTLS_E_SUCCESS) {
        code = gnutls_privkey_import_x509_raw(*out_key, &text, GNUTLS_X509_FMT_PEM, NULL, 0);
    }
    ph_wipe(text.data, text.size);
    gnutls_free(text.data);
    return code == GNUTLS_E_SUCCESS ? PH_OK : fail_gnutls(err, path, "not a usable key", code);
}

static bool is_same_key(gnutls_privkey_t key, gnutls_pubkey_t other)
{
    unsigned char ids[2][KEY_ID_MAX];
    size_t sizes[2] = {KEY_ID_MAX, KEY_ID_MAX};
    gnutls_pubkey_t public = NULL;
    bool is_same = gnutls_pubkey_init(&public) == GNUTLS_E_SUCCESS &&
                   gnutls_pubkey_import_privkey(public, key, 0, 0) == GNUTLS_E_SUCCESS &&
                   gnutls_pubkey_get_key_id(public, 0, ids[0], &sizes[0]) == GNUTLS_E_SUCCESS &&
                   gnutls_pubkey_get_key_id(other, 0, ids[1], &sizes[1]) == GNUTLS_E_SUCCESS &&
                   sizes[0] == sizes[1] && memcmp(ids[0], ids[1], sizes[0]) == 0;
    if (public != NULL) {
        gnutls_pubkey_deinit(public);
    }
    return is_same;
}

static int read_certificate(const struct ph_tls_certificate *files, struct certificate *out,
                            struct ph_error *err)
{
    gnutls_pcert_st chain[CHAIN_MAX];
    gnutls_privkey_t key = NULL;
    unsigned count = CHAIN_MAX;
    gnutls_datum_t text = {NULL, 0};
    int code = load_text(files->certificate_path, files->certificate_pem, &text);
    if (code == GNUTLS_E_SUCCESS) {
        code = gnutls_pcert_list_import_x509_raw(chain, &count, &text, GNUTLS_X509_FMT_PEM, 0);
    }
    ph_wipe(text.data, text.size); /* the file may hold the key too */
    gnutls_free(text.data);
    if (code != GNUTLS_E_SUCCESS) {
        return fail_gnutls(err, files->certificate_path, "not a usable certificate", code);
    }
    int result = read_key(files->key_path, files->key_pem, &key, err);
    if (result == PH_OK && !is_same_key(key, chain[0].pubkey)) {
        result = ph_fail(err, PH_EINVALID, "%.120s: the key does not match the certificate", files->key_path);
    }
    if (result == PH_OK && out->credentials == NULL) {
        code = gnutls_certificate_allocate_credentials(&out->credentials);
        code = code == GNUTLS_E_SUCCESS ? gnutls_pcert_export_x509(&chain[0], &out->first) : code;
    }
    if (result == PH_OK && code == GNUTLS_E_SUCCESS) {
        /* Its own comparison would fail after it has taken the chain and the key. */
        gnutls_certificate_set_flags(out->credentials, GNUTLS_CERTIFICATE_SKIP_KEY_CERT_MATCH);
        code = gnutls_certificate_set_key(out->credentials, NULL, 0, chain, (int)count, key);
        if (code >= 0) {
            return PH_OK;
        }
    }
    for (unsigned at = 0; at < count; at++) {
        gnutls_pcert_deinit(&chain[at]);
    }
    gnutls_privkey_deinit(key);
    return result != PH_OK ? result
                           : fail_gnutls(err, files->certificate_path, "not a usable certificate", code);
}

static void free_generation(struct generation *generation)
{
    for (size_t i = 0; i < generation->count; i++) {
        gnutls_x509_crt_deinit(generation->list[i].first);
        if (generation->list[i].credentials != NULL) {
            gnutls_certificate_free_credentials(generation->list[i].credentials);
        }
    }
    if (generation->priorities != NULL) {
        gnutls_priority_deinit(generation->priorities);
    }
    free(generation);
}

/* One of a pair is enough, because GnuTLS cannot read a brainpool certificate. */
static int read_certificates(const struct ph_tls_options *options, struct generation *generation,
                             struct ph_error *err)
{
    for (unsigned i = 0; i < options->certificate_count; i++) {
        struct certificate *pair = &generation->list[generation->count++];
        int result = read_certificate(&options->certificates[i], pair, err);
        if (i + 1 < options->certificate_count && options->certificates[i + 1].is_alternative) {
            const int second = read_certificate(&options->certificates[++i], pair, err);
            result = second == PH_OK ? PH_OK : result;
        }
        if (result != PH_OK) {
            return result;
        }
    }
    return PH_OK;
}

/* Frees the generations that were replaced long before NEWEST was made. */
static void free_retired(struct generation *newest)
{
    struct generation *last = newest;
    while (last->older != NULL && last->since_ms + RETIRED_MS > newest->since_ms) {
        last = last->older;
    }
    while (last->older != NULL) {
        struct generation *retired = last->older;
        last->older = retired->older;
        free_generation(retired);
    }
}

int ph_http_certificates_replace(struct ph_http_certificates *certificates,
                                 const struct ph_tls_options *options, struct ph_error *err)
{
    if (options->certificate_count == 0) {
        return ph_fail(err, PH_EINVALID, "TLS needs at least one certificate");
    }
    struct generation *generation =
        ph_zalloc(sizeof *generation + options->certificate_count * sizeof generation->list[0]);
    int result = read_certificates(options, generation, err);
    result =
        result == PH_OK ? ph_http_priorities_new(&options->profile, &generation->priorities, err) : result;
    if (result != PH_OK) {
        free_generation(generation);
        return result;
    }
    pthread_mutex_lock(&certificates->lock);
    generation->older = certificates->newest;
    certificates->newest = generation;
    generation->since_ms = ph_mono_ms(&ph_clock_system);
    free_retired(generation);
    pthread_mutex_unlock(&certificates->lock);
    return PH_OK;
}

/* ---- Life ---- */

int ph_http_certificates_new(const struct ph_tls_options *options,
                             struct ph_http_certificates **out_certificates, struct ph_error *err)
{
    struct ph_http_certificates *certificates = ph_zalloc(sizeof *certificates);
    pthread_mutex_init(&certificates->lock, NULL);
    int result = ph_http_certificates_replace(certificates, options, err);
    if (result != PH_OK) {
        ph_http_certificates_free(&certificates);
    }
    *out_certificates = certificates;
    return result;
}

void ph_http_certificates_free(struct ph_http_certificates **certificates_ptr)
{
    struct ph_http_certificates *certificates = *certificates_ptr;
    *certificates_ptr = NULL;
    if (certificates == NULL) {
        return;
    }
    while (certificates->newest != NULL) {
        struct generation *older = certificates->newest->older;
        free_generation(certificates->newest);
        certificates->newest = older;
    }
    pthread_mutex_destroy(&certificates->lock);
    free(certificates);
}

/* ---- For a handshake ---- */

static const struct certificate *find(const struct generation *generation, gnutls_session_t session)
{
    char host[HOST_MAX] = "";
    size_t len = sizeof host - 1;
    unsigned type = 0;
    if (gnutls_server_name_get(session, host, &len, &type, 0) == GNUTLS_E_SUCCESS &&
        type == GNUTLS_NAME_DNS) {
        for (size_t i = 0; i < generation->count; i++) {
            if (gnutls_x509_crt_check_hostname(generation->list[i].first, host) != 0) {
                return &generation->list[i];
            }
        }
    }
    return &generation->list[0];
}

int ph_http_certificates_choose(struct ph_http_certificates *certificates, gnutls_session_t session)
{
    pthread_mutex_lock(&certificates->lock);
    struct generation *generation = certificates->newest;
    pthread_mutex_unlock(&certificates->lock);
    return gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, find(generation, session)->credentials);
}

bool ph_http_certificates_prepare(struct ph_http_certificates *certificates, gnutls_session_t session)
{
    pthread_mutex_lock(&certificates->lock);
    const int code = gnutls_priority_set(session, certificates->newest->priorities);
    pthread_mutex_unlock(&certificates->lock);
    return code == GNUTLS_E_SUCCESS;
}
