/* SPDX-License-Identifier: Apache-2.0 */
/*
 * DKIM verification of incoming mail (RFC 6376 section 6, RFC 8301, RFC 8463).
 *
 * Create a check for each message, feed it the message exactly as it arrived (dots unstuffed, in pieces of any size),
 * and call ph_dkim_check_finish. The header is held in memory. The body is only hashed, once for each canonicalization
 * that a signature uses. Public-key operations run on the verifier's own threads, which start with the first signature.
 *
 * Threads: any may use the verifier, and one at a time may use a check. Nothing blocks.
 */
#ifndef PH_MAILAUTH_VERIFIER_H
#define PH_MAILAUTH_VERIFIER_H

#include "dns/resolver.h"

/* Signatures after this many, counted from the top of the header, are ignored. */
enum { PH_DKIM_SIGNATURES_MAX = 10 };

/* RFC 8601 section 2.7.1. */
enum ph_dkim_status {
    PH_DKIM_NONE, /* only from ph_dkim_results_summary */
    PH_DKIM_PASS,
    PH_DKIM_FAIL,      /* the body hash or the signature does not match */
    PH_DKIM_NEUTRAL,   /* the signature is malformed, or of an unknown kind */
    PH_DKIM_TEMPERROR, /* the key lookup failed, or the server is overloaded */
    PH_DKIM_PERMERROR, /* the key is missing, revoked or unsuitable; the signature is expired or uses SHA-1 */
};

/* No text is NULL; a value that is missing or malformed is empty. All are ASCII without controls, quotes, backslashes
 * and parentheses. `identity` and `signature` can contain characters that need a quoted string. */
struct ph_dkim_result {
    enum ph_dkim_status status;
    const char *reason; /* a constant. After a pass it is empty, unless l= leaves part of the body unsigned */
    const char *domain; /* header.d: lowercase A-labels */
    const char *selector;  /* header.s */
    const char *identity;  /* header.i, if the signature has the tag */
    const char *algorithm; /* header.a */
    const char *signature; /* header.b: its first 8 characters (RFC 6008) */
    bool is_testing;       /* the key has t=y: a failure must count as no signature */
};

struct ph_dkim_results {
    const struct ph_dkim_result *items; /* in the order of the header */
    unsigned count;                     /* 0: the message is not signed */
};

/* Returns "pass", "temperror" and so on. */
const char *ph_dkim_status_name(enum ph_dkim_status status);
/* Returns one status for the message: the first of pass, temperror, fail, permerror and neutral that a signature has.
 * Failures of keys in testing mode do not count. */
enum ph_dkim_status ph_dkim_results_summary(struct ph_dkim_results results);

struct ph_dkim_verifier;
struct ph_dkim_check;

/* RESOLVER and CLOCK are borrowed. */
struct ph_dkim_verifier *ph_dkim_verifier_new(struct ph_resolver *resolver, const struct ph_clock *clock);
/* Every started ph_dkim_check_finish must have completed. ph_resolver_stop makes them complete promptly. */
void ph_dkim_verifier_free(struct ph_dkim_verifier **verifier);

/* A message whose header exceeds HEADER_MAX_BYTES counts as not signed. */
struct ph_dkim_check *ph_dkim_check_new(struct ph_dkim_verifier *verifier, size_t header_max_bytes);
/* Allowed at any time, except between ph_dkim_check_finish and the call of its DONE. DONE itself may call it. */
void ph_dkim_check_free(struct ph_dkim_check **check);

void ph_dkim_check_feed(struct ph_dkim_check *check, struct ph_bytes piece);
/* Ends the message, looks up the keys and verifies. Calls DONE once: before returning, or on a thread of the resolver or
 * the verifier. DONE must not block. */
void ph_dkim_check_finish(struct ph_dkim_check *check, void (*done)(void *ctx), void *ctx);
/* Valid from the call of DONE until ph_dkim_check_free. */
struct ph_dkim_results ph_dkim_check_results(const struct ph_dkim_check *check);

#endif
