/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The HTTP paths that need no login:
 *
 *     GET  /.well-known/acme-challenge/TOKEN
 *     GET  /mail/config-v1.1.xml, /.well-known/autoconfig/mail/config-v1.1.xml, /.well-known/mail-v1.xml
 *     POST /autodiscover/autodiscover.xml
 *     GET  /.well-known/mobileconfig?emailaddress=ADDRESS&name=NAME
 *     GET  /.well-known/mta-sts.txt
 *
 * They answer for local domains only. Threads: any. Blocking: for one read of the store.
 */
#ifndef PH_AUTOCONFIG_SERVICE_H
#define PH_AUTOCONFIG_SERVICE_H

#include "account/accounts.h"
#include "autoconfig/settings.h"
#include "db/db.h"
#include "http/http.h"

/* All pointers are borrowed. */
struct ph_autoconfig {
    const struct ph_mail_settings *settings;
    struct ph_accounts *accounts;
    struct ph_db *acme_db; /* NULL: ACME is off */
    const char *mta_sts_policy;
};

bool ph_autoconfig_owns(const struct ph_http_request *request);

/* The two steps of an HTTP server (http/http.h) for those paths, with a struct ph_autoconfig as CTX. */
bool ph_autoconfig_admit(void *ctx, const struct ph_http_request *request, uint64_t *out_content_max,
                         struct ph_http_response *response);
void ph_autoconfig_answer(void *ctx, const struct ph_http_request *request,
                          struct ph_http_response *response);
/* The first step on a port without TLS. It admits only challenges and Thunderbird's document, and redirects the rest to HTTPS. */
bool ph_autoconfig_admit_plain(void *ctx, const struct ph_http_request *request, uint64_t *out_content_max,
                               struct ph_http_response *response);

#endif
