/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/empty_arguments.h"

/* Those with an optional argument that narrows them. The filters of the queue and of `search` are never empty, even to list. */
static const char *const destructive[] = {
    "alias remove",
    "backup",
    "check",
    "deleted purge",
    "erase",
    "expire",
    "fix-pop3-inconsistencies",
    "forwarding remove",
    "index rebuild",
    "lockout clear",
    "mailbox revoke",
    "message delete",
    "remove-orphaned-content",
    "retention apply",
    "retention remove",
    "retention set",
    "sender remove",
    "sieve apply",
    "solve-mailbox-inconsistencies",
    "solve-message-inconsistencies",
    "user leave",
};

static const char *const narrowing[] = {"age",  "days",   "domain", "forward", "keep", "mailbox",
                                        "name", "rights", "type",   "user",    "wait"};

static bool is_destructive(const char *operation)
{
    for (size_t i = 0; i < sizeof destructive / sizeof destructive[0]; i++) {
        if (strcmp(destructive[i], operation) == 0) {
            return true;
        }
    }
    return false;
}

int ph_op_check_empty_arguments(struct ph_operation *op)
{
    if (!is_destructive(op->request->operation)) {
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
