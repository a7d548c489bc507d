/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The account index of a Cassandra keyspace: accountindex(kind, scope / name, source, item). It leads from a domain or a user to rows
 * of the tables user, rrt and admintoken. The engine writes it (db/cassandra/cql_account_index.def), and
 * store/account/account_index.h reads it.
 *
 * An entry is written before its row and removed after it. An interrupted write can therefore leave an entry without a row, which
 * readers skip, but no row without an entry.
 *
 * Apache James does not write it. It is used only while it has the entry PH_INDEX_COMPLETE, which a new keyspace gets at once, and one
 * that already has accounts when `schema upgrade` has filled it.
 */
#ifndef PH_DB_ACCOUNT_INDEX_H
#define PH_DB_ACCOUNT_INDEX_H

#include "base/bytes.h"

#define PH_DB_ACCOUNT_INDEX_TABLE "accountindex"

/* The kinds of entries, with their scope / other columns. The domain of an id is that of its first address. */
#define PH_INDEX_COMPLETE "complete"
#define PH_INDEX_USERS "user"               /* domain / user's id */
#define PH_INDEX_SOURCES "source"           /* the source's domain / source, mapping */
#define PH_INDEX_TARGETS "target"           /* the target's domain / target, source, mapping */
#define PH_INDEX_TOKEN_NAMES "token name"   /* token name / hash */
#define PH_INDEX_TOKEN_OWNERS "token owner" /* ph_token_owner / hash */

/* Takes the place of a token's scopes, followed by the id of its user. */
#define PH_TOKEN_OF_USER "user:"
/* Follows the scopes, and precedes the domains. */
#define PH_TOKEN_IN_DOMAINS " domains: "

/* Returns the part of a token's stored SCOPES that says whom it belongs to: PH_TOKEN_OF_USER and the user, PH_TOKEN_IN_DOMAINS and
 * its only domain, PH_TOKEN_IN_DOMAINS alone if it has several, or nothing for a token of the whole site. */
static inline struct ph_bytes ph_token_owner(struct ph_bytes scopes)
{
    const struct ph_bytes marker = PH_BYTES(PH_TOKEN_IN_DOMAINS);
    if (ph_bytes_starts(scopes, PH_BYTES(PH_TOKEN_OF_USER))) {
        return scopes;
    }
    while (scopes.len > 0 && !ph_bytes_starts(scopes, marker)) {
        scopes = ph_bytes_from(scopes, 1);
    }
    const struct ph_bytes domains = ph_bytes_from(scopes, marker.len);
    return ph_bytes_find(domains, ' ') < domains.len ? marker : scopes;
}

#endif
