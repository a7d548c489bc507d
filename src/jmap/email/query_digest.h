/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out which changed messages were in the earlier results of a query.
 *
 * The store records that a message changed, but not its earlier keywords or mailboxes. The query state therefore carries
 * a digest: the XOR of a hash of each result. Removing the unchanged results from it leaves the XOR of the changed
 * messages that were results, and Gaussian elimination over GF(2) identifies them. Any server can do this.
 * Pure functions.
 */
#ifndef PH_JMAP_QUERY_DIGEST_H
#define PH_JMAP_QUERY_DIGEST_H

#include "base/uuid.h"

enum { PH_QUERY_DIGEST_WORDS = 4, PH_QUERY_GROUPS = 4 };

struct ph_query_digest {
    uint64_t words[PH_QUERY_DIGEST_WORDS];
};

/* Adds a result to DIGEST, or removes it again. SORT_BITS: the values of its sort keys that can change. */
void ph_query_digest_toggle(struct ph_query_digest *digest, const struct ph_uuid *id, unsigned sort_bits);

/* A message that may have been a result, with these sort keys. */
struct ph_query_suspect {
    struct ph_uuid id;
    unsigned sort_bits;
    unsigned group;  /* below PH_QUERY_GROUPS; a bulk operation affects all members of a group alike */
    bool was_result; /* output */
};

/* Sets was_result for the suspects that make up RESIDUE. At most 192 are decided individually; beyond that, whole groups
 * must be alike. Returns false if no answer was found. The chance of a wrong answer is below 2^-57. */
bool ph_query_digest_solve(const struct ph_query_digest *residue, struct ph_query_suspect *suspects,
                           size_t count);

#endif
