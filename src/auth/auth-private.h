/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What all logins share. Only `accounts` and the parts behind pointers change after ph_auth_new, each under a lock
 * of its own.
 */
#ifndef PH_AUTH_AUTH_PRIVATE_H
#define PH_AUTH_AUTH_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "auth/auth.h"
#include "auth/credential_cache.h"
#include "auth/delay.h"
#include "auth/password/james_password.h"
#include "auth/password/password.h"
#include "auth/sasl/scram.h"
#include "auth/support_login.h"
#include "auth/throttle.h"
#include "directory/oidc.h"
#include "store/account/user.h"

enum { PH_AUTH_SECRET_BYTES = 32, PH_AUTH_GENERATIONS = 1024 };

struct ph_auth {
    struct ph_auth_beside beside; /* without functions: none */
    struct ph_auth_options options;
    struct ph_credential_cache *credentials;
    /* Passwords, each bound to the stored hash that it matched. Entries do not expire. May be NULL. */
    struct ph_credential_cache *matches;
    struct ph_throttle *throttle;
    struct ph_delays *delays;
    struct ph_jobs *jobs;
    struct ph_oidc *oidc; /* NULL: no logins with tokens */
    ph_support_observer *support_observer;
    void *support_ctx;
    bool has_certificate_logins;
    pthread_mutex_t code_lock; /* held while the code of a second factor is checked */
    atomic_bool is_hurried;
    atomic_uint generations[PH_AUTH_GENERATIONS]; /* of users, by a hash of the id */
    atomic_uint_fast64_t unavailable_us; /* monotonic: when the store last gave a hash thread no answer */
    struct ph_bytes nobody_alg;          /* of what new passwords have */
    char nobody_alg_text[PH_JAMES_PASSWORD_ALGORITHM_MAX];
    char nobody_hash[PH_PASSWORD_HASH_MAX]; /* of a password that nobody has */
    uint8_t nobody_secret[PH_AUTH_SECRET_BYTES];
};

/* A password in its two forms. A form that the password cannot have is empty. */
struct ph_auth_password {
    struct ph_bytes sent;
    struct ph_bytes prepared; /* by SASLprep */
};

/* Whether PASSWORD is that of USER (not set for a name that cannot be one). Costs the same
 * for a user who does not exist. PH_OK, PH_EDENIED, PH_EUNAVAILABLE. Tens of milliseconds. */
int ph_auth_verify(struct ph_auth *auth, const char *protocol, struct ph_id user,
                   const struct ph_auth_password *password, struct ph_error *err) PH_MUST_USE;

/* The SCRAM keys of USER, or for a user without any keys that look like some and stay the same. *OUT_IS_KNOWN says
 * which. PH_OK or PH_EUNAVAILABLE. PROTOCOL, here and above, is for the log. */
int ph_auth_scram_keys(struct ph_auth *auth, const char *protocol, struct ph_id user,
                       struct ph_scram_keys *out_keys, bool *out_is_known, struct ph_error *err) PH_MUST_USE;

#endif
