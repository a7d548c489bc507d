/* SPDX-License-Identifier: Apache-2.0 */
/* OpenSSL builds the request, and parses and verifies the response. */
#include "net/ocsp.h"

#include <openssl/err.h>
#include <openssl/ocsp.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"
#include "base/problems.h"
#include "net/pool.h"

enum {
    CACHE_ENTRIES = 65536,
    CACHE_WAYS = 8,
    RESPONDERS_MAX = 16,
    KEY_BYTES = 32,
    RESPONSE_BYTES_MAX = 64 * 1024,
    CLOCK_SKEW_S = 300,
    CACHE_S_MAX = 3600,
    UNDATED_CACHE_S = 300,     /* for an answer without a next update, */
    UNDATED_AGE_S_MAX = 86400, /* which may be this old */
    PAUSE_MS = 30000,
};

struct answer {
    struct ph_cache_entry entry;
    uint8_t key[KEY_BYTES]; /* the digest of the certificate */
    int status;             /* V_OCSP_CERTSTATUS_... */
};

struct outage {
    struct ph_cache_entry entry;
    uint8_t key[KEY_BYTES]; /* the digest of the URL */
    struct ph_error cause;
};

struct ph_ocsp {
    struct ph_ocsp_options options;
    char *url;
    pthread_mutex_t lock; /* for the caches */
    struct ph_cache answers;
    struct ph_cache outages;
};

/* One question. */
struct query {
    struct ph_ocsp *ocsp;
    X509 *leaf;
    X509 *issuer;
    const char *url;
    OCSP_REQUEST *request;
    OCSP_CERTID *id; /* the request owns it */
    struct answer answer;
    int64_t valid_s;
    bool is_down; /* the failure concerns the responder, not this certificate */
    struct ph_error err;
};

/* ---- Life cycle ---- */

struct ph_ocsp *ph_ocsp_new(const struct ph_ocsp_options *options)
{
    if (options->mode == PH_OCSP_OFF) {
        return NULL;
    }
    struct ph_ocsp *ocsp = ph_zalloc(sizeof *ocsp);
    ocsp->options = *options;
    ocsp->url = ph_strdup(options->url);
    pthread_mutex_init(&ocsp->lock, NULL);
    ph_cache_init(&ocsp->answers, &(struct ph_cache_options){sizeof(struct answer), CACHE_ENTRIES, CACHE_WAYS,
                                                             CACHE_S_MAX * UINT64_C(1000)});
    ph_cache_init(&ocsp->outages, &(struct ph_cache_options){sizeof(struct outage), RESPONDERS_MAX,
                                                             RESPONDERS_MAX, PAUSE_MS});
    return ocsp;
}

void ph_ocsp_free(struct ph_ocsp **ocsp)
{
    if (*ocsp != NULL) {
        ph_cache_fini(&(*ocsp)->answers);
        ph_cache_fini(&(*ocsp)->outages);
        pthread_mutex_destroy(&(*ocsp)->lock);
        free((*ocsp)->url);
        free(*ocsp);
        *ocsp = NULL;
    }
}

void ph_ocsp_forget(struct ph_ocsp *ocsp)
{
    if (ocsp != NULL) {
        pthread_mutex_lock(&ocsp->lock);
        ph_cache_clear(&ocsp->answers, NULL);
        ph_cache_clear(&ocsp->outages, NULL);
        pthread_mutex_unlock(&ocsp->lock);
    }
}

/* ---- Asking ---- */

static bool is_signed_for(OCSP_BASICRESP *basic, X509 *issuer)
{
    X509_STORE *store = X509_STORE_new();
    STACK_OF(X509) *known = sk_X509_new_null();
    const bool is_signed = store != NULL && known != NULL && sk_X509_push(known, issuer) > 0 &&
                           X509_STORE_add_cert(store, issuer) == 1 &&
                           X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN) == 1 &&
                           OCSP_basic_verify(basic, known, store, OCSP_NOEXPLICIT) == 1;
    sk_X509_free(known);
    X509_STORE_free(store);
    return is_signed;
}

/* A responder with prepared answers returns no nonce. */
static int read_status(struct query *query, OCSP_BASICRESP *basic)
{
    ASN1_GENERALIZEDTIME *this_update = NULL;
    ASN1_GENERALIZEDTIME *next_update = NULL;
    int days = 0;
    int seconds = UNDATED_CACHE_S;
    if (!is_signed_for(basic, query->issuer)) {
        return ph_fail(&query->err, PH_EUNAVAILABLE, "its answer is not signed for the certificate's issuer");
    }
    if (OCSP_check_nonce(query->request, basic) == 0 ||
        OCSP_resp_find_status(basic, query->id, &query->answer.status, NULL, NULL, &this_update,
                              &next_update) != 1) {
        return ph_fail(&query->err, PH_EUNAVAILABLE, "its answer is for another request");
    }
    /* A revocation does not get out of date. */
    if (query->answer.status != V_OCSP_CERTSTATUS_REVOKED &&
        OCSP_check_validity(this_update, next_update, CLOCK_SKEW_S,
                            next_update == NULL ? UNDATED_AGE_S_MAX : -1) != 1) {
        return ph_fail(&query->err, PH_EUNAVAILABLE, "its answer has expired, or is not valid yet");
    }
    if (next_update != NULL && ASN1_TIME_diff(&days, &seconds, NULL, next_update) != 1) {
        seconds = 0;
    }
    query->valid_s = days > 0 ? CACHE_S_MAX : days < 0 ? 0 : seconds;
    return PH_OK;
}

static int read_response(struct query *query, struct ph_bytes bytes)
{
    const unsigned char *at = bytes.ptr;
    OCSP_RESPONSE *response = bytes.len == 0 ? NULL : d2i_OCSP_RESPONSE(NULL, &at, (long)bytes.len);
    const int status = response == NULL ? OCSP_RESPONSE_STATUS_SUCCESSFUL : OCSP_response_status(response);
    OCSP_BASICRESP *basic = response == NULL ? NULL : OCSP_response_get1_basic(response);
    const int result =
        status != OCSP_RESPONSE_STATUS_SUCCESSFUL
            ? ph_fail(&query->err, PH_EUNAVAILABLE, "it answers \"%s\"", OCSP_response_status_str(status))
        : basic == NULL ? ph_fail(&query->err, PH_EUNAVAILABLE, "its answer is malformed")
                        : read_status(query, basic);
    OCSP_BASICRESP_free(basic);
    OCSP_RESPONSE_free(response);
    return result;
}

static int ask(struct query *query)
{
    unsigned char *der = NULL;
    struct ph_buf response = PH_BUF(RESPONSE_BYTES_MAX);
    query->request = OCSP_REQUEST_new();
    query->id = query->request == NULL ? NULL : OCSP_cert_to_id(NULL, query->leaf, query->issuer);
    if (query->id != NULL && OCSP_request_add0_id(query->request, query->id) == NULL) {
        OCSP_CERTID_free(query->id);
        query->id = NULL;
    }
    const int len = query->id != NULL && OCSP_request_add1_nonce(query->request, NULL, -1) == 1
                        ? i2d_OCSP_REQUEST(query->request, &der)
                        : 0;
    ph_pool_blocking_begin();
    int result = len <= 0 ? ph_fail(&query->err, PH_EUNAVAILABLE, "out of memory")
                          : query->ocsp->options.post(query->url, "application/ocsp-request",
                                                      ph_bytes_of(der, (size_t)len), PH_OCSP_TIMEOUT_MS,
                                                      &response, &query->err);
    ph_pool_blocking_end();
    query->is_down = result != PH_OK;
    result = result == PH_OK ? read_response(query, ph_buf_view(&response)) : result;
    OPENSSL_free(der);
    OCSP_REQUEST_free(query->request);
    ph_buf_fini(&response);
    return result;
}

/* ---- The caches ---- */

static bool answer_has_key(const void *item, const void *key)
{
    return memcmp(((const struct answer *)item)->key, key, KEY_BYTES) == 0;
}

static bool outage_has_key(const void *item, const void *key)
{
    return memcmp(((const struct outage *)item)->key, key, KEY_BYTES) == 0;
}

static int find_answer(struct query *query, const struct ph_log *log)
{
    struct ph_ocsp *ocsp = query->ocsp;
    struct outage outage = {0};
    if (X509_digest(query->leaf, EVP_sha256(), query->answer.key, NULL) != 1 ||
        EVP_Digest(query->url, strlen(query->url), outage.key, NULL, EVP_sha256(), NULL) != 1) {
        return ph_fail(&query->err, PH_EUNAVAILABLE, "out of memory");
    }
    const uint32_t hash = ph_hash_bytes(ph_bytes_of(query->answer.key, KEY_BYTES));
    uint64_t now_ms = ph_mono_ms(log->clock);
    pthread_mutex_lock(&ocsp->lock);
    const struct answer *known =
        ph_cache_get(&ocsp->answers, hash, answer_has_key, query->answer.key, now_ms);
    const struct outage *paused = ph_cache_get(&ocsp->outages, 0, outage_has_key, outage.key, now_ms);
    query->answer = known != NULL ? *known : query->answer;
    query->err = paused != NULL ? paused->cause : query->err;
    pthread_mutex_unlock(&ocsp->lock);
    if (known != NULL || paused != NULL) {
        return known != NULL ? PH_OK : PH_EUNAVAILABLE;
    }
    const int result = ask(query);
    outage.cause = query->err;
    now_ms = ph_mono_ms(log->clock);
    pthread_mutex_lock(&ocsp->lock);
    if (result == PH_OK && query->valid_s > 0) {
        struct answer *stored = ph_cache_put(&ocsp->answers, hash, answer_has_key, query->answer.key, now_ms,
                                             &query->answer, NULL);
        stored->entry.expires =
            now_ms + ((uint64_t)(query->valid_s < CACHE_S_MAX ? query->valid_s : CACHE_S_MAX) * 1000);
    } else if (query->is_down) {
        (void)ph_cache_put(&ocsp->outages, 0, outage_has_key, outage.key, now_ms, &outage, NULL);
    }
    pthread_mutex_unlock(&ocsp->lock);
    if (result == PH_OK) {
        ph_problem_clear(log, PH_PROBLEM_OCSP, query->url);
    }
    return result;
}

static int fail_without_answer(const struct query *query, const struct ph_log *log, struct ph_error *err)
{
    const bool is_soft = query->ocsp->options.mode == PH_OCSP_SOFT_FAIL;
    char text[sizeof query->err.text + 256];
    (void)snprintf(text, sizeof text, "no answer from the OCSP responder%s%.120s, so certificates are %s: %s",
                   query->url[0] == '\0' ? "" : " ", query->url, is_soft ? "accepted unchecked" : "refused",
                   query->err.text);
    ph_problem_raise(log,
                     &(struct ph_problem){PH_PROBLEM_OCSP, text, query->url,
                                          .severity = is_soft ? PH_SEVERITY_USUAL : PH_SEVERITY_CRITICAL});
    return is_soft ? PH_OK
                   : ph_fail(err, PH_EUNAVAILABLE, "no answer from the OCSP responder: %s", query->err.text);
}

int ph_ocsp_check(struct ph_ocsp *ocsp, const struct ph_log *log, const STACK_OF(X509) * chain,
                  struct ph_error *err)
{
    /* A certificate that is itself a trust anchor is revoked by taking it out of the file. */
    if (ocsp == NULL || sk_X509_num(chain) == 1) {
        return PH_OK;
    }
    struct query query = {.ocsp = ocsp, .leaf = sk_X509_value(chain, 0), .issuer = sk_X509_value(chain, 1)};
    if (query.issuer == NULL) {
        return ph_fail(err, PH_EDENIED, "the peer has no verified certificate");
    }
    ERR_set_mark();
    STACK_OF(OPENSSL_STRING) *named = X509_get1_ocsp(query.leaf);
    query.url = ocsp->url[0] != '\0' || sk_OPENSSL_STRING_num(named) <= 0 ? ocsp->url
                                                                          : sk_OPENSSL_STRING_value(named, 0);
    int result = query.url[0] == '\0' ? ph_fail(&query.err, PH_EUNAVAILABLE, "the certificate names none")
                                      : find_answer(&query, log);
    if (result != PH_OK) {
        result = fail_without_answer(&query, log, err);
    } else if (query.answer.status != V_OCSP_CERTSTATUS_GOOD) {
        result = ph_fail(err, PH_EDENIED,
                         query.answer.status == V_OCSP_CERTSTATUS_REVOKED
                             ? "certificate revoked, says the OCSP responder"
                             : "the OCSP responder does not know the certificate");
    }
    X509_email_free(named);
    ERR_pop_to_mark();
    return result;
}
