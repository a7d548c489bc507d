/* SPDX-License-Identifier: Apache-2.0 */
/* The checks of the DNS services that the server depends on (doctor_resolver.c), for doctor_dns.c. */
#ifndef PH_APP_SETUP_DOCTOR_RESOLVER_H
#define PH_APP_SETUP_DOCTOR_RESOLVER_H

#include "app/setup/doctor.h"
#include "dns/resolver.h"

/* Tests each name server of the resolver. */
void ph_doctor_name_servers(struct ph_doctor *doctor, const struct ph_log *log);
void ph_doctor_blocklists(struct ph_doctor *doctor, struct ph_resolver *resolver);

#endif
