/* SPDX-License-Identifier: Apache-2.0 */
/* The resolver and the router that a configuration describes. They borrow the configuration, the log and the database. */
#ifndef PH_APP_CONFIG_ROUTER_H
#define PH_APP_CONFIG_ROUTER_H

#include "app/config/config.h"
#include "outbound/route/router.h"

struct ph_resolver_options ph_app_resolver_options(const struct ph_config_dns *dns, const struct ph_log *log);
/* Works in any outbound.mode. Free the result with ph_resolver_free. */
int ph_app_resolver_new(const struct ph_config *config, const struct ph_log *log,
                        struct ph_resolver **out_resolver, struct ph_error *err) PH_MUST_USE;

/* Reads the routes, the TLS policies and the credentials files. *OUT_TABLE is NULL if outbound.mode is off. */
int ph_app_routes_new(const struct ph_config *config, struct ph_route_table **out_table,
                      struct ph_error *err) PH_MUST_USE;

/* Starts the resolver. Unless ALLOWS_DIRECT is set, the router has neither DNSSEC nor MTA-STS, so TABLE may only have relays.
 * It borrows TABLE. Free the result with ph_router_free. */
int ph_app_router_new(const struct ph_config *config, struct ph_route_table *table, bool allows_direct,
                      struct ph_db *db, const struct ph_log *log, struct ph_router **out_router,
                      struct ph_error *err) PH_MUST_USE;

/* Reports the mistakes in routes, policies and credentials files for which ph_app_routes_new would fail. */
int ph_app_router_check(const struct ph_config *config, struct ph_error *err) PH_MUST_USE;

#endif
