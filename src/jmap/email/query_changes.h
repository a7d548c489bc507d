/* SPDX-License-Identifier: Apache-2.0 */
/* The state of an Email/query, and the response of Email/queryChanges (RFC 8620 section 5.6). */
#ifndef PH_JMAP_QUERY_CHANGES_H
#define PH_JMAP_QUERY_CHANGES_H

#include "jmap/core/query.h"

struct ph_jmap_email_results {
    struct ph_jmap_results found;
    const uint8_t *sort_bits; /* per result: one bit for each comparator that tests a keyword */
    unsigned sort_bit_count;
};

/* Returns the query state for EMAIL_STATE and RESULTS, in the call's arena. */
const char *ph_jmap_email_query_state(struct ph_jmap_call *call, const char *email_state,
                                      const struct ph_jmap_email_results *results);

/* Responds with the difference between the results at the query state SINCE and RESULTS. */
int ph_jmap_answer_email_query_changes(struct ph_jmap_call *call, const char *since,
                                       const struct ph_jmap_email_results *results) PH_MUST_USE;

#endif
