/* SPDX-License-Identifier: Apache-2.0 */
/*
 * DKIM-Signature fields for one message, with relaxed/relaxed canonicalization (RFC 6376 section 5).
 *
 * Feed the message in pieces of any size, call ph_dkim_message_end, then sign with any number of keys. The header is
 * held in memory; the body is only hashed. Threads: one at a time.
 */
#ifndef PH_MAILAUTH_SIGNATURE_H
#define PH_MAILAUTH_SIGNATURE_H

#include "mailauth/key.h"

/* The most that one field can take. */
enum { PH_DKIM_FIELD_MAX = 8192 };

struct ph_dkim_message;

struct ph_dkim_identity {
    const char *domain; /* in A-labels */
    const char *selector;
    const struct ph_dkim_key *key;
};

struct ph_dkim_message *ph_dkim_message_new(size_t header_max_bytes);
void ph_dkim_message_free(struct ph_dkim_message **message);

void ph_dkim_message_feed(struct ph_dkim_message *message, struct ph_bytes piece);
/* PH_ELIMIT: the header is too large. */
int ph_dkim_message_end(struct ph_dkim_message *message, struct ph_error *err) PH_MUST_USE;

/* Appends one folded field, with its CRLF. */
int ph_dkim_message_sign(const struct ph_dkim_message *message, const struct ph_dkim_identity *identity,
                         uint64_t unix_seconds, struct ph_buf *out, struct ph_error *err) PH_MUST_USE;

#endif
