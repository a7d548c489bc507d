/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Time-based one-time passwords (RFC 6238), with the parameters that every authenticator app supports: HMAC-SHA-1, six digits and
 * steps of 30 seconds. Threads: any. Nothing blocks.
 */
#ifndef PH_AUTH_TOTP_H
#define PH_AUTH_TOTP_H

#include "base/bytes.h"

enum { PH_TOTP_SECRET_CHARS = 32, PH_TOTP_DIGITS = 6, PH_TOTP_STEP_SECONDS = 30 };

/* Writes COUNT random characters of base32 (RFC 4648), and a NUL. PH_TOTP_SECRET_CHARS of them are a secret. */
void ph_totp_random(char *out_text, size_t count);
bool ph_totp_is_secret(struct ph_bytes text);
/* Returns the step for which CODE is right, or 0. The steps before and after that of UNIX_S count too (RFC 6238 section 5.2). */
uint64_t ph_totp_match(struct ph_bytes secret, struct ph_bytes code, uint64_t unix_s);

#endif
