/* SPDX-License-Identifier: Apache-2.0 */
/* The DKIM keys of a domain. */
#include "api/api-private.h"

static json_t *copy_key(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    return json_deep_copy(item);
}

static int answer_with_key(struct ph_api_call *call, const char *operation, unsigned status)
{
    json_t *key = NULL;
    const int result = ph_api_run(call, operation, NULL, NULL, &key);
    return result == PH_OK ? ph_api_json(call, status, key) : result;
}

int ph_api_dkim_keys(struct ph_api_call *call)
{
    return ph_api_list(call, "dkim list", copy_key);
}

int ph_api_dkim_generate(struct ph_api_call *call)
{
    const char *name;
    json_t *value;
    json_object_foreach(call->content, name, value)
    {
        if (strcmp(name, "selector") != 0 && strcmp(name, "algorithm") != 0) {
            return ph_fail(call->err, PH_EINVALID, "unknown member %.60s", name);
        }
        json_object_set(call->arguments, name, value);
    }
    return answer_with_key(call, "dkim generate", PH_HTTP_CREATED);
}

int ph_api_dkim_import(struct ph_api_call *call)
{
    const json_t *pem = json_object_get(call->content, "privateKey");
    if (!json_is_string(pem)) {
        return ph_fail(call->err, PH_EINVALID, "privateKey: expected a private key in PEM format");
    }
    const int result =
        ph_api_run_with(call, "dkim import", ph_bytes_of(json_string_value(pem), json_string_length(pem)));
    return result == PH_OK ? ph_api_no_content(call) : result;
}

int ph_api_dkim_activate(struct ph_api_call *call)
{
    json_object_set_new(call->arguments, "force", json_boolean(ph_api_flag(call, PH_API_FORCE)));
    return answer_with_key(call, "dkim activate", PH_HTTP_OK);
}

int ph_api_dkim_remove(struct ph_api_call *call)
{
    const int result = ph_api_run(call, "dkim remove", NULL, NULL, NULL);
    return result == PH_OK || result == PH_ENOTFOUND ? ph_api_no_content(call) : result;
}
