/* SPDX-License-Identifier: Apache-2.0 */
/* The transport of RFC 8555: the directory, nonces, JWS requests and the account (sections 6, 7.1 to 7.3). */
#include <jose/jose.h>

#include "acme/acme-private.h"
#include "base/local.h"
#include "base/mem.h"

enum { BODY_MAX_BYTES = 256 * 1024, REQUEST_SECONDS = 30, NONCE_ATTEMPTS = 20, DAY_SECONDS = 86400 };

static size_t take_body(char *ptr, size_t size, size_t count, void *ctx)
{
    struct ph_buf *body = ctx;
    ph_buf_append(body, ptr, size * count);
    return body->has_overflowed ? 0 : size * count;
}

static int is_stopping(void *ctx, curl_off_t to_receive, curl_off_t received, curl_off_t to_send,
                       curl_off_t sent)
{
    (void)to_receive;
    (void)received;
    (void)to_send;
    (void)sent;
    struct ph_acme *acme = ctx;
    return ph_periodic_is_stopping(acme->job) ? 1 : 0;
}

static void copy_header(CURL *curl, const char *name, char **value)
{
    struct curl_header *header = NULL;
    free(*value);
    *value = NULL;
    if (curl_easy_header(curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK) {
        *value = ph_strdup(header->value);
    }
}

static int read_response(struct ph_acme_client *client, struct ph_error *err)
{
    curl_off_t seconds = 0;
    (void)curl_easy_getinfo(client->curl, CURLINFO_RESPONSE_CODE, &client->status);
    const long status = client->status;
    (void)curl_easy_getinfo(client->curl, CURLINFO_RETRY_AFTER, &seconds);
    client->retry_after_seconds = seconds < 0 ? 0 : seconds > DAY_SECONDS ? DAY_SECONDS : (unsigned)seconds;
    copy_header(client->curl, "Replay-Nonce", &client->nonce);
    copy_header(client->curl, "Location", &client->location);
    client->json = json_loads(ph_buf_cstr(&client->body), 0, NULL);
    if (status >= 200 && status < 300) {
        return PH_OK;
    }
    return ph_fail(err, status == 429 || status >= 500 ? PH_EUNAVAILABLE : PH_EDENIED,
                   "the CA answered HTTP %ld: %.200s", status, ph_acme_text(client->json, "detail"));
}

/* Sends a GET, or a POST if there is CONTENT. */
static int send_request(struct ph_acme_client *client, const char *url, const char *content,
                        struct ph_error *err)
{
    const struct ph_http_target target = {url, client->acme->options.ca_file, true};
    CURL *curl = client->curl;
    json_decref(client->json);
    client->json = NULL;
    client->status = 0;
    client->retry_after_seconds = 0;
    ph_buf_clear(&client->body);
    if (url[0] == '\0') {
        return ph_fail(err, PH_EDENIED, "a response of the CA lacks a URL; check acme.directory");
    }
    struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: application/jose+json");
    const bool is_ready =
        curl != NULL && headers != NULL && ph_http_client_prepare(curl, &target) &&
        curl_easy_setopt(curl, CURLOPT_USERAGENT, "Posthouse/" PH_VERSION) == CURLE_OK &&
        curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)REQUEST_SECONDS) == CURLE_OK &&
        curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_body) == CURLE_OK &&
        curl_easy_setopt(curl, CURLOPT_WRITEDATA, &client->body) == CURLE_OK &&
        curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, is_stopping) == CURLE_OK &&
        curl_easy_setopt(curl, CURLOPT_XFERINFODATA, client->acme) == CURLE_OK &&
        curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L) == CURLE_OK &&
        (content == NULL || (curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers) == CURLE_OK &&
                             curl_easy_setopt(curl, CURLOPT_POSTFIELDS, content) == CURLE_OK));
    const CURLcode code = is_ready ? curl_easy_perform(curl) : CURLE_FAILED_INIT;
    curl_slist_free_all(headers);
    if (code != CURLE_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "%.100s: %s%s", url,
                       client->body.has_overflowed ? "the response is too large" : curl_easy_strerror(code),
                       code == CURLE_PEER_FAILED_VERIFICATION ? "; check acme.ca_file" : "");
    }
    return read_response(client, err);
}

int ph_acme_client_get(struct ph_acme_client *client, const char *url, struct ph_error *err)
{
    return send_request(client, url, NULL, err);
}

static json_t *public_jwk(const json_t *key)
{
    return json_pack("{s:s, s:s, s:s, s:s}", "kty", "EC", "crv", ph_acme_text(key, "crv"), "x",
                     ph_acme_text(key, "x"), "y", ph_acme_text(key, "y"));
}

/* Returns the flattened JWS, or NULL. */
static char *sign(const struct ph_acme_client *client, const char *url, const json_t *payload)
{
    const json_t *key = client->key;
    json_t *header = json_pack("{s:s, s:s, s:s}", "alg", "ES256", "nonce", client->nonce, "url", url);
    if (client->account_url != NULL) {
        json_object_set_new(header, "kid", json_string(client->account_url));
    } else {
        json_object_set_new(header, "jwk", public_jwk(key));
    }
    json_auto_t *signature = json_pack("{s:o}", "protected", header);
    json_auto_t *jws =
        json_pack("{s:o}", "payload", payload == NULL ? json_string("") : jose_b64_enc_dump(payload));
    return signature != NULL && jws != NULL && jose_jws_sig(NULL, jws, signature, key)
               ? json_dumps(jws, JSON_COMPACT)
               : NULL;
}

static int post_once(struct ph_acme_client *client, const char *url, const json_t *payload,
                     struct ph_error *err)
{
    if (client->nonce == NULL) {
        const int result = send_request(client, ph_acme_text(client->directory, "newNonce"), NULL, err);
        if (result != PH_OK) {
            return result;
        }
    }
    char *content = sign(client, url, payload);
    free(client->nonce);
    client->nonce = NULL;
    const int result = content == NULL
                           ? ph_fail(err, PH_EDENIED, "cannot sign a request: no valid nonce or account key")
                           : send_request(client, url, content, err);
    free(content);
    return result;
}

int ph_acme_client_post(struct ph_acme_client *client, const char *url, json_t *payload, struct ph_error *err)
{
    int result = post_once(client, url, payload, err);
    for (unsigned attempt = 1; attempt < NONCE_ATTEMPTS && result != PH_OK &&
                               ph_acme_text_is(client->json, "type", "urn:ietf:params:acme:error:badNonce");
         attempt++) {
        result = post_once(client, url, payload, err);
    }
    json_decref(payload);
    return result;
}

static int load_key(struct ph_acme_client *client, struct ph_error *err)
{
    const struct ph_acme_options *options = &client->acme->options;
    json_decref(client->key);
    const int result = ph_acme_state_get(options->db, PH_ACME_ACCOUNT, options->directory, &client->key, err);
    if (result != PH_OK || client->key != NULL) {
        return result;
    }
    client->key = json_pack("{s:s}", "alg", "ES256");
    return jose_jwk_gen(NULL, client->key)
               ? ph_acme_state_set(options->db, PH_ACME_ACCOUNT, options->directory, client->key, err)
               : ph_fail(err, PH_EUNAVAILABLE, "cannot generate an account key");
}

/* Some CAs accept a binding only once, so it is sent only if the CA does not know the account's key. */
static int register_with_binding(struct ph_acme_client *client, const char *url, json_t *account,
                                 struct ph_error *err)
{
    int result = ph_acme_client_post(client, url, json_pack("{s:b}", "onlyReturnExisting", 1), err);
    if (result != PH_EDENIED) {
        return result;
    }
    json_auto_t *jwk = public_jwk(client->key);
    json_t *binding = NULL;
    PH_TRY(ph_acme_binding(&client->acme->options, url, jwk, &binding, err));
    json_object_set_new(account, "externalAccountBinding", binding);
    result = ph_acme_client_post(client, url, json_incref(account), err);
    return result != PH_EDENIED
               ? result
               : ph_fail(err, result,
                         "cannot create the account; check acme.eab_key_id and acme.eab_hmac_key_file: %s",
                         err->text);
}

static int register_without_binding(struct ph_acme_client *client, const char *url, json_t *account,
                                    struct ph_error *err)
{
    const int result = ph_acme_client_post(client, url, json_incref(account), err);
    if (result == PH_EDENIED &&
        (ph_acme_flag(json_object_get(client->directory, "meta"), "externalAccountRequired") ||
         ph_acme_text_is(client->json, "type", "urn:ietf:params:acme:error:externalAccountRequired"))) {
        return ph_fail(
            err, result,
            "the CA requires external account binding; set acme.eab_key_id and acme.eab_hmac_key_file");
    }
    return result;
}

/* newAccount returns the existing account of a known key, so the account's URL need not be stored. */
static int find_account(struct ph_acme_client *client, struct ph_error *err)
{
    const char *address = client->acme->options.contact;
    json_auto_t *contact = json_array();
    if (address[0] != '\0') {
        json_array_append_new(contact, json_sprintf("mailto:%s", address));
    }
    const char *url = ph_acme_text(client->directory, "newAccount");
    json_auto_t *account = json_pack("{s:b, s:O}", "termsOfServiceAgreed", 1, "contact", contact);
    PH_TRY(client->acme->options.eab_key_id[0] != '\0' ? register_with_binding(client, url, account, err)
                                                       : register_without_binding(client, url, account, err));
    if (client->location == NULL) {
        return ph_fail(err, PH_EDENIED, "the CA did not return the account's URL");
    }
    client->account_url = ph_strdup(client->location);
    if (address[0] != '\0' && !json_equal(contact, json_object_get(client->json, "contact"))) {
        /* A contact that the CA rejects must not prevent a renewal. */
        struct ph_error refusal = {0};
        if (ph_acme_client_post(client, client->account_url, json_pack("{s:O}", "contact", contact),
                                &refusal) != PH_OK) {
            ph_log_event(client->acme->options.log, PH_LOG_WARNING, "acme-failed",
                         "cannot update acme.contact: %s", refusal.text);
        }
    }
    return PH_OK;
}

int ph_acme_client_discover(struct ph_acme_client *client, struct ph_error *err)
{
    if (client->directory != NULL) {
        return PH_OK;
    }
    ph_acme_client_fini(client);
    client->curl = ph_http_client_new();
    client->body = PH_BUF(BODY_MAX_BYTES);
    const int result = ph_acme_client_get(client, client->acme->options.directory, err);
    if (result != PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "%s", err->text);
    }
    client->directory = json_incref(client->json);
    return client->directory != NULL
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE, "the CA's directory is not JSON; check acme.directory");
}

int ph_acme_client_open(struct ph_acme_client *client, struct ph_error *err)
{
    if (client->account_url != NULL) {
        return PH_OK;
    }
    int result = ph_acme_client_discover(client, err);
    if (result == PH_OK) {
        result = load_key(client, err);
    }
    if (result == PH_OK) {
        result = find_account(client, err);
    }
    /* Without an account, no other name can be ordered either. */
    return result == PH_OK ? PH_OK : ph_fail(err, PH_EUNAVAILABLE, "%s", err->text);
}

void ph_acme_client_fini(struct ph_acme_client *client)
{
    if (client->curl != NULL) {
        curl_easy_cleanup(client->curl);
    }
    json_decref(client->directory);
    json_decref(client->key);
    json_decref(client->json);
    free(client->account_url);
    free(client->nonce);
    free(client->location);
    ph_buf_fini(&client->body);
    *client = (struct ph_acme_client){.acme = client->acme};
}
