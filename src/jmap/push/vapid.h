/* SPDX-License-Identifier: Apache-2.0 */
/*
 * VAPID (RFC 8292, RFC 9749): the server signs its push requests, and clients learn the public key from the session.
 * The key is derived from a secret in the store, so all servers of a cluster have the same one. The first use creates it.
 * Threads: any. Blocking: one read of the store per call.
 */
#ifndef PH_JMAP_VAPID_H
#define PH_JMAP_VAPID_H

#include "jmap/jmap.h"

#define PH_JMAP_VAPID_CAPABILITY "urn:ietf:params:jmap:webpush-vapid"

/* Appends the public key: an uncompressed P-256 point in base64url. */
int ph_vapid_put_public_key(const struct ph_jmap *jmap, struct ph_buf *out, struct ph_error *err) PH_MUST_USE;

/* Appends the Authorization header line for a push request to URL, without a line ending. Appends nothing if URL has
 * its own credentials or cannot be parsed. */
int ph_vapid_put_authorization(const struct ph_jmap *jmap, const char *url, struct ph_buf *out,
                               struct ph_error *err) PH_MUST_USE;

#endif
