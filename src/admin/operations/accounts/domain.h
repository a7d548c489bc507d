/* SPDX-License-Identifier: Apache-2.0 */
/* Operations on a domain as a whole (docs/tasks/hosting.md). */
#ifndef PH_ADMIN_OPERATIONS_DOMAIN_H
#define PH_ADMIN_OPERATIONS_DOMAIN_H

#include "admin/operations/functions.h"

ph_operation_run ph_op_domain_show, ph_op_domain_totals, ph_op_domain_set, ph_op_domain_suspend,
    ph_op_domain_resume;
/* domain_rename.c */
ph_operation_run ph_op_domain_rename;
/* domain_remove.c. Call it before the canonical DOMAIN is added. PH_EBUSY: its removal is unfinished. */
int ph_op_domain_prepare_addition(struct ph_operation *op, struct ph_bytes domain) PH_MUST_USE;

/* Returns the argument of `domain set` for an enum ph_domain_setting. */
const char *ph_op_domain_setting_name(unsigned setting);

/* dkim.c. Generates a key for the argument "domain", unless it has one. */
int ph_op_dkim_provide(struct ph_operation *op) PH_MUST_USE;

#endif
