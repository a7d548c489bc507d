/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The DNS tree walk (RFC 9989, section 4.10), written as sequential code on mailauth/lookups.h.
 * DOMAIN is a result of ph_domain_normalize. The returned names are suffixes of it.
 */
#ifndef PH_MAILAUTH_DMARC_WALK_H
#define PH_MAILAUTH_DMARC_WALK_H

#include "mailauth/dmarc.h"
#include "mailauth/lookups.h"

struct ph_dmarc_found {
    const char *domain;
    const struct ph_dmarc_record *record; /* NULL: there is none */
};

/* Returns the Organizational Domain, or NULL after a DNS failure. */
const char *ph_dmarc_walk_organization(struct ph_lookups *lookups, const char *domain);
/* Finds the record that applies to DOMAIN. Returns false after a DNS failure. */
bool ph_dmarc_walk_policy(struct ph_lookups *lookups, const char *domain, struct ph_dmarc_found *out_found);

#endif
