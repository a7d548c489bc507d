/* SPDX-License-Identifier: Apache-2.0 */
/* The operations on damaged content, and their core for a caller that has the store open. SQLite only. Threads: any. Blocking. */
#ifndef PH_ADMIN_OPERATIONS_DAMAGED_H
#define PH_ADMIN_OPERATIONS_DAMAGED_H

#include "admin/core/operations.h"
#include "task/check/damaged.h"

/* Calls ph_damaged_replace, and logs a success. SOURCE is "backup", "primary", "mirror" or "store". Only a mirror is not trusted. */
int ph_admin_replace_content(const struct ph_admin *admin, const struct ph_damaged_message *message,
                             struct ph_spool *content, const char *source, struct ph_error *err) PH_MUST_USE;

/* Returns MESSAGE as an item of `check damaged`. With "source" added, it is the arguments of `check replace`. */
json_t *ph_damaged_to_json(const struct ph_damaged_message *message);
bool ph_damaged_from_json(const json_t *object, struct ph_damaged_message *out_message);

#endif
