/* SPDX-License-Identifier: Apache-2.0 */
/* The members that Apache James's webadmin reports for a task, derived from the item of admin/tasks/task_item.h. */
#ifndef PH_API_TASK_JAMES_H
#define PH_API_TASK_JAMES_H

#include <jansson.h>
#include <stdbool.h>

/* Adds James's members to TASK, without changing any that it has. Returns TASK. */
json_t *ph_api_task_add_james_members(json_t *task);

/* Returns true if TYPE is the type of TASK, or James's name for that type. */
bool ph_api_task_has_type(const json_t *task, const char *type);

#endif
