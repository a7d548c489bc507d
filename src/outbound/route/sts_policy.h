/* SPDX-License-Identifier: Apache-2.0 */
/* Pure parsers for the TXT record and the policy file of MTA-STS (RFC 8461 sections 3.1 and 3.2). */
#ifndef PH_OUTBOUND_ROUTE_STS_POLICY_H
#define PH_OUTBOUND_ROUTE_STS_POLICY_H

#include "base/bytes.h"
#include "base/error.h"

enum { PH_STS_ID_MAX = 33, PH_STS_POLICY_BYTES_MAX = 64 * 1024, PH_STS_MAX_AGE_MAX = 31557600 };

enum ph_sts_mode { PH_STS_NONE, PH_STS_TESTING, PH_STS_ENFORCE };

struct ph_sts_policy {
    enum ph_sts_mode mode;
    uint32_t max_age_seconds;
    struct ph_bytes text; /* borrowed from the parser's caller */
};

/* Reports whether TEXT claims to be an MTA-STS record. */
bool ph_sts_is_record(struct ph_bytes text);
/* Extracts the policy id. Returns false, with an empty id, if the record is invalid. */
bool ph_sts_record_parse(struct ph_bytes text, char out_id[PH_STS_ID_MAX]);

int ph_sts_policy_parse(struct ph_bytes text, struct ph_sts_policy *out_policy,
                        struct ph_error *err) PH_MUST_USE;
/* Reports whether HOST matches one of the policy's mx patterns. */
bool ph_sts_policy_lists(const struct ph_sts_policy *policy, const char *host);

#endif
