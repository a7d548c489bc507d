/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For tests: a resolver that answers immediately from a table. A name without entries is NXDOMAIN, and a name with
 * entries of other types has no data. Fill the table only while no lookup is running.
 */
#ifndef PH_DNS_TEST_RESOLVER_H
#define PH_DNS_TEST_RESOLVER_H

#include "dns/resolver.h"

enum { PH_TEST_RESOLVER_TTL = 30 };

/* Free it with ph_resolver_free. All its answers are secure if IS_SIGNED is set. */
struct ph_resolver *ph_test_resolver_new(bool is_signed);

/* Adds a record. VALUE is an address for A and AAAA, "10 mx.example.org" for MX, a name for CNAME and PTR, the text for TXT,
 * and hexadecimal RDATA for other types. */
void ph_test_resolver_add(struct ph_resolver *resolver, const char *name, enum ph_rr_type type,
                          const char *value);
/* Makes lookups of NAME and TYPE end with STATUS, which is PH_DNS_BOGUS or PH_DNS_FAILED. */
void ph_test_resolver_fail(struct ph_resolver *resolver, const char *name, enum ph_rr_type type,
                           enum ph_dns_status status);
/* Leaves lookups of NAME unanswered until the resolver is stopped. */
void ph_test_resolver_stall(struct ph_resolver *resolver, const char *name);
/* Returns the number of lookups so far. */
unsigned ph_test_resolver_count(struct ph_resolver *resolver);

#endif
