/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what a zone needs from the store: the domains, and the digest of the TLS key. Threads: any. Blocking. */
#ifndef PH_APP_DNS_ZONE_QUERY_H
#define PH_APP_DNS_ZONE_QUERY_H

#include "admin/core/operations.h"
#include "app/dns/zone.h"

/* Returns the items of the operation "domain describe", for the domain NAME or, with NULL, for all domains. The caller releases
 * *OUT_DOMAINS, also after a failure. */
int ph_zone_read_domains_of(struct ph_admin *admin, const char *name, json_t **out_domains,
                            struct ph_error *err) PH_MUST_USE;
/* Writes the TLSA digests of the keys of `hostname`, or "" and returns false. */
bool ph_zone_key_digest_of(struct ph_admin *admin, char out_hex[PH_ZONE_DIGESTS_TEXT]);

/* ---- The steps, for a command that does not have the store open ---- */

struct ph_zone_query {
    json_t *arguments;
    struct ph_admin_request request;
    struct ph_admin_sink sink;
    json_t *answer;
};

/* Prepares OPERATION with the argument KEY, unless VALUE is NULL. The sink appends to *OUT_ITEMS. The caller releases that and
 * calls ph_zone_query_fini, also after a failure. */
int ph_zone_query_init(struct ph_zone_query *query, const char *operation, const char *key, const char *value,
                       json_t **out_items, struct ph_error *err) PH_MUST_USE;
void ph_zone_query_fini(struct ph_zone_query *query);

/* Like ph_zone_key_digest_of, from tls.certificates. */
bool ph_zone_configured_digest(const struct ph_config *config, char out_hex[PH_ZONE_DIGESTS_TEXT]);
/* Likewise from the ITEMS of "certificate list", which may be NULL. */
bool ph_zone_listed_digest(const struct ph_config *config, const json_t *items,
                           char out_hex[PH_ZONE_DIGESTS_TEXT]);

#endif
