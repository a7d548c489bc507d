/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is served by HTTP, beside the pool: the admin API and JMAP (`protocol: admin`, `jmap`). Ports are taken while that may still be done;
 * nothing is answered before the start's end.
 */
#ifndef PH_APP_HTTP_SERVICES_H
#define PH_APP_HTTP_SERVICES_H

#include "api/account/self_service.h"
#include "api/api.h"
#include "app/config/config.h"
#include "autoconfig/service.h"
#include "jmap/jmap.h"
#include "jmap/push/web_push.h"

struct ph_http_services {
    struct ph_pool *pool;
    char *spool_directory; /* its own */
    struct ph_api api;
    struct ph_jmap jmap;
    struct ph_autoconfig autoconfig;
    char *mta_sts_policy;
    struct ph_self_service self_service;
    struct ph_mail_settings settings;
    struct ph_http_certificates *certificates; /* NULL: no listener has TLS */
    struct ph_http_server **servers;           /* one for each listener */
    unsigned server_count;
    atomic_uint jmap_connections; /* of all JMAP listeners */
    struct ph_web_push_rules push_rules;
};

/* Takes the port of LISTENER; pool and spool directory are filled in already. OUT_BOUND: as ph_http_server_new. */
int ph_http_services_listen(struct ph_http_services *services, const struct ph_config *config,
                            const struct ph_config_listener *listener, struct ph_client_ca *client_ca,
                            const struct ph_log *log, char *out_bound, struct ph_error *err) PH_MUST_USE;
/* Adds a listener of any protocol, with its real address, to the settings for mail programs. */
void ph_http_services_note_listener(struct ph_http_services *services,
                                    const struct ph_config_listener *listener, const char *bound);
int ph_http_services_start(struct ph_http_services *services, const struct ph_config *config,
                           struct ph_error *err) PH_MUST_USE;
/* The certificates of CONFIG from now on. */
int ph_http_services_reload(struct ph_http_services *services, const struct ph_config *config,
                            struct ph_error *err) PH_MUST_USE;
/* Uses these certificates from now on. Any thread, once the first call has returned. */
int ph_http_services_set_certificates(struct ph_http_services *services, const struct ph_tls_options *options,
                                      struct ph_error *err) PH_MUST_USE;
/* Waits for requests that are being answered, and answers no more until the next start. */
void ph_http_services_hold(struct ph_http_services *services);
/* Closes the listeners. */
void ph_http_services_close(struct ph_http_services *services);
/* Both, and frees everything. */
void ph_http_services_stop(struct ph_http_services *services);

#endif
