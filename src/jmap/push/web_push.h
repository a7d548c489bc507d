/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One push message to a URL that a user named: encrypted where he gave keys (RFC 8291, RFC 8188), by HTTPS, and to nowhere in the
 * operator's own network unless that is allowed.
 * Threads: any. Blocking: for PH_WEB_PUSH_SECONDS at most.
 */
#ifndef PH_JMAP_WEB_PUSH_H
#define PH_JMAP_WEB_PUSH_H

#include "base/buf.h"
#include "base/error.h"

enum {
    PH_WEB_PUSH_SECONDS = 10,
    PH_WEB_PUSH_KEY = 65, /* an uncompressed point of P-256 */
    PH_WEB_PUSH_SECRET = 16,
    PH_WEB_PUSH_TEXT_MAX = 3900, /* what every push service takes */
};

struct ph_web_push_keys {
    uint8_t p256dh[PH_WEB_PUSH_KEY];
    uint8_t auth[PH_WEB_PUSH_SECRET];
};

/* Appends TEXT as an `aes128gcm` body for who has the secret of KEYS. PH_EINVALID: they are no keys. */
int ph_web_push_encrypt(const struct ph_web_push_keys *keys, struct ph_bytes text, struct ph_buf *out,
                        struct ph_error *err) PH_MUST_USE;

struct ph_web_push_rules {
    const char *ca_file; /* PEM; "": those that the system trusts */
    bool may_be_private; /* URLs may lead into private networks */
};

/* AUTHORIZATION is a header line, or "". KEYS may be NULL. *OUT_STATUS: of the answer; 0: there was none. PH_EUNAVAILABLE: then, and behind any status but 2yz. */
int ph_web_push_send(const struct ph_web_push_rules *rules, const char *url, const char *authorization,
                     const struct ph_web_push_keys *keys, struct ph_bytes text, unsigned *out_status,
                     struct ph_error *err) PH_MUST_USE;

#endif
