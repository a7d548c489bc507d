/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two operations of `dump` and `apply` (docs/tasks/provisioning.md). Neither changes anything: the command runs the steps of the
 * plan as ordinary operations, so each has its own checks, author and audit record.
 *
 * "dump" lists the file in its order. An item has "section", and may have "name" and either a "value" or one "item" of a list.
 *
 * "apply plan" gets the file as its content, without passwords. That is a tree of JSON objects. Each node has "line", and one of "text",
 * "items" and "entries", or none of them if it is null. An entry is a node with a "key". The items of the plan have "line" (0: none) and
 *
 *     "error"                     the file is wrong; no step may run
 *     "warning"                   something stays as it is; with "skipped", the line would undo a removal
 *     "operation", "arguments"    a step, in the order in which they must run
 *
 * The step "user import" adds the "user" of its arguments, who is the entry "index" of the section "users".
 * The result has "unlisted_users": those that pruning suspends, or that are suspended already.
 */
#ifndef PH_ADMIN_OPERATIONS_PROVISION_H
#define PH_ADMIN_OPERATIONS_PROVISION_H

#include <ctype.h>

#include "base/json.h"

enum { PH_PROVISION_TREE_BYTES_MAX = 64 * 1024 * 1024 };

struct ph_operation;
int ph_op_dump(struct ph_operation *op);
int ph_op_apply_plan(struct ph_operation *op);
/* Runs ph_removals_check for a command. The result has "reason" and "command" if there is an objection. */
int ph_op_removals_check(struct ph_operation *op);

/* Reports whether the key of ENTRY is NAME, in any letter case, and with "-" or "_" between its words. */
static inline bool ph_node_has_key(const json_t *entry, const char *name)
{
    const char *key = ph_json_text_or_empty(entry, "key");
    while (*name != '\0' && (tolower((unsigned char)*key) == *name ||
                             ((*key == '-' || *key == '_') && (*name == '-' || *name == '_')))) {
        key++;
        name++;
    }
    return *key == '\0' && *name == '\0';
}

/* Returns the entry NAME of NODE, or NULL. */
static inline json_t *ph_node_get(const json_t *node, const char *name)
{
    const json_t *entries = json_object_get(node, "entries");
    for (size_t i = 0; i < json_array_size(entries); i++) {
        if (ph_node_has_key(json_array_get(entries, i), name)) {
            return json_array_get(entries, i);
        }
    }
    return NULL;
}

/* Adds the entry KEY to NODE, and returns it. */
static inline json_t *ph_node_add(json_t *node, size_t line, const char *key)
{
    json_t *entry = json_pack("{s:I, s:s}", "line", (json_int_t)line, "key", key);
    if (json_object_get(node, "entries") == NULL) {
        json_object_set_new(node, "entries", json_array());
    }
    json_array_append_new(json_object_get(node, "entries"), entry);
    return entry;
}

#endif
