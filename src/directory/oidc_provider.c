/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One thread at a time fetches the discovery document or the keys, under `fetch_lock`. Threads that can use the cached keys do not
 * wait for it. After a failure of the provider as a whole, requests fail without being sent for retry_seconds, so that a queue of
 * logins does not wait for one timeout each.
 */
#include "directory/oidc_provider.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "base/text/small_file.h"
#include "directory/jwt.h"
#include "http/client.h"
#include "http/uri.h"

enum {
    RESPONSE_MAX = 256 * 1024,
    REFETCH_BURST = 3,
    STALE_KEYS_SECONDS = 24 * 60 * 60, /* how long expired keys are used while the provider fails */
    IDLE_HANDLES_MAX = 8,
    SECOND_US = 1000 * 1000,
};

struct ph_oidc_provider {
    const struct ph_oidc_options *options;
    struct ph_arena arena;
    const char *discovery_url;
    atomic_bool is_hurried;
    pthread_mutex_t fetch_lock; /* taken before `lock` */
    uint64_t refetch_us;  /* under fetch_lock: the time up to which refetches have used their allowance */
    pthread_mutex_t lock; /* for the rest */
    json_t *discovery;
    uint64_t discovery_us;
    json_t *keys;
    unsigned keys_version;
    uint64_t keys_us;
    uint64_t retry_us;
    struct ph_error failure;
    CURL *idle[IDLE_HANDLES_MAX]; /* they keep their connections open */
    unsigned idle_count;
};

bool ph_oidc_url_is_secure(const char *url)
{
    CURLU *parsed = curl_url();
    char *scheme = NULL;
    char *host = NULL;
    bool is_secure = false;
    if (parsed != NULL && curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
        curl_url_get(parsed, CURLUPART_SCHEME, &scheme, 0) == CURLUE_OK &&
        curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK) {
        const bool is_local = strcmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
                              (strncmp(host, "127.", 4) == 0 && strspn(host, "0123456789.") == strlen(host));
        is_secure = strcmp(scheme, "https") == 0 || (strcmp(scheme, "http") == 0 && is_local);
    }
    curl_free(scheme);
    curl_free(host);
    curl_url_cleanup(parsed);
    return is_secure;
}

struct ph_oidc_provider *ph_oidc_provider_new(const struct ph_oidc_options *options)
{
    struct ph_oidc_provider *provider = ph_zalloc(sizeof *provider);
    size_t len = strlen(options->issuer);
    len -= len > 0 && options->issuer[len - 1] == '/' ? 1 : 0;
    provider->options = options;
    ph_arena_init(&provider->arena, 0);
    provider->discovery_url =
        ph_arena_printf(&provider->arena, "%.*s/.well-known/openid-configuration", (int)len, options->issuer);
    pthread_mutex_init(&provider->fetch_lock, NULL);
    pthread_mutex_init(&provider->lock, NULL);
    return provider;
}

void ph_oidc_provider_free(struct ph_oidc_provider **provider_ptr)
{
    struct ph_oidc_provider *provider = *provider_ptr;
    if (provider == NULL) {
        return;
    }
    for (unsigned i = 0; i < provider->idle_count; i++) {
        curl_easy_cleanup(provider->idle[i]);
    }
    json_decref(provider->discovery);
    json_decref(provider->keys);
    pthread_mutex_destroy(&provider->lock);
    pthread_mutex_destroy(&provider->fetch_lock);
    ph_arena_fini(&provider->arena);
    free(provider);
    *provider_ptr = NULL;
}

void ph_oidc_provider_hurry(struct ph_oidc_provider *provider)
{
    atomic_store(&provider->is_hurried, true);
}

const char *ph_oidc_provider_discovery_url(const struct ph_oidc_provider *provider)
{
    return provider->discovery_url;
}

static uint64_t now_us(const struct ph_oidc_provider *provider)
{
    return ph_mono_us(provider->options->clock);
}

static uint64_t retry_pause_us(const struct ph_oidc_provider *provider)
{
    return (uint64_t)provider->options->retry_seconds * SECOND_US;
}

/* ---- Requests ---- */

/* Logs ERR. IS_OUTAGE: the failure cannot depend on a client's token, so it may pause all requests. */
static int report(struct ph_oidc_provider *provider, bool is_outage, const struct ph_error *err)
{
    struct ph_log_line line;
    ph_log_begin(&line, provider->options->log, PH_LOG_WARNING, "oidc-unavailable");
    ph_log_error(&line, err);
    ph_log_end(&line);
    if (is_outage) {
        pthread_mutex_lock(&provider->lock);
        provider->retry_us = now_us(provider) + retry_pause_us(provider);
        provider->failure = *err;
        pthread_mutex_unlock(&provider->lock);
    }
    return PH_EUNAVAILABLE;
}

static int take_handle(struct ph_oidc_provider *provider, CURL **out_curl, struct ph_error *err)
{
    pthread_mutex_lock(&provider->lock);
    const bool is_paused = now_us(provider) < provider->retry_us;
    if (is_paused) {
        *err = provider->failure;
    }
    *out_curl = !is_paused && provider->idle_count > 0 ? provider->idle[--provider->idle_count] : NULL;
    pthread_mutex_unlock(&provider->lock);
    if (is_paused) {
        return PH_EUNAVAILABLE;
    }
    *out_curl = *out_curl != NULL ? *out_curl : ph_http_client_new();
    return *out_curl != NULL ? PH_OK : ph_fail(err, PH_EUNAVAILABLE, "cannot initialize libcurl");
}

static void return_handle(struct ph_oidc_provider *provider, CURL *curl)
{
    curl_easy_reset(curl);
    pthread_mutex_lock(&provider->lock);
    const bool is_kept = provider->idle_count < IDLE_HANDLES_MAX;
    if (is_kept) {
        provider->idle[provider->idle_count++] = curl;
    }
    pthread_mutex_unlock(&provider->lock);
    if (!is_kept) {
        curl_easy_cleanup(curl);
    }
}

/* What a request has besides its URL. Each text may be NULL. */
struct query {
    const char *form;      /* makes it a POST */
    const char *client_id; /* for Basic authentication */
    const char *client_secret;
    const char *secret_file; /* takes precedence */
    const char *client_keys; /* where these are configured */
    const char *bearer;
    bool may_be_refused; /* the status 400 has a JSON object as well (RFC 6749 section 5.2) */
};

/* RFC 6749 section 2.3.1: the client's id and secret are form-encoded before Basic authentication. */
static bool set_credentials(CURL *curl, const struct query *query)
{
    char *id = curl_easy_escape(curl, query->client_id, 0);
    char current[PH_OIDC_SECRET_MAX];
    const bool is_read = ph_secret_file_read(NULL, query->secret_file, current, sizeof current,
                                             &(struct ph_error){0}) == PH_OK;
    char *secret = curl_easy_escape(curl, is_read ? current : query->client_secret, 0);
    ph_wipe(current, sizeof current);
    const bool is_set = id != NULL && secret != NULL &&
                        curl_easy_setopt(curl, CURLOPT_USERNAME, id) == CURLE_OK &&
                        curl_easy_setopt(curl, CURLOPT_PASSWORD, secret) == CURLE_OK;
    if (secret != NULL) {
        ph_wipe(secret, strlen(secret));
    }
    curl_free(id);
    curl_free(secret);
    return is_set;
}

static bool set_query(CURL *curl, const struct query *query)
{
    return (query->form == NULL || curl_easy_setopt(curl, CURLOPT_POSTFIELDS, query->form) == CURLE_OK) &&
           (query->client_id == NULL || set_credentials(curl, query)) &&
           (query->bearer == NULL ||
            (curl_easy_setopt(curl, CURLOPT_HTTPAUTH, (long)CURLAUTH_BEARER) == CURLE_OK &&
             curl_easy_setopt(curl, CURLOPT_XOAUTH2_BEARER, query->bearer) == CURLE_OK));
}

static CURLcode transfer(struct ph_oidc_provider *provider, CURL *curl, const char *url,
                         const struct query *query, struct ph_buf *body)
{
    const struct ph_oidc_options *options = provider->options;
    struct curl_slist *headers = curl_slist_append(NULL, "Accept: application/json");
    const bool is_ready =
        ph_http_client_prepare(curl, &(struct ph_http_target){url, options->ca_file, false}) &&
        curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)options->timeout_seconds) == CURLE_OK &&
        curl_easy_setopt(curl, CURLOPT_USERAGENT, "Posthouse") == CURLE_OK &&
        curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers) == CURLE_OK &&
        ph_http_client_set_body(curl, body) && ph_http_client_set_cancel(curl, &provider->is_hurried) &&
        (query == NULL || set_query(curl, query));
    const CURLcode code = is_ready ? curl_easy_perform(curl) : CURLE_FAILED_INIT;
    curl_slist_free_all(headers);
    return code;
}

/* Gets a JSON object from URL. QUERY is NULL for a public document. Redirects are not followed. */
static int request(struct ph_oidc_provider *provider, const char *url, const struct query *query,
                   json_t **out_object, struct ph_error *err)
{
    CURL *curl = NULL;
    long status = 0;
    *out_object = NULL;
    if (take_handle(provider, &curl, err) != PH_OK) {
        return PH_EUNAVAILABLE;
    }
    struct ph_buf body = PH_BUF(RESPONSE_MAX);
    const CURLcode code = transfer(provider, curl, url, query, &body);
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    return_handle(provider, curl);
    const bool is_answer = status == 200 || (status == 400 && query != NULL && query->may_be_refused);
    json_t *object = code == CURLE_OK && is_answer && body.len > 0
                         ? json_loadb((const char *)body.ptr, body.len, 0, NULL)
                         : NULL;
    const bool is_too_large = body.has_overflowed;
    ph_buf_wipe(&body);
    if (json_is_object(object)) {
        *out_object = object;
        return PH_OK;
    }
    json_decref(object);
    if (code != CURLE_OK) {
        ph_fail(err, PH_EUNAVAILABLE, "%.120s: %s", url,
                is_too_large ? "the response is too large" : curl_easy_strerror(code));
    } else if (status != 200) {
        const bool is_client = status == 401 && query != NULL && query->client_keys != NULL;
        ph_fail(err, PH_EUNAVAILABLE, "%.120s: HTTP status %ld%s%s", url, status, is_client ? ": check " : "",
                is_client ? query->client_keys : "");
    } else {
        ph_fail(err, PH_EUNAVAILABLE, "%.120s: the response is not a JSON object", url);
    }
    return report(provider, query == NULL || code != CURLE_OK, err);
}

/* ---- Discovery ---- */

static bool is_fresh(const struct ph_oidc_provider *provider, uint64_t fetched_us, unsigned extra_seconds)
{
    return now_us(provider) - fetched_us <
           ((uint64_t)provider->options->keys_cache_seconds + extra_seconds) * SECOND_US;
}

/* Needs fetch_lock. */
static int discover(struct ph_oidc_provider *provider, struct ph_error *err)
{
    json_t *document = NULL;
    if (provider->discovery != NULL && is_fresh(provider, provider->discovery_us, 0)) {
        return PH_OK;
    }
    int result = request(provider, provider->discovery_url, NULL, &document, err);
    const struct ph_bytes issuer = ph_claim_text(document, "issuer");
    if (result == PH_OK && !ph_bytes_eq(issuer, ph_bytes_str(provider->options->issuer))) {
        ph_fail(err, PH_EUNAVAILABLE,
                "oidc.issuer differs from the issuer in the discovery document, \"%.120s\"",
                (const char *)issuer.ptr);
        result = report(provider, true, err);
    }
    if (result != PH_OK) {
        json_decref(document);
        return result;
    }
    pthread_mutex_lock(&provider->lock);
    json_decref(provider->discovery);
    provider->discovery = document;
    provider->discovery_us = now_us(provider);
    pthread_mutex_unlock(&provider->lock);
    return PH_OK;
}

/* Returns a copy of CONFIGURED, or else of MEMBER of the discovery document. */
static int find_endpoint(struct ph_oidc_provider *provider, const char *configured, const char *member,
                         bool has_fetch_lock, char **out_url, struct ph_error *err)
{
    if (configured[0] != '\0') {
        *out_url = ph_strdup(configured);
        return PH_OK;
    }
    pthread_mutex_lock(&provider->lock);
    const bool is_known = provider->discovery != NULL && is_fresh(provider, provider->discovery_us, 0);
    pthread_mutex_unlock(&provider->lock);
    int result = PH_OK;
    if (!is_known && has_fetch_lock) {
        result = discover(provider, err);
    } else if (!is_known) {
        pthread_mutex_lock(&provider->fetch_lock);
        result = discover(provider, err);
        pthread_mutex_unlock(&provider->fetch_lock);
    }
    if (result != PH_OK) {
        return result;
    }
    pthread_mutex_lock(&provider->lock);
    *out_url = ph_bytes_dup(ph_claim_text(provider->discovery, member));
    pthread_mutex_unlock(&provider->lock);
    if (!ph_oidc_url_is_secure(*out_url)) {
        ph_fail(err, PH_EUNAVAILABLE, "the provider's discovery document has no https URL as %s", member);
        return report(provider, false, err);
    }
    return PH_OK;
}

/* ---- Keys ---- */

/* Needs fetch_lock. */
static int fetch_keys(struct ph_oidc_provider *provider, struct ph_error *err)
{
    char *url = NULL;
    json_t *set = NULL;
    int result = find_endpoint(provider, provider->options->jwks_url, "jwks_uri", true, &url, err);
    if (result == PH_OK) {
        result = request(provider, url, NULL, &set, err);
    }
    if (result == PH_OK && !json_is_array(json_object_get(set, "keys"))) {
        ph_fail(err, PH_EUNAVAILABLE, "%.120s: the response is not a JWK set", url);
        result = report(provider, true, err);
    }
    if (result == PH_OK) {
        pthread_mutex_lock(&provider->lock);
        json_decref(provider->keys);
        provider->keys = json_deep_copy(json_object_get(set, "keys"));
        provider->keys_version++;
        provider->keys_us = now_us(provider);
        pthread_mutex_unlock(&provider->lock);
        /* An empty set replaces the cached one too, because the provider may have withdrawn its keys. */
        if (json_array_size(json_object_get(set, "keys")) > 0) {
            ph_problem_clear(provider->options->log, PH_PROBLEM_OIDC, NULL);
        } else {
            ph_fail(err, PH_EUNAVAILABLE, "%.120s: the JWK set has no keys", url);
            (void)report(provider, false, err);
        }
    }
    json_decref(set);
    free(url);
    return result;
}

/* Copies the cached keys, unless they are those of *VERSION or expired more than EXTRA_SECONDS ago. */
static bool copy_keys(struct ph_oidc_provider *provider, unsigned extra_seconds, unsigned *version,
                      json_t **out_keys)
{
    pthread_mutex_lock(&provider->lock);
    const bool is_usable = provider->keys != NULL && provider->keys_version != *version &&
                           is_fresh(provider, provider->keys_us, extra_seconds);
    if (is_usable) {
        *out_keys = json_deep_copy(provider->keys);
        *version = provider->keys_version;
    }
    pthread_mutex_unlock(&provider->lock);
    return is_usable;
}

/* Needs fetch_lock. A failed fetch uses no allowance: the pause after a failure limits those. */
static int refetch_keys(struct ph_oidc_provider *provider, struct ph_error *err)
{
    const uint64_t now = now_us(provider);
    const uint64_t used_us = provider->refetch_us > now ? provider->refetch_us : now;
    if (used_us - now > (REFETCH_BURST - 1) * retry_pause_us(provider)) {
        return ph_fail(err, PH_ENOTFOUND, "the keys were fetched recently");
    }
    PH_TRY(fetch_keys(provider, err));
    provider->refetch_us = used_us + retry_pause_us(provider);
    return PH_OK;
}

int ph_oidc_provider_keys(struct ph_oidc_provider *provider, unsigned *version, json_t **out_keys,
                          struct ph_error *err)
{
    *out_keys = NULL;
    if (copy_keys(provider, 0, version, out_keys)) {
        return PH_OK;
    }
    int result = PH_OK;
    pthread_mutex_lock(&provider->fetch_lock);
    if (!copy_keys(provider, 0, version, out_keys)) {
        result = *version == 0 ? fetch_keys(provider, err) : refetch_keys(provider, err);
        if (copy_keys(provider, STALE_KEYS_SECONDS, version, out_keys)) {
            result = PH_OK;
        }
    }
    pthread_mutex_unlock(&provider->fetch_lock);
    return result;
}

/* ---- Requests about one user ---- */

static int ask(struct ph_oidc_provider *provider, const char *configured, const char *member,
               const struct query *query, json_t **out_response, struct ph_error *err)
{
    PH_LOCAL_HEAP char *url = NULL;
    *out_response = NULL;
    PH_TRY(find_endpoint(provider, configured, member, false, &url, err));
    PH_TRY(request(provider, url, query, out_response, err));
    ph_problem_clear(provider->options->log, PH_PROBLEM_OIDC, NULL);
    return PH_OK;
}

int ph_oidc_provider_introspect(struct ph_oidc_provider *provider, struct ph_bytes token,
                                json_t **out_response, struct ph_error *err)
{
    const struct ph_oidc_options *options = provider->options;
    PH_LOCAL(ph_buf_wipe) struct ph_buf form = PH_BUF(3 * token.len + 64);
    (void)ph_buf_reserve(&form, 3 * token.len + 63); /* growing would leave copies of the token */
    ph_buf_str(&form, "token_type_hint=access_token&token=");
    ph_uri_encode(token, &form);
    const struct query query = {.form = ph_buf_cstr(&form),
                                .client_id = options->client_id,
                                .client_secret = options->client_secret,
                                .secret_file = options->client_secret_file,
                                .client_keys = "oidc.client_id and oidc.client_secret_file"};
    return ask(provider, options->introspection_url, "introspection_endpoint", &query, out_response, err);
}

int ph_oidc_provider_authorization_url(struct ph_oidc_provider *provider, char **out_url,
                                       struct ph_error *err)
{
    *out_url = NULL;
    return find_endpoint(provider, "", "authorization_endpoint", false, out_url, err);
}

int ph_oidc_provider_redeem(struct ph_oidc_provider *provider, const char *form, json_t **out_response,
                            struct ph_error *err)
{
    const struct ph_oidc_options *options = provider->options;
    const struct query query = {.form = form,
                                .client_id =
                                    options->sign_in_secret[0] != '\0' ? options->sign_in_client_id : NULL,
                                .client_secret = options->sign_in_secret,
                                .secret_file = options->sign_in_secret_file,
                                .client_keys = "oidc.sign_in_client_id and oidc.sign_in_secret_file",
                                .may_be_refused = true};
    return ask(provider, "", "token_endpoint", &query, out_response, err);
}

int ph_oidc_provider_user_info(struct ph_oidc_provider *provider, const char *token, json_t **out_claims,
                               struct ph_error *err)
{
    return ask(provider, "", "userinfo_endpoint", &(struct query){.bearer = token}, out_claims, err);
}
