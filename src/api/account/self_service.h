/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The self-service page at /account/ on the JMAP listeners, and the JSON requests that it makes.
 *
 * No request names a user: each acts on the user of its session. The session token is sent as `Authorization: Bearer`.
 * There is no cookie and no CORS header, so another site cannot make a request in a user's name. Changes run as
 * administrative operations, which records them in the audit log.
 *
 * Threads: any. Blocking: for as long as the operation.
 */
#ifndef PH_API_SELF_SERVICE_H
#define PH_API_SELF_SERVICE_H

#include "admin/core/operations.h"
#include "autoconfig/settings.h"
#include "http/http.h"

/* All pointers are borrowed. */
struct ph_self_service {
    struct ph_admin *admin;
    const struct ph_mail_settings *settings;
    const char *spool_directory;
    unsigned password_min_length; /* in code points */
    unsigned session_seconds;
    char subaddress_separator;
    bool is_enabled;
    bool allows_outside_forwarding;
};

/* Returns whether the request's path belongs to the page. */
bool ph_self_service_owns(const struct ph_self_service *service, const struct ph_http_request *request);

/* The two steps of an HTTP server (http/http.h). */
bool ph_self_service_admit(const struct ph_self_service *service, const struct ph_http_request *request,
                           uint64_t *out_content_max, struct ph_http_response *response);
void ph_self_service_answer(const struct ph_self_service *service, const struct ph_http_request *request,
                            struct ph_http_response *response);

#endif
