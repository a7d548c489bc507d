/* SPDX-License-Identifier: Apache-2.0 */
/* The values of header fields (RFC 9110). Pure functions. */
#ifndef PH_HTTP_FIELD_H
#define PH_HTTP_FIELD_H

#include "net/address.h"

/* Whether WORD is, in any case, one of those between the commas of LIST, which may be NULL (section 5.6.1). */
bool ph_http_has_word(const char *list, const char *word);
/* "bytes=A-B", "bytes=A-" or "bytes=-N" (section 14.1.2): one range that there is among SIZE octets. */
bool ph_http_range(const char *field, uint64_t size, uint64_t *out_first, uint64_t *out_last);
/* The address that X-Forwarded-For ends with: what comes before anybody may have written. False: none, and *OUT_PEER is untouched. */
bool ph_http_forwarded_for(const char *field, struct ph_address *out_peer);

#endif
