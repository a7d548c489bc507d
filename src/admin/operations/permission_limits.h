/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the permission check that depends on values: a caller with limited domains cannot raise what the site gave them. */
#ifndef PH_ADMIN_OPERATIONS_PERMISSION_LIMITS_H
#define PH_ADMIN_OPERATIONS_PERMISSION_LIMITS_H

#include "admin/core/operations.h"

/* The names in REQUEST are in the caller's domains. Returns PH_OK, PH_EDENIED or an error of the store. */
int ph_admin_check_limits(const struct ph_admin *admin, const struct ph_admin_request *request,
                          struct ph_error *err) PH_MUST_USE;

#endif
