/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The HTTP client of an OpenID Connect provider: discovery, the signing keys, introspection, and the endpoints for sign-in.
 *
 * Every failure is logged and returned as PH_EUNAVAILABLE. Threads: any. Blocking: up to the timeout for each request.
 */
#ifndef PH_DIRECTORY_OIDC_PROVIDER_H
#define PH_DIRECTORY_OIDC_PROVIDER_H

#include <jansson.h>

#include "directory/oidc.h"

struct ph_oidc_provider;

/* OPTIONS must outlive the provider. */
struct ph_oidc_provider *ph_oidc_provider_new(const struct ph_oidc_options *options);
void ph_oidc_provider_free(struct ph_oidc_provider **provider);
void ph_oidc_provider_hurry(struct ph_oidc_provider *provider);
const char *ph_oidc_provider_discovery_url(const struct ph_oidc_provider *provider);

/* Returns a copy of the array of signing keys, and their version in *VERSION. Pass 0 for the cached keys. Pass the version of
 * keys that did not verify a token to get newer ones; that returns PH_ENOTFOUND if the limit on fetches allows none. */
int ph_oidc_provider_keys(struct ph_oidc_provider *provider, unsigned *version, json_t **out_keys,
                          struct ph_error *err) PH_MUST_USE;
/* Returns the provider's JSON object about TOKEN, active or not. */
int ph_oidc_provider_introspect(struct ph_oidc_provider *provider, struct ph_bytes token,
                                json_t **out_response, struct ph_error *err) PH_MUST_USE;

/* The caller frees *OUT_URL, also after a failure. */
int ph_oidc_provider_authorization_url(struct ph_oidc_provider *provider, char **out_url,
                                       struct ph_error *err) PH_MUST_USE;
/* Posts FORM to the token endpoint as the sign-in client. Returns the tokens, or an object with "error". */
int ph_oidc_provider_redeem(struct ph_oidc_provider *provider, const char *form, json_t **out_response,
                            struct ph_error *err) PH_MUST_USE;
/* Returns the claims of the user of the access TOKEN, which is printable ASCII. */
int ph_oidc_provider_user_info(struct ph_oidc_provider *provider, const char *token, json_t **out_claims,
                               struct ph_error *err) PH_MUST_USE;

#endif
