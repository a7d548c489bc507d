/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resolves a host name from the configuration as other programs on the machine do: from /etc/hosts, as `localhost`, and
 * then from the DNS, with the search domains of /etc/resolv.conf and without validation.
 *
 * Threads: as for dns/resolver.h.
 */
#ifndef PH_DNS_SYSTEM_NAMES_H
#define PH_DNS_SYSTEM_NAMES_H

#include "dns/addresses.h"

struct ph_system_names;

/* RESOLVER and HOSTS_PATH are borrowed. The hosts file is read for every lookup. If it is no longer readable, as in the
 * sandbox after it was replaced, its content at this call is used. */
struct ph_system_names *ph_system_names_new(struct ph_resolver *resolver, const char *hosts_path);
/* No lookup may be in flight. */
void ph_system_names_free(struct ph_system_names **names);

/* NAME is borrowed until DONE is called. */
void ph_system_names_find(struct ph_system_names *names, const char *name, enum ph_ip_versions versions,
                          ph_addresses_done *done, void *ctx);

#endif
