/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON forms of roles, support grants and legal holds, for `user show` and for their own commands. */
#ifndef PH_ADMIN_ACCOUNT_ACCOUNT_ITEMS_H
#define PH_ADMIN_ACCOUNT_ACCOUNT_ITEMS_H

#include <jansson.h>

#include "account/holds.h"
#include "auth/roles.h"
#include "auth/support.h"

/* Returns an object with "role" and "domains"; these are separated by commas, or "all". */
json_t *ph_role_item(const struct ph_role *role, struct ph_arena *arena);
/* Returns GRANT as `support list` and `user show` list it. */
json_t *ph_support_item(struct ph_accounts *accounts, const struct ph_support_grant *grant);
/* Returns HOLD as `hold list` lists it. */
json_t *ph_hold_item(struct ph_accounts *accounts, const struct ph_legal_hold *hold);
/* Returns a new array with the items of the list HOLDS. */
json_t *ph_hold_items(struct ph_accounts *accounts, const struct ph_legal_hold *holds);

#endif
