/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares the published DNS records with those that `posthouse dns` prints, for `doctor`, `domain check` and `attention`.
 * admin/health/dns_watch.h describes the records and findings that a check produces.
 *
 * Threads: one for each check. Blocking: the lookups.
 */
#ifndef PH_APP_DNS_DNS_CHECK_H
#define PH_APP_DNS_DNS_CHECK_H

#include "admin/health/dns_watch.h"
#include "app/config/config.h"
#include "dns/dns.h"

struct ph_dns_check {
    const struct ph_config *config;
    struct ph_dns *dns; /* borrowed; NULL only if `failure` is set */
    enum ph_dns_detail detail;
    bool has_no_network; /* the sandbox forbids reading the machine's addresses too */
    json_t *records;
    json_t *findings;
    json_t *addresses;       /* of the host name, as strings; NULL until they are looked up */
    struct ph_error failure; /* if it is set, no name server answers, and the remaining records are unknown */
};

void ph_dns_check_init(struct ph_dns_check *check, const struct ph_config *config, enum ph_dns_detail detail);
void ph_dns_check_fini(struct ph_dns_check *check);

/* Checks the addresses, PTR records and TLSA record of the host. KEY_DIGEST is as from ph_zone_key_digest. */
void ph_dns_check_host(struct ph_dns_check *check, const char *key_digest);
/* DOMAIN is an item of ph_zone_read_domains. */
void ph_dns_check_domain(struct ph_dns_check *check, const json_t *domain);

/* For struct ph_admin. */
ph_dns_checker ph_dns_check_for_admin;

/* ---- For the files that implement it ---- */

/* Adds a record with the status ok. EXPECTED is a record of a zone, or an object with the same members. */
json_t *ph_dns_check_add(struct ph_dns_check *check, const json_t *expected, bool is_required);
/* Looks up NAME. After a failure it sets the status of RECORD to unknown, and returns false. */
bool ph_dns_check_find(struct ph_dns_check *check, json_t *record, const char *name, enum ph_dns_type type,
                       struct ph_dns_records *out);
/* Adds TEXT, or all of FOUND, to what was found for RECORD. */
void ph_dns_check_found(json_t *record, const char *text);
void ph_dns_check_found_all(json_t *record, const struct ph_dns_records *found);
/* Looks up the IPv4 and IPv6 addresses of NAME. Returns a new array, or NULL after a failure. */
json_t *ph_dns_check_find_addresses(struct ph_dns_check *check, json_t *record, const char *name);
/* Reports whether LIST, an array of strings, has NAME in any letter case. */
bool ph_dns_check_has(const json_t *list, const char *name);

/* Marks RECORD as missing if nothing was found for it, and as wrong otherwise. A NULL REMEDY means to publish it. */
void ph_dns_check_mark(json_t *record, const char *impact, const char *remedy, const char *fmt, ...)
    PH_PRINTF(4, 5);
/* Adds a finding for the problem of RECORD, if it is marked. */
void ph_dns_check_report(struct ph_dns_check *check, const json_t *record);
/* Adds a finding that belongs to no single record. */
void ph_dns_check_note(struct ph_dns_check *check, bool is_required, const char *impact, const char *remedy,
                       const char *fmt, ...) PH_PRINTF(5, 6);

#endif
