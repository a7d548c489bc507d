/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The DNS side of DKIM: names, key records (RFC 6376 section 3.6) and tag lists (section 3.2). The functions are pure,
 * accept any bytes and take linear time.
 */
#ifndef PH_MAILAUTH_RECORD_H
#define PH_MAILAUTH_RECORD_H

#include "base/arena.h"
#include "mailauth/key.h"

enum { PH_DKIM_RECORD_MAX = 4096, PH_DKIM_NAME_MAX = 253 };

/* Converts a canonical domain (account/address.h) to A-labels. */
int ph_dkim_ascii_domain(struct ph_bytes domain, struct ph_arena *arena, const char **out_ascii,
                         struct ph_error *err) PH_MUST_USE;

/* Appends the text of the TXT record for a key. */
void ph_dkim_record(enum ph_dkim_algorithm algorithm, struct ph_bytes public_key, struct ph_buf *out);

/* Appends the value of the tag NAME in the tag list TAGS, without white space. Returns false if there is none. */
bool ph_dkim_tag(struct ph_bytes tags, struct ph_bytes name, struct ph_buf *out);

/* Reports whether a verifier that reads the record PUBLISHED accepts signatures of the key in the record EXPECTED. */
bool ph_dkim_record_matches(struct ph_bytes published, struct ph_bytes expected);

#endif
