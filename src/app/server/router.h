/* SPDX-License-Identifier: Apache-2.0 */
/* The resolver and the router that a configuration describes. They borrow the configuration, the log and the database. */
#ifndef PH_APP_SERVER_ROUTER_H
#define PH_APP_SERVER_ROUTER_H

#include "app/config/config.h"
#include "outbound/route/router.h"

/* Works in any outbound.mode. Free the result with ph_resolver_free. */
int ph_app_resolver_new(const struct ph_config *config, const struct ph_log *log,
                        struct ph_resolver **out_resolver, struct ph_error *err) PH_MUST_USE;

/* Reads the credentials files and starts the resolver. Free the result with ph_router_free. */
int ph_app_router_new(const struct ph_config *config, struct ph_db *db, const struct ph_log *log,
                      struct ph_router **out_router, struct ph_error *err) PH_MUST_USE;

/* Reports the mistakes in routes, policies and credentials files for which ph_app_router_new would fail. */
int ph_app_router_check(const struct ph_config *config, struct ph_error *err) PH_MUST_USE;

#endif
