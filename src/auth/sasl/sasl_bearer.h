/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The client's first message in OAUTHBEARER (RFC 7628 section 3.1) and in XOAUTH2.
 *
 * Pure, in one pass. Errors: PH_EINVALID. The token is a view of the message, and is empty if the client sent none.
 */
#ifndef PH_AUTH_SASL_BEARER_H
#define PH_AUTH_SASL_BEARER_H

#include "base/arena.h"
#include "base/error.h"

struct ph_sasl_bearer {
    struct ph_bytes user; /* the arena's; may be empty */
    struct ph_bytes token;
};

int ph_sasl_oauthbearer_parse(struct ph_bytes message, struct ph_arena *arena, struct ph_sasl_bearer *out,
                              struct ph_error *err) PH_MUST_USE;
int ph_sasl_xoauth2_parse(struct ph_bytes message, struct ph_arena *arena, struct ph_sasl_bearer *out,
                          struct ph_error *err) PH_MUST_USE;

#endif
