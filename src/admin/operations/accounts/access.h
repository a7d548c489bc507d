/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the access to an account and its mail, with each reason, for the commands. The facts come from admin/recovery/access_items.h.
 * Administrators are not listed: `admin list` and `token list` show who could give themselves access.
 *
 * Addresses are canonical. Blocking: the store.
 */
#ifndef PH_ADMIN_OPERATIONS_ACCOUNTS_ACCESS_H
#define PH_ADMIN_OPERATIONS_ACCOUNTS_ACCESS_H

#include "admin/core/operations-private.h"
#include "admin/recovery/access_items.h"

/* Sets MEMBER of the result to a list of objects with "kind", "who" and "detail". The last two may be empty. The user's own page
 * shows no journal. */
int ph_op_put_access(struct ph_operation *op, struct ph_id user, const char *member) PH_MUST_USE;
/* After a revocation: warns if the address PARTY can still open MAILBOX of USER in another way. Either may be empty, and then stands for any. */
void ph_op_warn_of_remaining_access(struct ph_operation *op, struct ph_id user, struct ph_bytes party,
                                    struct ph_bytes mailbox);
/* Before a removal: removes the aliases, routes and send-as grants for USER's subaddresses and names in alias domains, except in a
 * dry run. If there are any, the result lists them as "other_addresses", in the form above. */
int ph_op_end_other_names(struct ph_operation *op, struct ph_id user) PH_MUST_USE;
/* Returns ITEM, which has a party, as one line. */
const char *ph_op_describe_access(struct ph_operation *op, const struct ph_access_item *item);

#endif
