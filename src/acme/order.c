/* SPDX-License-Identifier: Apache-2.0 */
/* One order for one host name: authorization, challenge, finalization and download (RFC 8555 sections 7.4 and 7.5). */
#include <jose/jose.h>

#include "acme/acme-private.h"
#include "acme/x509.h"
#include "base/local.h"
#include "base/mem.h"

enum {
    POLL_FIRST_MS = 200,
    POLL_MAX_MS = 10000,
    POLL_TOTAL_MS = 120000,
    REPLICATION_MS = 1000, /* for a challenge to reach the other datacenters */
    REQUEST_MAX_BYTES = 8192,
};

/* Polls URL until its status is none of the words in WAITING. */
static int poll_status(struct ph_acme_client *client, const char *url, const char *waiting,
                       struct ph_error *err)
{
    const struct ph_clock *clock = client->acme->options.clock;
    const uint64_t deadline_ms = ph_mono_ms(clock) + POLL_TOTAL_MS;
    unsigned pause_ms = POLL_FIRST_MS;
    for (;;) {
        const int result = ph_acme_client_post(client, url, NULL, err);
        const char *status = ph_acme_text(client->json, "status");
        if (result != PH_OK || !ph_bytes_has_word(ph_bytes_str(waiting), ph_bytes_str(status))) {
            return result;
        }
        const unsigned asked_ms = client->retry_after_seconds * 1000U;
        pause_ms = asked_ms > pause_ms ? asked_ms : pause_ms;
        pause_ms = pause_ms > POLL_MAX_MS ? POLL_MAX_MS : pause_ms;
        if (ph_mono_ms(clock) >= deadline_ms ||
            !ph_periodic_pause(client->acme->job, ph_after_ms(pause_ms))) {
            return ph_fail(err, PH_EUNAVAILABLE, "timed out: the status at the CA is still %s", status);
        }
        pause_ms *= 2;
    }
}

static const json_t *find_challenge(const json_t *authorization, const char *type)
{
    const json_t *challenges = json_object_get(authorization, "challenges");
    for (size_t i = 0; i < json_array_size(challenges); i++) {
        if (ph_acme_text_is(json_array_get(challenges, i), "type", type)) {
            return json_array_get(challenges, i);
        }
    }
    return NULL;
}

static int publish(struct ph_acme_client *client, const char *host, const char *token, struct ph_error *err)
{
    struct ph_db *db = client->acme->options.db;
    json_auto_t *thumbprint = jose_jwk_thp(NULL, client->key, "S256");
    json_auto_t *row = thumbprint == NULL ? NULL
                                          : json_pack("{s:s, s:s++}", "token", token, "authorization", token,
                                                      ".", json_string_value(thumbprint));
    if (row == NULL || token[0] == '\0') {
        return ph_fail(err, PH_EDENIED, "the challenge has no valid token");
    }
    PH_TRY(ph_acme_state_set(db, PH_ACME_CHALLENGE, host, row, err));
    if (!ph_db_traits(db)->is_local) {
        (void)ph_periodic_pause(client->acme->job, ph_after_ms(REPLICATION_MS));
    }
    return PH_OK;
}

static int validate(struct ph_acme_client *client, const char *host, const char *url, const json_t *challenge,
                    struct ph_error *err)
{
    int result = publish(client, host, ph_acme_text(challenge, "token"), err);
    if (result == PH_OK && ph_acme_text_is(challenge, "status", "pending")) {
        result = ph_acme_client_post(client, ph_acme_text(challenge, "url"), json_object(), err);
    }
    if (result == PH_OK) {
        result = poll_status(client, url, "pending", err);
    }
    if (result == PH_OK && !ph_acme_text_is(client->json, "status", "valid")) {
        const json_t *failed = find_challenge(client->json, ph_acme_text(challenge, "type"));
        result = ph_fail(err, PH_EDENIED, "validation failed: %.200s",
                         ph_acme_text(json_object_get(failed, "error"), "detail"));
    }
    /* A row that remains is harmless, and the next order replaces it. */
    (void)ph_acme_state_set(client->acme->options.db, PH_ACME_CHALLENGE, host, NULL, NULL);
    return result;
}

static int authorize(struct ph_acme_client *client, const char *host, const char *url, const char *type,
                     struct ph_error *err)
{
    PH_TRY(ph_acme_client_post(client, url == NULL ? "" : url, NULL, err));
    if (ph_acme_text_is(client->json, "status", "valid")) {
        return PH_OK;
    }
    json_auto_t *authorization = json_incref(client->json);
    const json_t *challenge = find_challenge(authorization, type);
    if (challenge == NULL) {
        return ph_fail(err, PH_EDENIED, "the CA does not offer this challenge");
    }
    return validate(client, host, url, challenge, err);
}

static int finalize(struct ph_acme_client *client, const char *order_url, const json_t *order,
                    const struct ph_buf *request, struct ph_error *err)
{
    PH_TRY(poll_status(client, order_url, "pending", err));
    if (ph_acme_text_is(client->json, "status", "ready")) {
        PH_TRY(ph_acme_client_post(client, ph_acme_text(order, "finalize"),
                                   json_pack("{s:o}", "csr", jose_b64_enc(request->ptr, request->len)), err));
    }
    if (!ph_acme_text_is(client->json, "status", "valid")) {
        PH_TRY(poll_status(client, order_url, "ready processing", err));
    }
    if (!ph_acme_text_is(client->json, "status", "valid")) {
        return ph_fail(err, PH_EDENIED, "the CA rejected the order: %.200s",
                       ph_acme_text(json_object_get(client->json, "error"), "detail"));
    }
    PH_LOCAL_HEAP char *url = ph_strdup(ph_acme_text(client->json, "certificate"));
    return ph_acme_client_post(client, url, NULL, err);
}

/* REPLACES is the id of the previous certificate (RFC 9773 section 5), or NULL. */
static int create_order(struct ph_acme_client *client, const char *host, const char *replaces,
                        struct ph_error *err)
{
    return ph_acme_client_post(client, ph_acme_text(client->directory, "newOrder"),
                               json_pack("{s:[{s:s, s:s}], s:s*}", "identifiers", "type", "dns", "value",
                                         host, "replaces", replaces),
                               err);
}

/* CAs refuse `replaces` with various statuses and problem types, so any error may mean that, except a request to wait. */
static bool may_have_refused_replaces(const struct ph_acme_client *client)
{
    return client->status >= 400 && client->status != 429 && client->retry_after_seconds == 0;
}

/* Leaves the chain in the client's last response. */
static int order_with(struct ph_acme_client *client, const char *host, const char *replaces, const char *type,
                      const struct ph_buf *request, struct ph_error *err)
{
    int result = create_order(client, host, replaces, err);
    if (result != PH_OK && replaces != NULL && may_have_refused_replaces(client)) {
        result = create_order(client, host, NULL, err);
    }
    PH_TRY(result);
    json_auto_t *order = json_incref(client->json);
    PH_LOCAL_HEAP char *order_url = ph_strdup(client->location == NULL ? "" : client->location);
    /* One identifier has at most one authorization. */
    const json_t *authorization = json_array_get(json_object_get(order, "authorizations"), 0);
    if (authorization != NULL) {
        PH_TRY(authorize(client, host, json_string_value(authorization), type, err));
    }
    return finalize(client, order_url, order, request, err);
}

int ph_acme_order(struct ph_acme_client *client, const char *host, const char *key, const char *old_chain,
                  char **out_chain, struct ph_error *err)
{
    const struct ph_acme_options *options = &client->acme->options;
    PH_LOCAL_BUF(request, REQUEST_MAX_BYTES);
    int result = ph_x509_request(key, host, &request)
                     ? ph_acme_client_open(client, err)
                     : ph_fail(err, PH_EINVALID, "cannot create a certificate request with the stored key");
    PH_LOCAL_HEAP char *replaces = ph_acme_renewal_id(client, old_chain);
    for (size_t i = 0; i < options->challenge_count && (result == PH_OK || result == PH_EDENIED); i++) {
        struct ph_error cause = {0};
        result = order_with(client, host, replaces, options->challenges[i], &request, &cause);
        if (result == PH_OK) {
            *out_chain = ph_strdup(ph_buf_cstr(&client->body));
            break;
        }
        /* The error has room for one full cause: the first, which is of the preferred challenge. */
        (void)ph_fail(err, result, "%s%s%s: %s", i == 0 ? "" : err->text, i == 0 ? "" : "; ",
                      options->challenges[i], cause.text);
    }
    return result;
}
