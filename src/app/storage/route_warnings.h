/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the items of outbound.routes that can have no effect. */
#ifndef PH_APP_STORAGE_ROUTE_WARNINGS_H
#define PH_APP_STORAGE_ROUTE_WARNINGS_H

#include "admin/core/operations.h"
#include "app/config/config.h"

/* The texts are valid during the call. */
typedef void ph_route_warning(void *ctx, const char *problem, const char *remedy);

/* The local domains come from ADMIN, or with NULL from the running server. If none answers, routes for them are not checked. */
void ph_config_warn_of_routes(const struct ph_config *config, struct ph_admin *admin, ph_route_warning *warn,
                              void *ctx);

#endif
