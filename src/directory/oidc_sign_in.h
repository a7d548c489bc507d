/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sign-in on a web page through the provider: the authorization code flow (OpenID Connect Core section 3.1) with PKCE (RFC 7636).
 *
 * The server keeps nothing between the two steps, so any server can finish a sign-in. The browser keeps its secret, the flow.
 * Threads: any. Blocking: the provider.
 */
#ifndef PH_DIRECTORY_OIDC_SIGN_IN_H
#define PH_DIRECTORY_OIDC_SIGN_IN_H

#include "directory/oidc.h"

enum ph_oidc_page { PH_OIDC_CONSOLE, PH_OIDC_SELF_SERVICE };

/* Returns the configured URL of PAGE, or NULL if it has no sign-in through the provider. OIDC may be NULL. Never blocks. */
const char *ph_oidc_page_url(const struct ph_oidc *oidc, enum ph_oidc_page page);

struct ph_oidc_start {
    const char *url;  /* where the browser goes */
    const char *flow; /* what it keeps until it returns */
};
/* PAGE has a URL. The texts are in ARENA. Returns PH_OK or PH_EUNAVAILABLE. */
int ph_oidc_sign_in_begin(struct ph_oidc *oidc, enum ph_oidc_page page, struct ph_arena *arena,
                          struct ph_oidc_start *out_start, struct ph_error *err) PH_MUST_USE;

/* What a browser brings back. The texts are untrusted. */
struct ph_oidc_callback {
    enum ph_oidc_page page; /* it has a URL */
    struct ph_bytes flow;
    struct ph_bytes state;
    struct ph_bytes code;
};
/* Redeems the code and verifies the ID token. The results are those of ph_oidc_verify. */
int ph_oidc_sign_in_finish(struct ph_oidc *oidc, const struct ph_oidc_callback *callback,
                           struct ph_arena *arena, struct ph_oidc_verdict *out_verdict,
                           struct ph_error *err) PH_MUST_USE;

#endif
