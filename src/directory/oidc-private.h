/* SPDX-License-Identifier: Apache-2.0 */
/* What the verification of access tokens shares with sign-in. */
#ifndef PH_DIRECTORY_OIDC_PRIVATE_H
#define PH_DIRECTORY_OIDC_PRIVATE_H

#include <pthread.h>

#include "base/cache.h"
#include "directory/jwt.h"
#include "directory/oidc_provider.h"

struct ph_oidc {
    struct ph_oidc_options options; /* its texts are in `arena` */
    struct ph_arena arena;
    struct ph_claim_rules rules;
    struct ph_bytes error_challenge;
    struct ph_oidc_provider *provider;
    struct ph_jobs *jobs;
    pthread_mutex_t lock;
    struct ph_cache cache;
};

int64_t ph_oidc_now_seconds(const struct ph_oidc *oidc);
bool ph_oidc_is_printable(struct ph_bytes token);
/* Returns PH_EDENIED unless one of the provider's keys verifies JWT, or PH_EUNAVAILABLE. */
int ph_oidc_check_signature(struct ph_oidc *oidc, const struct ph_jwt *jwt, struct ph_error *err) PH_MUST_USE;
/* Fills the verdict from verified CLAIMS, to which its texts belong. Returns PH_EDENIED with the reason. */
int ph_oidc_read_user(const struct ph_oidc *oidc, const json_t *claims, struct ph_oidc_verdict *out_verdict,
                      struct ph_error *err) PH_MUST_USE;

#endif
