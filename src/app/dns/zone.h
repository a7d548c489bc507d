/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The DNS records that a configuration needs for a domain, for `posthouse dns`, `init` and `doctor`.
 *
 * A zone is the JSON object that `dns --json` prints: "records", and with a domain also "domain" and "mta_sts" (url,
 * policy, served). Each record has "purpose", "name", "type", "value" (of TXT: the unsplit text), "record" (its line in a zone
 * file), "comment" and "in_zone", which is false for a name outside the domain.
 */
#ifndef PH_APP_DNS_ZONE_H
#define PH_APP_DNS_ZONE_H

#include <jansson.h>

#include "acme/x509.h"
#include "app/config/config.h"
#include "base/json.h"

/* Printed instead of address records if the machine has no public address. */
#define PH_ZONE_ADDRESS_NOTE "; %s. IN A and AAAA: the addresses at which other servers reach this host"

enum { PH_ZONE_DIGEST_LEN = 64, PH_ZONE_DIGESTS_TEXT = (2 * PH_ZONE_DIGEST_LEN) + 1 };

/* DOMAIN is an item of the operation "domain describe", or NULL for the host's records only. KEY_DIGEST has the TLSA digests of
 * up to two keys, without a separator. */
json_t *ph_zone_new(const struct ph_config *config, const json_t *domain, const char *key_digest);
/* The same without the host's address and TLSA records. It makes no system call, so a sandbox without a network allows it. */
json_t *ph_zone_new_of_domain(const struct ph_config *config, const json_t *domain);
/* Returns the first record with that purpose, or NULL. */
const json_t *ph_zone_find(const json_t *zone, const char *purpose);

bool ph_zone_has_smtp_listener(const struct ph_config *config);

static inline const char *ph_zone_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text == NULL ? "" : text;
}

/* TEXT may quote what others wrote, in the DNS or in a certificate. */
static inline json_t *ph_zone_string(const char *text)
{
    return ph_json_cstring(text);
}

/* Calls EACH with "A" or "AAAA" for every public address on which a listener serves mail or its users (init_dns.c). */
void ph_init_public_addresses(const struct ph_config_root *root,
                              void (*each)(void *ctx, const char *type, const char *address), void *ctx);

#endif
