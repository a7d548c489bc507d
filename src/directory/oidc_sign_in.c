/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A flow is "EXPIRY.RANDOM". The state, the nonce and the PKCE verifier are hashes of it and of the page's URL. The provider ties its
 * code to the last two, so a code is worthless without the unchanged flow, and the flow needs no signature. It appears in no URL.
 */
#include "directory/oidc_sign_in.h"

#include <sodium.h>
#include <stdlib.h>

#include "base/local.h"
#include "directory/oidc-private.h"
#include "http/uri.h"

enum { FLOW_SECONDS = 600, FLOW_BYTES_MAX = 80, CODE_BYTES_MAX = 8192, SECRET_BYTES = 32 };

const char *ph_oidc_page_url(const struct ph_oidc *oidc, enum ph_oidc_page page)
{
    if (oidc == NULL) {
        return NULL;
    }
    const char *url = page == PH_OIDC_CONSOLE ? oidc->options.console_url : oidc->options.self_service_url;
    return url[0] == '\0' ? NULL : url;
}

static const char *encode(const uint8_t bytes[SECRET_BYTES], struct ph_arena *arena)
{
    enum { VARIANT = sodium_base64_VARIANT_URLSAFE_NO_PADDING };
    const size_t size = sodium_base64_encoded_len(SECRET_BYTES, VARIANT);
    return sodium_bin2base64(ph_arena_alloc(arena, size), size, bytes, SECRET_BYTES, VARIANT);
}

static const char *hash_of(const char *text, struct ph_arena *arena)
{
    _Static_assert(crypto_hash_sha256_BYTES == SECRET_BYTES, "one encoding for both");
    uint8_t hash[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(hash, (const uint8_t *)text, strlen(text));
    return encode(hash, arena);
}

struct flow {
    const char *page_url;
    const char *state;
    const char *nonce;
    const char *verifier;
};

static struct flow derive(const char *page_url, const char *text, struct ph_arena *arena)
{
    return (struct flow){page_url, hash_of(ph_arena_printf(arena, "state %s %s", page_url, text), arena),
                         hash_of(ph_arena_printf(arena, "nonce %s %s", page_url, text), arena),
                         hash_of(ph_arena_printf(arena, "verifier %s %s", page_url, text), arena)};
}

static void add_parameter(struct ph_buf *out, const char *name, const char *value)
{
    ph_buf_printf(out, "&%s=", name);
    ph_uri_encode(ph_bytes_str(value), out);
}

int ph_oidc_sign_in_begin(struct ph_oidc *oidc, enum ph_oidc_page page, struct ph_arena *arena,
                          struct ph_oidc_start *out_start, struct ph_error *err)
{
    const struct ph_oidc_options *options = &oidc->options;
    PH_LOCAL_HEAP char *endpoint = NULL;
    PH_TRY(ph_oidc_provider_authorization_url(oidc->provider, &endpoint, err));
    uint8_t random[SECRET_BYTES];
    PH_LOCAL_BUF(url, SIZE_MAX);
    randombytes_buf(random, sizeof random);
    out_start->flow = ph_arena_printf(arena, "%lld.%s", (long long)ph_oidc_now_seconds(oidc) + FLOW_SECONDS,
                                      encode(random, arena));
    const struct flow flow = derive(ph_oidc_page_url(oidc, page), out_start->flow, arena);
    const char *scope = ph_arena_printf(arena, "openid%s%s", options->sign_in_scope[0] == '\0' ? "" : " ",
                                        options->sign_in_scope);
    ph_buf_printf(&url, "%s%cresponse_type=code", endpoint, strchr(endpoint, '?') == NULL ? '?' : '&');
    add_parameter(&url, "client_id", options->sign_in_client_id);
    add_parameter(&url, "redirect_uri", flow.page_url);
    add_parameter(&url, "scope", scope);
    add_parameter(&url, "state", flow.state);
    add_parameter(&url, "nonce", flow.nonce);
    add_parameter(&url, "code_challenge", hash_of(flow.verifier, arena));
    add_parameter(&url, "code_challenge_method", "S256");
    out_start->url = ph_arena_strdup(arena, ph_buf_view(&url));
    return PH_OK;
}

static int check_callback(const struct ph_oidc *oidc, const struct ph_oidc_callback *callback,
                          struct ph_arena *arena, struct flow *out_flow, struct ph_error *err)
{
    const struct ph_bytes text = callback->flow;
    uint64_t expiry_seconds = 0;
    if (text.len > FLOW_BYTES_MAX || !ph_oidc_is_printable(text) ||
        !ph_bytes_to_u64(ph_bytes_first(text, ph_bytes_find(text, '.')), &expiry_seconds)) {
        return ph_fail(err, PH_EDENIED, "this browser did not begin a sign-in");
    }
    *out_flow = derive(ph_oidc_page_url(oidc, callback->page), ph_arena_strdup(arena, text), arena);
    if (!ph_bytes_eq(callback->state, ph_bytes_str(out_flow->state))) {
        return ph_fail(err, PH_EDENIED, "the state is not that of the sign-in that this browser began");
    }
    if (expiry_seconds <= (uint64_t)ph_oidc_now_seconds(oidc)) {
        return ph_fail(err, PH_EDENIED, "the sign-in took longer than %d minutes", FLOW_SECONDS / 60);
    }
    const struct ph_bytes code = callback->code;
    return code.len == 0 || code.len > CODE_BYTES_MAX
               ? ph_fail(err, PH_EDENIED, "the authorization code is empty or too long")
               : PH_OK;
}

static int redeem(struct ph_oidc *oidc, const struct flow *flow, const char *code, json_t **out_tokens,
                  struct ph_error *err)
{
    struct ph_buf form = PH_BUF(SIZE_MAX);
    ph_buf_str(&form, "grant_type=authorization_code");
    add_parameter(&form, "code", code);
    add_parameter(&form, "redirect_uri", flow->page_url);
    add_parameter(&form, "code_verifier", flow->verifier);
    if (oidc->options.sign_in_secret[0] == '\0') {
        add_parameter(&form, "client_id", oidc->options.sign_in_client_id);
    }
    const int result = ph_oidc_provider_redeem(oidc->provider, ph_buf_cstr(&form), out_tokens, err);
    ph_buf_wipe(&form);
    /* The provider's description is left out, because it may quote the code. */
    const struct ph_bytes refusal = ph_claim_text(*out_tokens, "error");
    return result == PH_OK && refusal.len > 0
               ? ph_fail(err, PH_EDENIED, "the provider refused the authorization code: %.40s",
                         (const char *)refusal.ptr)
               : result;
}

/* A provider may give the claims of a scope only at its UserInfo endpoint (OpenID Connect Core section 5.4). */
static int add_user_info(struct ph_oidc *oidc, struct ph_bytes token, json_t *claims, struct ph_error *err)
{
    json_auto_t *info = NULL;
    if (token.len == 0 || token.len > PH_JWT_MAX || !ph_oidc_is_printable(token)) {
        return ph_fail(err, PH_EDENIED, "the provider gave no usable access token");
    }
    PH_TRY(ph_oidc_provider_user_info(oidc->provider, (const char *)token.ptr, &info, err));
    if (!ph_bytes_eq(ph_claim_text(info, "sub"), ph_claim_text(claims, "sub"))) {
        return ph_fail(err, PH_EDENIED, "the provider's user information is about another subject");
    }
    json_object_del(claims, "email_verified"); /* it must come with the address that it is about */
    json_object_update_missing(claims, info);
    return PH_OK;
}

static int verify(struct ph_oidc *oidc, const struct flow *flow, const json_t *tokens, struct ph_jwt *out_jwt,
                  struct ph_error *err)
{
    const struct ph_oidc_options *options = &oidc->options;
    if (ph_jwt_parse(ph_claim_text(tokens, "id_token"), out_jwt, err) != PH_OK) {
        return ph_fail(err, PH_EDENIED, "the provider gave no ID token with an RS, PS or ES signature");
    }
    PH_TRY(ph_claims_check_id_token(options->issuer, options->sign_in_client_id, flow->nonce, out_jwt->claims,
                                    ph_oidc_now_seconds(oidc), err));
    PH_TRY(ph_oidc_check_signature(oidc, out_jwt, err));
    return json_object_get(out_jwt->claims, options->user_claim) == NULL
               ? add_user_info(oidc, ph_claim_text(tokens, "access_token"), out_jwt->claims, err)
               : PH_OK;
}

int ph_oidc_sign_in_finish(struct ph_oidc *oidc, const struct ph_oidc_callback *callback,
                           struct ph_arena *arena, struct ph_oidc_verdict *out_verdict, struct ph_error *err)
{
    struct flow flow = {"", "", "", ""};
    json_auto_t *tokens = NULL;
    PH_LOCAL(ph_jwt_fini) struct ph_jwt jwt = {0};
    struct ph_oidc_verdict user = {0};
    *out_verdict = user;
    PH_TRY(check_callback(oidc, callback, arena, &flow, err));
    PH_TRY(redeem(oidc, &flow, ph_arena_strdup(arena, callback->code), &tokens, err));
    PH_TRY(verify(oidc, &flow, tokens, &jwt, err));
    PH_TRY(ph_oidc_read_user(oidc, jwt.claims, &user, err));
    *out_verdict = user;
    out_verdict->subject = ph_arena_bytes(arena, user.subject);
    out_verdict->name = ph_arena_bytes(arena, user.name);
    return PH_OK;
}
