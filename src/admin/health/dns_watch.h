/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks of the DNS records of a domain or of the host, and a server's cache of their findings. The application compares the
 * records, because it knows the configuration (app/dns/dns_check.h).
 *
 * The result of a check is an object:
 *   records   each with name, type, purpose, expected, record, found, status, required, problem, impact and remedy
 *   findings  what to tell the operator, each with required, problem, impact and remedy
 *   failure   why the lookups stopped, or ""
 *
 * Threads: any. Only ph_dns_watch_check blocks.
 */
#ifndef PH_ADMIN_DNS_WATCH_H
#define PH_ADMIN_DNS_WATCH_H

#include "admin/core/operations.h"

enum ph_dns_detail {
    PH_DNS_REQUIRED, /* the records without which mail fails */
    PH_DNS_ADVISED,  /* also MTA-STS and the SRV records */
    PH_DNS_ALL,
};

struct ph_dns_query {
    const char *domain; /* canonical; NULL for the host */
    enum ph_dns_detail detail;
    struct ph_dns *dns;
    struct ph_error failure; /* if it is set, nothing can be looked up, and DNS may be NULL */
};

typedef int ph_dns_checker(struct ph_admin *admin, const struct ph_dns_query *query, json_t **out_result,
                           struct ph_error *err);

/* Starts no thread and sends no query until a caller asks for findings. */
struct ph_dns_watch *ph_dns_watch_new(struct ph_admin *admin);
void ph_dns_watch_free(struct ph_dns_watch **watch);

/* Checks DOMAIN, or the host for "", and updates the cache if ADMIN has one. Unless FAILURE is "", it is the reason for looking
 * nothing up. The caller releases *OUT_RESULT. */
int ph_dns_watch_check(struct ph_admin *admin, const char *domain, enum ph_dns_detail detail,
                       const char *failure, json_t **out_result, struct ph_error *err) PH_MUST_USE;

/* Returns the cached state of DOMAIN or of the host (""): time_ms, problems (the texts of the required findings) and failure.
 * NULL if there is none. A missing or old state is refreshed in the background, and *OUT_IS_PENDING is set while that lasts. */
json_t *ph_dns_watch_get(struct ph_dns_watch *watch, const char *domain, bool *out_is_pending);

/* Drops the state of DOMAIN, because it needs other records now. WATCH may be NULL. */
void ph_dns_watch_forget(struct ph_dns_watch *watch, const char *domain);

#endif
