/* SPDX-License-Identifier: Apache-2.0 */
/* The app passwords of a user. */
#include "api/api-private.h"
#include "base/local.h"

static json_t *shape_item(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    json_t *protocols = json_array();
    struct ph_bytes rest = ph_bytes_str(json_string_value(json_object_get(item, "protocols")));
    for (struct ph_bytes word; (word = ph_bytes_next_word(&rest)).len > 0;) {
        json_array_append_new(protocols, json_stringn((const char *)word.ptr, word.len));
    }
    const char *last_used = json_string_value(json_object_get(item, "last_used"));
    return json_pack("{s:O, s:o, s:O, s:s?}", "name", json_object_get(item, "name"), "protocols", protocols,
                     "created", json_object_get(item, "created"), "lastUsed",
                     last_used != NULL && strcmp(last_used, "never") == 0 ? NULL : last_used);
}

int ph_api_app_passwords(struct ph_api_call *call)
{
    return ph_api_list(call, "app-password list", shape_item);
}

static int put_protocols(struct ph_api_call *call, const json_t *list)
{
    enum { PROTOCOLS_MAX = 16 };
    const char *words = "";
    bool is_valid = json_array_size(list) > 0 && json_array_size(list) <= PROTOCOLS_MAX;
    for (size_t i = 0; is_valid && i < json_array_size(list); i++) {
        const char *word = json_string_value(json_array_get(list, i));
        is_valid = word != NULL;
        words = is_valid ? ph_arena_printf(&call->arena, "%s %s", words, word) : words;
    }
    if (!is_valid) {
        return ph_fail(call->err, PH_EINVALID, "protocols: expected an array of 1 to %d names",
                       PROTOCOLS_MAX);
    }
    ph_api_put(call, "protocols", words);
    return PH_OK;
}

int ph_api_app_password_create(struct ph_api_call *call)
{
    json_t *name = json_object_get(call->content, "name");
    const json_t *protocols = json_object_get(call->content, "protocols");
    /* A misspelled "protocols" must not create a password for all protocols. */
    if (!json_is_string(name) || json_object_size(call->content) != (protocols == NULL ? 1 : 2)) {
        return ph_fail(call->err, PH_EINVALID, "expected an object with a name and, optionally, protocols");
    }
    json_t *created = NULL;
    json_object_set(call->arguments, "name", name);
    PH_TRY(protocols == NULL ? PH_OK : put_protocols(call, protocols));
    PH_TRY(ph_api_run(call, "app-password create", NULL, NULL, &created));
    return ph_api_json(call, PH_HTTP_CREATED, created);
}
