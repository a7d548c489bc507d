/* SPDX-License-Identifier: Apache-2.0 */
/* The schemas of the OpenAPI document that follow from an operation's declaration. */
#include "api/api-private.h"

const char *ph_api_help(const struct ph_op_argument *row)
{
    return row->help != NULL || row->option == 0 ? row->help : ph_cli_option_infos[row->option].doc;
}

static json_t *member_schema(const struct ph_op_argument *row)
{
    json_t *type = row->type == PH_OP_NUMBER || row->type == PH_OP_SIZE
                       ? json_pack("[s, s]", "integer", "string")
                       : json_string(row->type == PH_OP_FLAG ? "boolean" : "string");
    json_t *choices = row->choices == NULL ? NULL : json_array();
    for (struct ph_bytes rest = ph_bytes_str(row->choices); rest.len > 0;) {
        const struct ph_bytes word = ph_bytes_next_word(&rest);
        json_array_append_new(choices, json_stringn((const char *)word.ptr, word.len));
    }
    return json_pack("{s:o, s:o*, s:s*}", "type", type, "enum", choices, "description", ph_api_help(row));
}

json_t *ph_api_body_schema(const struct ph_api_route *route)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(route->operation);
    json_t *properties = json_object();
    json_t *required = ph_op_first_with(declaration, PH_OP_NEEDED_IN_BODY) == NULL ? NULL : json_array();
    for (size_t i = 0; i < declaration->argument_count; i++) {
        const struct ph_op_argument *row = &declaration->arguments[i];
        if (ph_api_takes(route, row, PH_OP_ANY_BODY)) {
            json_object_set_new(properties, ph_api_name(row), member_schema(row));
        }
        if (ph_api_takes(route, row, PH_OP_NEEDED_IN_BODY)) {
            json_array_append_new(required, json_string(ph_api_name(row)));
        }
    }
    return json_pack("{s:s, s:o*, s:b, s:o}", "type", "object", "required", required, "additionalProperties",
                     route->ignores_unknown_members, "properties", properties);
}

json_t *ph_api_list_schema(const struct ph_api_route *route)
{
    json_t *properties = json_object();
    const struct ph_op_declaration *declaration = ph_op_declaration(route->operation);
    if (declaration->shows_author) {
        json_object_set_new(properties, "author", json_pack("{s:s}", "type", "string"));
    }
    for (struct ph_bytes rest = ph_bytes_str(declaration->columns); rest.len > 0;) {
        const struct ph_bytes column = ph_bytes_next_word(&rest);
        json_object_setn_new(properties, (const char *)column.ptr, column.len,
                             json_pack("{s:s}", "type", "string"));
    }
    return json_pack("{s:s, s:{s:s, s:o}}", "type", "array", "items", "type", "object", "properties",
                     properties);
}
