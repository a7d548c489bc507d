/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A JWT is verified with the provider's keys, and then introspected if that is configured. Any other token is only introspected.
 * A verified token is cached by its SHA-256 hash, because JMAP sends it with every request.
 */
#include "directory/oidc.h"

#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "directory/oidc-private.h"

enum { THREADS = 8, CACHE_ENTRIES = 16384, CACHE_WAYS = 4, NAME_BYTES_MAX = 320, SECOND_US = 1000 * 1000 };

struct verified {
    struct ph_cache_entry entry;
    uint8_t hash[crypto_hash_sha256_BYTES];
    int64_t expiry_seconds;
    size_t name_len;
    uint8_t name[NAME_BYTES_MAX];
    int64_t issued_seconds;
    char subject[PH_OIDC_SUBJECT_MAX + 1];
};

static void copy_options(struct ph_oidc *oidc, const struct ph_oidc_options *options)
{
    struct ph_oidc_options *own = &oidc->options;
    *own = *options;
    const char **texts[] = {&own->issuer,           &own->user_claim,         &own->scope,
                            &own->client_id,        &own->jwks_url,           &own->ca_file,
                            &own->client_secret,    &own->introspection_url,  &own->sign_in_client_id,
                            &own->sign_in_secret,   &own->sign_in_scope,      &own->console_url,
                            &own->self_service_url, &own->client_secret_file, &own->sign_in_secret_file};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        *texts[i] = ph_arena_strdup(&oidc->arena, ph_bytes_str(*texts[i]));
    }
    const char **audiences = ph_arena_alloc(&oidc->arena, (options->audience_count + 1) * sizeof *audiences);
    for (size_t i = 0; i < options->audience_count; i++) {
        audiences[i] = ph_arena_strdup(&oidc->arena, ph_bytes_str(options->audiences[i]));
    }
    own->audiences = audiences;
    oidc->rules = (struct ph_claim_rules){own->issuer,      audiences,       own->audience_count,
                                          own->scope,       own->user_claim, own->requires_email_verified,
                                          own->trusts_email};
}

static struct ph_bytes make_error_challenge(struct ph_oidc *oidc)
{
    json_auto_t *object = json_pack("{s:s, s:s, s:s*, s:s}", "status", "invalid_token", "schemes", "bearer",
                                    "scope", oidc->options.scope[0] != '\0' ? oidc->options.scope : NULL,
                                    "openid-configuration", ph_oidc_provider_discovery_url(oidc->provider));
    PH_LOCAL_HEAP char *text = json_dumps(object, JSON_COMPACT);
    return ph_arena_bytes(&oidc->arena, ph_bytes_str(text));
}

int ph_oidc_new(const struct ph_oidc_options *options, struct ph_oidc **out_oidc, struct ph_error *err)
{
    struct ph_oidc *oidc = ph_zalloc(sizeof *oidc);
    ph_arena_init(&oidc->arena, 0);
    copy_options(oidc, options);
    oidc->provider = ph_oidc_provider_new(&oidc->options);
    oidc->error_challenge = make_error_challenge(oidc);
    pthread_mutex_init(&oidc->lock, NULL);
    ph_cache_init(&oidc->cache, &(struct ph_cache_options){
                                    .entry_size = sizeof(struct verified),
                                    .entries_max = CACHE_ENTRIES,
                                    .ways = CACHE_WAYS,
                                    .ttl = (uint64_t)options->cache_seconds * SECOND_US,
                                });
    const int result = ph_jobs_new(THREADS, options->queue_max, "ph-oidc", &oidc->jobs, err);
    if (result != PH_OK) {
        ph_oidc_free(&oidc);
    }
    *out_oidc = oidc;
    return result;
}

void ph_oidc_free(struct ph_oidc **oidc_ptr)
{
    struct ph_oidc *oidc = *oidc_ptr;
    if (oidc == NULL) {
        return;
    }
    ph_jobs_free(&oidc->jobs);
    ph_oidc_provider_free(&oidc->provider);
    ph_cache_fini(&oidc->cache);
    pthread_mutex_destroy(&oidc->lock);
    ph_arena_fini(&oidc->arena);
    free(oidc);
    *oidc_ptr = NULL;
}

void ph_oidc_hurry(struct ph_oidc *oidc)
{
    ph_oidc_provider_hurry(oidc->provider);
}

bool ph_oidc_accepts_tokens(const struct ph_oidc *oidc)
{
    return oidc->options.audience_count > 0;
}

struct ph_jobs *ph_oidc_jobs(struct ph_oidc *oidc)
{
    return oidc->jobs;
}

struct ph_bytes ph_oidc_error_challenge(const struct ph_oidc *oidc)
{
    return oidc->error_challenge;
}

/* ---- Verifying ---- */

int64_t ph_oidc_now_seconds(const struct ph_oidc *oidc)
{
    return (int64_t)(ph_real_us(oidc->options.clock) / SECOND_US);
}

/* A signature that the cached keys do not verify may be from a key that the provider has just added. */
int ph_oidc_check_signature(struct ph_oidc *oidc, const struct ph_jwt *jwt, struct ph_error *err)
{
    unsigned version = 0;
    bool has_keys = true;
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        json_auto_t *keys = NULL;
        const int result = ph_oidc_provider_keys(oidc->provider, &version, &keys, err);
        const bool is_signed = result == PH_OK && ph_jwt_is_signed_by(jwt, keys);
        if (is_signed) {
            return PH_OK;
        }
        if (result == PH_EUNAVAILABLE) {
            return result;
        }
        has_keys = result == PH_OK ? json_array_size(keys) > 0 : has_keys;
    }
    return has_keys ? ph_fail(err, PH_EDENIED, "none of the provider's keys verifies the token's signature")
                    : ph_fail(err, PH_EUNAVAILABLE, "the provider's JWK set has no keys");
}

static int introspect(struct ph_oidc *oidc, struct ph_bytes token, json_t **out_claims, struct ph_error *err)
{
    PH_TRY(ph_oidc_provider_introspect(oidc->provider, token, out_claims, err));
    return !json_is_true(json_object_get(*out_claims, "active"))
               ? ph_fail(err, PH_EDENIED,
                         "the provider reports that the token is unknown, expired or revoked")
               : PH_OK;
}

int ph_oidc_read_user(const struct ph_oidc *oidc, const json_t *claims, struct ph_oidc_verdict *out_verdict,
                      struct ph_error *err)
{
    const double issued = json_number_value(json_object_get(claims, "iat"));
    *out_verdict =
        (struct ph_oidc_verdict){.issuer = ph_bytes_str(oidc->options.issuer),
                                 .subject = ph_claim_text(claims, "sub"),
                                 .issued_seconds = issued > 0 && issued < 1e15 ? (int64_t)issued : 0};
    PH_TRY(ph_claims_user(&oidc->rules, claims, &out_verdict->name, err));
    if (out_verdict->name.len > NAME_BYTES_MAX) {
        return ph_fail(err, PH_EDENIED, "the token's user name is longer than %d bytes", NAME_BYTES_MAX);
    }
    return out_verdict->subject.len > PH_OIDC_SUBJECT_MAX
               ? ph_fail(err, PH_EDENIED, "the token's subject is longer than %d bytes", PH_OIDC_SUBJECT_MAX)
               : PH_OK;
}

static int take_name(struct ph_oidc *oidc, const json_t *claims, struct verified *out, struct ph_error *err)
{
    struct ph_oidc_verdict user;
    PH_TRY(ph_oidc_read_user(oidc, claims, &user, err));
    (void)snprintf(out->subject, sizeof out->subject, "%.*s", (int)user.subject.len,
                   (const char *)user.subject.ptr);
    out->issued_seconds = user.issued_seconds;
    memcpy(out->name, user.name.ptr, user.name.len);
    out->name_len = user.name.len;
    return PH_OK;
}

/* Returns PH_OK without a name for an expired token, which the caller refuses. */
static int verify_jwt(struct ph_oidc *oidc, struct ph_bytes token, const struct ph_jwt *jwt,
                      struct verified *out, struct ph_error *err)
{
    json_auto_t *response = NULL;
    /* The claims come first, so that tokens of other providers cause no request. */
    int result = ph_claims_check(&oidc->rules, jwt->claims, false, ph_oidc_now_seconds(oidc), err);
    if (result == PH_OK) {
        result = ph_oidc_check_signature(oidc, jwt, err);
    }
    out->expiry_seconds = ph_claims_expiry(jwt->claims);
    PH_TRY(result);
    if (out->expiry_seconds <= ph_oidc_now_seconds(oidc)) {
        return PH_OK;
    }
    if (oidc->options.client_id[0] != '\0' && oidc->options.introspects_jwt) {
        PH_TRY(introspect(oidc, token, &response, err));
    }
    const bool has_name = json_object_get(jwt->claims, oidc->rules.user_claim) != NULL;
    return take_name(oidc, has_name || response == NULL ? jwt->claims : response, out, err);
}

static int verify_opaque(struct ph_oidc *oidc, struct ph_bytes token, struct verified *out,
                         struct ph_error *err)
{
    json_auto_t *claims = NULL;
    PH_TRY(introspect(oidc, token, &claims, err));
    PH_TRY(ph_claims_check(&oidc->rules, claims, true, ph_oidc_now_seconds(oidc), err));
    out->expiry_seconds = ph_claims_expiry(claims);
    return take_name(oidc, claims, out, err);
}

static int verify(struct ph_oidc *oidc, struct ph_bytes token, struct verified *out, struct ph_error *err)
{
    struct ph_jwt jwt;
    int result = ph_jwt_parse(token, &jwt, err);
    if (result == PH_OK) {
        result = verify_jwt(oidc, token, &jwt, out, err);
    } else if (oidc->options.client_id[0] != '\0') {
        result = verify_opaque(oidc, token, out, err);
    }
    ph_jwt_fini(&jwt);
    return result;
}

static bool has_hash(const void *entry, const void *hash)
{
    return memcmp(((const struct verified *)entry)->hash, hash, crypto_hash_sha256_BYTES) == 0;
}

static uint32_t slot_of(const struct verified *token)
{
    uint32_t slot;
    memcpy(&slot, token->hash, sizeof slot);
    return slot;
}

static bool find_cached(struct ph_oidc *oidc, uint64_t now_us, struct verified *token)
{
    pthread_mutex_lock(&oidc->lock);
    const struct verified *found = ph_cache_get(&oidc->cache, slot_of(token), has_hash, token->hash, now_us);
    if (found != NULL) {
        *token = *found;
    }
    pthread_mutex_unlock(&oidc->lock);
    return found != NULL;
}

bool ph_oidc_is_printable(struct ph_bytes token)
{
    for (size_t i = 0; i < token.len; i++) {
        if (token.ptr[i] <= ' ' || token.ptr[i] > '~') {
            return false;
        }
    }
    return true;
}

int ph_oidc_verify(struct ph_oidc *oidc, struct ph_bytes token, struct ph_arena *arena,
                   struct ph_oidc_verdict *out_verdict, struct ph_error *err)
{
    struct verified verified = {0};
    *out_verdict = (struct ph_oidc_verdict){0};
    if (token.len == 0 || token.len > PH_JWT_MAX || !ph_oidc_is_printable(token)) {
        return ph_fail(err, PH_EDENIED, "the token is empty, too long, or not printable ASCII");
    }
    crypto_hash_sha256(verified.hash, token.ptr, token.len);
    const uint64_t began_us = ph_mono_us(oidc->options.clock);
    const bool is_cached = find_cached(oidc, began_us, &verified);
    const int result = is_cached ? PH_OK : verify(oidc, token, &verified, err);
    if (result != PH_OK) {
        return result;
    }
    if (verified.expiry_seconds <= ph_oidc_now_seconds(oidc) || verified.name_len == 0) {
        out_verdict->has_expired = true;
        return ph_fail(err, PH_EDENIED, "the token has expired");
    }
    if (!is_cached && oidc->options.cache_seconds > 0) {
        pthread_mutex_lock(&oidc->lock);
        (void)ph_cache_put(&oidc->cache, slot_of(&verified), has_hash, verified.hash, began_us, &verified,
                           NULL);
        pthread_mutex_unlock(&oidc->lock);
    }
    out_verdict->issuer = ph_bytes_str(oidc->options.issuer);
    out_verdict->subject = ph_arena_bytes(arena, ph_bytes_str(verified.subject));
    out_verdict->issued_seconds = verified.issued_seconds;
    out_verdict->name = ph_arena_bytes(arena, ph_bytes_of(verified.name, verified.name_len));
    return PH_OK;
}
