/* SPDX-License-Identifier: Apache-2.0 */
/* What a new member of a group or an alias gets. Threads: any. Blocking: the store. */
#ifndef PH_ADMIN_GROUP_REACH_H
#define PH_ADMIN_GROUP_REACH_H

#include "admin/core/operations.h"

/*
 * Adds keys to two JSON objects. ADDRESSES gets ADDRESS, and the groups and aliases that lead to it. OWNERS gets the addresses
 * that have granted one of those a mailbox or send-as. Adds nothing if ADDRESS is not valid.
 * WITH_SUBADDRESSES also follows the mappings that lead to a subaddress, which may need a scan.
 */
int ph_group_reach(const struct ph_admin *admin, struct ph_bytes address, bool with_subaddresses,
                   json_t *addresses, json_t *owners, struct ph_error *err) PH_MUST_USE;
/* Reports whether any group may have such a grant. Does not block. */
bool ph_groups_may_have_rights(const struct ph_admin *admin);

#endif
