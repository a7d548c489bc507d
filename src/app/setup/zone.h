/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The DNS records that a configuration needs for a domain, for `posthouse dns`, `init` and `doctor`.
 *
 * A zone is the JSON object that `dns --json` prints: "records", and with a domain also "domain" and "mta_sts" (url,
 * policy, served). Each record has "purpose", "name", "type", "value" (of TXT: the unsplit text), "record" (its line in a zone
 * file), "comment" and "in_zone", which is false for a name outside the domain.
 */
#ifndef PH_APP_SETUP_ZONE_H
#define PH_APP_SETUP_ZONE_H

#include <jansson.h>

#include "acme/x509.h"
#include "app/config/config.h"

/* Printed instead of address records if the machine has no public address. */
#define PH_ZONE_ADDRESS_NOTE "; %s. IN A and AAAA: the public addresses of this host"

/* Returns the items of the operation "domain describe", for the domain NAME or, with NULL, for all domains. It may
 * open the store, as ph_ask does. The caller releases *OUT_DOMAINS, also after a failure. */
int ph_zone_read_domains(const struct ph_config *config, const char *name, json_t **out_domains,
                         struct ph_error *err) PH_MUST_USE;

/* Writes the TLSA digest of the key of `hostname`, or "" and returns false. With ACME it may open the store. */
bool ph_zone_key_digest(const struct ph_config *config, char out_hex[PH_X509_DIGEST_TEXT]);

/* The same two for code that has the store open. With a NULL ADMIN, they are the functions above. */
struct ph_admin;
int ph_zone_read_domains_of(const struct ph_config *config, struct ph_admin *admin, const char *name,
                            json_t **out_domains, struct ph_error *err) PH_MUST_USE;
bool ph_zone_key_digest_of(const struct ph_config *config, struct ph_admin *admin,
                           char out_hex[PH_X509_DIGEST_TEXT]);

/* DOMAIN is one of those items, or NULL for the host's records only. KEY_DIGEST is the TLSA digest, or "". */
json_t *ph_zone_new(const struct ph_config *config, const json_t *domain, const char *key_digest);
/* The same without the host's address and TLSA records. It makes no system call, so a sandbox without a network allows it. */
json_t *ph_zone_new_of_domain(const struct ph_config *config, const json_t *domain);
/* Returns the first record with that purpose, or NULL. */
const json_t *ph_zone_find(const json_t *zone, const char *purpose);
/* Prints a zone file fragment. */
void ph_zone_print(const json_t *zone, const char *hostname, FILE *out);

bool ph_zone_has_smtp_listener(const struct ph_config *config);

static inline const char *ph_zone_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text == NULL ? "" : text;
}

/* TEXT may quote what others wrote, in the DNS or in a certificate. */
static inline json_t *ph_zone_string(const char *text)
{
    json_t *value = json_string(text);
    return value == NULL ? json_string("(text is not valid UTF-8)") : value;
}

#endif
