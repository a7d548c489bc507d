/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What becomes of mail for the target of a mapping, if that is a local address that does not exist. Texts are in the operation's
 * arena. PLANNED is NULL, or has the targets of catch-alls that are about to be added, by "@domain".
 */
#ifndef PH_ADMIN_MISSING_TARGET_H
#define PH_ADMIN_MISSING_TARGET_H

#include "admin/operations/functions.h"

/* Reports whether the target is missing. *OUT_EFFECT is then a clause about the catch-all that takes its mail, or empty. */
bool ph_op_find_missing_target(struct ph_operation *op, const struct ph_mapping *mapping,
                               const json_t *planned, const char **out_effect);
/* Returns a warning if the target is missing, or NULL. */
const char *ph_op_missing_target_warning(struct ph_operation *op, const struct ph_mapping *mapping,
                                         const json_t *planned);

#endif
