/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the audit log records of each operation. The rules fail safe: an operation that declares no flags is recorded
 * as a change, and an argument that is not declared is recorded without its value.
 */
#include "admin/audit/audit.h"

#include <string.h>

#include "admin/core/declaration.h"
#include "base/json.h"

enum { LIST_ITEMS_MAX = 20, TEXT_BYTES_MAX = 1024 };

static unsigned flags_of(const char *operation)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(operation);
    return declaration == NULL ? 0 : declaration->flags;
}

enum ph_audit_type ph_audit_type_of(const char *operation, const json_t *arguments)
{
    const unsigned flags = flags_of(operation);
    const bool is_import = flags != 0 && ph_op_argument(ph_op_declaration(operation), "dry_run") != NULL;
    const char *dry_run = is_import ? "dry_run" : "dry-run";
    if ((flags & PH_OP_EXEMPT) != 0 ||
        ((flags & PH_OP_HAS_DRY_RUN) != 0 && ph_json_flag(arguments, dry_run)) ||
        (strcmp(operation, "check") == 0 && !ph_json_flag(arguments, "repair"))) {
        return PH_AUDIT_NONE;
    }
    const bool only_reads = (flags & PH_OP_READS) != 0 ||
                            ((flags & PH_OP_DRY_RUN_READS) != 0 && ph_json_flag(arguments, dry_run));
    return only_reads ? PH_AUDIT_READ : PH_AUDIT_CHANGE;
}

bool ph_audit_gives_access(const char *operation, const json_t *arguments)
{
    /* These give access only with one argument, or with one value of it. */
    static const char *const conditions[][3] = {{"user set", "oidc-subject", NULL},
                                                {"user leave", "forward", NULL},
                                                {"domain set", "customer", NULL},
                                                {"policy set", "key", "journal"}};
    for (size_t i = 0; i < sizeof conditions / sizeof conditions[0]; i++) {
        const char *value = json_string_value(json_object_get(arguments, conditions[i][1]));
        if (strcmp(operation, conditions[i][0]) == 0) {
            return value != NULL && (conditions[i][2] == NULL || strcasestr(value, conditions[i][2]) != NULL);
        }
    }
    return (flags_of(operation) & PH_OP_ACCESS) != 0;
}

bool ph_audit_is_batch(const char *operation)
{
    return (flags_of(operation) & PH_OP_BATCH) != 0;
}

static json_t *scalar_of(const json_t *value)
{
    const bool is_kept =
        json_is_string(value) ? json_string_length(value) <= TEXT_BYTES_MAX : json_is_number(value);
    return is_kept ? json_deep_copy(value) : json_string("(omitted)");
}

static json_t *list_of(const json_t *values)
{
    const size_t count = json_array_size(values);
    json_t *list = json_array();
    for (size_t i = 0; i < count && i < LIST_ITEMS_MAX; i++) {
        json_array_append_new(list, scalar_of(json_array_get(values, i)));
    }
    if (count > LIST_ITEMS_MAX) {
        json_array_append_new(list, json_sprintf("(%zu more)", count - LIST_ITEMS_MAX));
    }
    return list;
}

/* Without a declaration, the server's own code has chosen the arguments for ph_audit_record. */
static bool is_shown(const struct ph_op_declaration *declaration, const char *key)
{
    return declaration == NULL ||
           (ph_op_argument(declaration, key) != NULL && !ph_op_has_trait(declaration, key, PH_OP_SECRET));
}

json_t *ph_audit_arguments(const char *operation, const json_t *arguments)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(operation);
    json_t *kept = json_object();
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)arguments, name, value)
    {
        if (json_is_boolean(value)) {
            json_object_set_new(kept, name, json_boolean(json_is_true(value)));
        } else if (!is_shown(declaration, name)) {
            json_object_set_new(kept, name, json_string("(omitted)"));
        } else {
            json_object_set_new(kept, name, json_is_array(value) ? list_of(value) : scalar_of(value));
        }
    }
    return kept;
}

const char *ph_audit_target(const char *operation, const json_t *arguments)
{
    static const char *const keys[] = {"user", "address", "domain", "name", "group", "who", "pattern"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const json_t *value = json_object_get(arguments, keys[i]);
        if (json_is_string(value) && json_string_length(value) <= TEXT_BYTES_MAX) {
            return json_string_value(value);
        }
    }
    const struct ph_op_declaration *declaration = ph_op_declaration(operation);
    const json_t *name = declaration == NULL ? NULL : ph_op_first_name(declaration, arguments);
    if (json_is_string(name) && json_string_length(name) <= TEXT_BYTES_MAX) {
        return json_string_value(name);
    }
    return (flags_of(operation) & PH_OP_OF_ALL) != 0 ? "all" : "";
}
