/* SPDX-License-Identifier: Apache-2.0 */
/* Published DKIM keys: the record (RFC 6376 sections 3.6.1 and 6.1.2) and the public-key operation. Threads: any. */
#ifndef PH_MAILAUTH_PUBLIC_KEY_H
#define PH_MAILAUTH_PUBLIC_KEY_H

#include "mailauth/signature_field.h"

/* Appends the key in RECORD to OUT_KEY if it may be used for FIELD. Otherwise returns false, and sets the status and reason
 * of RESULT, unless RECORD is no DKIM record at all. Sets `is_testing` from a DKIM record. Pure and cheap. */
bool ph_dkim_public_key_parse(struct ph_bytes record, const struct ph_dkim_signature_field *field,
                              struct ph_buf *out_key, struct ph_dkim_result *result);

/* Verifies the signature of FIELD over DIGEST. If that fails, returns false and sets the status and reason of RESULT. */
bool ph_dkim_public_key_verify(struct ph_bytes key, const struct ph_dkim_signature_field *field,
                               const uint8_t digest[PH_DKIM_DIGEST_BYTES], struct ph_dkim_result *result);

#endif
