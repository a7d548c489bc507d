/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A local target of a new mapping must exist: as a user, an alias, a group, a route or an entry of the directory, or as a subaddress
 * of one or its name in an alias domain. A catch-all does not count. Texts are in the operation's arena. Blocking: the store.
 */
#ifndef PH_ADMIN_MISSING_TARGET_H
#define PH_ADMIN_MISSING_TARGET_H

#include "admin/operations/functions.h"

/* Returns PH_ENOTFOUND if the target is missing. Otherwise it gives MAPPING the id of the target that it found. */
int ph_op_check_target(struct ph_operation *op, struct ph_mapping *mapping) PH_MUST_USE;
/* Returns that error. */
int ph_op_refuse_target(struct ph_operation *op, const struct ph_mapping *mapping);
/* Reports whether the target is missing. *OUT_EFFECT is then a clause about the catch-all that takes its mail, or empty. */
bool ph_op_find_missing_target(struct ph_operation *op, const struct ph_mapping *mapping,
                               const char **out_effect);
/* Reports whether smtp.postmaster gets the mail for the target, if that is missing and has no catch-all. */
bool ph_op_is_for_postmaster(struct ph_operation *op, const struct ph_mapping *mapping);
/* Reports whether smtp.postmaster reaches USER by their name, and so would reach its next holder. */
bool ph_op_is_postmaster_name(struct ph_operation *op, struct ph_id user);

/* Reports whether the target of MAPPING exists without the mappings that are being ordered. */
typedef bool ph_target_test(void *ctx, const struct ph_mapping *mapping);

/* Puts the indexes of COUNT canonical MAPPINGS into OUT_ORDER, so that each target exists when its turn comes. Returns the number of
 * mappings for which that is possible; the others follow them. */
size_t ph_op_order_mappings(struct ph_operation *op, const struct ph_mapping *mappings, size_t count,
                            ph_target_test *exists, void *ctx, size_t *out_order);

#endif
