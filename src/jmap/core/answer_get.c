/* SPDX-License-Identifier: Apache-2.0 */
/* What a /get answers where all objects are few and at hand (RFC 8620 section 5.1). */
#include "jmap/jmap-private.h"

/* Only those properties that are asked for, and the id; a new reference. */
static json_t *filtered(json_t *object, const json_t *properties)
{
    if (properties == NULL) {
        return json_incref(object);
    }
    json_t *kept = json_pack("{s:O}", "id", json_object_get(object, "id"));
    size_t index;
    json_t *name;
    json_array_foreach(properties, index, name)
    {
        const char *text = json_string_value(name);
        json_t *value = text == NULL ? NULL : json_object_get(object, text);
        if (value != NULL) {
            json_object_set(kept, text, value);
        }
    }
    return kept;
}

static json_t *find(const json_t *objects, const json_t *id)
{
    size_t index;
    json_t *object;
    json_array_foreach(objects, index, object)
    {
        if (json_equal(json_object_get(object, "id"), id)) {
            return object;
        }
    }
    return NULL;
}

int ph_jmap_answer_get(struct ph_jmap_call *call, const char *state, json_t *objects)
{
    json_t *ids = NULL;
    json_t *properties;
    json_t *list = json_array();
    json_t *missing = json_array();
    size_t index;
    json_t *one;
    int result = ph_jmap_array(call, "properties", &properties);
    if (result == PH_OK) {
        result = ph_jmap_ids(call, &ids);
    }
    json_array_foreach(ids == NULL ? objects : ids, index, one)
    {
        json_t *object = ids == NULL ? one : find(objects, one);
        if (result == PH_OK && object != NULL) {
            json_array_append_new(list, filtered(object, properties));
        } else {
            json_array_append(missing, one);
        }
    }
    json_decref(objects);
    json_decref(ids);
    json_object_set_new(call->answer, "state", json_string(state));
    json_object_set_new(call->answer, "list", list);
    json_object_set_new(call->answer, "notFound", missing);
    return result;
}
