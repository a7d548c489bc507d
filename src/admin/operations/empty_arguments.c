/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/empty_arguments.h"

#include "admin/operations/declaration.h"

/* Optional arguments that narrow a deletion. The filters of the queue and of `search` are never empty, even to list. */
static const char *const narrowing[] = {"age",  "days",   "domain", "forward", "keep", "mailbox",
                                        "name", "rights", "type",   "user",    "wait"};

int ph_op_check_empty_arguments(struct ph_operation *op)
{
    if (!ph_op_has_flag(op->request->operation, PH_OP_NO_EMPTY)) {
        return PH_OK;
    }
    for (size_t i = 0; i < sizeof narrowing / sizeof narrowing[0]; i++) {
        const json_t *value = json_object_get(op->request->arguments, narrowing[i]);
        if (json_is_string(value) && json_string_length(value) == 0) {
            return ph_fail(op->err, PH_EINVALID, "%s: expected a value, found an empty text", narrowing[i]);
        }
    }
    return PH_OK;
}
